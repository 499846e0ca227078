//! Finds the processes that can write below a directory without looking up its path again.
//!
//! It reads only `/proc`, and never accesses the directory's file system, which may hang.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use linux::mounts::{self, Mount};

/// A file's place in its file system, which is the same through every mount and in every namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    device: String,
    path: PathBuf,
}

impl Location {
    /// `path` must have no symbolic links.
    pub fn of(table: &[Mount], path: &Path) -> Option<Location> {
        let mount = mounts::around(table, path)?;
        Some(Location {
            device: mount.device.clone(),
            path: mount.root.join(path.strip_prefix(&mount.target).ok()?),
        })
    }

    fn contains(&self, other: &Location) -> bool {
        self.device == other.device && other.path.starts_with(&self.path)
    }
}

/// Mount tables, by mount namespace and root directory.
type Tables = HashMap<(PathBuf, PathBuf), Vec<Mount>>;

/// Returns the first such process. Fails only for a lack of descriptors. Blocks.
pub fn find_writer(pids: &[i32], directory: &Location) -> io::Result<Option<i32>> {
    let mut tables = Tables::new();
    for pid in pids {
        match can_write(*pid, directory, &mut tables) {
            Ok(true) => return Ok(Some(*pid)),
            Err(error) if libprocess::descriptors::is_lack(&error) => return Err(error),
            // The process has exited, or may not be inspected.
            Ok(false) | Err(_) => {}
        }
    }
    Ok(None)
}

fn can_write(pid: i32, directory: &Location, tables: &mut Tables) -> io::Result<bool> {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let root = process.join("root").read_link()?;
    let table = match tables.entry((process.join("ns/mnt").read_link()?, root.clone())) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(new) => new.insert(mounts::parse(fs::read(process.join("mountinfo"))?)),
    };

    let mut paths = writable_descriptors(&process)?;
    paths.extend(shared_mappings(&fs::read(process.join("maps"))?));
    paths.push(process.join("cwd").read_link()?);

    // After a `chroot`, the table's paths start at the new root, but those of open files do not.
    let inside = paths
        .iter()
        .filter_map(|path| path.strip_prefix(&root).ok());
    let mut locations = inside.filter_map(|path| Location::of(table, &Path::new("/").join(path)));
    Ok(locations.any(|location| directory.contains(&location)))
}

/// The files that are open for writing, and the open directories.
fn writable_descriptors(process: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(process.join("fd"))?.flatten() {
        let Some(path) = entry.path().read_link().ok().filter(|path| path.has_root()) else {
            continue;
        };

        match fs::read_to_string(process.join("fdinfo").join(entry.file_name())) {
            Ok(info) if allows_writes(&info) => paths.push(path),
            Err(error) if libprocess::descriptors::is_lack(&error) => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(paths)
}

fn allows_writes(fdinfo: &str) -> bool {
    let flags = fdinfo.lines().find_map(|line| line.strip_prefix("flags:"));
    let flags = flags.and_then(|octal| i32::from_str_radix(octal.trim(), 8).ok());
    flags.is_some_and(|flags| flags & (libc::O_WRONLY | libc::O_RDWR | libc::O_DIRECTORY) != 0)
}

/// The files that a process changes by writing to its memory.
fn shared_mappings(maps: &[u8]) -> impl Iterator<Item = PathBuf> {
    maps.split(|byte| *byte == b'\n').filter_map(|line| {
        let permissions = line.split(|byte| *byte == b' ').nth(1)?;
        let path = &line[line.iter().position(|byte| *byte == b'/')?..];
        matches!(permissions, [_, b'w', _, b's']).then(|| OsStr::from_bytes(path).into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shared_writable_mapping_counts_wherever_the_text_is_cut() {
        let maps = b"1-2 r--s 0 8:1 5  /a\n2-3 rw-p 0 8:1 6  /b\n3-4 rw-s 0 8:1 7  /c \xff\n";
        let expected = PathBuf::from(OsStr::from_bytes(b"/c \xff"));
        assert_eq!(Vec::from_iter(shared_mappings(maps)), [expected]);

        for end in 0..maps.len() {
            assert!((0..end).all(|start| shared_mappings(&maps[start..end]).count() <= 1));
        }
    }

    #[test]
    fn a_directory_contains_its_bind_mounts_but_not_its_submounts() {
        let lines = ["1 0 8:1 / /", "2 1 8:1 /v /data", "3 2 0:9 / /data/sub"];
        let table = mounts::parse(lines.map(|line| format!("{line} rw - x y rw\n")).concat());
        let volume = Location::of(&table, "/v".as_ref()).unwrap();

        let paths = ["/data", "/data/file", "/data/sub/file", "/v2"];
        let found = paths.map(|path| Location::of(&table, path.as_ref()).unwrap());
        assert_eq!(
            found.map(|one| volume.contains(&one)),
            [true, true, false, false]
        );
    }
}

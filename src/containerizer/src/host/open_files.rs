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

    pub fn contains(&self, other: &Location) -> bool {
        self.device == other.device && other.path.starts_with(&self.path)
    }
}

/// Mount tables, by mount namespace and root directory.
type Tables = HashMap<(PathBuf, PathBuf), Vec<Mount>>;

/// A process that can write below a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Writer {
    pub pid: i32,
    /// `None` if it has its working directory or a mapping there.
    descriptor: Option<u32>,
}

impl Writer {
    /// Whether it still has what made it a writer. Reads none of its other descriptors. Blocks.
    pub fn can_still_write(&self, directory: &Location) -> bool {
        let mut search = Search::new(std::slice::from_ref(directory));
        let inspected = search.inspect(self.pid, self.descriptor.into_iter());
        inspected.is_ok() && search.is_complete()
    }
}

/// The first such process for each directory. Fails only for a lack of descriptors. Blocks.
pub fn find_writers(pids: &[i32], directories: &[Location]) -> io::Result<Vec<Option<Writer>>> {
    let mut search = Search::new(directories);
    for pid in pids.iter().copied() {
        if search.is_complete() {
            break;
        }

        match descriptors(pid).and_then(|all| search.inspect(pid, all)) {
            Err(error) if libprocess::descriptors::is_lack(&error) => return Err(error),
            // The process has exited, or may not be inspected.
            Ok(()) | Err(_) => {}
        }
    }
    Ok(search.writers)
}

fn descriptors(pid: i32) -> io::Result<impl Iterator<Item = u32>> {
    let entries = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten();
    Ok(entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()))
}

/// Reads each process and each mount table once, however many directories there are.
struct Search<'a> {
    directories: &'a [Location],
    /// One for each directory.
    writers: Vec<Option<Writer>>,
    tables: Tables,
}

impl<'a> Search<'a> {
    fn new(directories: &'a [Location]) -> Self {
        Search {
            directories,
            writers: vec![None; directories.len()],
            tables: Tables::new(),
        }
    }

    fn is_complete(&self) -> bool {
        self.writers.iter().all(Option::is_some)
    }

    /// Looks at these descriptors of a process, at its working directory, and at its mappings.
    fn inspect(&mut self, pid: i32, descriptors: impl Iterator<Item = u32>) -> io::Result<()> {
        let process = PathBuf::from(format!("/proc/{pid}"));
        let root = process.join("root").read_link()?;
        let view = (process.join("ns/mnt").read_link()?, root);
        if let Entry::Vacant(new) = self.tables.entry(view.clone()) {
            new.insert(mounts::parse(fs::read(process.join("mountinfo"))?));
        }

        for number in descriptors {
            if let Some(path) = writable_path(&process, number)? {
                let descriptor = Some(number);
                self.record(&view, &path, Writer { pid, descriptor });
                if self.is_complete() {
                    return Ok(());
                }
            }
        }

        let descriptor = None;
        let writer = Writer { pid, descriptor };
        self.record(&view, &process.join("cwd").read_link()?, writer);
        if !self.is_complete() {
            for path in shared_mappings(&fs::read(process.join("maps"))?) {
                self.record(&view, &path, writer);
            }
        }
        Ok(())
    }

    /// `writer` can write to `path`. `view` has its mount namespace and its root directory.
    fn record(&mut self, view: &(PathBuf, PathBuf), path: &Path, writer: Writer) {
        // After a `chroot`, the table's paths start at the new root, but those of open files do
        // not.
        if let Some(table) = self.tables.get(view)
            && let Ok(below_root) = path.strip_prefix(&view.1)
            && let Some(location) = Location::of(table, &Path::new("/").join(below_root))
        {
            for (directory, found) in self.directories.iter().zip(&mut self.writers) {
                if directory.contains(&location) {
                    found.get_or_insert(writer);
                }
            }
        }
    }
}

/// `None` unless it is a file that is open for writing, or an open directory.
fn writable_path(process: &Path, descriptor: u32) -> io::Result<Option<PathBuf>> {
    let link = process.join(format!("fd/{descriptor}")).read_link();
    let Some(path) = link.ok().filter(|path| path.has_root()) else {
        return Ok(None);
    };

    match fs::read_to_string(process.join(format!("fdinfo/{descriptor}"))) {
        Ok(info) => Ok(allows_writes(&info).then_some(path)),
        Err(error) if libprocess::descriptors::is_lack(&error) => Err(error),
        Err(_) => Ok(None),
    }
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
    fn the_last_writer_is_checked_by_its_one_descriptor() {
        let pid = std::process::id() as i32;
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().canonicalize().unwrap();
        let location = Location::of(&mounts::table().unwrap(), &directory).unwrap();

        let first = fs::File::create(directory.join("first")).unwrap();
        let elsewhere = Location::of(&mounts::table().unwrap(), &directory.join("x")).unwrap();
        let both = [location.clone(), elsewhere];
        let [Some(writer), None] = find_writers(&[pid], &both).unwrap()[..] else {
            panic!("only the first directory has a writer");
        };
        let _second = fs::File::create(directory.join("second")).unwrap();
        assert!(writer.can_still_write(&location));

        drop(first);
        assert!(!writer.can_still_write(&location));
        assert!(find_writers(&[pid], &both).unwrap()[0].is_some());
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

//! The mount table of this process, and changes to it.
//!
//! Upstream: `src/linux/fs.cpp`.

use std::io;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statvfs::{FsFlags, statvfs};

/// One line of `/proc/self/mountinfo`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// Where.
    pub target: PathBuf,
    /// Whether mounts below it appear in other namespaces, too.
    pub shared: bool,
}

/// Blanks and the like are written as a backslash and three octal digits.
fn unescape(mut rest: &[u8]) -> PathBuf {
    use std::os::unix::ffi::OsStringExt;
    let mut bytes = Vec::with_capacity(rest.len());
    while let Some((&first, after)) = rest.split_first() {
        let digits = after.get(..3).filter(|_| first == b'\\');
        let code = digits.and_then(|digits| u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok());
        bytes.push(code.unwrap_or(first));
        rest = if code.is_some() { &after[3..] } else { after };
    }
    std::ffi::OsString::from_vec(bytes).into()
}

/// Reads a `mountinfo`. Tasks name directories above mount points, so it need not be UTF-8.
pub fn parse(table: impl AsRef<[u8]>) -> Vec<Mount> {
    let mounts = table.as_ref().split(|byte| *byte == b'\n').filter_map(|line| {
        let mut fields = line.split(|byte| *byte == b' ');
        let target = unescape(fields.nth(4)?);
        let shared = fields.find(|field| *field == b"-" || field.starts_with(b"shared:"))? != b"-";
        Some(Mount { target, shared })
    });
    mounts.collect()
}

/// All mounts, in the order in which they were made.
pub fn table() -> io::Result<Vec<Mount>> {
    Ok(parse(std::fs::read("/proc/self/mountinfo")?))
}

/// The mount that a path is in; `path` has no symbolic links.
pub fn around<'a>(table: &'a [Mount], path: &Path) -> Option<&'a Mount> {
    let above = table.iter().filter(|mount| path.starts_with(&mount.target));
    // Of several at one place the last one is seen.
    above.max_by_key(|mount| mount.target.components().count())
}

/// Makes a directory appear at another place, too.
pub fn bind(source: &Path, target: &Path, read_only: bool) -> io::Result<()> {
    let none: Option<&str> = None;
    mount(Some(source), target, none, MsFlags::MS_BIND, none)?;
    // The kernel does not do both at once.
    if read_only { make_read_only(target) } else { Ok(()) }
}

/// Forbids writing through a bind mount.
pub fn make_read_only(target: &Path) -> io::Result<()> {
    let none: Option<&str> = None;
    Ok(mount(none, target, none, MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY, none)?)
}

/// Makes a directory for everybody whose files are in memory, `size` bytes at most.
pub fn memory(target: &Path, size: Option<u64>) -> io::Result<()> {
    let size = size.map(|size| format!(",size={size}")).unwrap_or_default();
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_STRICTATIME;
    Ok(mount(Some("tmpfs"), target, Some("tmpfs"), flags, Some(format!("mode=1777{size}").as_str()))?)
}

/// Lets a mount go wherever its copies in containers are, when it goes here, and be unaffected by them.
pub fn follow_and_share(target: &Path) -> io::Result<()> {
    let none: Option<&str> = None;
    mount(none, target, none, MsFlags::MS_SLAVE, none)?;
    Ok(mount(none, target, none, MsFlags::MS_SHARED, none)?)
}

/// Takes a mount away, even if somebody uses it.
pub fn detach(target: &Path) -> io::Result<()> {
    Ok(umount2(target, MntFlags::MNT_DETACH)?)
}

/// Takes away what is mounted below a directory (and on it, with `itself`), so that removing the directory cannot
/// remove anything else.
pub fn detach_below(directory: &Path, itself: bool) -> io::Result<()> {
    let directory = match directory.canonicalize() {
        Ok(directory) => directory,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    let below = |mount: &&Mount| mount.target.starts_with(&directory) && (itself || mount.target != directory);
    table()?.iter().rev().filter(below).try_for_each(|mount| detach(&mount.target))
}

/// Makes a directory a mount of its own whose changes reach all containers: what is mounted below it after a container
/// began appears there, and what is unmounted is not held by it.
pub fn share(directory: &Path) -> io::Result<()> {
    let directory = directory.canonicalize()?;
    let known = table()?.into_iter().rev().find(|mount| mount.target == directory);
    if known.as_ref().is_some_and(|mount| mount.shared) {
        return Ok(());
    }
    if known.is_none() {
        bind(&directory, &directory, false)?;
    }
    let none: Option<&str> = None;
    mount(none, &directory, none, MsFlags::MS_PRIVATE, none)?;
    Ok(mount(none, &directory, none, MsFlags::MS_SHARED, none)?)
}

/// Lets devices work in a directory, if its file system was mounted without them: then it becomes a mount of its own.
pub fn allow_devices(directory: &Path) -> io::Result<()> {
    let directory = directory.canonicalize()?;
    let flags = statvfs(&directory)?.flags();
    if !flags.contains(FsFlags::ST_NODEV) {
        return Ok(());
    }
    if !table()?.iter().any(|mount| mount.target == directory) {
        bind(&directory, &directory, false)?;
    }
    let kept = [(FsFlags::ST_NOSUID, MsFlags::MS_NOSUID), (FsFlags::ST_NOEXEC, MsFlags::MS_NOEXEC), (FsFlags::ST_RDONLY, MsFlags::MS_RDONLY)];
    let kept = kept.into_iter().filter(|(flag, _)| flags.contains(*flag)).fold(MsFlags::empty(), |all, (_, flag)| all | flag);
    let none: Option<&str> = None;
    Ok(mount(none, &directory, none, MsFlags::MS_BIND | MsFlags::MS_REMOUNT | kept, none)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_says_where_and_whether_it_is_shared() {
        let table = "36 35 98:0 /mnt1 /a\\040b rw,noatime master:1 - ext3 /dev/root rw\n\
                     37 35 98:0 / /c\\134 rw shared:7 master:1 - ext3 /dev/root rw\n";
        let mount = |target: &str, shared| Mount { target: target.into(), shared };
        let table = parse(table);
        assert_eq!(table, [mount("/a b", false), mount("/c\\", true)]);
        assert_eq!(around(&table, Path::new("/a b/c")), Some(&table[0]));
        assert_eq!(around(&table, Path::new("/a bc")), None);
    }

    #[test]
    fn a_directory_can_be_removed_without_what_is_mounted_in_it() {
        let root = std::env::temp_dir().join(format!("mesos-mounts-{}", std::process::id()));
        let (data, sandbox) = (root.join("data"), root.join("sandbox"));
        std::fs::create_dir_all(&data).unwrap();
        std::fs::create_dir_all(sandbox.join("volume")).unwrap();
        std::fs::write(data.join("file"), "x").unwrap();
        if bind(&data, &sandbox.join("volume"), true).is_err() {
            eprintln!("SKIPPED: mounting is not allowed here");
        } else {
            assert!(std::fs::write(sandbox.join("volume/file"), "y").is_err());
            detach_below(&sandbox, false).unwrap();
        }
        std::fs::remove_dir_all(&sandbox).unwrap();
        assert_eq!(std::fs::read_to_string(data.join("file")).unwrap(), "x");
        std::fs::remove_dir_all(root).unwrap();
    }
}

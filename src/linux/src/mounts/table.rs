//! The project's only parser of mount tables.
//!
//! It works on bytes: tasks choose the names of directories above mount points, so a table need not be UTF-8.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

/// One line of `/proc/PID/mountinfo`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Mount {
    /// Unique in the table.
    pub id: u64,
    /// The ID of the mount that it is mounted on, which may be missing from the table.
    pub parent: u64,
    /// Identifies the file system, as `major:minor`.
    pub device: String,
    /// The directory of the file system that is mounted. It is not `/` for a bind mount.
    pub root: PathBuf,
    /// The mount point.
    pub target: PathBuf,
    /// The number of its peer group, if it is shared.
    pub peer_group: Option<u64>,
    /// The type of the file system, such as `cgroup2`.
    pub filesystem: String,
    /// The options of the file system. For cgroups v1 they name the controllers.
    pub options: Vec<String>,
}

impl Mount {
    /// Whether it shows the same directory as `outer` has at its mount point, as after `mount --bind DIR DIR`.
    pub fn mirrors(&self, outer: &Mount) -> bool {
        let relative = self.target.strip_prefix(&outer.target);
        self.device == outer.device
            && relative.is_ok_and(|relative| outer.root.join(relative) == self.root)
    }

    /// Whether mounts below it propagate to other namespaces.
    pub fn is_shared(&self) -> bool {
        self.peer_group.is_some()
    }
}

/// The kernel writes separators and backslashes as a backslash and three octal digits.
fn unescape(mut rest: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(rest.len());
    loop {
        rest = match rest {
            [
                b'\\',
                high @ b'0'..=b'3',
                middle @ b'0'..=b'7',
                low @ b'0'..=b'7',
                after @ ..,
            ] => {
                bytes.push((high - b'0') << 6 | (middle - b'0') << 3 | (low - b'0'));
                after
            }
            [byte, after @ ..] => {
                bytes.push(*byte);
                after
            }
            [] => return bytes,
        };
    }
}

fn parse_line(line: &[u8]) -> Option<Mount> {
    let path = |field| PathBuf::from(OsString::from_vec(unescape(field)));
    let text = |field| String::from_utf8_lossy(&unescape(field)).into_owned();
    // Runs of blanks are not merged, because the source can be empty.
    let mut fields = line.split(|byte| *byte == b' ');
    let mut number = || str::from_utf8(fields.next()?).ok()?.parse().ok();
    let (id, parent) = (number()?, number()?);
    let device = text(fields.next()?);
    let root = path(fields.next()?);
    let target = path(fields.next()?);
    let tags = fields.by_ref().skip(1).take_while(|field| *field != b"-");
    let mut peer_group = None;
    for group in tags.filter_map(|tag| tag.strip_prefix(b"shared:")) {
        peer_group = text(group).parse().ok();
    }
    let filesystem = text(fields.next()?);
    let options = fields
        .nth(1)?
        .split(|byte| *byte == b',')
        .map(text)
        .collect();
    Some(Mount {
        id,
        parent,
        device,
        root,
        target,
        peer_group,
        filesystem,
        options,
    })
}

/// Parses the content of a `mountinfo` file. Incomplete lines are skipped.
pub fn parse(table: impl AsRef<[u8]>) -> Vec<Mount> {
    table
        .as_ref()
        .split(|byte| *byte == b'\n')
        .filter_map(parse_line)
        .collect()
}

/// The mounts of this process, in the order in which they were made.
pub fn table() -> io::Result<Vec<Mount>> {
    Ok(parse(std::fs::read("/proc/self/mountinfo")?))
}

/// The mount that contains `path`, which must have no symbolic links. Mounts that others cover do not count.
pub fn around<'a>(table: &'a [Mount], path: &Path) -> Option<&'a Mount> {
    let mut above: Vec<&Mount> = table
        .iter()
        .rev()
        .filter(|mount| path.starts_with(&mount.target))
        .collect();
    // As the kernel resolves a path: of the mounts on one parent, the one nearest to the root covers the others.
    above.sort_by_key(|mount| mount.target.components().count());
    let is_on = |mount: &Mount, parent: &Mount| mount.parent == parent.id && mount.id != parent.id;
    let first = above
        .iter()
        .find(|mount| !above.iter().any(|parent| is_on(mount, parent)));
    let next = |parent: &&Mount| above.iter().copied().find(|mount| is_on(mount, parent));
    // A table that changes while it is read can have a cycle.
    std::iter::successors(first.copied(), next)
        .take(above.len())
        .last()
}

/// Whether `path`, which must have no symbolic links, leads to the root of a mount.
pub fn is_mount_point(table: &[Mount], path: &Path) -> bool {
    around(table, path).is_some_and(|mount| mount.target == path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt;

    use super::*;

    #[test]
    fn a_line_gives_its_paths_propagation_type_and_options() {
        let table = parse(
            "37 35 0:9 /a\\040b /c\\134 rw master:1 shared:7 - cgroup none rw,cpu,name=x\\054y\n",
        );
        let expected = Mount {
            id: 37,
            parent: 35,
            device: "0:9".to_owned(),
            root: "/a b".into(),
            target: "/c\\".into(),
            peer_group: Some(7),
            filesystem: "cgroup".to_owned(),
            options: ["rw", "cpu", "name=x,y"].map(str::to_owned).to_vec(),
        };
        assert_eq!(table, [expected]);
    }

    #[test]
    fn a_mount_point_can_have_any_bytes() {
        let table = parse(b"2 1 0:1 / /\xff\\012\\011\r\\134040 rw - tmpfs none rw\n");
        assert_eq!(table[0].target.as_os_str().as_bytes(), b"/\xff\n\t\r\\040");
    }

    #[test]
    fn the_source_is_not_mistaken_for_another_field() {
        for source in ["", "-", "shared:1"] {
            let table = parse(format!("2 1 0:1 / /a rw - tmpfs {source} ro\n"));
            assert_eq!(
                (table[0].is_shared(), table[0].options.join(",")),
                (false, "ro".to_owned())
            );
        }
    }

    #[test]
    fn a_path_is_in_the_deepest_mount_above_it() {
        let table = parse("2 1 0:1 / /a rw - tmpfs none rw\n3 2 0:2 / /a/b rw - tmpfs none rw\n");
        assert_eq!(around(&table, Path::new("/a/b/c")), Some(&table[1]));
        assert_eq!(around(&table, Path::new("/a/bc")), Some(&table[0]));
        assert_eq!(around(&table, Path::new("/b")), None);
    }

    #[test]
    fn a_mount_that_another_covers_contains_no_path() {
        // 1 is its own parent, as `rootfs` is on old kernels. 4 covers 3, and 6 covers 5. 7 was moved to its place.
        let mounts = [
            "7 6 /h/m/n",
            "1 1 /",
            "2 1 /",
            "3 2 /h/b",
            "4 2 /h",
            "5 4 /h/m",
            "6 5 /h/m",
        ];
        let line = |mount: &str| mount.replacen(" /", " 0:1 / /", 1) + " rw - tmpfs none rw\n";
        let table = parse(mounts.map(line).concat());
        let id = |path| around(&table, Path::new(path)).unwrap().id;
        assert_eq!(["/x", "/h/b/c", "/h/m/x", "/h/m/n"].map(id), [2, 4, 6, 7]);
    }
}

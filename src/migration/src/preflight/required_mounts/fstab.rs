//! The entries of `/etc/fstab`. It keeps neither their options nor their network sources, which can
//! have passwords.

use std::path::{Path, PathBuf};

/// Where udev puts its links to disks.
const DISKS: &str = "/dev/disk";

#[derive(Debug, PartialEq, Eq)]
pub struct Entry {
    /// Counted from 1.
    pub line: usize,
    target: PathBuf,
    device: Option<PathBuf>,
    is_self_bind: bool,
    is_btrfs: bool,
}

impl Entry {
    pub fn is_for(&self, path: &Path) -> bool {
        // Entries with another name are not resolved, because a network mount can hang.
        self.target == path
            || (self.target.file_name() == path.file_name()
                && self.target.canonicalize().is_ok_and(|real| real == path))
    }

    /// Whether its mount can look like a directory of `filesystem` that is bound over itself.
    pub fn may_show_the_same_directory(&self, filesystem: &str) -> bool {
        // A subvolume of btrfs can be mounted at the place where it already is.
        self.is_self_bind || (self.is_btrfs && filesystem == "btrfs")
    }

    /// False without udev, as in a container, where systemd waits for no device.
    pub fn lacks_its_disk(&self) -> bool {
        let is_missing = |device: &Path| device.try_exists().is_ok_and(|exists| !exists);
        Path::new(DISKS).is_dir() && self.device.as_deref().is_some_and(is_missing)
    }
}

/// Empty if there is no such file.
pub fn read() -> Vec<Entry> {
    let bytes = std::fs::read("/etc/fstab").unwrap_or_default();
    parse(&String::from_utf8_lossy(&bytes))
}

fn parse(text: &str) -> Vec<Entry> {
    let lines = (1..).zip(text.lines());
    lines
        .filter_map(|(number, line)| parse_line(number, line))
        .collect()
}

fn parse_line(number: usize, line: &str) -> Option<Entry> {
    let mut fields = line.split_ascii_whitespace();
    let source = fields.next().filter(|source| !source.starts_with('#'))?;
    let target = fields.next().filter(|target| target.starts_with('/'))?;

    Some(Entry {
        line: number,
        target: target.replace(r"\040", " ").replace(r"\134", r"\").into(),
        device: device(source),
        is_self_bind: Path::new(source) == Path::new(target),
        is_btrfs: fields.next() == Some("btrfs"),
    })
}

/// The file that systemd waits for. `None` for other sources, and for names that need escapes.
fn device(source: &str) -> Option<PathBuf> {
    let is_plain = |text: &str, signs: &str| {
        let mut characters = text.chars();
        characters.all(|one| one.is_ascii_alphanumeric() || signs.contains(one))
    };
    if source.starts_with("/dev/") {
        // The initial RAM disk's name for the root device need not exist.
        return (is_plain(source, "/-_.:") && source != "/dev/root").then(|| source.into());
    }

    let (tag, value) = source.split_once('=')?;
    let value = value.trim_matches(['"', '\'']);
    let is_tag = ["UUID", "LABEL", "PARTUUID", "PARTLABEL"].contains(&tag);
    (is_tag && is_plain(value, "-_.:"))
        .then(|| format!("{DISKS}/by-{}/{value}", tag.to_lowercase()).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "# /dev/a /var/lib/mesos ext4\n\n  #/dev/a /var/lib/mesos ext4\n\
        /dev/b none swap sw 0 0\n\
        \t/dev/c\t/var//lib/mesos/  xfs noauto 0 0\r\n\
        /srv/a\\040b /srv/a\\040b none bind\n\
        /dev/d /data btrfs subvol=data";

    #[test]
    fn comments_and_swap_are_skipped_and_paths_are_read_as_people_write_them() {
        let entries = parse(TABLE);
        let found = |path: &str| {
            let entry = entries.iter().find(|one| one.is_for(Path::new(path)))?;
            Some((entry.line, entry.may_show_the_same_directory("btrfs")))
        };

        assert_eq!(entries.len(), 3);
        assert_eq!(found("/var/lib/mesos"), Some((5, false)));
        assert_eq!(found("/srv/a b"), Some((6, true)));
        assert_eq!(found("/data"), Some((7, true)));
        assert_eq!(found("/var/lib"), None);
        assert!(!entries[2].may_show_the_same_directory("ext4"));
    }

    #[test]
    fn only_plain_names_of_local_disks_give_a_device() {
        for (source, path) in [
            ("/dev/xvdf", "/dev/xvdf"),
            ("UUID=12AB-34cd", "/dev/disk/by-uuid/12AB-34cd"),
            ("LABEL=\"data\"", "/dev/disk/by-label/data"),
        ] {
            assert_eq!(device(source), Some(path.into()));
        }
        for source in [r"LABEL=a\040b", "LABEL=/var", "nas:/a=b", "/srv/a", "tmpfs"] {
            assert_eq!(device(source), None, "{source}");
        }
    }

    #[test]
    fn every_change_of_one_character_gives_entries_with_absolute_paths() {
        for at in 0..TABLE.len() {
            for replacement in ["", "\\", "#", "\n", " ", "é", "\0"] {
                let changed = format!("{}{replacement}{}", &TABLE[..at], &TABLE[at + 1..]);
                let entries = parse(&changed);
                assert!(entries.iter().all(|entry| entry.target.is_absolute()));
            }
        }
    }
}

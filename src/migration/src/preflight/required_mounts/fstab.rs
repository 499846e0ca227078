//! The entries of `/etc/fstab`. It keeps neither their options nor their sources, which can have
//! passwords.

use std::path::{Path, PathBuf};

#[derive(Debug, PartialEq, Eq)]
pub struct Entry {
    /// Counted from 1.
    pub line: usize,
    target: PathBuf,
    may_mirror: bool,
}

impl Entry {
    pub fn is_for(&self, path: &Path) -> bool {
        // Entries with another name are not resolved, because a network mount can hang.
        self.target == path
            || (self.target.file_name() == path.file_name()
                && self.target.canonicalize().is_ok_and(|real| real == path))
    }

    /// Whether its mount can look like a directory that is bound over itself.
    pub fn may_show_the_same_directory(&self) -> bool {
        self.may_mirror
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

    // A subvolume of btrfs can be mounted at the place where it already is.
    let may_mirror = Path::new(source) == Path::new(target) || fields.next() == Some("btrfs");
    Some(Entry {
        line: number,
        target: target.replace(r"\040", " ").replace(r"\134", r"\").into(),
        may_mirror,
    })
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
            Some((entry.line, entry.may_show_the_same_directory()))
        };

        assert_eq!(entries.len(), 3);
        assert_eq!(found("/var/lib/mesos"), Some((5, false)));
        assert_eq!(found("/srv/a b"), Some((6, true)));
        assert_eq!(found("/data"), Some((7, true)));
        assert_eq!(found("/var/lib"), None);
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

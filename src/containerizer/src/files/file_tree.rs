//! Changes every file of a sandbox or volume, and nothing outside it, while tasks may be changing it too.

use std::collections::{HashMap, HashSet};
use std::fs::Metadata;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use guards::Held;

/// Each level holds a descriptor and a stack frame.
const MAX_DEPTH: usize = 256;

struct Walk<'a> {
    change: &'a dyn Fn(&Held, &Metadata) -> io::Result<()>,
    /// Bind mounts cannot be recognized by their device.
    mount_points: HashSet<PathBuf>,
    /// How many names were seen of each inode that has several.
    names: HashMap<u64, u64>,
}

/// Calls `change` for each directory and regular file, and last for `root`, which therefore shows whether the walk was
/// completed. Skips symbolic links, other mounts, and files that also have a hard link outside the tree.
pub(crate) fn change_all(
    root: &Held,
    change: &dyn Fn(&Held, &Metadata) -> io::Result<()>,
) -> io::Result<()> {
    let mount_points = linux::mounts::table()?
        .into_iter()
        .map(|mount| mount.target)
        .collect();
    Walk {
        change,
        mount_points,
        names: HashMap::new(),
    }
    .visit(root, &root.location()?, 0)
}

impl Walk<'_> {
    fn visit(&mut self, file: &Held, location: &Path, depth: usize) -> io::Result<()> {
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            self.visit_entries(file, location, depth)?;
        } else if !metadata.is_file() || !self.has_seen_all_names(&metadata) {
            return Ok(());
        }
        (self.change)(file, &metadata)
    }

    fn has_seen_all_names(&mut self, metadata: &Metadata) -> bool {
        if metadata.nlink() <= 1 {
            return true;
        }
        let seen = self.names.entry(metadata.ino()).or_default();
        *seen += 1;
        *seen == metadata.nlink()
    }

    fn visit_entries(&mut self, directory: &Held, location: &Path, depth: usize) -> io::Result<()> {
        if depth > MAX_DEPTH {
            return Err(io::Error::other(format!(
                "it has more than {MAX_DEPTH} levels of directories"
            )));
        }
        let mut names = Vec::new();
        for entry in directory.list()? {
            let entry = entry?;
            if entry
                .file_type()
                .is_ok_and(|kind| kind.is_dir() || kind.is_file())
            {
                names.push(entry.file_name());
            }
        }
        for name in names {
            let location = location.join(&name);
            if self.mount_points.contains(&location) {
                continue;
            }
            match directory
                .find(&name)
                .and_then(|file| self.visit(&file, &location, depth + 1))
            {
                // A task has removed or replaced it.
                Err(error) if error.kind() == ErrorKind::NotFound || guards::is_refusal(&error) => {
                }
                visited => visited?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::fs;

    use super::*;

    fn scratch() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("tree/inner")).unwrap();
        root
    }

    #[test]
    fn nothing_outside_is_changed_and_the_root_comes_last() {
        let root = scratch();
        let path = root.path().to_owned();
        for name in ["outside", "tree/inner/twice"] {
            fs::write(path.join(name), "").unwrap();
        }
        fs::hard_link(path.join("outside"), path.join("tree/hard")).unwrap();
        fs::hard_link(path.join("tree/inner/twice"), path.join("tree/inner/again")).unwrap();
        std::os::unix::fs::symlink(&path, path.join("tree/soft")).unwrap();
        let changed = RefCell::new(Vec::new());
        let note = |_: &Held, metadata: &Metadata| {
            changed.borrow_mut().push(metadata.ino());
            Ok(())
        };
        change_all(&Held::trusted(path.join("tree")).unwrap(), &note).unwrap();
        let expected = ["tree/inner/twice", "tree/inner", "tree"]
            .map(|name| path.join(name).metadata().unwrap().ino());
        assert_eq!(changed.into_inner(), expected);
    }

    #[test]
    fn a_tree_that_is_too_deep_is_refused() {
        let root = scratch();
        let path = root.path().to_owned();
        fs::create_dir_all(path.join("d/".repeat(MAX_DEPTH + 1))).unwrap();
        let error = change_all(&Held::trusted(&path).unwrap(), &|_, _| Ok(())).unwrap_err();
        assert_eq!(
            error.to_string(),
            "it has more than 256 levels of directories"
        );
    }
}

//! Removes a directory tree, and continues after an entry that cannot be removed.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use nix::fcntl::{OFlag, open};
use nix::sys::stat::Mode;

use super::{HOLD, Held};

/// Each level holds two descriptors, and a task must not make the agent run out of them.
const MAX_DEPTH: usize = 100;

/// Removes as much as possible, and returns the first error. Follows no link.
pub(super) fn remove_tree(directory: PathBuf) -> io::Result<()> {
    // The standard library works with descriptors too, but stops at the first error.
    std::fs::remove_dir_all(&directory).or_else(|first| {
        remove_remains(&directory, MAX_DEPTH);

        let is_gone = directory
            .symlink_metadata()
            .is_err_and(|error| error.kind() == ErrorKind::NotFound);
        if is_gone { Ok(()) } else { Err(first) }
    })
}

/// Only the last name of `path` may be under a task's control.
fn remove_remains(path: &Path, levels_left: usize) {
    let Err(error) = std::fs::remove_file(path).or_else(|_| std::fs::remove_dir(path)) else {
        return;
    };
    // This is a mount point, whose files belong to a volume or to the host.
    if error.kind() == ErrorKind::ResourceBusy || levels_left == 0 {
        return;
    }

    let flags = HOLD | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW;
    let Ok(opened) = open(path, flags, Mode::empty()) else {
        return;
    };
    let directory = Held {
        file: opened.into(),
        shown: path.to_owned(),
    };
    for entry in directory.list().into_iter().flatten().flatten() {
        remove_remains(&entry.path(), levels_left - 1);
    }

    let _ = std::fs::remove_dir(path);
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_second_pass_follows_no_link_and_continues_after_a_tree_that_is_too_deep() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let (tree, outside) = (root.join("tree"), root.join("outside"));
        for directory in [tree.join("a"), tree.join("deep/b"), outside.clone()] {
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("file"), "").unwrap();
        }
        std::os::unix::fs::symlink(&outside, tree.join("link")).unwrap();

        remove_remains(&tree, 2);
        assert_eq!(fs::read_dir(&tree).unwrap().count(), 1);
        assert!(tree.join("deep/b/file").exists() && outside.join("file").exists());
    }
}

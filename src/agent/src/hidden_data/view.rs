//! Looks at what mount points contain themselves. It never accesses what is mounted on them, which may hang.

use std::cell::OnceCell;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use guards::Held;
use linux::mounts::{self, Mount};

/// A deeper tree is not searched, and counts as content.
const MAX_DEPTH: usize = 64;

/// The content of a mount point that is no diverted write.
#[derive(Default)]
pub(super) struct Expected {
    /// What is older: the fetcher runs before a container makes its own mounts.
    pub(super) before: Option<SystemTime>,
    /// These paths, which are relative to the mount point.
    pub(super) paths: Vec<PathBuf>,
}

/// A directory without the mounts below it.
pub(super) struct View<'a> {
    directory: &'a Path,
    table: &'a [Mount],
    /// Made at the first use. `None` without the privileges for it.
    unmounted: OnceCell<Option<Held>>,
}

impl<'a> View<'a> {
    pub(super) fn new(directory: &'a Path, table: &'a [Mount]) -> Self {
        View {
            directory,
            table,
            unmounted: OnceCell::new(),
        }
    }

    /// Whether the relative `path` is a file with data, or a directory with a file at any depth.
    pub(super) fn has_content(&self, path: &Path, expected: &Expected) -> io::Result<bool> {
        match self.inspect(path, expected) {
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::InvalidFilename
                ) =>
            {
                Ok(false)
            }
            // A task has put a link on the way.
            Err(error) if guards::is_refusal(&error) => Ok(false),
            result => result,
        }
    }

    fn inspect(&self, path: &Path, expected: &Expected) -> io::Result<bool> {
        let Some((parent, name)) = path.parent().zip(path.file_name()) else {
            return Ok(false);
        };
        let directory = self.directory;
        let open = || Held::trusted(directory);
        let unmounted = self
            .unmounted
            .get_or_init(|| mounts::without_submounts(directory, open).ok());
        let parent = match unmounted {
            Some(root) => root.find(parent)?,
            None if self.leads_into_mount(path) => return Ok(false),
            None => open()?.find(parent)?,
        };
        // Under `filesystem/posix` a volume is a link, which must not be followed.
        let metadata = parent.path().join(name).symlink_metadata()?;
        if Some(metadata.modified()?) < expected.before {
            return Ok(false);
        }
        if metadata.is_dir() {
            return self.has_file(&parent.find(name)?, path, expected);
        }
        Ok(metadata.is_file() && metadata.len() > 0)
    }

    /// `root` is the directory at `path`.
    fn has_file(&self, root: &Held, path: &Path, expected: &Expected) -> io::Result<bool> {
        let sees_mounts = matches!(self.unmounted.get(), Some(None));
        let mut directories = vec![PathBuf::new()];

        while let Some(directory) = directories.pop() {
            // A directory that a task has just removed or replaced must not end the search.
            let held = match root.find(&directory) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) if guards::is_refusal(&error) => return Ok(true),
                held => held?,
            };

            for entry in held.list()? {
                let entry = entry?;
                let name = directory.join(entry.file_name());
                let is_mount = sees_mounts && self.leads_into_mount(&path.join(&name));
                if is_mount || expected.paths.contains(&name) {
                    continue;
                }

                if !entry.file_type()?.is_dir() || name.iter().count() > MAX_DEPTH {
                    return Ok(true);
                }
                directories.push(name);
            }
        }
        Ok(false)
    }

    fn leads_into_mount(&self, path: &Path) -> bool {
        mounts::around(self.table, &self.directory.join(path))
            != mounts::around(self.table, self.directory)
    }
}

//! Looks at what mount points contain themselves. It never accesses what is mounted on them, which may hang.

use std::cell::OnceCell;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::SystemTime;

use guards::Held;
use linux::mounts::{self, Mount};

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

    /// Whether the relative `path` is a directory or file that is not empty, and was changed after `since`.
    pub(super) fn has_content(&self, path: &Path, since: Option<SystemTime>) -> io::Result<bool> {
        match self.inspect(path, since) {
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

    fn inspect(&self, path: &Path, since: Option<SystemTime>) -> io::Result<bool> {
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
        if Some(metadata.modified()?) < since {
            return Ok(false);
        }
        if metadata.is_dir() {
            return Ok(parent.find(name)?.list()?.next().is_some());
        }
        Ok(metadata.is_file() && metadata.len() > 0)
    }

    fn leads_into_mount(&self, path: &Path) -> bool {
        mounts::around(self.table, &self.directory.join(path))
            != mounts::around(self.table, self.directory)
    }
}

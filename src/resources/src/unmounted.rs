//! Persistent volumes that Apache Mesos does not mount. Their tasks run all
//! the same.

use std::fmt;

use proto::mesos::resource::DiskInfo;

/// What the agent itself keeps in a sandbox.
pub const SANDBOX_ENTRIES: [&str; 3] = ["containers", "stderr", "stdout"];

/// Whether this `container_path` is a plain name, which every release mounts.
pub fn is_mountable(path: &str) -> bool {
    !path.contains('/') && !matches!(path, "" | "." | "..")
}

/// Displays as a warning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unmounted<'a> {
    id: &'a str,
    path: &'a str,
}

impl<'a> Unmounted<'a> {
    /// `None` for any other disk.
    pub fn of(disk: &'a DiskInfo) -> Option<Self> {
        let id = &disk.persistence.as_ref()?.id;
        let path = &disk.volume.as_ref()?.container_path;
        (!is_mountable(path)).then_some(Unmounted { id, path })
    }
}

impl fmt::Display for Unmounted<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "Persistent volume '{}' is not mounted at '{}', so data written there is not kept",
            self.id.escape_debug(),
            self.path.escape_debug()
        )
    }
}

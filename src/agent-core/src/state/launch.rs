//! How far the launch of an executor run's container is.

use std::sync::Arc;

use crate::effect::Launch;

/// `agent/cancel_launch.rs` ends a launch in any of these states.
///
/// ```text
/// LookingUp -> Queued -> Preparing -> Starting -> Over <- recovery
/// ```
#[derive(Debug, Clone)]
pub enum LaunchState {
    /// It waits for the lookup of its user. Nothing of it is on disk.
    LookingUp(Arc<LaunchRequest>),
    /// It waits for a slot of `--max_concurrent_launches`. Nothing of it is on disk.
    Queued(Arc<LaunchRequest>),
    /// It waits for its sandbox, its checkpoints and the disks of resource providers.
    Preparing(Arc<LaunchRequest>),
    /// The containerizer has it.
    Starting {
        /// It is in one of the containerizer's queues, so its registration timeout is paused.
        queued: bool,
        download: Option<Download>,
    },
    /// The container runs or has ended.
    Over,
}

/// A launch that the containerizer does not know yet.
#[derive(Debug, Clone)]
pub struct LaunchRequest {
    pub(crate) launch: Box<Launch>,
    /// Whether the master expects a new executor.
    pub(crate) launch_executor: Option<bool>,
}

/// What a starting container downloads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Download {
    Image,
    /// URIs, into a sandbox that already has its volumes.
    Files,
}

impl LaunchState {
    /// Whether the containerizer was asked for the container.
    pub(crate) fn has_container(&self) -> bool {
        matches!(self, Self::Starting { .. } | Self::Over)
    }

    /// Whether it waits in a queue, where no timeout ends it.
    pub(crate) fn is_queued(&self) -> bool {
        matches!(self, Self::Queued(_) | Self::Starting { queued: true, .. })
    }

    pub(crate) fn download(&self) -> Option<Download> {
        match self {
            Self::Starting { download, .. } => *download,
            Self::LookingUp(_) | Self::Queued(_) | Self::Preparing(_) | Self::Over => None,
        }
    }
}

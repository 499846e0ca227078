//! Waits until a running Mesos container exits or exceeds a limit.

use container_core::Termination;
use proto::mesos::TaskState;
use proto::mesos::slave::ContainerLimitation;

use crate::ContainerId;
use crate::container::id::log_step;
use crate::host::process::Handle;
use crate::io::switchboard::Switchboard;
use crate::isolator::Isolators;

/// `None` for an ordinary exit.
pub async fn run(
    isolators: &Isolators,
    id: &ContainerId,
    process: &Handle,
    switchboard: Option<&Switchboard>,
) -> Option<Termination> {
    let switchboard_failed = async { Some(switchboard?.failed().await) };
    tokio::select! {
        // A limit comes first, because it may be why the process has exited.
        biased;
        limitation = isolators.watch(id) => {
            tracing::info!(container = %id, "Container {id} has reached a limit and will be terminated");
            Some(limited(limitation))
        }
        Some(limitation) = switchboard_failed => Some(limited(limitation)),
        () = process.ended() => {
            log_step!(id, container = %id, "Container {id} has exited");
            isolators.exceeded(id).map(limited)
        }
    }
}

/// The termination of a container that exceeded a limit.
pub fn limited(limitation: ContainerLimitation) -> Termination {
    Termination {
        state: Some(TaskState::TaskFailed as i32),
        reason: limitation.reason,
        message: Some(limitation.message.unwrap_or_default()),
        limited_resources: limitation.resources,
        ..Termination::default()
    }
}

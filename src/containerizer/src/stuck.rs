//! Fails a launch that is being destroyed, but is blocked in an isolator: by a CNI plugin that hangs, say, or a mount that does not answer.
//!
//! Such a call cannot be interrupted safely. The container's command never starts, so the task can end at once. The container stays in
//! the table, and is cleaned up when the call returns.

use std::sync::Arc;
use std::time::Duration;

use proto::mesos::slave::ContainerTermination;

use crate::containerizer::{Container, Shared};

/// How long a destroyed launch may remain in an isolator, and how often that is checked.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Returns when the launch has been reported.
pub(crate) async fn watch(shared: Arc<Shared>, container: Arc<Container>) {
    let blocked = async {
        container.doomed().await;
        loop {
            tokio::time::sleep(GRACE_PERIOD).await;
            if let Some(isolator) = shared.isolators.blocked_in(container.name()) {
                return isolator;
            }
        }
    };
    let isolator = tokio::select! {
        biased;
        _ = container.launched() => return,
        isolator = blocked => isolator,
    };
    let blocked =
        format!("The isolator '{isolator}' is still waiting for a program or a file system");
    let error = container
        .launch_error
        .get()
        .map_or_else(|| blocked.clone(), |first| format!("{first}; {blocked}"));
    if shared.was_launched(&container, Err(error)) {
        shared.has_ended(&container, ContainerTermination::default());
    }
}

//! What the agent remembers in order to repair its connections to a v0 executor.

use std::sync::Arc;

use imbl::OrdMap;
use proto::mesos::task_status::Source;
use proto::mesos::{TaskInfo, TaskStatus};
use stout::Duration;

use crate::ids::TaskId;
use crate::time::Time;

/// A task that was sent, and has no status yet.
#[derive(Clone, Debug)]
pub(crate) struct SentLaunch {
    pub(crate) task: Arc<TaskInfo>,
    /// How many requests to reconnect were sent before it.
    pub(crate) after_requests: u64,
}

/// See `agent/reconnect_executor.rs`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reconnection {
    /// A connection has ended since the executor last answered a request.
    pub(crate) is_due: bool,
    /// Set while a timer runs: how long that waits.
    pub(crate) interval: Option<Duration>,
    pub(crate) requests: u64,
    pub(crate) answers: u64,
    pub(crate) launches: OrdMap<TaskId, SentLaunch>,
    /// Some message may have reached the executor.
    pub(crate) was_reached: bool,
    /// Otherwise, when the first link failed.
    pub(crate) unreached_since: Option<Time>,
    /// The answer to its registration was lost with that link.
    pub(crate) lacks_registration: bool,
    /// A status has replaced one with the same state, so the tasks no longer show every update.
    pub(crate) has_replaced_status: bool,
}

impl Reconnection {
    pub(crate) fn launch_sent(&mut self, task: Arc<TaskInfo>) {
        let id = TaskId::from(&task.task_id);
        let launch = SentLaunch {
            task,
            after_requests: self.requests,
        };
        self.launches.insert(id, launch);
    }

    pub(crate) fn status_applied(&mut self, task: &TaskId, status: &TaskStatus) {
        self.launches.remove(task);
        self.was_reached |= status.source() == Source::Executor;
    }

    pub(crate) fn count_answer(&mut self) {
        // The executor can also answer a request of the agent's previous process.
        self.answers = self.requests.min(self.answers + 1);
        self.was_reached = true;
    }

    /// Whether the latest answer is certainly newer than this launch. Answers carry no number, but
    /// they come in order, so the nth answer belongs to the nth request or to a later one.
    pub(crate) fn answer_follows(&self, launch: &SentLaunch) -> bool {
        self.answers > launch.after_requests
    }
}

//! Terminal updates of tasks that the master does not list. The framework may launch such an ID again while the agent
//! still retries the update.
//!
//! An agent does not report a task that ended before it had an executor. After a reboot, it can also end a task a second
//! time, with a new UUID.

use std::collections::VecDeque;

use proto::mesos::internal as m;

use crate::ids::TaskId;
use crate::state::is_terminal;

/// How many updates the master remembers.
const CAPACITY: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnAgent {
    /// The agent has only the update, and accepts a launch with that ID.
    Absent,
    /// The agent has the task, and ignores a launch with that ID. Only this update can then end that launch.
    Held,
    /// The acknowledgement reaches the agent before any new launch.
    Acknowledged,
}

#[derive(Debug)]
struct End {
    task: TaskId,
    uuid: Vec<u8>,
    on_agent: OnAgent,
}

impl End {
    fn is(&self, task: &TaskId, uuid: &[u8]) -> bool {
        self.uuid == uuid && self.task == *task
    }
}

#[derive(Debug, Default)]
pub(crate) struct UnlistedEnds(VecDeque<End>);

impl UnlistedEnds {
    pub(super) fn remember(&mut self, task: &TaskId, update: &m::StatusUpdate) {
        let uuid = update.uuid.as_deref().unwrap_or_default();
        if !is_terminal(update.status.state()) || self.0.iter().any(|end| end.is(task, uuid)) {
            return;
        }
        if self.0.len() == CAPACITY {
            self.0.pop_front();
        }
        self.0.push_back(End {
            task: task.clone(),
            uuid: uuid.to_vec(),
            on_agent: match update.latest_state {
                Some(_) => OnAgent::Held,
                None => OnAgent::Absent,
            },
        });
    }

    /// For an acknowledgement that is sent while the master lists no task with this ID on the agent.
    pub(crate) fn acknowledge(&mut self, task: &TaskId, uuid: &[u8]) {
        for end in &mut self.0 {
            if end.on_agent == OnAgent::Held && end.is(task, uuid) {
                end.on_agent = OnAgent::Acknowledged;
            }
        }
    }

    /// For a task that an agent still reports: the acknowledgement may be lost.
    pub(super) fn forget_acknowledgements(&mut self, task: &TaskId) {
        for end in &mut self.0 {
            if end.on_agent == OnAgent::Acknowledged && end.task == *task {
                end.on_agent = OnAgent::Held;
            }
        }
    }

    /// Whether the update is known, and its task does not block a new launch.
    pub(super) fn is_settled(&self, task: &TaskId, uuid: &[u8]) -> bool {
        let mut ends = self.0.iter();
        ends.any(|end| end.on_agent != OnAgent::Held && end.is(task, uuid))
    }
}

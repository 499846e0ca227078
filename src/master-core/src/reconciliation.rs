//! The response to a reconciliation. It keeps the tasks as they were at the time of the call, so that the shell can encode the
//! updates one by one as the scheduler reads them.

use std::ops::Bound;
use std::sync::Arc;

use imbl::OrdMap;
use proto::mesos::internal as m;

use crate::effect::{Effect, Sender};
use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, ConnectionId, FrameworkId, Pid, TaskId};
use crate::state::Task;
use crate::tasks::{MasterUpdate, latest_state, reconciliation_event};
use crate::time::WallTime;

/// Tasks that are taken from the framework's map at a time.
const GROUP: usize = 128;

/// An estimate of the memory that one update takes before it is encoded, without its IDs.
const FINDING_SIZE: usize = 128;

/// The size that is assumed for a shared map of all tasks.
const SHARED_SIZE: usize = 64 << 10;

/// Where a framework's events go.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    Stream(ConnectionId),
    Driver(Pid),
}

/// What the master knows of one task.
#[derive(Clone, Debug)]
pub(crate) enum Finding {
    Known(Arc<Task>),
    Unknown {
        framework: FrameworkId,
        agent: Option<AgentId>,
        task: TaskId,
        verdict: Box<MasterUpdate>,
    },
}

/// One update of a reconciliation.
#[derive(Clone, Debug)]
pub struct Update {
    finding: Finding,
    time: WallTime,
}

impl Update {
    pub(crate) fn into_status_update(self) -> m::StatusUpdate {
        match self.finding {
            Finding::Known(task) => latest_state(&task, self.time),
            Finding::Unknown {
                framework,
                agent,
                task,
                verdict,
            } => verdict.about(&framework, agent.as_ref(), &task, None, self.time),
        }
    }

    /// The update as an [`Effect::StreamEvent`] or an [`Effect::Send`].
    pub fn encode(self, to: &Destination) -> Effect {
        if let (Finding::Known(task), &Destination::Stream(connection)) = (&self.finding, to) {
            let event = reconciliation_event(task, self.time);
            return Effect::StreamEvent { connection, event };
        }
        let update = self.into_status_update();
        let message =
            FrameworkMessage::Update(Box::new(m::StatusUpdateMessage { update, pid: None }));
        match to {
            &Destination::Stream(connection) => Effect::StreamEvent {
                connection,
                event: message.into_event(0.0),
            },
            Destination::Driver(pid) => Effect::Send {
                from: Sender::Master,
                to: pid.clone(),
                message: message.into_legacy(),
            },
        }
    }
}

/// The updates that are still to be sent.
#[derive(Clone, Debug)]
pub struct Reconciliation {
    time: WallTime,
    next: std::vec::IntoIter<Finding>,
    /// For an implicit reconciliation: all tasks, and the last one that was moved to `next`.
    tasks: OrdMap<TaskId, Arc<Task>>,
    taken: Bound<TaskId>,
    remaining: usize,
    size: usize,
}

impl Reconciliation {
    pub(crate) fn implicit(tasks: OrdMap<TaskId, Arc<Task>>, time: WallTime) -> Self {
        Self {
            remaining: tasks.len(),
            size: SHARED_SIZE.min(tasks.len() * FINDING_SIZE),
            tasks,
            ..Self::explicit(Vec::new(), time)
        }
    }

    pub(crate) fn explicit(findings: Vec<Finding>, time: WallTime) -> Self {
        let size = |finding: &Finding| match finding {
            Finding::Known(_) => FINDING_SIZE,
            Finding::Unknown { agent, task, .. } => {
                2 * FINDING_SIZE
                    + task.as_str().len()
                    + agent.as_ref().map_or(0, |agent| agent.as_str().len())
            }
        };
        Self {
            time,
            remaining: findings.len(),
            size: findings.iter().map(size).sum(),
            next: findings.into_iter(),
            tasks: OrdMap::new(),
            taken: Bound::Unbounded,
        }
    }

    /// The number of updates that are left.
    pub fn remaining(&self) -> usize {
        self.remaining
    }

    /// An estimate of its memory, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.size
    }
}

impl Iterator for Reconciliation {
    type Item = Update;

    fn next(&mut self) -> Option<Update> {
        self.remaining = self.remaining.checked_sub(1)?;
        if self.next.len() == 0 {
            let group: Vec<_> = self
                .tasks
                .range((self.taken.clone(), Bound::Unbounded))
                .take(GROUP)
                .collect();
            self.taken = Bound::Excluded(group.last()?.0.clone());
            let findings = group
                .into_iter()
                .map(|(_, task)| Finding::Known(task.clone()));
            self.next = findings.collect::<Vec<_>>().into_iter();
        }
        Some(Update {
            finding: self.next.next()?,
            time: self.time,
        })
    }
}

//! The faults, calls and operator actions of a run, each with the object that it affects and for how long.
//! [`crate::checks::harm`] looks here for a justification.
//!
//! Slow disks, containers and cores are not faults, and are not recorded. A slow core only prolongs the causes that
//! are in effect anyway.

use crate::test_worlds::Words;
use crate::world::{Node, SECOND, World};

/// How long a fault has consequences after its end. The longest timeout that it can start is 24 seconds, for pings.
const AFTERMATH: u64 = 30 * SECOND;
/// The longest interval between two registration attempts of an agent.
const LONGEST_BACKOFF: u64 = 60 * SECOND;
/// How long the news of a change can take to reach a framework.
pub const NEWS: u64 = 2 * SECOND;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A fault of a master, or of a connection between masters.
    Masters,
    /// A fault of an agent, or of its connection to a master.
    Agent(usize),
    /// This node has lost its process, a link, its leader, its leadership or its ZooKeeper session, or has a full or broken disk.
    Loss(Node),
    /// An agent's process has ended, or a master has handled the break of its link to it.
    Disconnected(usize),
    /// An agent's machine lost power, or the agent has been down for the executors' recovery timeout.
    Outage(usize),
    /// An agent's process has ended while its disk was broken, so it may have sent updates that it never wrote.
    LostWrites(usize),
    /// A master marks the agent with this ID as unreachable. [`crate::checks::membership`] checks why.
    Unreachable(String),
    /// A hook has given the launch with this index more resources than any offer has.
    Oversized(usize),
    /// A step failed in the nested container of the launch with this index.
    LaunchFailed(usize),
    /// A hung step keeps an executor from starting, or its ended container from going away.
    NoExecutor(ExecutorKey),
    /// A fault of a scheduler, or of its connection to a master.
    Scheduler(Node),
    /// A scheduler has stopped, its queue was dropped, or its connection has ended or was replaced without a session.
    SchedulerLostMessages(Node),
    /// A scheduler has read an event long after the master queued it.
    LateReader(Node),
    /// KILL, with the framework's ID and the task's.
    Kill(String, String),
    /// TEARDOWN, with the framework's ID.
    Teardown(String),
    /// A master has removed the framework with this ID, because a fault outlasted its failover timeout.
    Removed(String),
    /// An executor crashed, or its framework shut it down.
    ExecutorEnded(ExecutorKey),
    /// A default executor exited after its last task, or the agent ends an executor that got none.
    ExecutorRetired(ExecutorKey),
    /// The operator ends all tasks of an agent.
    Evacuation(usize),
    /// The operator made a call that rescinds the offers of one agent, or of any.
    Rescind(Option<usize>),
}

impl Subject {
    pub fn is_fault(&self) -> bool {
        matches!(self, Self::Masters | Self::Agent(_) | Self::Scheduler(_))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecutorKey {
    pub agent: usize,
    pub framework: String,
    pub id: String,
}

pub struct Cause {
    pub subject: Subject,
    pub from: u64,
    /// When a fault itself ends. Its consequences last `until` later.
    pub end: u64,
    pub until: u64,
    /// How long leaders were busy while it was in effect.
    pub delayed: u64,
}

impl World {
    /// Returns the cause's index.
    pub fn add_cause(&mut self, subject: Subject, until: u64) -> usize {
        self.causes.push(Cause {
            subject,
            from: self.now,
            end: until,
            until,
            delayed: 0,
        });
        self.causes.len() - 1
    }

    /// Records a fault of one node. It can delay the consequences of earlier faults, so it prolongs them.
    pub fn record_fault(&mut self, node: Node, lasts: u64) {
        let subject = match node {
            Node::Master(_) => Subject::Masters,
            Node::Agent(agent) => Subject::Agent(agent),
            _ => Subject::Scheduler(node),
        };
        let (now, end) = (self.now, self.now + lasts);
        self.add_cause(subject, end);
        for cause in &mut self.causes {
            let lingers = cause.subject.is_fault() || matches!(cause.subject, Subject::Loss(_));
            if lingers && cause.until >= now {
                let backoff = LONGEST_BACKOFF.min(2 * (end - cause.from));
                cause.until = cause.until.max(end + AFTERMATH + backoff);
            }
        }
    }

    /// A master has been busy, or has held calls, from `began` until now. The consequences of a cause come that much later.
    /// A deadline that a fault has started is also extended by twice that time.
    pub fn allow_for_delay(&mut self, master: usize, began: u64) {
        let delay = self.now - began;
        let is_leader = self.zookeeper.leader() == Some(master);
        for cause in self.causes.iter_mut().filter(|cause| cause.until >= began) {
            // A deposed master does not slow its successor's failover.
            if is_leader {
                cause.delayed += delay;
            }

            let more = match cause.subject {
                Subject::Masters | Subject::Agent(_) | Subject::Scheduler(_) | Subject::Loss(_) => {
                    3 * delay
                }
                // These apply to the same launches, however late the master is.
                Subject::Kill(..)
                | Subject::Teardown(_)
                | Subject::Removed(_)
                | Subject::LateReader(_)
                | Subject::LaunchFailed(_)
                | Subject::Outage(_)
                | Subject::LostWrites(_)
                | Subject::Disconnected(_)
                | Subject::Oversized(_)
                | Subject::Rescind(_) => 0,
                Subject::ExecutorEnded(_)
                | Subject::ExecutorRetired(_)
                | Subject::NoExecutor(_)
                | Subject::SchedulerLostMessages(_)
                | Subject::Unreachable(_)
                | Subject::Evacuation(_) => delay,
            };
            cause.until = cause.until.saturating_add(more);
        }
    }

    /// A broken connection to a master counts as a fault of the other end. No other connections are used.
    pub fn record_connection_fault(&mut self, from: Node, to: Node, lasts: u64) {
        match (from, to) {
            (Node::Master(_), other) | (other, Node::Master(_)) => self.record_fault(other, lasts),
            _ => {}
        }
    }

    pub fn record_loss(&mut self, node: Node, lasts: u64) {
        self.add_cause(Subject::Loss(node), self.now + lasts + AFTERMATH);
    }

    /// As in [`Self::record_connection_fault`], the other end than the master's has the loss.
    pub fn record_lost_link(&mut self, from: Node, to: Node) {
        let node = if matches!(from, Node::Master(_)) {
            to
        } else {
            from
        };
        self.record_loss(node, 0);
    }

    /// Does nothing unless the node is a scheduler. That may not notice the loss at once, and keep using its offers.
    pub fn record_lost_messages(&mut self, node: Node) {
        if matches!(node, Node::Framework(_)) {
            self.add_cause(Subject::SchedulerLostMessages(node), self.now + AFTERMATH);
        }
    }

    /// Records an operator call, which counts until [`Self::record_response`]. Returns the index of its cause.
    pub fn record_operator_call(&mut self, call: &Words, agent: Option<usize>) -> Option<usize> {
        let subject = match (call.at(0), agent) {
            ("drain" | "gone" | "down", Some(agent)) => Subject::Evacuation(agent),
            ("deactivate" | "convert", Some(_)) => Subject::Rescind(agent),
            // A schedule replaces that of all machines.
            ("quota" | "weights" | "schedule" | "up", _) => Subject::Rescind(None),
            ("teardown", _) => Subject::Teardown(call.plain.get(1)?.clone()),
            _ => return None,
        };
        Some(self.add_cause(subject, u64::MAX))
    }

    /// A refused call justifies nothing from now on, except that it may have rescinded offers.
    pub fn record_response(&mut self, cause: usize, is_refused: bool) {
        let cause = &mut self.causes[cause];
        cause.until = self.now + NEWS;
        if is_refused && !matches!(cause.subject, Subject::Rescind(_)) {
            cause.from = u64::MAX;
        }
    }

    /// Records that the executor in a container is ending. The master learns of it after the shutdown and the cleanup.
    pub fn record_executor_end(&mut self, number: usize, subject: fn(ExecutorKey) -> Subject) {
        let Some(container) = self.containers.get(&number) else {
            return;
        };
        let key = container.key();
        self.add_cause(subject(key), self.now + NEWS);
    }

    /// Whether a matching cause was in effect at some time from `from` to `to`.
    pub fn has_cause(&self, from: u64, to: u64, matches: impl Fn(&Cause) -> bool) -> bool {
        let mut causes = self.causes.iter();
        causes.any(|cause| cause.from <= to && from <= cause.until && matches(cause))
    }
}

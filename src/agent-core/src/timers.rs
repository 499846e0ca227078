//! What the agent waits to do.

use std::collections::BTreeMap;

use stout::Duration;

use crate::agent::deliver::DeliveryId;
use crate::ids::{ContainerId, ExecutorId, FrameworkId};
use crate::time::Time;

/// A deadline's meaning. Stale ones are recognised by what they name, as upstream does.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Timer {
    /// Register (again), then wait for at most this long.
    Register { backoff: Duration },
    /// Authenticate again, after this attempt has failed.
    Authenticate { failed: u64 },
    /// The master's pings have stayed away.
    PingTimeout,
    /// An executor should have registered by now.
    ExecutorRegistration { framework: FrameworkId, executor: ExecutorId, container: ContainerId },
    /// The earlier run that a launch waits for should be removed by now.
    EarlierRun { framework: FrameworkId, container: ContainerId },
    /// A launch has had its turn.
    LaunchTurn(ContainerId),
    /// An executor may get these tasks now.
    Deliver(DeliveryId),
    /// An executor should have ended by now.
    ExecutorShutdown { framework: FrameworkId, executor: ExecutorId, container: ContainerId },
    /// Recovered executors should have registered again by now.
    ExecutorReregistration,
    /// Asks a recovered executor once more to register again.
    Reconnect { framework: FrameworkId, executor: ExecutorId },
    /// Sends the status of an operation again; `next` is the interval after that.
    OperationStatus { operation: crate::ids::Uuid, next: stout::Duration },
    /// Built-in executors should have obeyed the `max_grace_period` of the drain by now.
    DrainDeadline,
    /// Looks how full the disk is.
    CheckDiskUsage,
}

/// Names one waiting timer, to cancel it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TimerId(Time, u64);

#[derive(Debug, Default)]
pub(crate) struct Timers {
    waiting: BTreeMap<TimerId, Timer>,
    /// Registration timers of queued launches, with their remaining time.
    paused: BTreeMap<ContainerId, (Duration, Timer)>,
    count: u64,
}

impl Timers {
    pub(crate) fn set(&mut self, at: Time, timer: Timer) -> TimerId {
        self.count += 1;
        let id = TimerId(at, self.count);
        self.waiting.insert(id, timer);
        id
    }

    pub(crate) fn cancel(&mut self, id: Option<TimerId>) {
        if let Some(id) = id {
            self.waiting.remove(&id);
        }
    }

    pub(crate) fn pause_registration(&mut self, now: Time, queued: &ContainerId) {
        let is_its = |timer: &Timer| matches!(timer, Timer::ExecutorRegistration { container, .. } if container == queued);
        // It is among the latest.
        let id = self.waiting.iter().rfind(|(_, timer)| is_its(timer)).map(|(id, _)| *id);
        if let Some((TimerId(at, _), timer)) = id.and_then(|id| self.waiting.remove_entry(&id)) {
            self.paused.insert(queued.clone(), (at.since(now), timer));
        }
    }

    pub(crate) fn resume_registration(&mut self, now: Time, container: &ContainerId) {
        if let Some((remaining, timer)) = self.paused.remove(container) {
            self.set(now + remaining, timer);
        }
    }

    /// How many are set.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn next(&self) -> Option<Time> {
        self.waiting.first_key_value().map(|(id, _)| id.0)
    }

    /// Takes the first timer that is due.
    pub(crate) fn pop(&mut self, now: Time) -> Option<Timer> {
        let entry = self.waiting.first_entry()?;
        (entry.key().0 <= now).then(|| entry.remove())
    }
}

//! Task status updates on their way to the master: one stream per task, only its head in flight.
//!
//! ```text
//! update -> (stored) -> waits for its turn -> forwarded, again after 10 s, 20 s ... 10 min -> acknowledged -> (stored)
//! ```
//!
//! While paused nothing is sent; resuming sends every head at once. The acknowledgement of a terminal update ends
//! the stream. The manager neither writes nor sends: its answers say what to do.
//!
//! A write that is overdue no longer holds up its stream, except that the stream ends only once all
//! is written.
//!
//! Upstream: src/slave/task_status_update_manager.cpp.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost::Message as _;
use proto::mesos::internal::{StatusUpdate, StatusUpdateRecord, status_update_record};
use stout::Duration;

use crate::effect::{RunPath, Write};
use crate::ids::{FrameworkId, TaskId, Uuid};
use crate::task::is_terminal;
use crate::time::Time;

#[cfg(test)]
mod tests;

/// First interval between two sendings of the same update.
pub const RETRY_INTERVAL_MIN: Duration = Duration::from_secs(10);
/// Longest interval between two sendings of the same update.
pub const RETRY_INTERVAL_MAX: Duration = Duration::from_mins(10);
/// Unacknowledged updates that one task may have. More are refused, so that an executor cannot fill the memory; the
/// terminal one is always taken.
pub const MAX_PENDING: usize = 10_000;
/// Bytes that all unacknowledged updates may have, with the same exception.
pub const MAX_PENDING_BYTES: usize = 256 << 20;
/// Uuids that a stream remembers to recognise repetitions.
const MAX_REMEMBERED: usize = 20_000;
/// Streams of tasks that the agent does not know; more are refused.
const MAX_STREAMS: usize = 100_000;

type Key = (FrameworkId, TaskId);

/// What becomes of an update.
#[derive(Debug, PartialEq)]
pub enum Accepted {
    /// Write this, then call [`TaskStatusUpdateManager::stored`].
    Store(Box<Write>),
    /// Nothing is to be written; call [`TaskStatusUpdateManager::stored`] at once.
    Durable,
    /// It came before and is stored; its sender can be told so.
    Duplicate,
    /// It came before and is being stored; its sender is told with the first.
    DuplicateInFlight,
}

/// What becomes of an acknowledgement.
#[derive(Debug, PartialEq)]
pub enum Acknowledged {
    /// Write this, then call [`TaskStatusUpdateManager::acknowledgement_stored`].
    Store(Box<Write>),
    /// Nothing is to be written; call [`TaskStatusUpdateManager::acknowledgement_stored`] at once.
    Durable,
    /// It was for the update of [`TaskStatusUpdateManager::hold_for_later_task`]; nothing is to be
    /// done.
    OfLaterTask,
}

/// A stream after an acknowledgement.
#[derive(Debug, PartialEq)]
pub struct Advanced {
    /// The terminal update was acknowledged; the stream is gone.
    pub terminated: bool,
    /// The next update, now in flight: send it.
    pub forward: Option<StatusUpdate>,
    /// What [`TaskStatusUpdateManager::hold_for_later_task`] kept for the next stream.
    pub of_later_task: Option<Box<StatusUpdate>>,
}

#[derive(Debug, Clone)]
struct Pending {
    uuid: Uuid,
    update: StatusUpdate,
    durable: bool,
    /// It no longer waits for its write.
    overdue: bool,
}

impl Pending {
    fn may_be_sent(&self) -> bool {
        self.durable || self.overdue
    }
}

#[derive(Debug, Default)]
struct Stream {
    /// Where records go; `None` if nothing is checkpointed.
    run: Option<RunPath>,
    pending: VecDeque<Pending>,
    received: BTreeSet<Uuid>,
    /// In the order of arrival, to forget the oldest.
    order: VecDeque<Uuid>,
    acknowledged: BTreeSet<Uuid>,
    /// The acknowledged updates that are still being stored, with their sizes.
    unwritten: BTreeMap<Uuid, usize>,
    /// When the head is sent again, and the interval that ends then.
    retry: Option<(Time, Duration)>,
    /// The acknowledgement of the head is being stored.
    acknowledging: bool,
    /// That acknowledgement is of the terminal update, and its write is overdue.
    end_is_overdue: bool,
    terminated: bool,
    /// A terminal update came.
    terminal_received: bool,
    /// See [`TaskStatusUpdateManager::hold_for_later_task`].
    of_later_task: Option<Box<StatusUpdate>>,
}

impl Stream {
    fn bytes(&self) -> usize {
        self.pending
            .iter()
            .map(|pending| pending.update.encoded_len())
            .chain(self.unwritten.values().copied())
            .sum()
    }

    fn is_ending(&self) -> bool {
        self.acknowledging
            && self
                .pending
                .front()
                .is_some_and(|head| is_terminal(head.update.status.state))
    }

    /// What the master is to acknowledge next.
    fn next_to_send(&self) -> Option<&StatusUpdate> {
        // An end that is acknowledged already could be taken for that of the next task with this
        // ID.
        if self.is_ending() {
            return self.of_later_task.as_deref().filter(|_| self.end_is_overdue);
        }
        self.pending.front().filter(|head| head.may_be_sent()).map(|head| &head.update)
    }

    fn remember(&mut self, uuid: Uuid) {
        if self.received.insert(uuid) {
            self.order.push_back(uuid);
        }
        while self.order.len() > MAX_REMEMBERED {
            if let Some(oldest) = self.order.pop_front() {
                self.received.remove(&oldest);
                self.acknowledged.remove(&oldest);
            }
        }
    }

    fn record(&self, task: &TaskId, record: StatusUpdateRecord) -> Option<Box<Write>> {
        let run = self.run.clone()?;
        Some(Box::new(Write::AppendUpdate { run, task: task.clone(), record: Box::new(record) }))
    }
}

/// All streams of an agent.
#[derive(Debug, Default)]
pub struct TaskStatusUpdateManager {
    paused: bool,
    streams: BTreeMap<Key, Stream>,
    retries: BTreeSet<(Time, Key)>,
    /// Of all pending updates.
    bytes: usize,
}

impl TaskStatusUpdateManager {
    /// A manager without streams that waits for [`Self::resume`].
    pub fn paused_from_the_start() -> Self {
        Self { paused: true, ..Self::default() }
    }

    /// Stops sending.
    pub fn pause(&mut self) {
        self.paused = true;
        self.retries.clear();
        for stream in self.streams.values_mut() {
            stream.retry = None;
        }
    }

    /// Starts sending again; the returned heads are in flight now.
    pub fn resume(&mut self, now: Time) -> Vec<StatusUpdate> {
        self.paused = false;
        self.send_heads(now, |_| true)
    }

    /// The heads of one framework's streams, which are in flight again; none while sending is paused.
    pub fn resend(&mut self, now: Time, framework: &FrameworkId) -> Vec<StatusUpdate> {
        self.send_heads(now, |(of, _)| of == framework)
    }

    fn send_heads(&mut self, now: Time, which: impl Fn(&Key) -> bool) -> Vec<StatusUpdate> {
        let keys: Vec<Key> = self.streams.keys().filter(|key| which(key)).cloned().collect();
        keys.into_iter().filter_map(|key| self.send_head(now, &key, RETRY_INTERVAL_MIN)).collect()
    }

    /// Takes an update in. `run` says where it is checkpointed; what the stream was made with wins.
    pub fn update(&mut self, update: &StatusUpdate, run: Option<RunPath>) -> Result<Accepted, String> {
        let uuid = update.uuid.as_deref().and_then(Uuid::from_bytes).ok_or("Task status update is missing 'uuid'")?;
        let key = key_of(update);
        if !self.streams.contains_key(&key) && self.streams.len() >= MAX_STREAMS {
            return Err("too many status update streams".to_owned());
        }
        let stream = self.streams.entry(key.clone()).or_insert_with(|| Stream { run, ..Stream::default() });
        if stream.unwritten.contains_key(&uuid) {
            return Ok(Accepted::DuplicateInFlight);
        }
        if stream.acknowledged.contains(&uuid) {
            return Ok(Accepted::Duplicate);
        }
        if stream.received.contains(&uuid) {
            let storing = stream.pending.iter().any(|pending| pending.uuid == uuid && !pending.durable);
            return Ok(if storing { Accepted::DuplicateInFlight } else { Accepted::Duplicate });
        }
        let ends = is_terminal(update.status.state) && !stream.terminal_received;
        let full = stream.pending.len() >= MAX_PENDING || self.bytes >= MAX_PENDING_BYTES;
        if full && !ends {
            return Err("too many unacknowledged status updates of one task".to_owned());
        }
        stream.remember(uuid);
        stream.terminal_received |= ends;
        self.bytes += update.encoded_len();
        stream.pending.push_back(Pending {
            uuid,
            update: update.clone(),
            durable: false,
            overdue: false,
        });
        let record = StatusUpdateRecord {
            r#type: status_update_record::Type::Update as i32,
            update: Some(update.clone()),
            uuid: None,
        };
        Ok(stream.record(&key.1, record).map_or(Accepted::Durable, Accepted::Store))
    }

    /// Replaces the content of an update that is not durable yet. Returns false if there is none.
    pub fn replace(&mut self, update: &StatusUpdate, uuid: Uuid) -> bool {
        let mut pending = self.streams.get_mut(&key_of(update)).into_iter().flat_map(|stream| &mut stream.pending);
        let Some(pending) = pending.find(|pending| pending.uuid == uuid && !pending.durable) else { return false };
        self.bytes = self.bytes - pending.update.encoded_len() + update.encoded_len();
        pending.update.clone_from(update);
        true
    }

    /// The update is durable; if it is the head it is in flight now and returned.
    pub fn stored(&mut self, now: Time, framework: &FrameworkId, task: &TaskId, uuid: Uuid) -> Option<StatusUpdate> {
        let key = (framework.clone(), task.clone());
        if let Some(size) = self.streams.get_mut(&key)?.unwritten.remove(&uuid) {
            self.bytes = self.bytes.saturating_sub(size);
        }
        self.stop_waiting(now, &key, uuid, |pending| pending.durable = true)
    }

    /// As [`Self::stored`], but the write is still to come.
    pub fn update_is_overdue(
        &mut self,
        now: Time,
        framework: &FrameworkId,
        task: &TaskId,
        uuid: Uuid,
    ) -> Option<StatusUpdate> {
        self.stop_waiting(now, &(framework.clone(), task.clone()), uuid, |pending| {
            pending.overdue = true
        })
    }

    fn stop_waiting(
        &mut self,
        now: Time,
        key: &Key,
        uuid: Uuid,
        mark: fn(&mut Pending),
    ) -> Option<StatusUpdate> {
        let stream = self.streams.get_mut(key)?;
        let at = stream.pending.iter().position(|pending| pending.uuid == uuid)?;
        mark(stream.pending.get_mut(at)?);
        if at == 0 && stream.retry.is_none() {
            self.send_head(now, key, RETRY_INTERVAL_MIN)
        } else {
            None
        }
    }

    /// The framework has seen the head. The errors are upstream's texts, for the log.
    pub fn acknowledgement(
        &mut self,
        framework: &FrameworkId,
        task: &TaskId,
        uuid: Uuid,
    ) -> Result<Acknowledged, String> {
        let key = (framework.clone(), task.clone());
        let Some(stream) = self.streams.get_mut(&key) else {
            return Err(format!(
                "Cannot find the task status update stream for task {task} of framework {framework}"
            ));
        };
        if stream.end_is_overdue
            && stream
                .of_later_task
                .take_if(|later| later.uuid == Some(uuid.to_bytes()))
                .is_some()
        {
            self.clear_retry(&key);
            return Ok(Acknowledged::OfLaterTask);
        }
        let Some(head) = stream.pending.front() else {
            return Err(format!(
                "Unexpected task status update acknowledgment (UUID: {uuid}) for task {task} of framework {framework}"
            ));
        };
        if stream.acknowledging
            || stream.acknowledged.contains(&uuid)
            || head.uuid != uuid
            || !head.may_be_sent()
        {
            return Err("Duplicate task status acknowledgement".to_owned());
        }
        stream.acknowledging = true;
        let record = StatusUpdateRecord {
            r#type: status_update_record::Type::Ack as i32,
            update: None,
            uuid: Some(uuid.to_bytes()),
        };
        Ok(stream.record(task, record).map_or(Acknowledged::Durable, Acknowledged::Store))
    }

    /// Keeps the update of a later task with this ID until the stream has ended, which would otherwise discard it.
    /// If that end is overdue, the update is in flight now and returned.
    pub fn hold_for_later_task(&mut self, now: Time, update: StatusUpdate) -> Option<StatusUpdate> {
        let key = key_of(&update);
        self.streams.get_mut(&key)?.of_later_task = Some(Box::new(update));
        self.send_head(now, &key, RETRY_INTERVAL_MIN)
    }

    /// Forgets what [`Self::hold_for_later_task`] kept.
    pub(crate) fn discard_held(&mut self, framework: &FrameworkId, task: &TaskId) {
        if self.take_held(framework, task).is_some() {
            self.clear_retry(&(framework.clone(), task.clone()));
        }
    }

    /// Takes what [`Self::hold_for_later_task`] kept.
    pub fn take_held(&mut self, framework: &FrameworkId, task: &TaskId) -> Option<Box<StatusUpdate>> {
        self.streams.get_mut(&(framework.clone(), task.clone()))?.of_later_task.take()
    }

    /// The acknowledgement of the head no longer waits for its write. Returns the next update, now
    /// in flight.
    pub fn acknowledgement_is_overdue(
        &mut self,
        now: Time,
        framework: &FrameworkId,
        task: &TaskId,
        uuid: Uuid,
    ) -> Option<StatusUpdate> {
        let key = (framework.clone(), task.clone());
        let stream = self.streams.get_mut(&key)?;
        if !stream.is_ending() {
            return self.acknowledgement_stored(now, framework, task, uuid)?.forward;
        }
        if stream.end_is_overdue || stream.pending.front()?.uuid != uuid {
            return None;
        }
        stream.end_is_overdue = true;
        self.send_head(now, &key, RETRY_INTERVAL_MIN)
    }

    /// The acknowledgement of the head is durable.
    pub fn acknowledgement_stored(
        &mut self,
        now: Time,
        framework: &FrameworkId,
        task: &TaskId,
        uuid: Uuid,
    ) -> Option<Advanced> {
        let key = (framework.clone(), task.clone());
        let stream = self.streams.get_mut(&key)?;
        if !stream.acknowledging || stream.pending.front()?.uuid != uuid {
            return None;
        }
        stream.acknowledging = false;
        stream.acknowledged.insert(uuid);
        let head = stream.pending.pop_front()?;
        if head.durable {
            self.bytes = self.bytes.saturating_sub(head.update.encoded_len());
        } else {
            // Its write still takes memory.
            stream.unwritten.insert(uuid, head.update.encoded_len());
        }
        stream.terminated |= is_terminal(head.update.status.state);
        let terminated = stream.terminated;
        self.clear_retry(&key);
        if terminated {
            let stream = self.streams.remove(&key)?;
            self.bytes = self.bytes.saturating_sub(stream.bytes());
            return Some(Advanced {
                terminated,
                forward: None,
                of_later_task: stream.of_later_task,
            });
        }
        Some(Advanced {
            terminated,
            forward: self.send_head(now, &key, RETRY_INTERVAL_MIN),
            of_later_task: None,
        })
    }

    /// Heads that have waited long enough, in flight again.
    pub fn timeout(&mut self, now: Time) -> Vec<StatusUpdate> {
        let mut again = Vec::new();
        while let Some((at, key)) = self.retries.first().cloned()
            && at <= now
        {
            self.retries.pop_first();
            let interval = self.streams.get(&key).and_then(|s| s.retry).map_or(RETRY_INTERVAL_MIN, |(_, i)| i);
            let doubled = Duration::from_nanos(interval.as_nanos().saturating_mul(2)).min(RETRY_INTERVAL_MAX);
            again.extend(self.send_head(now, &key, doubled));
        }
        again
    }

    /// When [`Self::timeout`] has something to do.
    pub fn next_timeout(&self) -> Option<Time> {
        self.retries.first().map(|(at, _)| *at)
    }

    /// Forgets a framework.
    pub fn cleanup(&mut self, framework: &FrameworkId) {
        self.streams.retain(|(id, _), _| id != framework);
        self.bytes = self.streams.values().map(Stream::bytes).sum();
        self.retries.retain(|(_, (id, _))| id != framework);
    }

    /// Forgets one task's stream.
    pub(crate) fn discard(&mut self, framework: &FrameworkId, task: &TaskId) {
        let key = (framework.clone(), task.clone());
        self.clear_retry(&key);
        if let Some(stream) = self.streams.remove(&key) {
            self.bytes = self.bytes.saturating_sub(stream.bytes());
        }
    }

    /// Rebuilds a stream from its records, and from the UUIDs of earlier acknowledged updates.
    pub fn recover(&mut self, run: RunPath, task: &TaskId, records: &[StatusUpdateRecord], superseded: &[Uuid]) {
        let key = (run.framework.clone(), task.clone());
        let mut stream = Stream { run: Some(run), ..Stream::default() };
        for uuid in &superseded[superseded.len().saturating_sub(MAX_REMEMBERED)..] {
            stream.remember(*uuid);
            stream.acknowledged.insert(*uuid);
        }
        let acknowledged: BTreeSet<Uuid> =
            records.iter().filter_map(|r| r.uuid.as_deref().and_then(Uuid::from_bytes)).collect();
        for update in records.iter().filter_map(|r| r.update.as_ref()) {
            let Some(uuid) = update.uuid.as_deref().and_then(Uuid::from_bytes) else { continue };
            stream.remember(uuid);
            if acknowledged.contains(&uuid) {
                stream.acknowledged.insert(uuid);
                stream.terminated |= is_terminal(update.status.state);
            } else {
                stream.pending.push_back(Pending {
                    uuid,
                    update: update.clone(),
                    durable: true,
                    overdue: false,
                });
            }
        }
        if !stream.terminated {
            self.bytes += stream.bytes();
            self.streams.insert(key, stream);
        }
    }

    /// The update of a task that is in flight, or will be when sending resumes.
    pub(crate) fn next_to_send(&self, framework: &FrameworkId, task: &TaskId) -> Option<&StatusUpdate> {
        self.streams.get(&(framework.clone(), task.clone()))?.next_to_send()
    }

    /// Whether there is a stream.
    pub fn has_stream(&self, framework: &FrameworkId, task: &TaskId) -> bool {
        self.streams.contains_key(&(framework.clone(), task.clone()))
    }

    /// Whether this update would be a duplicate.
    pub(crate) fn has_received(&self, update: &StatusUpdate) -> bool {
        let key = (FrameworkId::from(&update.framework_id), TaskId::from(&update.status.task_id));
        let uuid = update.uuid.as_deref().and_then(Uuid::from_bytes);
        self.streams.get(&key).zip(uuid).is_some_and(|(stream, uuid)| stream.received.contains(&uuid))
    }

    /// Whether the acknowledgement of a task's terminal update is being stored.
    pub fn is_ending(&self, framework: &FrameworkId, task: &TaskId) -> bool {
        self.streams.get(&(framework.clone(), task.clone())).is_some_and(Stream::is_ending)
    }

    /// Where a task's updates are checkpointed.
    pub(crate) fn run_of(&self, framework: &FrameworkId, task: &TaskId) -> Option<&RunPath> {
        self.streams.get(&(framework.clone(), task.clone()))?.run.as_ref()
    }

    /// Unacknowledged updates of a task.
    pub fn pending(&self, framework: &FrameworkId, task: &TaskId) -> usize {
        self.streams.get(&(framework.clone(), task.clone())).map_or(0, |stream| stream.pending.len())
    }

    /// Whether nothing is sent.
    pub fn paused(&self) -> bool {
        self.paused
    }

    fn clear_retry(&mut self, key: &Key) {
        if let Some((at, _)) = self.streams.get_mut(key).and_then(|stream| stream.retry.take()) {
            self.retries.remove(&(at, key.clone()));
        }
    }

    fn send_head(&mut self, now: Time, key: &Key, interval: Duration) -> Option<StatusUpdate> {
        if self.paused {
            return None;
        }
        self.clear_retry(key);
        let stream = self.streams.get_mut(key)?;
        let update = stream.next_to_send()?.clone();
        let at = now + interval;
        stream.retry = Some((at, interval));
        self.retries.insert((at, key.clone()));
        Some(update)
    }

    /// Says what is inconsistent, for [`crate::invariants`].
    pub(crate) fn check(&self) -> Result<(), String> {
        for (key, stream) in &self.streams {
            if let Some((at, _)) = stream.retry {
                if self.paused || stream.pending.is_empty() {
                    return Err(format!("stream {key:?} waits to send again, but has nothing in flight"));
                }
                if !self.retries.contains(&(at, key.clone())) {
                    return Err(format!("stream {key:?} has no timer"));
                }
            }
            let in_flight = stream.pending.front().is_some_and(Pending::may_be_sent);
            if in_flight && !self.paused && !stream.acknowledging && stream.retry.is_none() {
                return Err(format!("stream {key:?} is stuck"));
            }
        }
        let waiting = self.streams.values().filter(|stream| stream.retry.is_some()).count();
        if self.bytes != self.streams.values().map(Stream::bytes).sum::<usize>() {
            return Err("the bytes of pending status updates are miscounted".to_owned());
        }
        (waiting == self.retries.len()).then_some(()).ok_or_else(|| "status update timers leak".to_owned())
    }
}

fn key_of(update: &StatusUpdate) -> Key {
    (FrameworkId::from(&update.framework_id), TaskId::from(&update.status.task_id))
}

//! One task (upstream: message `mesos.Task`, src/common/protobuf_utils.cpp `createTask`).

use std::borrow::Cow;
use std::ops::RangeInclusive;

use prost::Message as _;
use proto::mesos::{self, TaskState, TaskStatus};
use proto::numbers::mesos::{task as number, task_id, task_status};
use proto::Writer;
use resources::Pool;
use validation::secrets::{Redact, Secrets, may_have_secrets};

use crate::Fields;
use crate::Resources;
use crate::ids::{AgentId, FrameworkId, TaskId};
use crate::launches::Generation;
use crate::time::WallTime;

/// Far more than there are states, which a hostile agent could alternate for ever.
const MOST_STATUSES: usize = 64;

/// Whether a state ends a task: its resources are free. TASK_UNREACHABLE is not terminal.
pub fn is_terminal(state: TaskState) -> bool {
    state.is_terminal()
}

/// How the master learned of a task. Of two tasks with one ID, the one with the greater origin stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// From the completed tasks that an agent reported. This master has never listed it.
    Archived,
    /// From an agent that was unreachable or unknown.
    Returned,
    /// From an agent that stayed registered through a master failover.
    Recovered,
    /// This master launched it.
    Launched,
}

/// The requests to kill a task that this master has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kill {
    /// The time of the first.
    pub requested: WallTime,
    /// The earliest end of a grace period that one of them named.
    pub grace_ends: Option<WallTime>,
}

/// One task of one framework: its encoded `mesos.Task`, and beside that what the master decides by. Only its methods change it.
#[derive(Clone, Debug)]
pub struct Task {
    pub id: TaskId,
    pub framework_id: FrameworkId,
    pub agent_id: AgentId,
    /// The latest state the agent told.
    pub state: TaskState,
    pub origin: Origin,
    /// Its end was counted before its terminal status, which has the reason, arrived.
    pub reason_uncounted: bool,
    /// With allocation info set.
    pub resources: Resources,
    /// Known only to the master that launched the task. A thin pointer keeps the other tasks small.
    pub command: Option<std::sync::Arc<String>>,
    /// Tells this launch from others with its ID.
    pub(crate) generation: Generation,
    /// Zero unless this master launched it.
    pub launched: WallTime,
    /// When this master last got news of it. No status can be later, whatever its timestamp says.
    pub reported: crate::Instant,
    pub kill: Option<Box<Kill>>,
    /// The first of the failed health checks in a row that this master has seen, in seconds since 1970.
    pub unhealthy_since: Option<std::num::NonZeroU32>,
    /// The timestamp of its first status; negative infinity without one. `/tasks` sorts by it.
    pub first_status_time: f64,
    record: Box<[u8]>,
}

/// The id in the field `number`; the `known` one if that is the same, which then takes no memory.
fn id_in<I>(fields: &mut Fields<'_>, number: u32, known: Option<&I>) -> Option<I>
where
    I: Clone + std::borrow::Borrow<str> + for<'a> From<&'a str>,
{
    let text = fields.message(number)?.bytes(task_id::VALUE)?;
    let known = known.filter(|known| I::borrow(known).as_bytes() == text);
    known.cloned().or_else(|| str::from_utf8(text).ok().map(I::from))
}

fn first_status_time(mut task: Fields<'_>) -> f64 {
    task.message(number::STATUSES).map_or(f64::NEG_INFINITY, |mut status| status.double(task_status::TIMESTAMP).unwrap_or_default())
}

impl Task {
    /// Keeps a message, with its resources in the refined form and without hidden secrets. Fails if its resources are not valid.
    /// `framework` and `agent` are the ids that it probably names.
    pub fn read(message: Fields<'_>, pool: &mut Pool, framework: Option<&FrameworkId>, agent: &AgentId, secrets: Secrets) -> Result<Self, String> {
        let mut fields = message;
        let id = id_in(&mut fields, number::TASK_ID, None);
        let framework_id = id_in(&mut fields, number::FRAMEWORK_ID, framework);
        let agent_id = id_in(&mut fields, number::SLAVE_ID, Some(agent));
        let state = fields.integer(number::STATE).and_then(|state| TaskState::try_from(state).ok());
        let (Some(id), Some(framework_id), Some(agent_id), Some(state)) = (id, framework_id, agent_id, state) else {
            return Err("Task lacks an id or its state".into());
        };
        let head = &message.rest()[..message.rest().len() - fields.rest().len()];
        let list = fields.take_all(number::RESOURCES, |cursor| pool.read(cursor, number::RESOURCES)).map_err(|text| format!("Task uses invalid resources: {text}"))?;
        let first_status_time = first_status_time(fields);
        let record = [head, &list.refined, fields.below(number::CONTAINER), &redacted(fields, secrets)].concat().into();
        Ok(Self { id, framework_id, agent_id, state, origin: Origin::Returned, reason_uncounted: false, resources: list.resources.clone(), command: None, generation: Generation::REPORTED, launched: WallTime(0), kill: None,
            reported: crate::Instant::default(), unhealthy_since: None, first_status_time, record })
    }

    /// Its `mesos.Task`.
    pub fn fields(&self) -> Fields<'_> {
        Fields::new(&self.record)
    }

    /// Absent for command tasks.
    pub fn executor_id(&self) -> Option<&str> {
        self.fields().message(number::EXECUTOR_ID)?.string(task_id::VALUE)
    }

    /// Whom its command runs as, if that is said.
    pub fn user(&self) -> Option<&str> {
        self.fields().string(number::USER)
    }

    pub fn container(&self) -> Option<mesos::ContainerInfo> {
        self.fields().message(number::CONTAINER).map(Fields::decode)
    }

    /// The role that its resources are allocated to.
    pub fn role(&self) -> Option<&str> {
        self.resources.iter().find_map(|resource| resource.allocation_role().map(|role| &**role))
    }

    /// One `mesos.TaskStatus` per state, the oldest first.
    pub fn statuses(&self) -> impl Iterator<Item = Fields<'_>> {
        self.fields().messages(number::STATUSES)
    }

    /// The state of the last update forwarded to the framework; may trail `state`.
    pub fn status_update_state(&self) -> Option<TaskState> {
        self.fields().integer(number::STATUS_UPDATE_STATE)?.try_into().ok()
    }

    /// The uuid of that update.
    pub fn status_update_uuid(&self) -> Option<&[u8]> {
        self.fields().bytes(number::STATUS_UPDATE_UUID)
    }

    /// Replaces the fields with these numbers by what `write` writes; in place if that is as long.
    fn set(&mut self, numbers: RangeInclusive<u32>, write: impl FnOnce(&mut Writer)) {
        let mut fields = self.fields();
        let start = fields.below(*numbers.start()).len();
        let end = start + fields.below(numbers.end() + 1).len();
        let mut writer = Writer::with_capacity(32);
        write(&mut writer);
        if writer.as_slice().len() == end - start {
            self.record[start..end].copy_from_slice(writer.as_slice());
        } else {
            self.record = [&self.record[..start], writer.as_slice(), &self.record[end..]].concat().into();
        }
    }

    pub(crate) fn record_kill(&mut self, now: WallTime, policy: Option<mesos::KillPolicy>) {
        let grace = policy.and_then(|policy| policy.grace_period);
        let end = grace.map(|grace| WallTime(now.0.saturating_add(grace.nanoseconds.max(0))));
        let kill = self.kill.get_or_insert_with(|| Box::new(Kill { requested: now, grace_ends: None }));
        kill.grace_ends = kill.grace_ends.into_iter().chain(end).min();
    }

    pub(crate) fn set_state(&mut self, state: TaskState) {
        if std::mem::replace(&mut self.state, state) != state {
            self.set(number::STATE..=number::STATE, |writer| writer.enumeration(number::STATE, state as i32));
        }
    }

    pub(crate) fn set_resources(&mut self, resources: &[mesos::Resource]) {
        self.set(number::RESOURCES..=number::RESOURCES, |writer| resources.iter().for_each(|resource| writer.made(number::RESOURCES, resource)));
        self.resources = Resources::from_proto(resources);
    }

    /// Notes that this status was forwarded to the framework.
    pub(crate) fn set_forwarded(&mut self, status: &TaskStatus) {
        self.set(number::STATUS_UPDATE_STATE..=number::STATUS_UPDATE_UUID, |writer| {
            writer.enumeration(number::STATUS_UPDATE_STATE, status.state() as i32);
            status.uuid.iter().for_each(|uuid| writer.bytes(number::STATUS_UPDATE_UUID, uuid));
        });
    }

    /// Appends an encoded status without its `data`; it replaces the last if that has the same state. Returns whether the state is another.
    pub(crate) fn push_status(&mut self, status: &[u8]) -> bool {
        let state = |status| Fields::new(status).integer(task_status::STATE);
        let mut rest = self.fields();
        let head = rest.below(number::STATUSES);
        let mut statuses: Vec<_> = std::iter::from_fn(|| rest.bytes(number::STATUSES)).collect();
        let is_new = statuses.pop_if(|last| state(last) == state(status)).is_none();
        let kept = &statuses[statuses.len().saturating_sub(MOST_STATUSES - 1)..];
        let mut newest = Fields::new(status);
        let before_data = newest.below(task_status::DATA);
        newest.all(task_status::DATA);
        let length = before_data.len() + newest.rest().len();
        let size = |length| 1 + prost::length_delimiter_len(length) + length;
        let statuses_size = kept.iter().map(|status| size(status.len())).sum::<usize>() + size(length);
        let mut writer = Writer::with_capacity(head.len() + statuses_size + rest.rest().len());
        writer.fields(head);
        kept.iter().for_each(|status| writer.bytes(number::STATUSES, status));
        writer.message_of_about(number::STATUSES, length, |writer| [before_data, newest.rest()].iter().for_each(|part| writer.fields(part)));
        writer.fields(rest.rest());
        self.record = writer.finish().into();
        self.first_status_time = first_status_time(self.fields());
        is_new
    }
}

/// The fields from `container` on, without secrets and with `limits` in order.
fn redacted(fields: Fields<'_>, secrets: Secrets) -> Cow<'_, [u8]> {
    if !may_have_secrets(fields.rest()) && { fields }.bytes(number::LIMITS).is_none() {
        return fields.rest().into();
    }
    let mut task = fields.decode::<mesos::Task>();
    if secrets == Secrets::Hidden {
        task.redact();
    }
    let mut encoded = task.encode_to_vec();
    encoded.split_off(Fields::new(&encoded).below(number::CONTAINER).len()).into()
}

#[cfg(test)]
mod tests {
    use proto::mesos::resource::AllocationInfo;
    use proto::mesos::{ContainerInfo, DiscoveryInfo, HealthCheck, KillPolicy, Label, Labels, value};

    use super::*;

    fn kept(task: &mesos::Task) -> Task {
        Task::read(Fields::new(&task.encode_to_vec()), &mut Pool::default(), None, &"other".into(), Secrets::Hidden).unwrap()
    }

    #[test]
    fn a_task_keeps_the_values_of_its_secrets_only_if_they_are_shown() {
        let secret = mesos::Secret { value: Some(mesos::secret::Value { data: "password".into() }), ..Default::default() };
        let source = mesos::volume::Source { secret: Some(secret), ..Default::default() };
        let container = ContainerInfo { volumes: vec![mesos::Volume { source: Some(source), ..Default::default() }], ..Default::default() };
        let message = mesos::Task { container: Some(container.into()), ..Default::default() }.encode_to_vec();
        for secrets in [Secrets::Shown, Secrets::Hidden] {
            let task = Task::read(Fields::new(&message), &mut Pool::default(), None, &"a".into(), secrets).unwrap();
            assert_eq!(String::from_utf8_lossy(task.fields().rest()).contains("password"), secrets == Secrets::Shown);
        }
    }

    #[test]
    fn secrets_in_images_and_health_checks_are_hidden_too() {
        let secret = Some(mesos::Secret { value: Some(mesos::secret::Value { data: "password".into() }), ..Default::default() });
        let image = mesos::Image { docker: Some(mesos::image::Docker { config: secret.clone(), ..Default::default() }), ..Default::default() };
        let container = ContainerInfo { mesos: Some(mesos::container_info::MesosInfo { image: Some(image) }), ..Default::default() };
        let environment = mesos::Environment { variables: vec![mesos::environment::Variable { secret, ..Default::default() }] };
        let check = HealthCheck { command: Some(mesos::CommandInfo { environment: Some(environment), ..Default::default() }), ..Default::default() };
        let with_image = mesos::Task { container: Some(container.into()), ..Default::default() };
        let with_check = mesos::Task { container: Some(Box::default()), health_check: Some(check.into()), ..Default::default() };
        for task in [with_image, with_check] {
            assert_ne!(task.redacted(Secrets::Hidden), task);
            assert_eq!(kept(&task).fields().rest(), task.redacted(Secrets::Hidden).encode_to_vec());
        }
    }

    #[test]
    fn updates_leave_the_newest_status_of_each_run_of_a_state_up_to_the_limit_and_the_rest_as_it_was() {
        let mut expected = mesos::Task { user: Some("u".into()), ..Default::default() };
        let mut task = kept(&expected);
        for number in 0..200u8 {
            let (state, uuid) = (i32::from(number / 2 % 3), (number % 5 > 0).then(|| vec![number; 16].into()));
            let status = TaskStatus { state, uuid: uuid.clone(), timestamp: Some(number.into()), message: Some("m".repeat(number.into())), ..Default::default() };
            assert_eq!(task.push_status(&TaskStatus { data: Some("data".into()), ..status.clone() }.encode_to_vec()), number % 2 == 0);
            task.set_state(status.state());
            task.set_forwarded(&status);
            expected.statuses.pop_if(|_| number % 2 == 1);
            expected.statuses.push(status);
            expected.statuses.drain(..expected.statuses.len().saturating_sub(MOST_STATUSES));
            (expected.state, expected.status_update_state, expected.status_update_uuid) = (state, Some(state), uuid);
            assert_eq!(task.fields().rest(), expected.encode_to_vec());
            assert_eq!([task.first_status_time, kept(&expected).first_status_time], [expected.statuses[0].timestamp(); 2]);
        }
    }

    #[test]
    fn a_task_is_written_with_all_that_its_agent_told_of_it() {
        let id = |id: &str| mesos::TaskId { value: id.into() };
        let mut resources = Resources::from_proto(&[resources::Resource::scalar("cpus", 1.5.into()).to_proto()]).to_proto();
        resources[0].allocation_info = Some(AllocationInfo { role: Some("r".into()) });
        let plain = mesos::Task {
            name: "n".into(),
            task_id: id("t"),
            framework_id: mesos::FrameworkId { value: "f".into() },
            slave_id: mesos::SlaveId { value: "a".into() },
            state: TaskState::TaskRunning as i32,
            resources,
            ..Default::default()
        };
        let full = mesos::Task {
            executor_id: Some(mesos::ExecutorId { value: "e".into() }),
            statuses: vec![TaskStatus { task_id: id("t"), state: TaskState::TaskStarting as i32, ..Default::default() }; 2],
            status_update_state: Some(TaskState::TaskStarting as i32),
            status_update_uuid: Some(bytes::Bytes::from_static(&[7; 16])),
            labels: Some(Labels { labels: vec![Label { key: "k".into(), value: None }] }),
            discovery: Some(Box::new(DiscoveryInfo { name: Some("d".into()), ..Default::default() })),
            container: Some(Box::new(ContainerInfo { hostname: Some("h".into()), ..Default::default() })),
            health_check: Some(Box::new(HealthCheck { timeout_seconds: Some(3.0), ..Default::default() })),
            kill_policy: Some(KillPolicy::default()),
            user: Some("u".into()),
            limits: [("cpus".into(), value::Scalar { value: 0.0 }), ("mem".into(), value::Scalar { value: f64::INFINITY })].into(),
            ..plain.clone()
        };
        for told in [plain, full] {
            assert_eq!((kept(&told).fields().rest(), kept(&told).agent_id.as_str()), (&*told.encode_to_vec(), "a"));
        }
    }
}

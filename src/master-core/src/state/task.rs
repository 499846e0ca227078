//! One task (upstream: message `mesos.Task`, src/common/protobuf_utils.cpp `createTask`).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use proto::Writer;
use proto::mesos::{self, TaskState};
use proto::numbers::mesos::{task as number, value};
use resources::Form;
use validation::secrets::Redact;

use super::Statuses;
use crate::Resources;
use crate::ids::{AgentId, ExecutorId, FrameworkId, TaskId};

/// Whether a state ends a task: its resources are free. TASK_UNREACHABLE is not terminal.
pub fn is_terminal(state: TaskState) -> bool {
    match state {
        TaskState::TaskFinished
        | TaskState::TaskFailed
        | TaskState::TaskKilled
        | TaskState::TaskLost
        | TaskState::TaskError
        | TaskState::TaskDropped
        | TaskState::TaskGone
        | TaskState::TaskGoneByOperator => true,
        TaskState::TaskUnreachable
        | TaskState::TaskStarting
        | TaskState::TaskStaging
        | TaskState::TaskRunning
        | TaskState::TaskKilling
        | TaskState::TaskUnknown => false,
    }
}

/// The parts of a task that few tasks have.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TaskDetails {
    pub labels: Option<mesos::Labels>,
    pub discovery: Option<Box<mesos::DiscoveryInfo>>,
    pub container: Option<Box<mesos::ContainerInfo>>,
    pub health_check: Option<Box<mesos::HealthCheck>>,
    pub kill_policy: Option<mesos::KillPolicy>,
    /// Whom its command runs as, if that is said.
    pub user: Option<Arc<str>>,
    pub limits: BTreeMap<String, mesos::value::Scalar>,
}

impl TaskDetails {
    /// As the last fields of a `mesos.Task`; nothing for a task that has none of them.
    pub fn kept(&self) -> Option<Arc<[u8]>> {
        let mut writer = Writer::with_capacity(256);
        self.encode(&mut writer);
        (!writer.as_slice().is_empty()).then(|| writer.as_slice().into())
    }

    fn encode(&self, writer: &mut Writer) {
        self.labels.iter().for_each(|labels| writer.made(number::LABELS, labels));
        self.discovery.iter().for_each(|discovery| writer.made(number::DISCOVERY, &**discovery));
        self.container.iter().for_each(|container| writer.made(number::CONTAINER, &**container));
        self.user.iter().for_each(|user| writer.string(number::USER, user));
        self.health_check.iter().for_each(|check| writer.made(number::HEALTH_CHECK, &**check));
        self.kill_policy.iter().for_each(|policy| writer.made(number::KILL_POLICY, policy));
        for (name, amount) in &self.limits {
            writer.message(number::LIMITS, |writer| {
                writer.string(MAP_KEY, name);
                writer.message(MAP_VALUE, |writer| writer.double(value::scalar::VALUE, amount.value));
            });
        }
    }
}

/// The fields of an entry of every map.
const MAP_KEY: u32 = 1;
const MAP_VALUE: u32 = 2;

/// One task of one framework.
#[derive(Clone, Debug)]
pub struct Task {
    pub id: TaskId,
    pub name: Arc<str>,
    pub framework_id: FrameworkId,
    pub agent_id: AgentId,
    /// Absent for command tasks.
    pub executor_id: Option<ExecutorId>,
    /// The latest state the agent told.
    pub state: TaskState,
    /// With allocation info set.
    pub resources: Resources,
    /// One per state, in order, without `data`.
    pub statuses: Statuses,
    /// The state of the last update forwarded to the framework; may trail `state`.
    pub status_update_state: Option<TaskState>,
    /// The uuid of that update.
    pub status_update_uuid: Option<Bytes>,
    /// Also among the details, which are not decoded to decide who may see the task.
    pub(crate) user: Option<Arc<str>>,
    /// See [`TaskDetails::kept`].
    pub(crate) details: Option<Arc<[u8]>>,
}

impl Task {
    /// Whom its command runs as, if that is said.
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// A message of which only the fields of [`TaskDetails`] are set, if it has any.
    pub fn details(&self) -> Option<mesos::Task> {
        mesos::Task::decode(self.details.as_deref()?).ok()
    }

    /// The role that its resources are allocated to.
    pub fn role(&self) -> Option<&str> {
        self.resources.iter().find_map(|resource| resource.allocation_role().map(|role| &**role))
    }

    /// A task that an agent reported. The ids are those that it names, from where they are kept already.
    pub fn from_proto(task: mesos::Task, framework_id: FrameworkId, agent_id: AgentId) -> Self {
        let state = task.state();
        let details = TaskDetails {
            labels: task.labels,
            discovery: task.discovery,
            container: task.container.redacted(),
            health_check: task.health_check.redacted(),
            kill_policy: task.kill_policy,
            user: task.user.map(Into::into),
            limits: task.limits,
        };
        Self {
            id: (&task.task_id).into(),
            name: task.name.as_str().into(),
            framework_id,
            agent_id,
            executor_id: task.executor_id.as_ref().map(Into::into),
            state,
            resources: Resources::from_proto(&task.resources),
            statuses: Statuses::new(&task.statuses),
            status_update_state: task.status_update_state.and_then(|state| TaskState::try_from(state).ok()),
            status_update_uuid: task.status_update_uuid,
            details: details.kept(),
            user: details.user,
        }
    }

    /// Writes the fields of the `mesos.Task` that it is.
    pub fn encode(&self, writer: &mut Writer) {
        writer.string(number::NAME, &self.name);
        self.id.encode(writer, number::TASK_ID);
        self.framework_id.encode(writer, number::FRAMEWORK_ID);
        if let Some(executor) = &self.executor_id {
            executor.encode(writer, number::EXECUTOR_ID);
        }
        self.agent_id.encode(writer, number::SLAVE_ID);
        writer.enumeration(number::STATE, self.state as i32);
        self.resources.encode(writer, number::RESOURCES, Form::Refined);
        writer.fields(self.statuses.encoded());
        if let Some(state) = self.status_update_state {
            writer.enumeration(number::STATUS_UPDATE_STATE, state as i32);
        }
        if let Some(uuid) = &self.status_update_uuid {
            writer.bytes(number::STATUS_UPDATE_UUID, uuid);
        }
        self.details.iter().for_each(|details| writer.fields(details));
    }
}

#[cfg(test)]
mod tests {
    use proto::mesos::resource::AllocationInfo;
    use proto::mesos::{ContainerInfo, DiscoveryInfo, HealthCheck, KillPolicy, Label, Labels, TaskStatus, value};

    use super::*;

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
            status_update_uuid: Some(Bytes::from_static(&[7; 16])),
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
            let mut writer = Writer::default();
            Task::from_proto(told.clone(), "f".into(), "a".into()).encode(&mut writer);
            assert_eq!(writer.finish(), told.encode_to_vec());
        }
    }
}

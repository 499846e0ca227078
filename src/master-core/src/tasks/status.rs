//! Status updates that the master itself makes (upstream: src/common/protobuf_utils.cpp
//! `createStatusUpdate`). They carry no uuid, so nobody acknowledges them.

use proto::mesos::internal as m;
use proto::mesos::{TaskState, TaskStatus, TimeInfo, task_status};
use record::{info, words};

use super::latest::Latest;
use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, ExecutorId, FrameworkId, Pid, TaskId};
use crate::master::Master;
use crate::state::Task;
use crate::time::WallTime;

/// What the master has to say about a task.
#[derive(Clone, Debug)]
pub(crate) struct MasterUpdate {
    pub(crate) state: TaskState,
    pub(crate) reason: task_status::Reason,
    pub(crate) message: String,
    pub(crate) unreachable_time: Option<TimeInfo>,
}

impl MasterUpdate {
    pub(crate) fn new(state: TaskState, reason: task_status::Reason, message: impl Into<String>) -> Self {
        Self { state, reason, message: message.into(), unreachable_time: None }
    }

    pub(crate) fn about(&self, framework: &FrameworkId, agent: Option<&AgentId>, task: &TaskId, executor: Option<&ExecutorId>, now: WallTime) -> m::StatusUpdate {
        let timestamp = now.as_secs_f64();
        m::StatusUpdate {
            framework_id: framework.to_proto(),
            executor_id: executor.map(ExecutorId::to_proto),
            slave_id: agent.map(AgentId::to_proto),
            status: TaskStatus {
                task_id: task.to_proto(),
                state: self.state as i32,
                message: Some(self.message.clone()),
                source: Some(task_status::Source::Master as i32),
                reason: Some(self.reason as i32),
                slave_id: agent.map(AgentId::to_proto),
                timestamp: Some(timestamp),
                unreachable_time: self.unreachable_time,
                ..TaskStatus::default()
            },
            timestamp,
            uuid: None,
            latest_state: None,
        }
    }

    fn about_task(&self, task: &Task, now: WallTime) -> m::StatusUpdate {
        self.about(&task.framework_id, Some(&task.agent_id), &task.id, task.executor_id().map(ExecutorId::from).as_ref(), now)
    }

    /// With the task's latest health, check and container.
    pub(super) fn with_latest(&self, task: &Task, now: WallTime) -> m::StatusUpdate {
        let mut result = self.about_task(task, now);
        Latest::read(&mut task.fields()).fill(&mut result.status);
        result
    }
}

impl Master {
    /// An update about a task of which only ids are known.
    pub(crate) fn make_update(
        &self,
        framework: &FrameworkId,
        agent: Option<&AgentId>,
        task: &TaskId,
        executor: Option<&ExecutorId>,
        update: &MasterUpdate,
    ) -> m::StatusUpdate {
        update.about(framework, agent, task, executor, self.now.wall)
    }

    /// An update about a known task.
    pub(crate) fn update_for_task(&self, task: &Task, update: &MasterUpdate) -> m::StatusUpdate {
        update.about_task(task, self.now.wall)
    }

    /// An update that repeats what is known of a task: state, health, check and container.
    pub(crate) fn latest_update(&self, task: &Task, update: &MasterUpdate) -> m::StatusUpdate {
        update.with_latest(task, self.now.wall)
    }

    /// Sends an update that the master made.
    pub(crate) fn forward_own(&mut self, framework: &FrameworkId, update: m::StatusUpdate) {
        info!(self, [update], "Sending status update {} '{}'", words::update(&update), words::message(&update.status));
        self.forward(framework, update, Pid::empty().to_string());
    }

    /// Sends an update to its framework; `acknowledgee` is the agent that waits for an acknowledgement.
    pub(crate) fn forward(&mut self, framework: &FrameworkId, update: m::StatusUpdate, acknowledgee: String) {
        if update.uuid.is_some() {
            info!(self, [update], "Forwarding status update {}", words::update(&update));
            let id = TaskId::from(&update.status.task_id);
            if let Some(task) = self.task_mut(framework, &id) {
                let repeated = task.status_update_uuid() == update.status.uuid.as_deref();
                task.set_forwarded(&update.status);
                if repeated {
                    self.hint_on_repeated_update(framework, &update);
                }
            }
        }
        let message = m::StatusUpdateMessage { update, pid: Some(acknowledgee) };
        self.notify(framework, FrameworkMessage::Update(Box::new(message)));
    }

    /// Remembers when a kill was asked for, so that `mesos doctor` can tell when it is overdue.
    pub(crate) fn note_kill(&mut self, task: &Task, policy: Option<proto::mesos::KillPolicy>) {
        let now = self.now.wall;
        if (task.kill.is_none() || policy.is_some())
            && let Some(task) = self.task_mut(&task.framework_id, &task.id)
        {
            task.record_kill(now, policy);
        }
    }

    /// The task of a live framework, to change.
    pub(crate) fn task_mut(&mut self, framework: &FrameworkId, task: &TaskId) -> Option<&mut Task> {
        let framework = self.framework_mut(framework)?;
        framework.tasks.get_mut(task).map(std::sync::Arc::make_mut)
    }
}

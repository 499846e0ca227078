//! What the proxy keeps of a task. `outcomes` defines its service and its health, as it does for
//! `mesos service show`.

use outcomes::Condition;
use proto::mesos::TaskState;

use crate::events;
use crate::ports::Ports;

pub(crate) struct Replica {
    pub role: String,
    pub service: String,
    pub agent_id: String,
    pub ports: Ports,
    /// A single task of `mesos run`, such as a migration that has a service's name.
    pub is_job: bool,
    /// Only an earlier leader has listed it. Its agent has not reregistered.
    pub is_carried_over: bool,
    state: TaskState,
    has_health_check: bool,
    has_run: bool,
    /// The result in its last status TASK_RUNNING.
    healthy: Option<bool>,
}

impl Replica {
    /// `None` if the task has ended, or holds no port.
    pub fn new(task: &events::Task) -> Option<Self> {
        let ports = Ports::of(task);
        if ports.is_empty() {
            return None;
        }

        let mut observed = outcomes::Task {
            id: task.task_id.value.as_str().into(),
            name: task.name.as_str().into(),
            ..Default::default()
        };
        for label in &task.labels.labels {
            observed.read_label(&label.key, &label.value);
        }

        let mut replica = Self {
            // The master allocates all resources of a task to one role, so a task cannot forge it.
            role: task.resources.first()?.allocation_info.role.clone(),
            service: observed.service(),
            agent_id: task.agent_id.value.clone(),
            ports,
            is_job: observed.declared_job,
            is_carried_over: false,
            state: state(&task.state),
            has_health_check: task.health_check.is_some(),
            has_run: false,
            healthy: None,
        };
        for status in &task.statuses {
            replica.add_status(&status.state, status.healthy);
        }
        (!replica.has_ended()).then_some(replica)
    }

    /// The task's state is ahead of the status while an earlier one waits for its acknowledgement.
    pub fn update(&mut self, update: &events::TaskUpdated) {
        self.state = state(&update.state);
        self.add_status(&update.status.state, update.status.healthy);
    }

    fn add_status(&mut self, name: &str, healthy: Option<bool>) {
        self.has_health_check |= healthy.is_some();
        if state(name) == TaskState::TaskRunning {
            self.has_run = true;
            self.healthy = healthy;
        }
    }

    /// An unreachable task counts too. If its agent returns, the master announces it again.
    pub fn has_ended(&self) -> bool {
        use TaskState::{TaskKilling, TaskRunning, TaskStaging, TaskStarting};
        !matches!(
            self.state,
            TaskStaging | TaskStarting | TaskRunning | TaskKilling
        )
    }

    pub fn is_stopping(&self) -> bool {
        self.state == TaskState::TaskKilling
    }

    /// Its executor has reported a failed check, and has not killed it since.
    pub fn runs_after_failed_check(&self) -> bool {
        self.state == TaskState::TaskRunning && self.healthy == Some(false)
    }

    /// Whether it is healthy, or was when it began to stop.
    pub fn can_serve(&self) -> bool {
        let task = outcomes::Task {
            state: match self.is_stopping() && self.has_run {
                true => TaskState::TaskRunning,
                false => self.state,
            },
            has_health_check: self.has_health_check,
            healthy: self.healthy,
            ..Default::default()
        };
        task.condition() == Condition::Healthy
    }
}

fn state(name: &str) -> TaskState {
    TaskState::from_str_name(name).unwrap_or(TaskState::TaskUnknown)
}

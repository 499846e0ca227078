//! What the proxy keeps of a task. `outcomes` defines its service and its health, as it does for
//! `mesos service show`.

use outcomes::Condition;
use proto::mesos::TaskState;

use crate::cluster::Moment;
use crate::events;
use crate::ports::Ports;
use crate::selection::Verdict;

pub(crate) struct Replica {
    pub role: String,
    pub service: String,
    pub agent_id: String,
    pub ports: Ports,
    /// A single task of `mesos run`, such as a migration that has a service's name.
    pub is_job: bool,
    /// Only an earlier leader has listed it. Its agent has not reregistered.
    pub is_carried_over: bool,
    /// When the proxy first heard of it.
    pub since: Moment,
    /// It was already running when its agent announced it, so it replaces no other replica.
    pub has_returned: bool,
    /// `None` for a command task.
    pub executor: Option<Executor>,
    pub has_volume: bool,
    /// Ports that may have passed to another task, until a master lists this one again.
    pub suspect_ports: Vec<(u16, Verdict)>,
    state: TaskState,
    has_health_check: bool,
    has_run: bool,
    was_healthy: bool,
    /// The result in its last status TASK_RUNNING.
    healthy: Option<bool>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct ExecutorKey {
    pub framework_id: String,
    pub agent_id: String,
    pub executor_id: String,
}

pub(crate) struct Executor {
    pub key: ExecutorKey,
    pub view: View,
}

/// What the master has shown of a task's executor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum View {
    Unread,
    Hidden,
    Read { has_volume: bool },
}

impl ExecutorKey {
    pub fn of_task(task: &events::Task) -> Option<Self> {
        Some(Self {
            executor_id: task.executor_id.as_ref()?.value.clone(),
            framework_id: task.framework_id.value.clone(),
            agent_id: task.agent_id.value.clone(),
        })
    }

    pub fn of(executor: &events::Executor) -> Self {
        Self {
            framework_id: executor.executor_info.framework_id.value.clone(),
            agent_id: executor.agent_id.value.clone(),
            executor_id: executor.executor_info.executor_id.value.clone(),
        }
    }
}

impl Replica {
    /// `None` if the task has ended, or if neither it nor its executor can hold a port for it.
    pub fn new(task: &events::Task, now: Moment) -> Option<Self> {
        let ports = Ports::of(task);
        let may_borrow = task.executor_id.is_some() && ports.only_declared().next().is_some();
        if ports.is_empty() && !may_borrow {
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
            since: now,
            has_returned: false,
            executor: ExecutorKey::of_task(task).map(|key| Executor {
                key,
                view: View::Unread,
            }),
            has_volume: has_volume(&task.resources),
            suspect_ports: Vec::new(),
            state: state(&task.state),
            has_health_check: task.health_check.is_some(),
            has_run: false,
            was_healthy: false,
            healthy: None,
        };
        for status in &task.statuses {
            replica.add_status(&status.state, status.healthy);
        }
        (!replica.has_ended()).then_some(replica)
    }

    /// Keeps what the master does not repeat when it lists a task again.
    pub fn continue_from(&mut self, earlier: &Self) {
        self.since = earlier.since;
        self.has_returned = earlier.has_returned;
        self.was_healthy |= earlier.was_healthy;
        if let (Some(own), Some(known)) = (&mut self.executor, &earlier.executor)
            && own.key == known.key
        {
            own.view = known.view;
            self.ports.borrow_like(&earlier.ports);
        }
    }

    /// `resources` is `None` if the master does not list its executor.
    pub fn read_executor(&mut self, resources: Option<&[events::Resource]>) {
        if let Some(executor) = &mut self.executor {
            self.ports.borrow_from(resources.unwrap_or_default());
            executor.view = resources.map_or(View::Hidden, |resources| View::Read {
                has_volume: has_volume(resources),
            });
        }
    }

    pub fn executor_key(&self) -> Option<&ExecutorKey> {
        self.executor.as_ref().map(|executor| &executor.key)
    }

    /// The view of its executor, if that may hold a port for it.
    pub fn lender(&self) -> Option<View> {
        self.ports.only_declared().next()?;
        self.executor.as_ref().map(|executor| executor.view)
    }

    /// Whether it declares the port, and the proxy cannot tell if its executor holds it.
    pub fn may_borrow(&self, port: u16) -> bool {
        matches!(self.lender(), Some(View::Unread | View::Hidden))
            && self.ports.only_declared().any(|one| one == port)
    }

    /// Whether both claim a port that only one can hold. A pod's tasks share their executor's.
    pub fn competes_with(&self, other: &Self) -> bool {
        let (own, others) = (&self.ports, &other.ports);
        let is_borrowed = own.borrows_one_of(others) || others.borrows_one_of(own);
        own.overlap(others) || is_borrowed && self.executor_key() != other.executor_key()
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
            self.was_healthy |= healthy == Some(true);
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

    /// Whether it has passed a check while the proxy was watching.
    pub fn was_healthy(&self) -> bool {
        self.was_healthy
    }

    pub fn is_starting(&self) -> bool {
        !self.is_stopping() && self.healthy.is_none()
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

pub(crate) fn has_volume(resources: &[events::Resource]) -> bool {
    resources.iter().any(|one| one.disk.persistence.is_some())
}

pub(crate) fn state(name: &str) -> TaskState {
    TaskState::from_str_name(name).unwrap_or(TaskState::TaskUnknown)
}

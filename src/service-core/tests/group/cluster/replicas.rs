//! The true state of each task, and the status updates that its agent sends one at a time.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use proto::mesos::v1::TaskState::{self, *};
use proto::mesos::v1::task_status::{Reason, Source};
use proto::mesos::v1::{AgentId, TaskId, TaskStatus};
use service_core::lists::Label;
use service_core::scheduler::Input;

use super::Info;
use crate::world::{Path, World, seconds};

const RETRY_INTERVAL: Duration = seconds(10);

pub struct Replica {
    pub id: String,
    pub agent: usize,
    /// As its agent remembers it.
    pub framework: Rc<Info>,
    pub labels: Vec<Label>,
    pub state: TaskState,
    pub healthy: Option<bool>,
    /// Set for a broken version.
    pub fails_at: Option<Duration>,
    pub first_healthy: Option<Duration>,
    /// It *serves* while it is healthy on a connected agent.
    pub serving_since: Option<Duration>,
    pub last_served: Option<Duration>,
    /// Why its executor is killing it: a drain, or its health check.
    is_drained: bool,
    is_terminally_ill: bool,
    unacknowledged: VecDeque<TaskStatus>,
    updates: u8,
    pub(super) next_retry: Duration,

    /// The rest is what the master knows. Reconciliation reports this update.
    pub(super) forwarded: TaskStatus,
    /// The agent adds the latest state to each update, which frees the resources.
    pub(super) listed_state: TaskState,
    pub(super) is_listed_as_unreachable: bool,
    pub(super) is_kill_due: bool,
}

pub(super) fn status(id: &str, agent: usize, state: TaskState) -> TaskStatus {
    TaskStatus {
        task_id: TaskId {
            value: id.to_owned(),
        },
        agent_id: Some(AgentId {
            value: agent.to_string(),
        }),
        state: state.into(),
        source: Some(Source::Executor.into()),
        ..TaskStatus::default()
    }
}

impl Replica {
    pub(super) fn new(id: String, agent: usize, framework: Rc<Info>) -> Self {
        Self {
            forwarded: status(&id, agent, TaskStaging),
            id,
            agent,
            framework,
            labels: Vec::new(),
            state: TaskStaging,
            healthy: None,
            fails_at: None,
            first_healthy: None,
            serving_since: None,
            last_served: None,
            is_drained: false,
            is_terminally_ill: false,
            unacknowledged: VecDeque::new(),
            updates: 0,
            next_retry: Duration::ZERO,
            listed_state: TaskStaging,
            is_listed_as_unreachable: false,
            is_kill_due: false,
        }
    }

    pub fn is_alive(&self) -> bool {
        matches!(self.state, TaskStaging | TaskRunning | TaskKilling)
    }

    pub fn is_healthy(&self) -> bool {
        self.state == TaskRunning && self.healthy == Some(true)
    }

    pub fn version(&self) -> &str {
        outcomes::version::of_task(&self.id).unwrap()
    }

    pub(super) fn status(&self, state: TaskState) -> TaskStatus {
        status(&self.id, self.agent, state)
    }

    /// Returns the new update, unless the task has already ended.
    pub fn change(&mut self, state: TaskState, healthy: Option<bool>) -> Option<&mut TaskStatus> {
        if !self.is_alive() {
            return None;
        }
        (self.state, self.healthy) = (state, healthy);
        self.updates += 1;
        let mut status = self.status(state);
        status.healthy = healthy;
        status.uuid = Some(vec![self.updates].into());
        if self.is_drained {
            status.set_reason(Reason::AgentDraining);
        }
        self.unacknowledged.push_back(status);
        self.unacknowledged.back_mut()
    }

    /// Its check passes again after a while, unless it is `is_fatal`.
    pub fn fail_check(&mut self, is_fatal: bool) {
        if self.state == TaskRunning {
            self.is_terminally_ill = is_fatal;
            self.change(TaskRunning, Some(false));
        }
    }

    pub(super) fn tell_master(&mut self) {
        self.listed_state = self.state;
        if let Some(update) = self.unacknowledged.front() {
            self.forwarded = update.clone();
        }
    }

    pub(super) fn acknowledge(&mut self, status: &TaskStatus) {
        let is_same = |update: &mut TaskStatus| update.uuid == status.uuid;
        if self.unacknowledged.pop_front_if(is_same).is_some() {
            self.next_retry = Duration::ZERO;
        }
    }
}

impl World {
    /// An agent forgets a task, and with the last one its framework, at the last acknowledgement.
    pub(super) fn advance_replicas(&mut self) {
        self.stopping.retain(|(_, until)| self.now < *until);
        let mut replicas = std::mem::take(&mut self.replicas);
        replicas.retain(|replica| replica.is_alive() || !replica.unacknowledged.is_empty());
        for replica in &mut replicas {
            self.execute(replica);
            self.observe(replica);
            self.forward_update(replica);
        }
        self.replicas = replicas;
    }

    fn execute(&mut self, replica: &mut Replica) {
        let is_connected = self.is_connected(replica.agent);
        let has_crashed = replica.fails_at.is_some_and(|time| self.now >= time);
        let failed_check = replica.is_terminally_ill.then_some(false);
        let (state, healthy) = match replica.state {
            _ if !replica.is_alive() => return,
            TaskKilling if self.one_in(3) => (TaskKilled, failed_check),
            TaskKilling => return,
            _ if has_crashed => (TaskFailed, None),
            _ if is_connected && replica.is_kill_due => (TaskKilling, None),
            _ if is_connected && self.is_drained(replica.agent) => {
                self.took(Path::Drained);
                replica.is_drained = true;
                (TaskKilling, None)
            }
            _ if replica.is_healthy() || !self.one_in(3) => return,
            TaskStaging => (TaskRunning, None),
            _ if replica.is_terminally_ill => (TaskKilling, None),
            _ => (TaskRunning, Some(true)),
        };
        replica.change(state, healthy);
        let (id, agent) = (&replica.id, replica.agent);
        self.log(format_args!(
            "    {id} on node{agent} is {state:?}, healthy: {healthy:?}"
        ));
    }

    fn observe(&mut self, replica: &mut Replica) {
        if replica.is_healthy() {
            replica.first_healthy.get_or_insert(self.now);
        }
        if replica.is_healthy() && self.is_connected(replica.agent) {
            replica.serving_since.get_or_insert(self.now);
            replica.last_served = Some(self.now);
        } else {
            replica.serving_since = None;
        }
        if replica.state == TaskFailed || !replica.is_alive() && replica.is_terminally_ill {
            self.note_failure(replica);
        }
    }

    fn forward_update(&mut self, replica: &mut Replica) {
        if self.is_connected(replica.agent)
            && !replica.unacknowledged.is_empty()
            && self.now >= replica.next_retry
        {
            replica.tell_master();
            replica.next_retry = self.now + RETRY_INTERVAL;
            let update = Input::Update(Box::new(replica.forwarded.clone()));
            self.master.send(&replica.framework.id, update);
        }
    }
}

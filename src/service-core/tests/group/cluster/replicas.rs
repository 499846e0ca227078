//! The true state of each task, and the status updates that its agent sends one at a time.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use proto::mesos::v1::TaskState::{self, *};
use proto::mesos::v1::task_status::{Reason, Source};
use proto::mesos::v1::{AgentId, Label, TaskId, TaskInfo, TaskStatus};
use service_core::scheduler::Input;

use super::{Info, REPLICA_MEMORY};
use crate::jobs::WORK;
use crate::world::{Path, World, seconds};

const RETRY_INTERVAL: Duration = seconds(10);

pub struct Replica {
    pub id: String,
    pub agent: usize,
    /// As its agent remembers it.
    pub framework: Rc<Info>,
    pub task: TaskInfo,
    pub started: Duration,
    /// When its agent last had a new update.
    pub updated: Duration,
    pub has_run: bool,
    pub state: TaskState,
    pub healthy: Option<bool>,
    /// Set for a broken version, and for a job.
    pub ends_at: Option<Duration>,
    /// Its check neither passes nor kills it.
    pub stays_sick: bool,
    pub first_healthy: Option<Duration>,
    /// It *serves* while it is healthy on a connected agent.
    pub serving_since: Option<Duration>,
    pub last_served: Option<Duration>,
    /// Why its executor is killing it: a drain, or its health check.
    pub is_drained: bool,
    is_terminally_ill: bool,
    unacknowledged: VecDeque<TaskStatus>,
    updates: u8,
    observed_updates: u8,
    pub(super) next_retry: Duration,

    /// The rest is what the master knows. Reconciliation reports this update.
    pub forwarded: TaskStatus,
    /// The agent adds the latest state to each update, which frees the resources.
    pub listed_state: TaskState,
    pub(super) is_listed_as_unreachable: bool,
    /// When a kill reaches it, if its agent is connected.
    pub kill_at: Option<Duration>,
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
    pub fn new(task: TaskInfo, agent: usize, framework: Rc<Info>, now: Duration) -> Self {
        let id = task.task_id.value.clone();
        Self {
            forwarded: status(&id, agent, TaskStaging),
            id,
            agent,
            framework,
            task,
            started: now,
            updated: now,
            has_run: false,
            state: TaskStaging,
            healthy: None,
            ends_at: None,
            stays_sick: false,
            first_healthy: None,
            serving_since: None,
            last_served: None,
            is_drained: false,
            is_terminally_ill: false,
            unacknowledged: VecDeque::new(),
            updates: 0,
            observed_updates: 0,
            next_retry: Duration::ZERO,
            listed_state: TaskStaging,
            is_listed_as_unreachable: false,
            kill_at: None,
        }
    }

    pub fn is_alive(&self) -> bool {
        matches!(self.state, TaskStaging | TaskRunning | TaskKilling)
    }

    pub fn is_healthy(&self) -> bool {
        self.state == TaskRunning && self.healthy.unwrap_or(!self.has_check())
    }

    pub fn has_check(&self) -> bool {
        self.task.health_check.is_some()
    }

    pub fn is_acknowledged(&self) -> bool {
        self.unacknowledged.is_empty()
    }

    /// A job has none.
    pub fn program(&self) -> &str {
        self.task
            .command
            .as_ref()
            .map_or("", |command| command.value())
    }

    pub fn labels(&self) -> impl Iterator<Item = &Label> {
        self.task.labels.iter().flat_map(|all| &all.labels)
    }

    pub fn slots(&self) -> usize {
        let memory = self.task.resources.iter().find(|one| one.name == "mem");
        (memory.and_then(|one| one.scalar).unwrap().value / REPLICA_MEMORY) as usize
    }

    /// The ID of its persistent volume.
    pub fn volume(&self) -> Option<&str> {
        let disk = self
            .task
            .resources
            .iter()
            .find_map(|one| one.disk.as_ref())?;
        Some(&disk.persistence.as_ref()?.id)
    }

    pub fn version(&self) -> &str {
        outcomes::version::of_task(&self.id).unwrap_or_default()
    }

    pub(super) fn status(&self, state: TaskState) -> TaskStatus {
        status(&self.id, self.agent, state)
    }

    /// Returns the new update, unless the task has already ended.
    pub fn change(&mut self, state: TaskState, healthy: Option<bool>) -> Option<&mut TaskStatus> {
        if !self.is_alive() {
            return None;
        }
        let healthy = healthy.filter(|_| self.has_check());
        (self.state, self.healthy) = (state, healthy);
        self.has_run |= state == TaskRunning;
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
    pub fn tasks_of<'a>(&'a self, framework_id: &'a str) -> impl Iterator<Item = &'a Replica> {
        self.replicas
            .iter()
            .filter(move |one| one.framework.id == framework_id)
    }

    pub fn alive_on(&self, agent: usize) -> impl Iterator<Item = &Replica> {
        self.replicas
            .iter()
            .filter(move |one| one.agent == agent && one.is_alive())
    }

    /// An agent forgets a task, and with the last one its framework, at the last acknowledgement.
    pub(super) fn advance_replicas(&mut self) {
        self.stopping.retain(|(_, until)| self.now < *until);
        let mut replicas = std::mem::take(&mut self.replicas);
        let ended = replicas.extract_if(.., |one| !one.is_alive() && one.is_acknowledged());
        self.master.ended.extend(ended);
        for replica in &mut replicas {
            self.execute(replica);
            self.observe(replica);
            self.forward_update(replica);
        }
        self.replicas = replicas;
    }

    fn execute(&mut self, replica: &mut Replica) {
        let is_connected = self.is_connected(replica.agent);
        let is_killed = replica.kill_at.is_some_and(|time| self.now >= time);
        let failed_check = replica.is_terminally_ill.then_some(false);
        let (state, healthy) = match replica.state {
            _ if !replica.is_alive() => return,
            TaskKilling if self.one_in(self.pace) => (TaskKilled, failed_check),
            TaskKilling => return,
            _ if self.has_exited(replica) && ["", WORK].contains(&replica.program()) => {
                (TaskFinished, None)
            }
            _ if self.has_exited(replica) => (TaskFailed, None),
            _ if is_connected && is_killed => (TaskKilling, None),
            _ if is_connected && self.is_drained(replica.agent) => {
                self.took(Path::Drained);
                replica.is_drained = true;
                (TaskKilling, None)
            }
            TaskStaging if self.one_in(self.pace) => (TaskRunning, None),
            TaskStaging => return,
            _ if replica.is_healthy() || replica.stays_sick || !self.one_in(self.check_pace) => {
                return;
            }
            _ if replica.is_terminally_ill => (TaskKilling, None),
            _ => (TaskRunning, Some(true)),
        };
        replica.change(state, healthy);
        let (id, agent) = (&replica.id, replica.agent);
        self.log(format_args!(
            "    {id} on node{agent} is {state:?}, healthy: {healthy:?}"
        ));
    }

    fn has_exited(&self, replica: &Replica) -> bool {
        let is_due = |(program, life)| {
            replica.program() == program && self.now >= replica.started + seconds(life)
        };
        replica.ends_at.is_some_and(|time| self.now >= time)
            || self.crashing.is_some_and(is_due)
            || self.broken_agent == Some(replica.agent)
            || self.fails_launches && replica.state == TaskStaging
    }

    fn observe(&mut self, replica: &mut Replica) {
        if std::mem::replace(&mut replica.observed_updates, replica.updates) != replica.updates {
            replica.updated = self.now;
        }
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
            // An update can arrive twice.
            for _ in 0..=self.below(2) {
                let update = Input::Update(Box::new(replica.forwarded.clone()));
                self.master.send(&replica.framework.id, update);
            }
        }
    }
}

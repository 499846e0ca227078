//! Agents and their tasks on a virtual clock, in steps of one second.

use outcomes::declared;
use proto::mesos::v1::TaskState::{self, *};
use proto::mesos::v1::{Label, Labels, TaskInfo};

use super::team::BROKEN;
use super::views::scalar;

#[derive(Clone, Copy, PartialEq)]
pub enum AgentState {
    Active,
    Deactivated,
    /// Or drained.
    Draining,
}

pub struct Agent {
    pub cpus: usize,
    pub rack: &'static str,
    pub state: AgentState,
}

/// A task, as it really is.
#[derive(Default)]
pub struct Process {
    /// `None` for a job.
    pub team: Option<usize>,
    pub agent: usize,
    pub info: TaskInfo,
    pub state: TaskState,
    pub healthy: Option<bool>,
    pub has_run: bool,
    pub is_drained: bool,
    pub started: u64,
    pub updated: u64,
    /// Its scheduler has yet to hear of its last change.
    pub has_news: bool,
    /// It ended under an earlier leader.
    pub is_forgotten: bool,
    /// When a kill reaches it.
    kill_at: Option<u64>,
    /// When its start, its grace period or its work is over.
    next_change: u64,
}

impl Process {
    pub fn is_alive(&self) -> bool {
        !self.state.is_terminal()
    }

    pub fn serves(&self) -> bool {
        self.state == TaskRunning && self.healthy == Some(true)
    }

    pub fn id(&self) -> &str {
        &self.info.task_id.value
    }

    pub fn program(&self) -> &str {
        self.info
            .command
            .as_ref()
            .map_or("", |command| command.value())
    }

    fn cpus(&self) -> usize {
        let cpus = self.info.resources.iter().find(|one| one.name == "cpus");
        cpus.and_then(|one| one.scalar).unwrap().value as usize
    }
}

#[derive(Default)]
pub struct Cluster {
    pub now: u64,
    pub agents: Vec<Agent>,
    pub processes: Vec<Process>,
    /// The end of the last failover.
    leader_since: u64,
    seed: u64,
    random: u64,
    /// Printed when a check fails.
    trace: Vec<String>,
}

impl Cluster {
    pub fn new(seed: u64) -> Self {
        Self {
            now: 100_000,
            seed,
            random: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15),
            ..Self::default()
        }
    }

    pub fn below(&mut self, limit: usize) -> usize {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.random >> 33) as usize % limit
    }

    fn within(&mut self, seconds: usize) -> u64 {
        self.now + self.below(seconds) as u64
    }

    pub fn log(&mut self, text: &str) {
        self.trace.push(format!("{} {text}", self.now));
    }

    pub fn require(&self, condition: bool, describe: impl Fn() -> String) {
        assert!(
            condition,
            "{}\nseed {}: {}",
            self.trace.join("\n"),
            self.seed,
            describe()
        );
    }

    pub fn add_agent(&mut self, cpus: usize, rack: &'static str) {
        self.log(&format!("agent {} has {cpus} CPUs", self.agents.len()));
        let state = AgentState::Active;
        self.agents.push(Agent { cpus, rack, state });
    }

    pub fn has_leader(&self) -> bool {
        self.now >= self.leader_since
    }

    pub fn alive_on(&self, agent: usize) -> impl Iterator<Item = &Process> {
        let alive = self.processes.iter().filter(|one| one.is_alive());
        alive.filter(move |one| one.agent == agent)
    }

    pub fn of_team(&self, team: usize) -> impl Iterator<Item = &Process> {
        self.processes
            .iter()
            .filter(move |one| one.team == Some(team))
    }

    pub fn free_cpus(&self, agent: usize) -> usize {
        self.agents[agent].cpus - self.alive_on(agent).map(Process::cpus).sum::<usize>()
    }

    pub fn is_port_free(&self, agent: usize) -> bool {
        let mut used = self.alive_on(agent).flat_map(|one| &one.info.resources);
        used.all(|resource| resource.name != "ports")
    }

    /// The replicas that serve, and that nobody is killing.
    pub fn spared(&self, team: usize) -> usize {
        let serving = self.of_team(team).filter(|one| one.serves());
        serving.filter(|one| one.kill_at.is_none()).count()
    }

    pub fn launch(&mut self, team: Option<usize>, agent: usize, info: TaskInfo) {
        let next_change = self.within(if team.is_some() { 8 } else { 60 });
        self.processes.push(Process {
            team,
            agent,
            info,
            started: self.now,
            next_change,
            ..Process::default()
        });
        self.change(self.processes.len() - 1, TaskStaging, None);
    }

    /// It fills an agent.
    pub fn start_job(&mut self) {
        let agent = self.below(self.agents.len());
        let cpus = self.free_cpus(agent);
        if cpus == 0 || self.agents[agent].state != AgentState::Active {
            return;
        }

        let labels = vec![Label {
            key: declared::JOB.to_owned(),
            value: Some("true".to_owned()),
        }];
        let mut info = TaskInfo {
            name: "backup".to_owned(),
            resources: vec![scalar("cpus", cpus)],
            labels: Some(Labels { labels }),
            ..TaskInfo::default()
        };
        info.task_id.value = format!("backup.{}", self.processes.len());
        self.launch(None, agent, info);
    }

    pub fn change(&mut self, index: usize, state: TaskState, healthy: Option<bool>) {
        let process = &mut self.processes[index];
        process.state = state;
        process.healthy = healthy;
        process.has_run |= state == TaskRunning;
        process.updated = self.now;
        process.has_news = true;

        let (id, team, agent) = (process.id(), process.team, process.agent);
        let text = format!("{id} of {team:?} on {agent} is {state:?} {healthy:?}");
        self.log(&text);
    }

    pub fn kill(&mut self, id: &str) {
        let time = self.within(4);
        if let Some(process) = self.processes.iter_mut().find(|one| one.id() == id) {
            process.kill_at.get_or_insert(time);
        }
    }

    pub fn drain(&mut self, agent: usize) {
        self.log(&format!("agent {agent} is drained"));
        self.agents[agent].state = AgentState::Draining;
        for process in &mut self.processes {
            if process.agent == agent && process.is_alive() {
                process.is_drained = true;
                process.kill_at = Some(self.now);
            }
        }
    }

    /// Kills that are on their way are lost, and ended tasks are forgotten.
    pub fn fail_over(&mut self) {
        self.log("the leader fails");
        self.leader_since = self.within(15) + 2;
        for process in &mut self.processes {
            process.is_forgotten = !process.is_alive();
            if !process.is_drained {
                process.kill_at = None;
            }
        }
    }

    pub fn advance(&mut self) {
        self.now += 1;
        for index in 0..self.processes.len() {
            if self.processes[index].is_alive() {
                self.advance_process(index);
            }
        }
    }

    fn advance_process(&mut self, index: usize) {
        let process = &self.processes[index];
        let is_due = self.now >= process.next_change;
        let is_killed = process.kill_at.is_some_and(|time| self.now >= time);

        match process.state {
            TaskKilling if is_due => self.change(index, TaskKilled, None),
            TaskKilling => {}
            _ if is_killed => {
                self.processes[index].next_change = self.within(6);
                self.change(index, TaskKilling, None);
            }
            TaskStaging => self.change(index, TaskRunning, None),
            _ if !is_due || process.healthy.is_some() => {}
            _ if process.team.is_none() => self.change(index, TaskFinished, None),
            _ if process.program() == BROKEN => self.change(index, TaskFailed, None),
            _ => self.change(index, TaskRunning, Some(true)),
        }
    }
}

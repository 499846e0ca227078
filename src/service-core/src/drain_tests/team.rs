//! A service with its `mesos run`, and the people who update it.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use outcomes::version::Versions;
use proto::mesos::v1::TaskState::{TaskFailed, TaskRunning};
use proto::mesos::v1::TaskStatus;

use super::cluster::{AgentState, Cluster, Process};
use super::views;
use crate::Definition;
use crate::capacity::{self, ListedRoles};
use crate::scheduler::{Effect, Goal, Input, Scheduler, Start, Task, Update};
use crate::template::{Template, ports_of};

/// A program that exits before it becomes healthy.
pub const BROKEN: &str = "broken";

/// What other frameworks add to a replica. The model adds it to those of `mesos run`.
#[derive(Clone, Copy, PartialEq)]
pub enum Shape {
    Plain,
    /// Each replica is a task group, with a sidecar that declares nothing and has no health check.
    Group,
    /// The agent `first` and each later one has the volume of one replica.
    Volumes {
        first: usize,
    },
}

pub struct Team {
    pub shape: Shape,
    pub number: usize,
    pub wanted: usize,
    pub was_updated: bool,
    options: String,
    /// The program of the last version that was not [`BROKEN`].
    working_program: Option<String>,
    template: Template,
    scheduler: Scheduler,
    started: u64,
    subscribed_at: Option<u64>,
    has_failed_update: bool,
    wants_offers: bool,
    /// The agents that are not offered until the next REVIVE.
    filters: BTreeSet<String>,
    /// Delivered in the next step.
    inbox: VecDeque<Input>,
    /// All replicas have served, and since then none has crashed or fallen sick.
    was_whole: bool,
}

fn template(options: &str, program: &str) -> Template {
    Template::new(&Definition::of(&format!("{options} -- {program}")))
}

fn status_of(process: &Process) -> Input {
    let mut status = TaskStatus {
        task_id: process.info.task_id.clone(),
        agent_id: Some(process.info.agent_id.clone()),
        healthy: process.healthy,
        ..TaskStatus::default()
    };
    status.set_state(process.state);
    Input::Update(Box::new(status))
}

impl Team {
    pub fn new(
        cluster: &mut Cluster,
        number: usize,
        options: &str,
        wanted: usize,
        program: &str,
        shape: Shape,
    ) -> Self {
        let options = format!("{options} --replicas {wanted} --cpus 1 --health-cmd true");
        cluster.log(&format!("team {number} runs {options}"));
        let template = template(&options, program);
        let seed = cluster.below(usize::MAX) as u64;

        Self {
            shape,
            number,
            wanted,
            was_updated: false,
            options,
            working_program: (program != BROKEN).then(|| program.to_owned()),
            scheduler: Scheduler::new(
                Goal::Replicas(wanted),
                template.clone().into(),
                Start::default(),
                seed,
            ),
            template,
            started: cluster.now,
            subscribed_at: None,
            has_failed_update: false,
            wants_offers: false,
            filters: BTreeSet::new(),
            inbox: VecDeque::new(),
            was_whole: false,
        }
    }

    pub fn framework(&self) -> outcomes::Framework<'static> {
        outcomes::Framework {
            id: views::framework_id(Some(self.number)).into(),
            name: self.template.definition.name.clone().into(),
            subscribed: self.subscribed_at.is_some(),
            subscribed_at: self.subscribed_at.unwrap_or(0) as f64,
            declared_replicas: [(self.template.definition.name.clone(), self.wanted)].into(),
            versions: Some(Versions {
                current: self.template.version.clone(),
                has_failed: self.has_failed_update,
            }),
            ..outcomes::Framework::default()
        }
    }

    fn replicas<'a>(&self, cluster: &'a Cluster) -> impl Iterator<Item = &'a Process> + use<'a> {
        cluster.of_team(self.number).filter(|one| one.is_alive())
    }

    pub fn is_pinned(&self) -> bool {
        !self.template.definition.on.is_empty() || matches!(self.shape, Shape::Volumes { .. })
    }

    fn is_current(&self, process: &Process) -> bool {
        Some(process.program()) == self.template.definition.program()
    }

    /// Whether it has exactly the wanted replicas, all of the current version, or never can.
    pub fn is_complete(&self, cluster: &Cluster) -> bool {
        self.working_program.is_none()
            || self.replicas(cluster).count() == self.wanted
                && self.replicas(cluster).all(|one| self.is_current(one))
    }

    /// Without a fault of its own, the drain and the update together cost at most one replica.
    pub fn check_replicas(&mut self, cluster: &Cluster) {
        let spared = cluster.spared(self.number);
        self.was_whole |= spared >= self.wanted;
        cluster.require(!self.was_whole || spared + 1 >= self.wanted, || {
            format!("team {} is down to {spared} replicas", self.number)
        });
    }

    pub fn make_one_sick(&mut self, cluster: &mut Cluster) {
        if let Some(index) = self.choose_victim(cluster) {
            cluster.change(index, TaskRunning, Some(false));
        }
    }

    pub fn crash_one(&mut self, cluster: &mut Cluster) {
        if let Some(index) = self.choose_victim(cluster) {
            cluster.change(index, TaskFailed, None);
        }
    }

    fn choose_victim(&mut self, cluster: &mut Cluster) -> Option<usize> {
        let mut serving = Vec::new();
        for (index, process) in cluster.processes.iter().enumerate() {
            if process.team == Some(self.number) && process.serves() {
                serving.push(index);
            }
        }

        self.was_whole = false;
        serving.get(cluster.below(serving.len().max(1))).copied()
    }

    pub fn update(&mut self, cluster: &mut Cluster, is_broken: bool) {
        // `mesos run` starts a new replica beside the old one. No volume allows that.
        if self.working_program.is_none() || matches!(self.shape, Shape::Volumes { .. }) {
            return;
        }

        self.was_updated = true;
        if is_broken {
            return self.restart(cluster, BROKEN);
        }

        let program = format!("v{}", cluster.now);
        self.restart(cluster, &program);
        self.working_program = Some(program);
    }

    /// Rolls a broken version back, retries a failed update, and cures the sick replicas that
    /// neither the drain nor an update would replace.
    pub fn repair(&mut self, cluster: &mut Cluster) {
        let Some(program) = self.working_program.clone() else {
            return;
        };
        if self.template.definition.program() == Some(BROKEN) {
            self.restart(cluster, &program);
        } else if self.has_failed_update {
            self.update(cluster, false);
        }

        let is_updating = !self.replicas(cluster).all(|one| self.is_current(one));
        for index in 0..cluster.processes.len() {
            let process = &cluster.processes[index];
            let stays = cluster.agents[process.agent].state == AgentState::Active;
            if process.team == Some(self.number)
                && process.healthy == Some(false)
                && (stays || is_updating && self.is_current(process))
            {
                cluster.change(index, TaskRunning, Some(true));
            }
        }
    }

    fn restart(&mut self, cluster: &mut Cluster, program: &str) {
        cluster.log(&format!("team {} updates to {program}", self.number));
        let template = template(&self.options, program);
        self.has_failed_update &= template.version == self.template.version;

        let mut start = Start {
            update: if self.has_failed_update {
                Update::Failed
            } else {
                Update::Idle
            },
            ..Start::default()
        };
        for process in cluster.of_team(self.number) {
            start.earlier.insert(process.id().to_owned());
        }
        for process in self.replicas(cluster) {
            let mut task = Task::new(process.id(), &process.agent.to_string());
            task.size = Some(template.definition.size());
            task.ports = ports_of(&process.info.resources);
            start.checked.push(task.id.clone());
            start.tasks.push(task);
        }

        let seed = cluster.below(usize::MAX) as u64;
        self.scheduler = Scheduler::new(
            Goal::Replicas(self.wanted),
            template.clone().into(),
            start,
            seed,
        );
        self.template = template;
        self.started = cluster.now;
        self.subscribed_at = None;
        self.wants_offers = false;
        self.inbox.clear();
    }

    pub fn step(&mut self, cluster: &mut Cluster) {
        if !cluster.has_leader() {
            if self.subscribed_at.take().is_some() {
                self.inbox.clear();
                self.feed(cluster, Input::Disconnected);
            }
            return;
        }
        if self.subscribed_at.is_none() {
            self.subscribed_at = Some(cluster.now);
            self.feed(cluster, Input::Subscribed);
        }

        for process in &mut cluster.processes {
            if process.team == Some(self.number) && std::mem::take(&mut process.has_news) {
                self.inbox.push_back(status_of(process));
            }
        }
        for input in std::mem::take(&mut self.inbox) {
            self.feed(cluster, input);
        }
        self.feed(cluster, Input::Tick);

        let agent = cluster.below(cluster.agents.len());
        if self.wants_offers
            && cluster.agents[agent].state == AgentState::Active
            && !self.filters.contains(&agent.to_string())
            && self.can_use(cluster, agent)
        {
            let mut offer = views::offer(cluster, agent);
            if matches!(self.shape, Shape::Volumes { .. }) {
                // A volume serves one replica.
                offer.resources[0] = views::scalar("cpus", cluster.free_cpus(agent).min(1));
            }
            let offers = vec![offer];
            self.feed(cluster, Input::Offers(offers));
        }
    }

    fn can_use(&self, cluster: &Cluster, agent: usize) -> bool {
        let Shape::Volumes { first } = self.shape else {
            return true;
        };
        agent >= first && self.replicas(cluster).all(|one| one.agent != agent)
    }

    fn feed(&mut self, cluster: &mut Cluster, input: Input) {
        let now = Duration::from_secs(cluster.now - self.started);
        for effect in self.scheduler.handle(now, input) {
            self.execute(cluster, effect);
        }
    }

    fn execute(&mut self, cluster: &mut Cluster, effect: Effect) {
        match effect {
            Effect::Launch(launch) => {
                for (info, _) in launch.tasks {
                    let agent = info.agent_id.value.parse().unwrap();
                    cluster.launch(Some(self.number), agent, info);
                }
            }
            Effect::Kill(task) => {
                cluster.log(&format!("team {} kills {}", self.number, task.id));
                cluster.kill(&task.id);
            }
            Effect::Revive => {
                self.wants_offers = true;
                self.filters.clear();
            }
            Effect::Suppress => self.wants_offers = false,
            Effect::DeclineUntilRevive(ids) => {
                self.filters.extend(ids.into_iter().map(|id| id.value))
            }
            Effect::Reconcile(tasks) => {
                for process in cluster.of_team(self.number) {
                    let is_named = tasks.iter().any(|task| task.id == process.id());
                    if is_named || tasks.is_empty() && process.is_alive() {
                        self.inbox.push_back(status_of(process));
                    }
                }
            }
            Effect::ListAgents => {
                let listed = views::listed_agents(cluster);
                let agents = capacity::of_agents(
                    &listed,
                    &ListedRoles::default(),
                    &self.template.definition,
                );
                self.inbox.push_back(Input::Agents(agents));
            }
            Effect::RecordFailedUpdate { .. } => self.has_failed_update = true,
            _ => {}
        }
    }
}

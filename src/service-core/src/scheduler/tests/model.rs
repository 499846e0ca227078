//! A master and agents on a virtual clock.

mod calls;
mod start;
mod volumes;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use proto::mesos::v1::TaskState::{self, *};
use proto::mesos::v1::task_status::{Reason, Source};
use proto::mesos::v1::{AgentId, Attribute, Offer, OfferId, Resource, TaskId, TaskStatus, value};

use crate::Definition;
use crate::scheduler::{Goal, Input, Scheduler, Start};
use crate::template::Template;

const STEP: Duration = Duration::from_millis(500);
const FIRST_OPTIONS: &str = "-- v1";
const TASK_MEMORY: f64 = 128.0;

#[derive(Clone, Copy)]
pub enum Fault {
    /// These three affect a task.
    Crash,
    Kill,
    Sickness,
    /// These three affect the scheduler.
    Disconnection,
    Failover,
    Restart,
    /// These three affect an agent's link.
    Silence,
    Partition,
    Return,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Link {
    Connected,
    /// The master still reports its tasks as they were.
    Disconnected,
    Unreachable,
    /// A new leader knows nothing about its tasks.
    Recovering,
}

struct Process {
    agent: usize,
    program: String,
    /// The ID of its persistent volume.
    volume: Option<String>,
    has_check: bool,
    /// Its failed check neither passes again nor kills it.
    is_lenient: bool,
    launched: Duration,
    launch_count: usize,
    first_healthy: Option<Duration>,
    actual: TaskStatus,
    known_to_master: TaskStatus,
    unacknowledged: VecDeque<TaskStatus>,
    is_kill_pending: bool,
    last_healthy: Option<Duration>,
    last_connected: Option<Duration>,
}

impl Process {
    fn change(&mut self, state: TaskState, healthy: Option<bool>) {
        if self.actual.state().is_terminal() {
            return;
        }
        self.actual.set_state(state);
        self.actual.healthy = healthy.filter(|_| self.has_check);
        self.actual.timestamp = Some(self.actual.timestamp() + 1.0);
        self.unacknowledged.push_back(self.actual.clone());
    }
}

pub struct World {
    pub scheduler: Scheduler,
    pub launches: usize,
    pub kills: usize,
    pub broken_agent: Option<usize>,
    /// New tasks fail on every agent, as in an outage of a download server.
    pub fails_launches: bool,
    /// The agent and ID of each persistent volume.
    pub volumes: BTreeSet<(usize, &'static str)>,
    /// Another scheduler holds its offers.
    pub hoarded_agent: Option<usize>,
    pub deactivated: BTreeSet<usize>,
    /// A program that fails after this many seconds.
    pub crashing: Option<(&'static str, u64)>,
    /// The number of tasks that fit on each agent.
    pub capacity: Vec<usize>,
    template: Template,
    /// The versions that the scheduler knows. `None` until an update is allowed.
    history: Option<Vec<Arc<Template>>>,
    /// The framework's label.
    failed_version: Option<String>,
    has_acknowledged_failure: bool,
    /// The agents that are not offered until the next REVIVE.
    filters: BTreeSet<usize>,
    goal: Goal,
    seed: u64,
    random: u64,
    now: Duration,
    links: Vec<Link>,
    processes: BTreeMap<String, Process>,
    used_ids: BTreeSet<String>,
    offers: BTreeMap<String, usize>,
    /// Delivered in the next step.
    inbox: VecDeque<Input>,
    is_subscribed: bool,
    is_suppressed: bool,
    loses_calls: bool,
    /// Printed when a check fails.
    trace: Vec<String>,
}

/// Each rack has two agents.
fn rack(agent: usize) -> String {
    format!("r{}", agent / 2)
}

fn status(id: &str, agent: usize, state: TaskState) -> TaskStatus {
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

impl World {
    pub fn new(goal: Goal, agents: usize, seed: u64) -> Self {
        let template = start::template(goal, FIRST_OPTIONS);
        Self {
            scheduler: Scheduler::new(goal, template.clone().into(), Start::default(), seed),
            hoarded_agent: None,
            deactivated: BTreeSet::new(),
            crashing: None,
            capacity: vec![4; agents],
            template,
            history: None,
            failed_version: None,
            has_acknowledged_failure: false,
            filters: BTreeSet::new(),
            launches: 0,
            kills: 0,
            broken_agent: None,
            fails_launches: false,
            volumes: BTreeSet::new(),
            goal,
            seed,
            random: seed,
            now: Duration::ZERO,
            links: vec![Link::Connected; agents],
            processes: BTreeMap::new(),
            used_ids: BTreeSet::new(),
            offers: BTreeMap::new(),
            inbox: VecDeque::new(),
            is_subscribed: false,
            is_suppressed: true,
            loses_calls: false,
            trace: Vec::new(),
        }
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.random >> 33) as usize % limit
    }

    /// The number of live tasks on each agent.
    pub fn placement(&self) -> Vec<usize> {
        let mut counts = vec![0; self.links.len()];
        for process in self.processes.values() {
            counts[process.agent] += usize::from(!process.actual.state().is_terminal());
        }
        counts
    }

    pub fn is_idle(&self) -> bool {
        self.is_suppressed
            && self.offers.is_empty()
            && self
                .processes
                .values()
                .all(|process| process.unacknowledged.is_empty())
    }

    pub fn inject_faults(&mut self, count: usize) {
        use Fault::*;
        let once = [Crash, Kill, Sickness, Disconnection, Failover, Restart];
        let faults = [&once[..], &[Silence; 2], &[Partition; 3], &[Return; 5]].concat();
        self.inject(&faults, count, 12);
    }

    /// Afterwards the cluster heals. `max_pause` is in seconds.
    pub fn inject(&mut self, faults: &[Fault], count: usize, max_pause: usize) {
        self.loses_calls = true;
        for _ in 0..count {
            let agent = self.below(self.links.len());
            match faults[self.below(faults.len())] {
                Fault::Crash => self.end_any_task(TaskFailed),
                Fault::Kill => self.end_any_task(TaskKilled),
                Fault::Sickness => self.change_any_task(TaskRunning, Some(false)),
                Fault::Disconnection => self.disconnect(),
                Fault::Failover => self.fail_over(),
                Fault::Restart if self.goal != Goal::Once => self.restart_scheduler(),
                Fault::Silence if self.links[agent] == Link::Connected => {
                    self.set_link(agent, Link::Disconnected)
                }
                Fault::Partition => self.set_link(agent, Link::Unreachable),
                _ => self.set_link(agent, Link::Connected),
            }
            let seconds = self.below(max_pause);
            self.run(seconds);
        }
        self.heal();
    }

    pub fn heal(&mut self) {
        self.loses_calls = false;
        for agent in 0..self.links.len() {
            self.set_link(agent, Link::Connected);
        }
        self.run(90);
    }

    pub fn end_any_task(&mut self, state: TaskState) {
        self.change_any_task(state, None);
    }

    pub fn fail_all_tasks(&mut self) {
        for process in self.processes.values_mut() {
            process.change(TaskFailed, None);
        }
    }

    pub fn lose_master_for(&mut self, seconds: u64) {
        self.disconnect();
        self.now += Duration::from_secs(seconds);
    }

    fn change_any_task(&mut self, state: TaskState, healthy: Option<bool>) {
        let index = self.below(self.processes.len().max(1));
        if let Some(process) = self.processes.values_mut().nth(index) {
            self.trace.push(format!(
                "{:?} {:?} becomes {state:?} {healthy:?}",
                self.now, process.actual.task_id
            ));
            process.change(state, healthy);
        }
    }

    pub fn set_link(&mut self, agent: usize, link: Link) {
        self.trace
            .push(format!("{:?} agent {agent} is {link:?}", self.now));
        let before = std::mem::replace(&mut self.links[agent], link);
        if let Some((value, _)) = self
            .offers
            .clone()
            .into_iter()
            .find(|(_, offered)| *offered == agent)
        {
            self.offers.remove(&value);
        }
        if before != Link::Recovering && [before, link].contains(&Link::Unreachable) {
            for id in self.tasks_on(agent) {
                self.reconcile(&id, agent);
            }
        }
    }

    fn tasks_on(&self, agent: usize) -> Vec<String> {
        let found = self
            .processes
            .iter()
            .filter(|(_, process)| process.agent == agent);
        found.map(|(id, _)| id.clone()).collect()
    }

    fn disconnect(&mut self) {
        self.is_subscribed = false;
        self.offers.clear();
        self.inbox = [Input::Disconnected].into();
    }

    pub fn fail_over(&mut self) {
        self.disconnect();
        self.links.fill(Link::Recovering);
        for process in self.processes.values_mut() {
            process.is_kill_pending = false;
        }
    }

    fn send(&mut self, input: Input) {
        if self.is_subscribed {
            self.inbox.push_back(input);
        }
    }

    fn send_from_master(&mut self, mut status: TaskStatus, reason: Reason) {
        status.set_source(Source::Master);
        status.set_reason(reason);
        self.send(Input::Update(Box::new(status)));
    }

    pub fn run(&mut self, seconds: usize) {
        for _ in 0..seconds * 2 {
            self.now += STEP;
            if !std::mem::replace(&mut self.is_subscribed, true) {
                self.send(Input::Subscribed);
            }
            for _ in 0..self.inbox.len() {
                if let Some(input) = self.inbox.pop_front() {
                    self.feed(input);
                }
            }
            self.feed(Input::Tick);
            self.advance_processes();
            self.offer();
        }
    }

    fn advance_processes(&mut self) {
        for (id, mut process) in std::mem::take(&mut self.processes) {
            let is_connected = self.links[process.agent] == Link::Connected;
            let has_crashed = self.crashing.is_some_and(|(program, seconds)| {
                process.program == program && (self.now - process.launched).as_secs() >= seconds
            });
            let is_refused = self.fails_launches && process.actual.state() == TaskStaging;
            if has_crashed || is_refused || self.broken_agent == Some(process.agent) {
                process.change(TaskFailed, None);
            } else if process.is_kill_pending && is_connected {
                process.change(TaskKilled, None);
            } else if process.actual.state() == TaskStaging {
                process.change(TaskRunning, None);
            } else if process.has_check
                && !process.is_lenient
                && process.actual.healthy != Some(true)
                && self.below(if self.loses_calls { 16 } else { 2 }) == 0
            {
                process.change(TaskRunning, Some(true));
            }
            if is_connected {
                process.last_connected = Some(self.now);
            }
            if process.actual.state() == TaskRunning
                && process.actual.healthy.unwrap_or(!process.has_check)
            {
                process.first_healthy.get_or_insert(self.now);
                process.last_healthy = Some(self.now);
            }
            match process.unacknowledged.front() {
                Some(update) if is_connected => {
                    process.known_to_master = update.clone();
                    for _ in 0..=self.below(2) {
                        self.send(Input::Update(Box::new(update.clone())));
                    }
                }
                None if process.actual.state().is_terminal() => continue,
                _ => {}
            }
            self.processes.insert(id, process);
        }
    }

    fn free_memory(&self, agent: usize) -> f64 {
        TASK_MEMORY * (self.capacity[agent] - self.placement()[agent]) as f64
    }

    fn offer(&mut self) {
        let agent = (self.now.as_millis() / STEP.as_millis()) as usize % self.links.len();
        let is_free = self.links[agent] == Link::Connected
            && self.hoarded_agent != Some(agent)
            && !self.deactivated.contains(&agent)
            && !self.filters.contains(&agent)
            && !self.offers.values().any(|offered| *offered == agent);
        if !self.is_subscribed || self.is_suppressed || !is_free {
            return;
        }
        let scalar = |(name, value): (&str, f64)| Resource {
            name: name.to_owned(),
            scalar: Some(value::Scalar { value }),
            ..Resource::default()
        };
        let mut offer = Offer {
            hostname: agent.to_string(),
            id: OfferId {
                value: format!("{:?}", self.now),
            },
            agent_id: AgentId {
                value: agent.to_string(),
            },
            resources: [("cpus", 1.0), ("mem", self.free_memory(agent))]
                .map(scalar)
                .into(),
            attributes: vec![Attribute {
                name: "rack".to_owned(),
                text: Some(value::Text { value: rack(agent) }),
                ..Attribute::default()
            }],
            ..Offer::default()
        };
        offer.resources.extend(self.free_volumes(agent));
        self.offers.insert(offer.id.value.clone(), agent);
        self.send(Input::Offers(vec![offer]));
    }
}

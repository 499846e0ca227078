//! A master and agents on a virtual clock.

mod calls;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use mesos_sdk::v1::Event;
use mesos_sdk::v1::types::TaskState::{self, *};
use mesos_sdk::v1::types::task_status::{Reason, Source};
use mesos_sdk::v1::types::{AgentId, Offer, OfferId, Resource, TaskId, TaskStatus, value};

use crate::mesos::run::Arguments;
use crate::mesos::run::scheduler::{Goal, Input, Scheduler};
use crate::mesos::run::template::Template;

const STEP: Duration = Duration::from_millis(500);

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
        self.actual.healthy = healthy;
        self.actual.timestamp = Some(self.actual.timestamp() + 1.0);
        self.unacknowledged.push_back(self.actual.clone());
    }
}

pub struct World {
    pub scheduler: Scheduler,
    pub launches: usize,
    pub kills: usize,
    pub broken_agent: Option<usize>,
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

fn new_scheduler(goal: Goal, seed: u64) -> Scheduler {
    let template = Template::new(&Arguments::of("--name web --health-cmd true -- serve"));
    Scheduler::new(goal, template, Vec::new(), seed)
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
        Self {
            scheduler: new_scheduler(goal, seed),
            launches: 0,
            kills: 0,
            broken_agent: None,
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

    /// Afterwards the cluster heals.
    pub fn inject_faults(&mut self, count: usize) {
        self.loses_calls = true;
        for _ in 0..count {
            let agent = self.below(self.links.len());
            match self.below(16) {
                0 => self.end_any_task(TaskFailed),
                1 => self.end_any_task(TaskKilled),
                2 => self.change_any_task(TaskRunning, Some(false)),
                3 => self.disconnect(),
                4 => self.fail_over(),
                5 if self.goal != Goal::Once => self.restart_scheduler(),
                6 | 7 if self.links[agent] == Link::Connected => {
                    self.set_link(agent, Link::Disconnected)
                }
                8..=10 => self.set_link(agent, Link::Unreachable),
                _ => self.set_link(agent, Link::Connected),
            }
            let seconds = self.below(12);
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
            self.send(Event::Rescind(OfferId { value }));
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
        self.inbox = [Input::Event(Event::Disconnected(String::new()))].into();
    }

    pub fn fail_over(&mut self) {
        self.disconnect();
        self.links.fill(Link::Recovering);
        for process in self.processes.values_mut() {
            process.is_kill_pending = false;
        }
    }

    pub fn restart_scheduler(&mut self) {
        self.disconnect();
        self.is_suppressed = true;
        self.scheduler = new_scheduler(self.goal, self.random);
    }

    fn send(&mut self, event: Event) {
        if self.is_subscribed {
            self.inbox.push_back(Input::Event(event));
        }
    }

    fn send_from_master(&mut self, mut status: TaskStatus, reason: Reason) {
        status.set_source(Source::Master);
        status.set_reason(reason);
        self.send(Event::Update(Box::new(status)));
    }

    pub fn run(&mut self, seconds: usize) {
        for _ in 0..seconds * 2 {
            self.now += STEP;
            if !std::mem::replace(&mut self.is_subscribed, true) {
                self.send(Event::Subscribed(Box::default()));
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
            if self.broken_agent == Some(process.agent) {
                process.change(TaskFailed, None);
            } else if process.is_kill_pending && is_connected {
                process.change(TaskKilled, None);
            } else if process.actual.state() == TaskStaging {
                process.change(TaskRunning, None);
            } else if process.actual.healthy != Some(true)
                && self.below(if self.loses_calls { 16 } else { 2 }) == 0
            {
                process.change(TaskRunning, Some(true));
            }
            if is_connected {
                process.last_connected = Some(self.now);
            }
            if process.actual.healthy == Some(true) {
                process.last_healthy = Some(self.now);
            }
            match process.unacknowledged.front() {
                Some(update) if is_connected => {
                    process.known_to_master = update.clone();
                    for _ in 0..=self.below(2) {
                        self.send(Event::Update(Box::new(update.clone())));
                    }
                }
                None if process.actual.state().is_terminal() => continue,
                _ => {}
            }
            self.processes.insert(id, process);
        }
    }

    fn offer(&mut self) {
        let agent = (self.now.as_millis() / STEP.as_millis()) as usize % self.links.len();
        let is_free = self.links[agent] == Link::Connected
            && !self.offers.values().any(|offered| *offered == agent);
        if !self.is_subscribed || self.is_suppressed || !is_free {
            return;
        }
        let scalar = |(name, value): (&str, f64)| Resource {
            name: name.to_owned(),
            scalar: Some(value::Scalar { value }),
            ..Resource::default()
        };
        let offer = Offer {
            id: OfferId {
                value: format!("{:?}", self.now),
            },
            agent_id: AgentId {
                value: agent.to_string(),
            },
            resources: [
                ("cpus", 1.0),
                ("mem", 512.0 - 128.0 * self.placement()[agent] as f64),
            ]
            .map(scalar)
            .into(),
            ..Offer::default()
        };
        self.offers.insert(offer.id.value.clone(), agent);
        self.send(Event::Offers(vec![offer]));
    }
}

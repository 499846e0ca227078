//! Two services compete for few ports while events are lost, schedulers stop, leaders change, and
//! machines return under new IDs.
//!
//! The route of `web` may lead to a task of `payroll` in two windows only:
//!
//! * No master could tell the proxy of that task, and no probe found the port closed before.
//! * ACLs hide that task, and no snapshot has yet shown that the earlier holder has ended.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use proxy_core::selection::Servers;
use proxy_core::{AgentState, Cluster};
use serde_json::{Value, json};

use crate::Random;
use crate::master::{
    added, launch, list_executors, listed, pod, registered, route, scheduler, selection, send,
    snapshot, task, updated, with, with_executors,
};

const SEEDS: u64 = 100;

/// A machine and a port.
type Place = (usize, u16);

#[derive(Clone, Copy, PartialEq)]
enum Shape {
    Plain,
    Pod,
    PodWithHiddenExecutor,
    Hidden,
}

struct Task {
    id: String,
    is_web: bool,
    agent: usize,
    port: u16,
    shape: Shape,
    /// The proxy has been given what it needs to keep `web`'s clients away from it.
    is_detectable: bool,
}

#[derive(Default)]
struct World {
    tasks: BTreeMap<Place, Task>,
    /// The current agent ID of each machine.
    agents: BTreeMap<usize, usize>,
    recovering: BTreeSet<usize>,
    /// Earlier IDs of machines, with the tasks that the master still lists for them.
    dead_agents: BTreeMap<usize, Vec<Task>>,
    /// The ends of `web`'s tasks that wait for its scheduler. `None` while that runs.
    unacknowledged: Option<Vec<Value>>,
    /// If that scheduler stops, it hangs, and the master takes it for connected.
    stays_connected: bool,
    is_cut_off: bool,
    /// The ports that a probe has found closed, until `web` has them or a master answers.
    refused: BTreeSet<Place>,
    stream: VecDeque<Value>,
    cluster: Cluster,
    launches: usize,
    /// How often `payroll` has taken a port that was still among `web`'s servers.
    takeovers: usize,
}

fn address((machine, port): Place) -> SocketAddr {
    ([10, 0, 0, machine as u8], port).into()
}

impl Task {
    /// The task and its executor, as far as the proxy may see them.
    fn shown(&self) -> (Option<Value>, Option<Value>) {
        let (name, framework) = if self.is_web {
            ("web", "F1")
        } else {
            ("payroll", "F2")
        };
        let owner = json!({"name": name, "framework_id": {"value": framework}});
        let (member, mut executor) = pod(&self.id, self.agent, self.port);
        executor["executor_info"]["framework_id"] = owner["framework_id"].clone();
        match self.shape {
            Shape::Plain => (
                Some(with(task(&self.id, self.agent, &[self.port]), owner)),
                None,
            ),
            Shape::Pod => (Some(with(member, owner)), Some(executor)),
            Shape::PodWithHiddenExecutor => (Some(with(member, owner)), None),
            Shape::Hidden => (None, None),
        }
    }
}

impl World {
    fn listed_tasks(&self) -> impl Iterator<Item = &Task> {
        let all = self
            .tasks
            .values()
            .chain(self.dead_agents.values().flatten());
        all.filter(|task| !self.recovering.contains(&task.agent))
    }

    fn executors(&self) -> Vec<Value> {
        self.listed_tasks()
            .filter_map(|one| one.shown().1)
            .collect()
    }

    fn agent_ids(&self) -> impl Iterator<Item = usize> {
        self.agents.values().chain(self.dead_agents.keys()).copied()
    }

    fn subscribe(&mut self) {
        self.stream.clear();
        if self.is_cut_off {
            return;
        }
        self.refused.clear();
        let tasks = Vec::from_iter(self.listed_tasks().filter_map(|one| one.shown().0));
        let (recovering, known): (Vec<_>, Vec<_>) = self
            .agent_ids()
            .partition(|id| self.recovering.contains(id));
        let state = with_executors(snapshot(&tasks, &known, &recovering), &self.executors());
        send(&mut self.cluster, &state);
        let event = self.scheduler_event();
        send(&mut self.cluster, &event);
        self.read_agents();

        // The master goes on listing the tasks of a machine's earlier ID.
        let has_twin = |machine| self.dead_agents.keys().any(|id| id % 10 == machine);
        for ((machine, _), task) in &mut self.tasks {
            task.is_detectable |= !self.recovering.contains(&task.agent);
            task.is_detectable &= task.shape != Shape::Hidden || !has_twin(*machine);
        }
    }

    fn read_agents(&mut self) {
        let entry = |id| match (
            self.recovering.contains(&id),
            self.dead_agents.contains_key(&id),
        ) {
            (true, _) => listed(id, AgentState::Recovering),
            (false, true) => listed(id, AgentState::Disconnected),
            (false, false) => listed(id, AgentState::Connected),
        };
        let agents = Vec::from_iter(self.agent_ids().map(entry));
        self.cluster.set_agents(&agents);
    }

    /// The follower's reads, or else a round of probes.
    fn poll(&mut self) {
        if self.is_cut_off {
            let servers = Servers::from_iter(selection(&self.cluster, "").possible_servers());
            for place in places().filter(|place| !self.tasks.contains_key(place)) {
                if servers.contains(&address(place)) {
                    self.cluster.note_refusal(address(place));
                    self.refused.insert(place);
                }
            }
            return;
        }

        self.read_agents();
        if self.cluster.needs_executors() {
            let (asked, executors) = (self.cluster.now(), self.executors());
            list_executors(&mut self.cluster, asked, &executors);
        }
        if self.cluster.needs_snapshot() {
            self.subscribe();
        }
    }

    fn deliver(&mut self, count: usize) {
        let count = if self.is_cut_off { 0 } else { count };
        for event in self.stream.drain(..count.min(self.stream.len())) {
            send(&mut self.cluster, &event);
            let id = &event["task_added"]["task"]["task_id"]["value"];
            for task in self.tasks.values_mut().filter(|task| task.id == *id) {
                task.is_detectable = true;
            }
        }
    }

    fn launch(&mut self, place: Place, is_web: bool, shape: Shape) {
        let agent = self.agents[&place.0];
        if self.recovering.contains(&agent) || is_web && self.unacknowledged.is_some() {
            return;
        }
        self.launches += 1;
        self.takeovers += usize::from(!is_web && self.servers().contains(&address(place)));
        if is_web {
            self.refused.remove(&place);
        }

        let task = Task {
            id: self.launches.to_string(),
            is_web,
            agent,
            port: place.1,
            shape,
            is_detectable: self.refused.contains(&place) && self.is_cut_off,
        };
        self.stream
            .extend(task.shown().0.into_iter().flat_map(launch));
        self.tasks.insert(place, task);
    }

    fn end(&mut self, task: &Task) {
        if task.shape == Shape::Hidden || self.recovering.contains(&task.agent) {
            return;
        }
        let mut event = updated(&task.id, "TASK_FAILED", None);
        event["task_updated"]["framework_id"]["value"] =
            if task.is_web { "F1" } else { "F2" }.into();
        match self.unacknowledged.as_mut().filter(|_| task.is_web) {
            Some(waiting) => {
                waiting.push(event);
                self.stream
                    .push_back(updated(&task.id, "TASK_KILLING", None));
            }
            None => self.stream.push_back(event),
        }
    }

    fn stop_or_start_scheduler(&mut self) {
        match self.unacknowledged.take() {
            Some(waiting) => self.stream.extend(waiting),
            None => self.unacknowledged = Some(Vec::new()),
        }
        self.stream.push_back(self.scheduler_event());
    }

    fn scheduler_event(&self) -> Value {
        scheduler(self.unacknowledged.is_none() || self.stays_connected)
    }

    fn reregister(&mut self, machine: usize) {
        let agent = self.agents[&machine];
        if self.recovering.remove(&agent) {
            (self.stream).push_back(json!({"agent_added": {"agent": registered(agent)}}));
            let own = self.tasks.values().filter(|task| task.agent == agent);
            self.stream
                .extend(own.filter_map(|one| one.shown().0).map(added));
        }
    }

    /// It takes longer than the proxy's pause between two readings of the agents.
    fn reboot(&mut self, machine: usize) {
        let old = self.agents[&machine];
        let lost = self.tasks.extract_if(.., |place, _| place.0 == machine);
        self.dead_agents
            .insert(old, lost.map(|(_, task)| task).collect());
        self.agents.insert(machine, old + 10);
        (self.stream).push_back(json!({"agent_added": {"agent": registered(old + 10)}}));
        if !self.is_cut_off {
            self.read_agents();
        }
    }

    fn servers(&self) -> Servers {
        selection(&self.cluster, "").servers
    }

    fn step(&mut self, random: &mut Random) {
        use Shape::{Hidden, Plain, Pod, PodWithHiddenExecutor};
        let place = random.pick(&Vec::from_iter(places()));
        match random.below(60) {
            0 => self.reboot(place.0),
            1..=2 => {
                self.recovering = self.agent_ids().collect();
                self.subscribe();
            }
            3..=4 => {
                self.is_cut_off = !self.is_cut_off;
                self.subscribe();
            }
            5 => self.subscribe(),
            6..=8 => self.stop_or_start_scheduler(),
            9..=16 => self.reregister(place.0),
            17..=22 => self.poll(),
            23..=42 => match (self.tasks.remove(&place), random.below(2)) {
                (Some(task), _) => self.end(&task),
                (None, 0) => self.launch(place, true, random.pick(&[Plain, Pod])),
                (None, _) => {
                    let shape = random.pick(&[Plain, Pod, PodWithHiddenExecutor, Hidden]);
                    self.launch(place, false, shape);
                }
            },
            _ => self.deliver(1 + random.below(4)),
        }
    }
}

fn places() -> impl Iterator<Item = Place> {
    [(1, 31000), (1, 31001), (2, 31000)].into_iter()
}

#[test]
fn outside_the_two_windows_no_route_has_the_task_of_another_service() {
    let mut takeovers = 0;
    for seed in 0..SEEDS {
        let (mut random, mut world) = (Random::new(seed), World::default());
        world.cluster.set_routes(&[route("")]);
        world.stays_connected = seed % 2 == 0;
        world.agents = [(1, 1), (2, 2)].into();
        world.subscribe();

        for step in 0..200 {
            world.step(&mut random);
            let servers = world.servers();
            let foreign = world.tasks.iter().filter(|(_, task)| !task.is_web);
            for (place, task) in foreign.filter(|(_, task)| task.is_detectable) {
                let is_wrong = servers.contains(&address(*place));
                assert!(!is_wrong, "seed {seed}, step {step}: task {}", task.id);
            }
        }

        // No precaution outlasts the trouble.
        world.is_cut_off = false;
        world.dead_agents.clear();
        world.recovering.clear();
        world.subscribe();
        let own = world.tasks.iter().filter(|(_, task)| task.is_web);
        let expected: Servers = own.map(|(place, _)| address(*place)).collect();
        assert_eq!(world.servers(), expected, "seed {seed}");
        takeovers += world.takeovers;
    }
    assert!(takeovers > SEEDS as usize / 2, "{takeovers}");
}

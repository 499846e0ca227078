//! Tasks start and end while leaders change, and the list of agents overtakes the event stream.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use proxy_core::selection::Servers;
use proxy_core::{AgentState, Cluster};
use serde_json::{Value, json};

use crate::Random;
use crate::master::{added, listed, registered, selection, send, snapshot, task, updated, with};

const AGENTS: [usize; 3] = [1, 2, 3];

#[derive(Default)]
struct World {
    /// The name and ID of the task that holds an agent's port.
    tasks: BTreeMap<(usize, u16), (&'static str, String)>,
    launches: usize,
    recovering: BTreeSet<usize>,
    /// The events that the proxy has not received yet.
    stream: VecDeque<Value>,
    cluster: Cluster,
    /// The ID of each task that has been a server, with its place.
    served: BTreeMap<String, (usize, u16)>,
}

fn address((agent, port): (usize, u16)) -> SocketAddr {
    ([10, 0, 0, agent as u8], port).into()
}

impl World {
    fn described(&self, is_included: impl Fn(usize) -> bool) -> Vec<Value> {
        let tasks = self.tasks.iter().filter(|(at, _)| is_included(at.0));
        let describe = |((agent, port), (name, id)): (&(usize, u16), &(&str, String))| {
            with(task(id, *agent, &[*port]), json!({"name": name}))
        };
        tasks.map(describe).collect()
    }

    fn subscribe(&mut self) {
        let tasks = self.described(|agent| !self.recovering.contains(&agent));
        let (recovering, registered): (Vec<_>, Vec<_>) =
            (AGENTS.iter().copied()).partition(|agent| self.recovering.contains(agent));
        self.stream.clear();
        let event = snapshot(&tasks, &registered, &recovering);
        send(&mut self.cluster, &event);
    }

    fn launch_or_end(&mut self, place: (usize, u16), name: &'static str) {
        let is_registered = !self.recovering.contains(&place.0);
        if let Some((_, id)) = self.tasks.remove(&place) {
            let event = updated(&id, "TASK_FAILED", None);
            self.stream.extend(is_registered.then_some(event));
        } else if is_registered {
            self.launches += 1;
            let id = self.launches.to_string();
            let task = with(task(&id, place.0, &[place.1]), json!({"name": name}));
            self.stream.push_back(added(task));
            self.tasks.insert(place, (name, id));
        }
    }

    fn reregister(&mut self, agent: usize, is_agent_first: bool) {
        if self.recovering.remove(&agent) {
            let tasks = self.described(|one| one == agent).into_iter();
            let mut events: Vec<_> = tasks.map(added).collect();
            let position = if is_agent_first { 0 } else { events.len() };
            let event = json!({"agent_added": {"agent": registered(agent)}});
            events.insert(position, event);
            self.stream.extend(events);
        }
    }

    fn poll(&mut self) {
        let agents = AGENTS.map(|agent| match self.recovering.contains(&agent) {
            true => listed(agent, AgentState::Recovering),
            false => listed(agent, AgentState::Connected),
        });
        self.cluster.set_agents(&agents);
        if self.cluster.needs_snapshot() {
            self.subscribe();
        }
    }

    fn deliver(&mut self, count: usize) {
        for event in self.stream.drain(..count.min(self.stream.len())) {
            send(&mut self.cluster, &event);
        }
    }

    fn servers(&self) -> Servers {
        selection(&self.cluster, "").servers
    }

    /// What holds whenever the proxy has received all events.
    fn check(&mut self, seed: u64) {
        let servers = self.servers();
        for (place, (name, id)) in &self.tasks {
            let is_server = servers.contains(&address(*place));
            if self.recovering.contains(&place.0) {
                continue;
            }
            assert_eq!(is_server, *name == "web", "seed {seed}: task {id}");
            if is_server {
                self.served.insert(id.clone(), *place);
            }
        }
    }

    /// What holds at every moment.
    fn check_that_no_running_server_is_lost(&self, seed: u64) {
        let servers = self.servers();
        for (id, place) in &self.served {
            let is_running = self.tasks.get(place).is_some_and(|task| task.1 == *id);
            let is_server = servers.contains(&address(*place));
            assert!(is_server || !is_running, "seed {seed}: task {id} is lost");
        }
    }
}

#[test]
fn a_running_server_is_never_lost_and_an_ended_one_never_stays() {
    for seed in 0..50 {
        let (mut random, mut world) = (Random::new(seed), World::default());
        world.subscribe();

        for _ in 0..150 {
            let place = (random.pick(&AGENTS), random.pick(&[31000, 31001, 31002]));
            match random.below(20) {
                0 => {
                    world.recovering.extend(AGENTS);
                    world.subscribe();
                }
                1 => world.subscribe(),
                2..=4 => world.reregister(place.0, random.pick(&[true, false])),
                5..=7 => world.poll(),
                8..=12 => world.launch_or_end(place, random.pick(&["web", "web", "payroll"])),
                _ => world.deliver(1 + random.below(3)),
            }
            if world.stream.is_empty() {
                world.check(seed);
            }
            world.check_that_no_running_server_is_lost(seed);
        }

        for agent in AGENTS {
            world.reregister(agent, true);
        }
        world.deliver(usize::MAX);
        world.poll();
        world.poll();
        let replicas = world.tasks.iter().filter(|(_, task)| task.0 == "web");
        let expected: Servers = replicas.map(|(place, _)| address(*place)).collect();
        assert_eq!(world.servers(), expected, "seed {seed}");
    }
}

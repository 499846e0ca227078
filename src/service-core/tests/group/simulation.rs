//! Advances the clock, and starts, polls and stops the processes.

use std::cell::{RefCell, RefMut};
use std::rc::Rc;
use std::time::Duration;

use crate::checks::Facts;
use crate::cluster::Allocation;
use crate::files::{self, AGENTS, API, DB, Table, VOLUME, WEB};
use crate::host::{Host, Process};
use crate::world::{MACHINES, TERMINAL, World};

pub struct Simulation {
    world: Rc<RefCell<World>>,
    processes: [Option<Process>; MACHINES],
    /// When each machine's unit starts its process.
    starts: [Option<Duration>; MACHINES],
    /// The machines of the group.
    pub size: usize,
    /// The operator's repository, with the latest commit last.
    pub commits: Vec<Vec<Table>>,
    /// Services change between a count and `each`, and agents get deactivated.
    pub varies_machines: bool,
}

impl Simulation {
    pub fn new(seed: u64, is_traced: bool) -> Self {
        let mut world = World::new(seed, is_traced);
        world.has_election = !world.one_in(3);
        world.allocation = world.pick(&[Allocation::Scattered, Allocation::InRounds]);
        (world.pace, world.check_pace, world.has_reservations) = (3, 3, true);
        (world.has_delays, world.lost_calls) = (true, Some(300));
        let slots = 1 + world.below(3);
        for agent in 0..AGENTS {
            world.add_agent(slots, "r0");
            // Also the agents that `db` does not name have its volume.
            world.volumes.insert((agent, VOLUME));
        }

        let size = match world.has_election {
            true => 2 + world.below(2),
            false => 1,
        };
        let names = world.pick(&[&[WEB][..], &[DB], &[DB, WEB], &[API, WEB]]);
        let mut tables = Vec::new();
        for name in names {
            world.facts.insert(name, Facts::default());
            tables.push(Table {
                name,
                release: world.serial(),
                is_broken: false,
                replicas: world.random_scale(name),
                first_host: 0,
                is_stopped: world.one_in(8),
                is_per_host: false,
                is_unique: *name != DB && world.one_in(3),
                surge: world.pick(&[0, 1, 1, 3]),
            });
        }
        world.log(format_args!(
            "{size} processes; {slots} slots on each agent"
        ));

        Self {
            world: Rc::new(RefCell::new(world)),
            processes: Default::default(),
            starts: std::array::from_fn(|machine| (machine < size).then_some(Duration::ZERO)),
            size,
            commits: vec![tables],
            varies_machines: false,
        }
    }

    /// It has the service `web`, with a replica on each machine.
    pub fn with_each(seed: u64, is_traced: bool) -> Self {
        let mut simulation = Self::new(seed, is_traced);
        let mut world = simulation.world.borrow_mut();
        let last = simulation.commits[0].last_mut().unwrap();
        world.facts.remove(last.name);
        world.facts.insert(WEB, Facts::default());
        drop(world);
        (last.name, last.is_per_host) = (WEB, true);
        simulation.varies_machines = true;
        simulation
    }

    /// Before the first tick.
    pub fn resize(&mut self, size: usize) {
        self.size = size;
        self.starts = std::array::from_fn(|machine| (machine < size).then_some(Duration::ZERO));
    }

    pub fn world(&self) -> RefMut<'_, World> {
        self.world.borrow_mut()
    }

    /// Returns whether the condition came true in time.
    pub fn run_until(&mut self, limit: Duration, is_done: impl Fn(&World) -> bool) -> bool {
        let deadline = self.world().now + limit;
        while !is_done(&self.world()) {
            let now = self.world().now;
            if now >= deadline || self.world().has_reached_limit() {
                return false;
            }
            self.tick();
        }
        true
    }

    pub fn run_for(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    fn tick(&mut self) {
        let mut world = self.world();
        world.advance();
        let (now, first) = (world.now, world.below(MACHINES));
        drop(world);

        for machine in (first..first + MACHINES).map(|index| index % MACHINES) {
            if self.starts[machine].take_if(|time| now >= *time).is_some() {
                self.world().log(format_args!("p{machine} starts"));
                self.processes[machine] = Some(Process::of_group(self.host(machine)));
            }
            let is_paused = now < self.world().machines[machine].paused_until;
            if let Some(process) = self.processes[machine].as_ref().filter(|_| !is_paused) {
                process.poll();
            }
            self.processes[machine].take_if(|process| process.has_ended());
        }
    }

    fn host(&self, machine: usize) -> Host {
        Host::new(self.world.clone(), machine)
    }

    /// A process that gets a signal resigns, and one that crashes leaves its node behind.
    pub fn restart(&mut self, machine: usize, is_graceful: bool, time: Duration) {
        self.processes[machine] = None;
        self.starts[machine] = Some(time);

        let mut world = self.world();
        world.log(format_args!("p{machine} ends. Graceful: {is_graceful}"));
        if is_graceful {
            world.close_sessions(machine);
        }
        world.machines[machine].paused_until = Duration::ZERO;
    }

    /// Checks the tables out on these machines, and signals their processes.
    pub fn deploy(&mut self, tables: &[Table], machines: &[usize]) {
        let mut world = self.world();
        world.log(format_args!("DEPLOY {tables:?} to {machines:?}"));
        let files = files::parse(tables);
        for machine in machines {
            world.machines[*machine].files = files.clone();
            world.machines[*machine].has_reload_request = true;
        }
    }

    pub fn deploy_everywhere(&mut self, tables: &[Table]) {
        self.deploy(tables, &Vec::from_iter(0..self.size));
    }

    pub fn run_by_hand(&mut self, table: Table) {
        self.world().log(format_args!("BY HAND {table:?}"));
        let definition = files::parse(&[table])[table.name].clone();
        self.processes[TERMINAL] = Some(Process::by_hand(self.host(TERMINAL), &definition));
    }

    /// Returns whether a command line was running.
    pub fn stop_command_line(&mut self) -> bool {
        let was_running = self.processes[TERMINAL].take().is_some();
        if was_running {
            self.world().log(format_args!("p{TERMINAL} is stopped"));
        }
        was_running
    }
}

//! Runs the cores of `mesos agent drain --wait-healthy` and of several `mesos run` together, in a
//! model of a cluster under seeded faults. `RUN_SEEDS` sets the number of seeds, and
//! `RUN_FIRST_SEED` the first.
//!
//! Each seed checks that a drain kills no job, leaves no service two replicas short, and finishes
//! once the faults are over. So must every update. The services have fixed ports, volumes, task
//! groups or `--on`, and the drain selects the one or two agents of a rack. Without faults, the
//! drain must also finish when no agent gets more room. Only the sidecar of an updated group may
//! need `--ignore`.

mod operator;
mod service;
mod views;

use std::cell::{RefCell, RefMut};
use std::rc::Rc;

use outcomes::declared;
use outcomes::drain::Pin;
use proto::mesos::v1::{Label, Labels, TaskInfo};

use self::operator::Operator;
use self::service::{Plan, Service, Shape};
use crate::cluster::{Info, REPLICA_MEMORY, Replica, scalar};
use crate::files::{HOPELESS, VOLUME, hostname};
use crate::seeds;
use crate::world::{World, seconds};

/// The ID of their framework, which has no scheduler.
const JOBS: &str = "jobs";
/// After the last fault, everything must finish within this time.
const PATIENCE_SECONDS: u64 = 1500;

struct Site {
    world: Rc<RefCell<World>>,
    services: Vec<Service>,
    operator: Operator,
    /// Two replicas of a service have their volumes in the rack, so the drain need not finish.
    is_blocked: bool,
}

impl Site {
    /// Two teams have a service `web`. Most clusters also have services that cannot move.
    fn new(seed: u64) -> Self {
        Self::with(seed, false)
    }

    /// With `has_monitor`, one more service has a replica on each machine.
    fn with(seed: u64, has_monitor: bool) -> Self {
        let mut world = World::new(seed, true);
        (world.pace, world.check_pace, world.kill_delay) = (3, 6, 3);
        let agents = 2 + world.below(3);
        let selected = 1 + usize::from(agents > 2 && world.one_in(3));

        let first_volume = world.below(selected);
        let mut plans = choose_services(&mut world, agents, selected, first_volume);
        if has_monitor {
            let outside = agents - selected;
            plans.insert(0, ("monitor", String::new(), outside, "v1", Shape::PerHost));
        }
        let in_rack = |plan: &Plan| selected * usize::from(plan.4 == Shape::PerHost);
        let replicas: usize = plans.iter().map(|plan| plan.2 + in_rack(plan)).sum();
        let is_tight = world.one_in(3);
        for agent in 0..agents {
            let spare = if is_tight { 0 } else { world.below(4) };
            let rack = if agent < selected { "r1" } else { "r2" };
            world.add_agent(replicas.div_ceil(agents) + spare, rack);
            world.volumes.insert((agent, VOLUME));
        }

        let mut site = Self {
            world: Rc::new(RefCell::new(world)),
            services: Vec::new(),
            operator: Operator::new(selected),
            is_blocked: false,
        };
        for plan in plans {
            site.is_blocked |= matches!(plan.4, Shape::Volumes { first } if first + 1 < selected);
            site.services.push(Service::new(site.world.clone(), plan));
            site.run(40);
        }
        site
    }

    fn world(&self) -> RefMut<'_, World> {
        self.world.borrow_mut()
    }

    fn below(&self, limit: usize) -> usize {
        self.world().below(limit)
    }

    fn run(&mut self, seconds: usize) {
        for _ in 0..seconds * 2 {
            self.world().advance();
            for service in &mut self.services {
                service.team.step();
            }
            let mut world = self.world.borrow_mut();
            self.operator.step(&mut world, &self.services);
            for service in &mut self.services {
                service.check_replicas(&mut world);
            }
            world.assert_no_violation();
        }
    }

    fn inject_fault(&mut self) {
        let (service, kind) = (self.below(self.services.len()), self.below(12));
        match kind {
            0..=2 => self.services[service].harm_one(kind == 2),
            3 | 4 => start_job(&mut self.world()),
            5..=8 => self.services[service].update(kind == 8),
            9 | 10 => self.operator.repeat_command(),
            _ => self.world().fail_over(),
        }
    }

    /// Whether every service has its count, and none has two replicas in the rack. Nor is a single
    /// replica there that could lack room.
    fn is_healthy_and_spread(&self) -> bool {
        let world = self.world();
        self.services.iter().all(|service| {
            let replicas = service.replicas(&world);
            let in_rack = replicas
                .filter(|one| one.agent < self.operator.selected)
                .count();
            let allowed = usize::from(service.wanted > 1 || service.is_pinned());
            let is_spread = in_rack <= allowed || service.shape == Shape::PerHost;
            service.spared(&world) == service.full_count(&world) && is_spread
        })
    }

    /// From the agent `first` on.
    fn add_room(&self, first: usize) {
        self.world().capacity[first..]
            .iter_mut()
            .for_each(|slots| *slots += 12);
    }

    /// The teams repair their services until `is_done`.
    fn settle(&mut self, goal: &str, is_done: fn(&Self) -> bool) {
        let deadline = self.world().now + seconds(PATIENCE_SECONDS);
        while !is_done(self) {
            if self.world().now >= deadline {
                let obstacles = &self.operator.obstacles;
                self.world().fail(format!(
                    "{goal} never happens. The drain waits for {obstacles:?}"
                ));
            }
            self.services.iter_mut().for_each(Service::repair);
            self.run(10);
        }
    }

    /// Afterwards it undrains the agents, and waits for all services.
    fn drain_under_faults(&mut self) {
        let start = self.below(3);
        for fault in 0..3 + self.below(6) {
            if fault == start {
                self.operator.start();
            }
            self.inject_fault();
            let pause = self.below(20);
            self.run(pause);
        }

        // More room does not help a fixed port, so a drain and its update could still deadlock.
        self.add_room(self.operator.selected);
        if self.is_blocked {
            self.run(300);
            self.operator.give_up();
        } else {
            self.finish_drain();
            assert!((0..self.operator.selected).all(|agent| self.world().is_drained(agent)));
        }

        self.add_room(0);
        self.world().deactivated.clear();
        for agent in &mut self.world().agents {
            agent.drained_until = seconds(0);
        }
        self.settle("the end of the updates", |site| {
            site.services
                .iter()
                .all(|one| one.is_complete(&site.world()))
        });
    }

    fn finish_drain(&mut self) {
        self.settle("the end of the drain", |site| site.operator.has_finished());
    }
}

/// It fills an agent.
fn start_job(world: &mut World) {
    let agent = world.below(world.agents.len());
    let slots = world.free_slots("*", agent);
    if slots == 0 || !world.is_active(agent) {
        return;
    }

    let labels = vec![Label {
        key: declared::JOB.to_owned(),
        value: Some("true".to_owned()),
    }];
    let mut task = TaskInfo {
        name: "backup".to_owned(),
        resources: vec![scalar("mem", REPLICA_MEMORY * slots as f64)],
        labels: Some(Labels { labels }),
        ..TaskInfo::default()
    };
    task.task_id.value = format!("backup.{}", world.serial());
    let framework = Info {
        id: JOBS.to_owned(),
        role: "*".to_owned(),
        ..Info::default()
    };
    let mut job = Replica::new(task, agent, framework.into(), world.now);
    job.ends_at = Some(world.within(60));
    world.replicas.push(job);
}

fn choose_services(world: &mut World, agents: usize, selected: usize, first: usize) -> Vec<Plan> {
    let on = |agents: std::ops::Range<usize>| -> String {
        agents
            .map(|agent| format!(" --on {}", hostname(agent)))
            .collect()
    };
    let plain =
        |name, options: &str, wanted| (name, options.to_owned(), wanted, "v1", Shape::Plain);

    let mut plans = Vec::new();
    if world.one_in(2) {
        // With more, two replicas would have nowhere to go, and the drain must not finish.
        let wanted = agents + 1 - selected - world.below(2);
        plans.push(plain("proxy", "--port 80", wanted));
    }
    if world.one_in(2) {
        let options = format!("--role db --volume {VOLUME}:/db{}", on(first..agents));
        plans.push((
            "db",
            options,
            agents - first,
            "v1",
            Shape::Volumes { first },
        ));
    }
    match world.below(4) {
        0 => plans.push(plain("cache", &on(0..1), 1)),
        1 => plans.push(plain("cache", "--on rack:r1", 1)),
        _ => {}
    }
    if world.one_in(3) {
        // Only one agent outside the rack can take these replicas.
        plans.push(plain("edge", &on(selected - 1..selected + 1), 2));
    }

    let shape = world.pick(&[Shape::Plain, Shape::Group]);
    plans.push(("web", String::new(), 2 + world.below(4), "v1", shape));
    let program = if world.one_in(5) { HOPELESS } else { "v1" };
    plans.push((
        "web",
        String::new(),
        1 + world.below(3),
        program,
        Shape::Plain,
    ));
    plans
}

#[test]
fn no_service_is_two_replicas_short_and_drains_and_updates_finish() {
    let seeds = seeds(30);
    let (mut moves, mut group_moves, mut racks, mut pins) = (0, 0, 0, Vec::new());

    for seed in seeds.clone() {
        let mut site = Site::new(seed);
        site.drain_under_faults();
        racks += u64::from(!site.is_blocked && site.operator.selected > 1);
        moves += site.operator.moves;
        group_moves += site.operator.group_moves;
        pins.append(&mut site.operator.pins);
    }

    let all_pins = [Pin::Volume, Pin::Labels, Pin::Room];
    let stranded = all_pins.map(|pin| pins.iter().filter(|one| **one == pin).count());
    assert!(
        moves > seeds.count() as u64 && group_moves > 0 && racks > 0 && !stranded.contains(&0),
        "the model hardly tests the drain: {moves} moves, {group_moves} of groups, \
         {racks} racks of two agents, {stranded:?}"
    );
}

#[test]
fn a_group_that_is_updated_during_its_drain_needs_at_most_an_ignore_for_its_sidecar() {
    let seeds = seeds(120);
    let mut drains = 0;

    for seed in seeds.clone() {
        let mut site = Site::new(seed);
        let group = site
            .services
            .iter()
            .position(|one| one.shape == Shape::Group);
        let Some(group) = group.filter(|_| site.is_healthy_and_spread()) else {
            continue;
        };

        // With room, an update starts an extra group, whose sidecar the drain can count.
        site.add_room(0);
        site.operator.start();
        for _ in 0..4 {
            let pause = site.below(20);
            site.run(pause);

            match site.below(6) {
                0 => site.services[group].update(true),
                1 => site.services[group].harm_one(false),
                2 => site.operator.repeat_command(),
                _ => site.services[group].update(false),
            }
        }

        site.finish_drain();
        drains += 1;
    }

    assert!(
        drains > seeds.count() / 10,
        "only {drains} seeds drain a group"
    );
}

#[test]
fn the_drain_of_a_healthy_cluster_needs_no_more_room() {
    let seeds = seeds(100);
    let mut pins = Vec::new();

    for seed in seeds.clone() {
        let mut site = Site::new(seed);
        if site.is_healthy_and_spread() {
            site.operator.start();
            site.finish_drain();
            pins.append(&mut site.operator.pins);
        }
    }

    for pin in [Pin::Volume, Pin::Labels, Pin::Room] {
        assert!(pins.contains(&pin), "no seed has a replica with {pin:?}");
    }
}

#[test]
fn a_replica_on_each_machine_holds_up_no_drain_and_returns_after_it() {
    for seed in seeds(8) {
        Site::with(seed, true).drain_under_faults();
    }
}

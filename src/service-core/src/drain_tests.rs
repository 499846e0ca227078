//! Runs the cores of `mesos agent drain --wait-healthy` and of several `mesos run` together, in a
//! model of a cluster under seeded faults. `RUN_SEEDS` sets the number of seeds, and
//! `RUN_FIRST_SEED` the first.
//!
//! Each seed checks that a drain kills no job, leaves no service two replicas short, and finishes
//! once the faults are over. So must every update. The services have fixed ports, volumes, task
//! groups or `--on`, and the drain selects the one or two agents of a rack. Without faults, the
//! drain must also finish when no agent gets more room. Only the sidecar of an updated group may
//! need `--ignore`.

mod cluster;
mod operator;
mod team;
mod views;

use outcomes::drain::Pin;

use self::cluster::{AgentState, Cluster};
use self::operator::Operator;
use self::team::{BROKEN, Shape, Team};

/// After the last fault, everything must finish within this time.
const PATIENCE_SECONDS: u64 = 1500;

struct World {
    cluster: Cluster,
    teams: Vec<Team>,
    operator: Operator,
    /// Two replicas of a service have their volumes in the rack, so the drain need not finish.
    is_blocked: bool,
}

impl World {
    /// Two teams have a service `web`. Most clusters also have services that cannot move.
    fn new(seed: u64) -> Self {
        let mut cluster = Cluster::new(seed);
        let agents = 2 + cluster.below(3);
        let selected = if agents > 2 && cluster.below(3) == 0 {
            2
        } else {
            1
        };

        let first_volume = cluster.below(selected);
        let services = choose_services(&mut cluster, agents, selected, first_volume);
        let replicas: usize = services.iter().map(|(_, wanted, ..)| wanted).sum();
        let is_tight = cluster.below(3) == 0;
        for agent in 0..agents {
            let spare = if is_tight { 0 } else { cluster.below(4) };
            let rack = if agent < selected { "r1" } else { "r2" };
            cluster.add_agent(replicas.div_ceil(agents) + spare, rack);
        }

        let mut world = Self {
            cluster,
            teams: Vec::new(),
            operator: Operator::new(selected),
            is_blocked: false,
        };
        for (options, wanted, program, shape) in services {
            let number = world.teams.len();
            let team = Team::new(&mut world.cluster, number, options, wanted, program, shape);
            world.is_blocked |= matches!(shape, Shape::Volumes { first } if first + 1 < selected);
            world.teams.push(team);
            world.run(40);
        }
        world
    }

    fn run(&mut self, seconds: usize) {
        for _ in 0..seconds {
            self.cluster.advance();
            for team in &mut self.teams {
                team.step(&mut self.cluster);
            }
            self.operator.step(&mut self.cluster, &self.teams);
            for team in &mut self.teams {
                team.check_replicas(&self.cluster);
            }
        }
    }

    fn inject_fault(&mut self) {
        let cluster = &mut self.cluster;
        let team = cluster.below(self.teams.len());
        let team = &mut self.teams[team];
        match cluster.below(12) {
            0 | 1 => team.make_one_sick(cluster),
            2 => team.crash_one(cluster),
            3 | 4 => cluster.start_job(),
            5..=7 => team.update(cluster, false),
            8 => team.update(cluster, true),
            9 | 10 => self.operator.repeat_command(),
            _ => cluster.fail_over(),
        }
    }

    /// Whether every service has its count, and none has two replicas in the rack. Nor is a single
    /// replica there that could lack room.
    fn is_healthy_and_spread(&self) -> bool {
        self.teams.iter().all(|team| {
            let replicas = self.cluster.of_team(team.number);
            let in_rack = replicas
                .filter(|one| one.is_alive() && one.agent < self.operator.selected)
                .count();
            let allowed = usize::from(team.wanted > 1 || team.is_pinned());
            self.cluster.spared(team.number) == team.wanted && in_rack <= allowed
        })
    }

    /// The teams repair their services until `is_done`.
    fn settle(&mut self, goal: &str, is_done: fn(&Self) -> bool) {
        let deadline = self.cluster.now + PATIENCE_SECONDS;
        while !is_done(self) {
            let obstacles = &self.operator.obstacles;
            self.cluster.require(self.cluster.now < deadline, || {
                format!("{goal} never happens. The drain waits for {obstacles:?}")
            });

            for team in &mut self.teams {
                team.repair(&mut self.cluster);
            }
            self.run(10);
        }
    }
}

/// The options, count, program and shape of each service.
fn choose_services(
    cluster: &mut Cluster,
    agents: usize,
    selected: usize,
    first: usize,
) -> Vec<(&'static str, usize, &'static str, Shape)> {
    let mut services = Vec::new();
    if cluster.below(2) == 0 {
        // With more, two replicas would have nowhere to go, and the drain must not finish.
        let wanted = agents + 1 - selected - cluster.below(2);
        services.push(("--name proxy --port 80", wanted, "v1", Shape::Plain));
    }
    if cluster.below(2) == 0 {
        services.push(("--name db", agents - first, "v1", Shape::Volumes { first }));
    }
    match cluster.below(4) {
        0 => services.push(("--name cache --on 0", 1, "v1", Shape::Plain)),
        1 => services.push(("--name cache --on rack:r1", 1, "v1", Shape::Plain)),
        _ => {}
    }
    if cluster.below(3) == 0 {
        // Only one agent outside the rack can take these replicas.
        let options = ["--name edge --on 0 --on 1", "--name edge --on 1 --on 2"];
        services.push((options[selected - 1], 2, "v1", Shape::Plain));
    }

    let shape = [Shape::Plain, Shape::Group][cluster.below(2)];
    services.push(("--name web", 2 + cluster.below(4), "v1", shape));
    let program = if cluster.below(5) == 0 { BROKEN } else { "v1" };
    services.push(("--name web", 1 + cluster.below(3), program, Shape::Plain));
    services
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

#[test]
fn no_service_is_two_replicas_short_and_drains_and_updates_finish() {
    let first = setting("RUN_FIRST_SEED", 0);
    let seeds = setting("RUN_SEEDS", 30);
    let (mut moves, mut group_moves, mut racks, mut pins) = (0, 0, 0, Vec::new());

    for seed in first..first + seeds {
        let mut world = World::new(seed);
        let start = world.cluster.below(3);
        for fault in 0..3 + world.cluster.below(6) {
            if fault == start {
                world.operator.start();
            }
            world.inject_fault();
            let pause = world.cluster.below(20);
            world.run(pause);
        }

        // More room does not help a fixed port, so a drain and its update could still deadlock.
        for agent in &mut world.cluster.agents[world.operator.selected..] {
            agent.cpus += 12;
        }
        if world.is_blocked {
            world.run(300);
            world.operator.give_up();
        } else {
            world.settle("the end of the drain", |world| {
                world.operator.has_finished()
            });
            let selected = &world.cluster.agents[..world.operator.selected];
            assert!(
                selected
                    .iter()
                    .all(|agent| agent.state == AgentState::Draining)
            );
            racks += u64::from(selected.len() > 1);
        }

        for agent in &mut world.cluster.agents {
            agent.state = AgentState::Active;
            agent.cpus += 12;
        }
        world.settle("the end of the updates", |world| {
            world
                .teams
                .iter()
                .all(|team| team.is_complete(&world.cluster))
        });

        moves += world.operator.moves;
        group_moves += world.operator.group_moves;
        pins.append(&mut world.operator.pins);
    }

    let all_pins = [Pin::Volume, Pin::Labels, Pin::Room];
    let stranded = all_pins.map(|pin| pins.iter().filter(|one| **one == pin).count());
    assert!(
        moves > seeds && group_moves > 0 && racks > 0 && !stranded.contains(&0),
        "the model hardly tests the drain: {moves} moves, {group_moves} of groups, \
         {racks} racks of two agents, {stranded:?}"
    );
}

#[test]
fn a_group_that_is_updated_during_its_drain_needs_at_most_an_ignore_for_its_sidecar() {
    let first = setting("RUN_FIRST_SEED", 0);
    let seeds = setting("RUN_SEEDS", 120);
    let mut drains = 0;

    for seed in first..first + seeds {
        let mut world = World::new(seed);
        let group = world.teams.iter().position(|one| one.shape == Shape::Group);
        let Some(group) = group.filter(|_| world.is_healthy_and_spread()) else {
            continue;
        };

        // With room, an update starts an extra group, whose sidecar the drain can count.
        for agent in &mut world.cluster.agents {
            agent.cpus += 12;
        }
        world.operator.start();
        for _ in 0..4 {
            let pause = world.cluster.below(20);
            world.run(pause);

            let (team, cluster) = (&mut world.teams[group], &mut world.cluster);
            match cluster.below(6) {
                0 => team.update(cluster, true),
                1 => team.make_one_sick(cluster),
                2 => world.operator.repeat_command(),
                _ => team.update(cluster, false),
            }
        }

        world.settle("the end of the drain", |world| {
            world.operator.has_finished()
        });
        drains += 1;
    }

    assert!(drains > seeds / 10, "only {drains} seeds drain a group");
}

#[test]
fn the_drain_of_a_healthy_cluster_needs_no_more_room() {
    let first = setting("RUN_FIRST_SEED", 0);
    let seeds = setting("RUN_SEEDS", 100);
    let mut pins = Vec::new();

    for seed in first..first + seeds {
        let mut world = World::new(seed);
        if world.is_healthy_and_spread() {
            world.operator.start();
            world.settle("the end of the drain", |world| {
                world.operator.has_finished()
            });
            pins.append(&mut world.operator.pins);
        }
    }

    for pin in [Pin::Volume, Pin::Labels, Pin::Room] {
        assert!(pins.contains(&pin), "no seed has a replica with {pin:?}");
    }
}

//! A service with its `mesos run`, and the people who update it.

use std::cell::RefCell;
use std::rc::Rc;

use proto::mesos::v1::TaskState::{TaskFailed, TaskRunning};
use service_core::scheduler::Goal;

use crate::cluster::Replica;
use crate::files::HOPELESS;
use crate::host::Team;
use crate::world::World;

/// What other frameworks make of a replica. The views apply it to those of `mesos run`.
#[derive(Clone, Copy, PartialEq)]
pub enum Shape {
    Plain,
    /// Each replica is a task group, with a sidecar that declares nothing and has no health check.
    Group,
    /// The agent `first` and each later one has the volume of one replica, but no label says so.
    Volumes {
        first: usize,
    },
    /// It has a replica on each machine. Its `wanted` counts those outside the drained rack.
    PerHost,
}

pub struct Service {
    pub team: Team,
    pub shape: Shape,
    pub wanted: usize,
    pub was_updated: bool,
    options: String,
    /// The program of the last version that was not [`HOPELESS`].
    working_program: Option<String>,
    /// All replicas have served, and since then none has crashed or fallen sick.
    was_whole: bool,
}

/// Its name, options, count, program and shape.
pub type Plan = (&'static str, String, usize, &'static str, Shape);

impl Service {
    pub fn new(world: Rc<RefCell<World>>, (name, options, wanted, program, shape): Plan) -> Self {
        let line = format!("{options} -- {program}");
        let goal = match shape {
            Shape::PerHost => Goal::Each,
            _ => Goal::Replicas(wanted),
        };
        Self {
            team: Team::new(world, name, goal, &line),
            shape,
            wanted,
            was_updated: false,
            options,
            working_program: (program != HOPELESS).then(|| program.to_owned()),
            was_whole: false,
        }
    }

    pub fn replicas<'a>(&'a self, world: &'a World) -> impl Iterator<Item = &'a Replica> {
        world.tasks_of(&self.team.id).filter(|one| one.is_alive())
    }

    /// The replicas that serve, and that nobody is killing.
    pub fn spared(&self, world: &World) -> usize {
        let serving = self.replicas(world).filter(|one| one.is_healthy());
        serving
            .filter(|one| one.kill_at.is_none() && !world.is_drained(one.agent))
            .count()
    }

    pub fn is_pinned(&self) -> bool {
        !self.team.template.definition.on.is_empty()
    }

    fn is_current(&self, replica: &Replica) -> bool {
        Some(replica.program()) == self.team.template.definition.program()
    }

    /// The number of its replicas while all agents are active.
    pub fn full_count(&self, world: &World) -> usize {
        match self.shape {
            Shape::PerHost => world.agents.len(),
            _ => self.wanted,
        }
    }

    /// Whether it has exactly the wanted replicas, all of the current version, or never can.
    pub fn is_complete(&self, world: &World) -> bool {
        self.working_program.is_none()
            || self.replicas(world).count() == self.full_count(world)
                && self.replicas(world).all(|one| self.is_current(one))
    }

    /// Without a fault of its own, the drain and the update together cost at most one replica.
    pub fn check_replicas(&mut self, world: &mut World) {
        let spared = self.spared(world);
        self.was_whole |= spared >= self.wanted;
        if self.was_whole && spared + 1 < self.wanted {
            world.fail(format!("{} is down to {spared} replicas", self.team.id));
        }
    }

    /// One replica crashes, or stays sick until it is repaired.
    pub fn harm_one(&mut self, is_crash: bool) {
        self.was_whole = false;
        let mut world = self.team.world();
        let count = self.replicas(&world).filter(|one| one.is_healthy()).count();
        let index = world.below(count.max(1));
        let own = world
            .replicas
            .iter_mut()
            .filter(|one| one.framework.id == self.team.id);
        match own.filter(|one| one.is_healthy()).nth(index) {
            Some(victim) if is_crash => drop(victim.change(TaskFailed, None)),
            Some(victim) => {
                victim.stays_sick = true;
                victim.fail_check(false);
            }
            None => {}
        }
    }

    pub fn update(&mut self, is_broken: bool) {
        // Other frameworks start a new replica beside the old one. No volume allows that.
        if self.working_program.is_none() || matches!(self.shape, Shape::Volumes { .. }) {
            return;
        }

        self.was_updated = true;
        if is_broken {
            return self.restart(HOPELESS);
        }

        let program = format!("v{}", self.team.world().now.as_secs());
        self.restart(&program);
        self.working_program = Some(program);
    }

    /// Rolls a broken version back, retries a failed update, and cures the sick replicas that
    /// neither the drain nor an update would replace.
    pub fn repair(&mut self) {
        let Some(program) = self.working_program.clone() else {
            return;
        };
        if self.team.template.definition.program() == Some(HOPELESS) {
            self.restart(&program);
        } else if self.team.has_failed_update {
            self.update(false);
        }

        let mut world = self.team.world();
        let is_updating = !self.replicas(&world).all(|one| self.is_current(one));
        for index in 0..world.replicas.len() {
            let replica = &world.replicas[index];
            if replica.framework.id == self.team.id
                && replica.healthy == Some(false)
                && (world.is_active(replica.agent) || is_updating && self.is_current(replica))
            {
                world.replicas[index].change(TaskRunning, Some(true));
            }
        }
    }

    /// A start waits for the agents of a new master, so it inherits every replica.
    fn restart(&mut self, program: &str) {
        self.team
            .update(&format!("{} -- {program}", self.options), |_, _| true);
    }
}

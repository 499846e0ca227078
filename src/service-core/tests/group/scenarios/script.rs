//! What a scenario does to its one service and to the cluster, and what it looks at.

use std::cell::RefCell;
use std::rc::Rc;

use proto::mesos::v1::TaskState::{self, TaskFailed, TaskKilled};
use service_core::scheduler::{Goal, Scheduler};

use crate::cluster::{Allocation, Replica, Standing};
use crate::files::WEB;
use crate::host::Team;
use crate::world::{FOR_EVER, TERMINAL, World, seconds};

/// In ticks, on average: the time until a health check passes, without and with faults.
const CHECK_PACES: [usize; 2] = [2, 16];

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

fn is_known_to_master(world: &World, replica: &Replica) -> bool {
    world.is_registered(replica.agent)
}

/// A service `web` that runs the program `v1`. Each rack has two agents.
pub fn scenario(goal: Goal, agents: usize, seed: u64) -> Team {
    let mut world = World::new(seed, true);
    (world.allocation, world.check_pace) = (Allocation::OneByOne, CHECK_PACES[0]);
    for agent in 0..agents {
        world.add_agent(4, &format!("r{}", agent / 2));
    }
    Team::new(Rc::new(RefCell::new(world)), WEB, goal, "-- v1")
}

impl Team {
    pub fn run(&mut self, seconds: usize) {
        for _ in 0..seconds * 2 {
            self.world().advance();
            self.step();
            self.world().assert_no_violation();
        }
    }

    pub fn scheduler(&self) -> &Scheduler {
        &self.session.scheduler
    }

    pub fn launches(&self) -> usize {
        self.world().launched.len()
    }

    pub fn kills(&self) -> usize {
        self.world().kills
    }

    /// The number of live tasks on each agent.
    pub fn placement(&self) -> Vec<usize> {
        let world = self.world();
        (0..world.agents.len())
            .map(|agent| world.alive_on(agent).count())
            .collect()
    }

    /// The number of live tasks with this program.
    pub fn count(&self, program: &str) -> usize {
        let is_counted = |one: &&Replica| one.is_alive() && one.program() == program;
        self.world().replicas.iter().filter(is_counted).count()
    }

    pub fn is_idle(&self) -> bool {
        let world = self.world();
        let is_acknowledged = world.replicas.iter().all(Replica::is_acknowledged);
        world.master.frameworks[&self.id].is_suppressed && !world.has_offers() && is_acknowledged
    }

    pub fn update_to(&mut self, options: &str) {
        self.update(options, is_known_to_master);
    }

    /// Like [`Team::update_to`], in a process that knows the present version.
    pub fn reload(&mut self, options: &str) {
        self.history
            .get_or_insert_default()
            .push(self.template.clone());
        self.update_to(options);
    }

    pub fn scale_to(&mut self, replicas: usize, options: &str) {
        self.goal = Goal::Replicas(replicas);
        self.update_to(options);
    }

    pub fn restart_scheduler(&mut self) {
        self.restart(is_known_to_master);
    }

    pub fn inject_faults(&mut self, count: usize) {
        use Fault::*;
        let once = [Crash, Kill, Sickness, Disconnection, Failover, Restart];
        let faults = [&once[..], &[Silence; 2], &[Partition; 3], &[Return; 5]].concat();
        self.inject(&faults, count, 12);
    }

    /// Afterwards the cluster heals. `max_pause` is in seconds.
    pub fn inject(&mut self, faults: &[Fault], count: usize, max_pause: usize) {
        self.set_faulty(true);
        for _ in 0..count {
            let mut world = self.world();
            let agents = world.agents.len();
            let (agent, fault, pause) = (
                world.below(agents),
                world.pick(faults),
                world.below(max_pause),
            );
            let is_connected = world.is_connected(agent);
            drop(world);

            match fault {
                Fault::Crash => self.end_any_task(TaskFailed),
                Fault::Kill => self.end_any_task(TaskKilled),
                Fault::Sickness => self.change_any_task(|one| one.fail_check(false)),
                Fault::Disconnection => self.world().close_stream(&self.id),
                Fault::Failover => self.fail_over(),
                Fault::Restart if self.goal != Goal::Once => self.restart_scheduler(),
                Fault::Silence if is_connected => self.set_link(agent, Standing::Disconnected),
                Fault::Partition => self.set_link(agent, Standing::Unreachable),
                _ => self.set_link(agent, Standing::Connected),
            }
            self.run(pause);
        }
        self.heal();
    }

    fn set_faulty(&self, is_faulty: bool) {
        let mut world = self.world();
        world.lost_calls = is_faulty.then_some(120);
        world.check_pace = CHECK_PACES[usize::from(is_faulty)];
    }

    pub fn heal(&mut self) {
        self.set_faulty(false);
        let agents = self.world().agents.len();
        (0..agents).for_each(|agent| self.set_link(agent, Standing::Connected));
        self.run(90);
    }

    /// It stays so until the next change.
    pub fn set_link(&self, agent: usize, standing: Standing) {
        self.world().hold_agent(agent, standing);
    }

    /// The next master is ready at once, and no agent returns by itself.
    pub fn fail_over(&self) {
        let mut world = self.world();
        world.fail_over();
        (world.master.elected_at, world.master.registry_read_at) = (world.now, world.now);
        for agent in &mut world.agents {
            (agent.away_until, agent.unreachable_at) = (FOR_EVER, FOR_EVER);
        }
    }

    pub fn lose_master_for(&mut self, time: usize) {
        self.world().close_stream(&self.id);
        self.step();
        let until = self.world().now + seconds(time as u64);
        self.world().machines[TERMINAL].without_master_until = until;
        self.run(time);
    }

    fn change_any_task(&self, change: impl Fn(&mut Replica)) {
        let mut world = self.world();
        let count = world.replicas.len();
        let index = world.below(count.max(1));
        if let Some(replica) = world.replicas.get_mut(index) {
            change(replica);
        }
    }

    pub fn end_any_task(&self, state: TaskState) {
        self.change_any_task(|one| {
            one.change(state, None);
        });
    }

    pub fn crash_one(&self, program: &str) {
        let mut world = self.world();
        let found = world
            .replicas
            .iter_mut()
            .find(|one| one.program() == program);
        found.unwrap().change(TaskFailed, None);
    }

    pub fn fail_all_tasks(&self) {
        for replica in &mut self.world().replicas {
            replica.change(TaskFailed, None);
        }
    }

    /// This many tasks fail a check that never kills them.
    pub fn fail_checks(&self, count: usize) {
        for replica in self.world().replicas.iter_mut().take(count) {
            replica.stays_sick = true;
            replica.fail_check(false);
        }
    }

    /// As if the tasks had been launched without a health check.
    pub fn remove_checks(&self) {
        for replica in &mut self.world().replicas {
            (
                replica.task.health_check,
                replica.healthy,
                replica.forwarded.healthy,
            ) = (None, None, None);
        }
    }

    /// Gives the tasks IDs without a version.
    pub fn remove_versions(&self) {
        for replica in &mut self.world().replicas {
            replica.id = replica
                .id
                .replace(&format!("{}-", self.template.version), "");
            replica.forwarded.task_id.value.clone_from(&replica.id);
        }
    }
}

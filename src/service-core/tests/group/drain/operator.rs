//! Drives a drain's guard in the order of `drain::rolling`, and repeats the command when it stops.

use outcomes::drain::{AgentIds, DrainObstacle, Guard, Pin, Settings, Step};
use proto::mesos::v1::master::response::GetState;
use service_core::scheduler::Task;

use super::service::Service;
use super::{JOBS, views};
use crate::world::{FOR_EVER, World};

/// For each wait.
const LIMIT_SECONDS: u64 = 150;

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    NotStarted,
    Starting,
    /// The agents that are draining must be empty, and then their replicas replaced.
    Replacing,
    Updates,
    /// The first selected agent that is not draining has its turn.
    Moving,
    Finished,
}

pub struct Operator {
    /// The number of agents to drain, from the first.
    pub selected: usize,
    pub obstacles: Vec<DrainObstacle>,
    pub moves: u64,
    pub group_moves: u64,
    /// What held the replicas that the drain has stranded.
    pub pins: Vec<Pin>,
    /// The values of `--ignore`.
    pub ignored: Vec<String>,
    guard: Guard,
    stage: Stage,
    has_deactivated: bool,
    started: u64,
    deadline: u64,
}

impl Operator {
    pub fn new(selected: usize) -> Self {
        Self {
            selected,
            obstacles: Vec::new(),
            moves: 0,
            group_moves: 0,
            pins: Vec::new(),
            ignored: Vec::new(),
            guard: Guard::default(),
            stage: Stage::NotStarted,
            has_deactivated: false,
            started: 0,
            deadline: 0,
        }
    }

    pub fn start(&mut self) {
        self.stage = Stage::Starting;
    }

    /// As after Ctrl-C, or in a script that runs twice.
    pub fn repeat_command(&mut self) {
        if self.stage != Stage::NotStarted {
            self.start();
        }
    }

    pub fn give_up(&mut self) {
        self.stage = Stage::NotStarted;
    }

    pub fn has_finished(&self) -> bool {
        self.stage == Stage::Finished
    }

    fn begin(&mut self, world: &mut World) {
        world.log(format_args!("the drain starts"));
        self.guard = Guard::new(Settings {
            selected: (0..self.selected).map(|agent| agent.to_string()).collect(),
            ignored: self.ignored.clone(),
            min_healthy_seconds: 4.0,
            job_seconds: LIMIT_SECONDS as f64,
            can_kill: true,
            ..Settings::default()
        });
        self.started = world.now.as_secs();
        self.has_deactivated = false;
        self.enter(world, Stage::Replacing);
    }

    /// A sidecar declares no count, so after an update of its group the drain can wait for it in
    /// vain. The manual's remedy is the `--ignore` that the error suggests. Any other wait must end
    /// without help.
    fn ignore_updated_sidecar(&mut self, world: &mut World, services: &[Service]) {
        for service in services.iter().filter(|one| one.was_updated) {
            let sidecar = format!("{}@{}", views::SIDECAR, service.team.id);
            let is_for_sidecar =
                |obstacle: &DrainObstacle| obstacle.ignore.as_ref() == Some(&sidecar);

            if !self.obstacles.is_empty() && self.obstacles.iter().all(is_for_sidecar) {
                world.log(format_args!("the operator ignores {sidecar}"));
                self.ignored.push(sidecar);
            }
        }
    }

    fn enter(&mut self, world: &World, stage: Stage) {
        self.stage = stage;
        self.deadline = world.now.as_secs() + LIMIT_SECONDS;
    }

    pub fn step(&mut self, world: &mut World, services: &[Service]) {
        let is_whole = (0..world.agents.len()).all(|agent| world.is_connected(agent));
        if !is_whole || !world.one_in(4) {
            return;
        }

        let next = (0..self.selected).find(|at| !world.is_drained(*at));
        match (self.stage, next) {
            (Stage::NotStarted | Stage::Finished, _) => {}
            (Stage::Starting, _) => self.begin(world),
            _ if world.now.as_secs() > self.deadline => {
                self.ignore_updated_sidecar(world, services);
                self.begin(world);
            }
            (Stage::Updates, _) => self.await_updates(world, services),
            (Stage::Moving, Some(agent)) => self.take_step(world, services, agent),
            _ => self.await_replacements(world, services, next),
        }
    }

    fn await_replacements(&mut self, world: &World, services: &[Service], next: Option<usize>) {
        let mut drained = 0..next.unwrap_or(self.selected);
        if drained.any(|agent| world.alive_on(agent).next().is_some()) {
            return;
        }

        let reading = views::reading(world, services, self.started);
        let is_needed = self.guard.needs_state(&reading, &AgentIds::new());
        let state = state_if(is_needed, world, services);
        self.obstacles = self.guard.missing(&reading, &state);
        if !self.obstacles.is_empty() {
            return;
        }

        if next.is_none() {
            self.enter(world, Stage::Finished);
        } else if self.has_deactivated {
            self.enter(world, Stage::Moving);
        } else {
            self.enter(world, Stage::Updates);
        }
    }

    fn await_updates(&mut self, world: &mut World, services: &[Service]) {
        let reading = views::reading(world, services, self.started);
        self.obstacles = self.guard.unfinished_updates(&reading);
        if !self.obstacles.is_empty() {
            return;
        }

        world.log(format_args!("the drain deactivates its agents"));
        world.deactivated.extend(0..self.selected);
        self.has_deactivated = true;
        self.enter(world, Stage::Moving);
    }

    fn take_step(&mut self, world: &mut World, services: &[Service], agent: usize) {
        let agents = AgentIds::from([agent.to_string()]);
        let reading = views::reading(world, services, self.started);
        let is_needed = self.guard.needs_state(&reading, &agents);
        let before: Vec<_> = services.iter().map(|one| one.spared(world)).collect();

        match self
            .guard
            .next_step(&reading, &agents, &state_if(is_needed, world, services))
        {
            Step::Wait(obstacles) => {
                self.obstacles = obstacles;
                return;
            }
            Step::Move(replica) => {
                self.guard.record_move(&reading, &replica);
                self.moves += 1;
                self.group_moves += u64::from(!replica.companions.is_empty());
                world.log(format_args!("the drain moves {}", replica.task_id));
                let mut tasks = world.replicas.iter();
                let moved = tasks.find(|one| one.id == replica.task_id).unwrap();
                let framework = moved.framework.id.clone();
                world.kill(&framework, &Task::new(&replica.task_id, &agent.to_string()));
            }
            Step::Drain => {
                if world.alive_on(agent).any(|one| one.framework.id == JOBS) {
                    world.fail("the drain kills a job".to_owned());
                }
                world.drain(agent, FOR_EVER);
                self.pins
                    .extend(self.guard.stranded_services().map(|one| one.pin));
            }
        }
        self.enter(world, Stage::Replacing);

        for (service, before) in services.iter().zip(before) {
            let (id, after) = (&service.team.id, service.spared(world));
            if after != before && after + 1 < service.wanted {
                world.fail(format!("the drain leaves {id} with {after} replicas"));
            }
        }
    }
}

fn state_if(is_needed: bool, world: &World, services: &[Service]) -> GetState {
    if is_needed {
        views::state(world, services)
    } else {
        GetState::default()
    }
}

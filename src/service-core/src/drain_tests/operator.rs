//! Drives a drain's guard in the order of `drain::rolling`, and repeats the command when it stops.

use outcomes::drain::{AgentIds, DrainObstacle, Guard, Pin, Settings, Step};
use proto::mesos::v1::master::response::GetState;

use super::cluster::{AgentState, Cluster};
use super::team::Team;
use super::views;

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

    fn begin(&mut self, cluster: &mut Cluster) {
        cluster.log("the drain starts");
        self.guard = Guard::new(Settings {
            selected: (0..self.selected).map(|agent| agent.to_string()).collect(),
            ignored: self.ignored.clone(),
            min_healthy_seconds: 4.0,
            job_seconds: LIMIT_SECONDS as f64,
            can_kill: true,
            ..Settings::default()
        });
        self.started = cluster.now;
        self.has_deactivated = false;
        self.enter(cluster, Stage::Replacing);
    }

    /// A sidecar declares no count, so after an update of its group the drain can wait for it in
    /// vain. The manual's remedy is the `--ignore` that the error suggests. Any other wait must end
    /// without help.
    fn ignore_updated_sidecar(&mut self, cluster: &mut Cluster, teams: &[Team]) {
        for team in teams.iter().filter(|team| team.was_updated) {
            let framework = views::framework_id(Some(team.number));
            let sidecar = format!("{}@{framework}", views::SIDECAR);
            let is_for_sidecar =
                |obstacle: &DrainObstacle| obstacle.ignore.as_ref() == Some(&sidecar);

            if !self.obstacles.is_empty() && self.obstacles.iter().all(is_for_sidecar) {
                cluster.log(&format!("the operator ignores {sidecar}"));
                self.ignored.push(sidecar);
            }
        }
    }

    fn enter(&mut self, cluster: &Cluster, stage: Stage) {
        self.stage = stage;
        self.deadline = cluster.now + LIMIT_SECONDS;
    }

    pub fn step(&mut self, cluster: &mut Cluster, teams: &[Team]) {
        if !cluster.has_leader() || cluster.below(2) == 0 {
            return;
        }

        let next = (0..self.selected).find(|at| cluster.agents[*at].state != AgentState::Draining);
        match (self.stage, next) {
            (Stage::NotStarted | Stage::Finished, _) => {}
            (Stage::Starting, _) => self.begin(cluster),
            _ if cluster.now > self.deadline => {
                self.ignore_updated_sidecar(cluster, teams);
                self.begin(cluster);
            }
            (Stage::Updates, _) => self.await_updates(cluster, teams),
            (Stage::Moving, Some(agent)) => self.take_step(cluster, teams, agent),
            _ => self.await_replacements(cluster, teams, next),
        }
    }

    fn await_replacements(&mut self, cluster: &Cluster, teams: &[Team], next: Option<usize>) {
        let mut drained = 0..next.unwrap_or(self.selected);
        if drained.any(|agent| cluster.alive_on(agent).next().is_some()) {
            return;
        }

        let reading = views::reading(cluster, teams, self.started);
        let is_needed = self.guard.needs_state(&reading, &AgentIds::new());
        let state = state_if(is_needed, cluster, teams);
        self.obstacles = self.guard.missing(&reading, &state);
        if !self.obstacles.is_empty() {
            return;
        }

        if next.is_none() {
            self.enter(cluster, Stage::Finished);
        } else if self.has_deactivated {
            self.enter(cluster, Stage::Moving);
        } else {
            self.enter(cluster, Stage::Updates);
        }
    }

    fn await_updates(&mut self, cluster: &mut Cluster, teams: &[Team]) {
        let reading = views::reading(cluster, teams, self.started);
        self.obstacles = self.guard.unfinished_updates(&reading);
        if !self.obstacles.is_empty() {
            return;
        }

        cluster.log("the drain deactivates its agents");
        for agent in &mut cluster.agents[..self.selected] {
            if agent.state == AgentState::Active {
                agent.state = AgentState::Deactivated;
            }
        }
        self.has_deactivated = true;
        self.enter(cluster, Stage::Moving);
    }

    fn take_step(&mut self, cluster: &mut Cluster, teams: &[Team], agent: usize) {
        let agents = AgentIds::from([agent.to_string()]);
        let reading = views::reading(cluster, teams, self.started);
        let is_needed = self.guard.needs_state(&reading, &agents);
        let before: Vec<_> = teams
            .iter()
            .map(|team| cluster.spared(team.number))
            .collect();

        match self
            .guard
            .next_step(&reading, &agents, &state_if(is_needed, cluster, teams))
        {
            Step::Wait(obstacles) => {
                self.obstacles = obstacles;
                return;
            }
            Step::Move(replica) => {
                self.guard.record_move(&reading, &replica);
                self.moves += 1;
                self.group_moves += u64::from(!replica.companions.is_empty());
                cluster.log(&format!("the drain moves {}", replica.task_id));
                cluster.kill(&replica.task_id);
            }
            Step::Drain => {
                let has_job = cluster.alive_on(agent).any(|one| one.team.is_none());
                cluster.require(!has_job, || "the drain kills a job".to_owned());
                cluster.drain(agent);
                self.pins
                    .extend(self.guard.stranded_services().map(|one| one.pin));
            }
        }
        self.enter(cluster, Stage::Replacing);

        for (team, before) in teams.iter().zip(before) {
            let after = cluster.spared(team.number);
            cluster.require(after == before || after + 1 >= team.wanted, || {
                format!(
                    "the drain leaves team {} with {after} replicas",
                    team.number
                )
            });
        }
    }
}

fn state_if(is_needed: bool, cluster: &Cluster, teams: &[Team]) -> GetState {
    if is_needed {
        views::state(cluster, teams)
    } else {
        GetState::default()
    }
}

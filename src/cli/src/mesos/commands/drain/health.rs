//! The waits and moves of `--wait-healthy`. The rules are in `outcomes::drain`.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{KillTask, Observed};
use libprocess::http::StatusCode;
use outcomes::drain::{
    AgentIds, ClusterReading, DrainObstacle, Guard, Move, Settings, Step, Stranded,
    frameworks_to_move,
};
use proto::mesos::v1::master::response::GetState;
use tokio::time::{Instant, sleep, timeout};

use super::observer::{Observer, add_agents_history, full_state, gaps, hidden_tasks};
use super::obstacles::{Obstacles, Waiter};
use super::probes::server;
use super::rolling::within;
use super::warnings::shortened;
use super::{Drain, INTERVALS};
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::Task;
use crate::mesos::output::{escaped, note};
use crate::mesos::{Failure, Kind};

/// A large cluster takes longer to list, and is asked less often.
const PAUSE_PER_WORK: u32 = 3;
const LONGEST_INTERVAL: Duration = Duration::from_secs(1);
/// A move that takes no longer than this, beyond `--min-healthy`, prints only one line.
const USUAL_MOVE: Duration = Duration::from_secs(20);
/// No task can have this ID, because masters reject slashes.
const NO_TASK: &str = "drain/permission-check";

#[derive(Clone, Copy)]
enum Awaited<'a> {
    EarlierDrains,
    Updates,
    DeclaredJobs(&'a AgentIds),
    PossibleJobs(&'a AgentIds),
    NextStep(&'a AgentIds),
    MovedReplica,
    DrainedReplicas,
    /// A reading that shows what the drain of these agents has stopped.
    StoppedReplicas(&'a AgentIds),
    ReturnedReplicas,
}

/// A move, and the observation that led to it.
type Due = Box<(Move, Observed)>;

enum Progress {
    Blocked(Vec<DrainObstacle>),
    Done(Option<Due>),
}

pub async fn settings(
    cluster: &Cluster,
    command: &Drain,
    limit: Duration,
    snapshot: &Snapshot,
    selected: AgentIds,
) -> Result<Settings, Failure> {
    let master = &cluster.master;
    let response = master.probe(KillTask::ROUTE, master.headers()?).await?;

    let mut settings = Settings {
        selected,
        ignored: command.ignore.clone(),
        min_healthy_seconds: command.min_healthy.as_secs_f64(),
        job_seconds: limit.as_secs_f64(),
        can_kill: response.status != StatusCode::NOT_FOUND,
        denied: BTreeSet::new(),
        max_grace_period: command.max_grace_period,
        mark_gone: command.mark_gone,
    };

    if settings.can_kill {
        for framework in frameworks_to_move(&snapshot.observation(), &settings) {
            if is_kill_denied(cluster, &framework).await {
                settings.denied.insert(framework);
            }
        }
    }
    Ok(settings)
}

/// The master checks its ACLs before it looks for the task, so this kills nothing.
async fn is_kill_denied(cluster: &Cluster, framework_id: &str) -> bool {
    let kill = KillTask {
        task: &Task {
            id: NO_TASK.to_owned(),
            framework_id: framework_id.to_owned(),
            ..Task::default()
        },
        grace_period: None,
        force: None,
    };
    let response = cluster.master.kill_task(kill).await;
    response.is_err_and(|failure| failure.kind == Kind::Denied)
}

pub struct Health {
    /// For each wait.
    pub limit: Duration,
    /// The additional time that `--wait` gives tasks to stop.
    stop_limit: Duration,
    min_healthy: Duration,
    guard: Guard,
    observer: Observer,
    /// The preview's warnings, which are not repeated as notes.
    warnings: Vec<String>,
    waiter: Waiter,
}

impl Health {
    pub fn new(
        command: &Drain,
        limit: Duration,
        snapshot: &Snapshot,
        settings: Settings,
        warnings: Vec<String>,
    ) -> Self {
        Self {
            limit,
            stop_limit: command.wait.wait.flatten().unwrap_or_default(),
            min_healthy: command.min_healthy,
            observer: Observer::new(snapshot, &settings.selected),
            guard: Guard::new(settings),
            warnings,
            waiter: Waiter::Drain,
        }
    }

    pub fn of_undrain(limit: Duration, snapshot: &Snapshot, settings: Settings) -> Self {
        Self {
            limit,
            stop_limit: Duration::ZERO,
            min_healthy: Duration::from_secs_f64(settings.min_healthy_seconds),
            observer: Observer::of_undrain(snapshot, &settings.selected),
            guard: Guard::new(settings),
            warnings: Vec::new(),
            waiter: Waiter::Arrival,
        }
    }

    /// Finds the replicas that only these agents can hold. Call it before they are reactivated.
    pub async fn expect_returns(
        &mut self,
        cluster: &mut Cluster,
        agents: &AgentIds,
    ) -> Result<(), Failure> {
        self.until(cluster, Awaited::StoppedReplicas(agents))
            .await
            .map(drop)
    }

    /// Waits until these agents are active, and those replicas are stable.
    pub async fn returned(
        &mut self,
        cluster: &mut Cluster,
        agents: &AgentIds,
    ) -> Result<(), Failure> {
        self.waiter = Waiter::Undrain(agents.clone());
        self.until(cluster, Awaited::ReturnedReplicas)
            .await
            .map(drop)
    }

    pub fn stranded_services(&self) -> impl Iterator<Item = &Stranded> {
        self.guard.stranded_services()
    }

    /// Waits until all tasks are visible, and the replicas that earlier drains have stopped are replaced.
    pub async fn resume(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        self.until(cluster, Awaited::EarlierDrains).await.map(drop)
    }

    /// Waits until no service on the selected agents is being updated.
    pub async fn await_updates(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        self.until(cluster, Awaited::Updates).await.map(drop)
    }

    /// Waits for jobs and moves replicas, until these agents can be drained.
    pub async fn prepare(
        &mut self,
        cluster: &mut Cluster,
        agents: &AgentIds,
    ) -> Result<(), Failure> {
        self.until(cluster, Awaited::DeclaredJobs(agents)).await?;

        // What has not finished in time is protected as a service.
        if let Err(failure) = self.until(cluster, Awaited::PossibleJobs(agents)).await
            && failure.kind != Kind::WaitExpired
        {
            return Err(failure);
        }

        while let Some(due) = self.until(cluster, Awaited::NextStep(agents)).await? {
            let (replica, observed) = *due;
            within(self.limit, self.kill(cluster, &replica, &observed)).await?;
            self.until(cluster, Awaited::MovedReplica).await?;
        }
        Ok(())
    }

    /// Waits until the displaced services are healthy elsewhere.
    pub async fn restored(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        self.until(cluster, Awaited::DrainedReplicas)
            .await
            .map(drop)
    }

    async fn kill(
        &mut self,
        cluster: &mut Cluster,
        replica: &Move,
        observed: &Observed,
    ) -> Result<(), Failure> {
        let kill = KillTask {
            task: &Task {
                id: replica.task_id.clone(),
                framework_id: replica.framework_id.clone(),
                slave_id: replica.agent_id.clone(),
                ..Task::default()
            },
            grace_period: replica.grace_period,
            force: None,
        };

        match cluster.master.kill_task(kill).await {
            Ok(_) => {
                note(&escaped(&format!("Moving {}", replica.description)));
                self.guard
                    .record_move(&self.observer.reading(observed), replica);
            }
            // The next leader shows either a shortage or the same replica to kill.
            Err(failure) => cluster.recover(failure).await?,
        }
        Ok(())
    }

    /// Observes the cluster until there is no obstacle. Outlasts a change of leader.
    async fn until(
        &mut self,
        cluster: &mut Cluster,
        awaited: Awaited<'_>,
    ) -> Result<Option<Due>, Failure> {
        let mut limit = self.limit;
        let mut quiet_for = Duration::ZERO;
        if matches!(awaited, Awaited::MovedReplica) {
            limit += self.stop_limit;
            quiet_for = self.min_healthy + USUAL_MOVE;
        }

        let mut obstacles = Obstacles::new(quiet_for);
        let mut outcome = timeout(limit, self.poll(cluster, awaited, &mut obstacles)).await;

        // A replica that became healthy in time may complete its probation, even if that is longer than the limit.
        let is_for_jobs = matches!(awaited, Awaited::DeclaredJobs(_));
        if outcome.is_err() && !is_for_jobs && self.guard.has_replica_on_probation() {
            let extension = self.min_healthy + INTERVALS.1;
            limit += extension;
            outcome = timeout(extension, self.poll(cluster, awaited, &mut obstacles)).await;
        }
        outcome.map_err(|_| obstacles.expired(limit, &self.waiter))?
    }

    async fn poll(
        &mut self,
        cluster: &mut Cluster,
        awaited: Awaited<'_>,
        obstacles: &mut Obstacles,
    ) -> Result<Option<Due>, Failure> {
        let mut interval = INTERVALS.0;
        loop {
            let began = Instant::now();
            let progress = self.check(cluster, awaited).await;
            let mut notes = self.guard.take_notes();
            notes.retain(|line| !self.warnings.contains(line));
            for line in shortened(notes) {
                note(&escaped(&line));
            }

            match progress {
                Ok(Progress::Done(due)) => return Ok(due),
                Ok(Progress::Blocked(lines)) => obstacles.update(lines),
                Err(failure) => {
                    obstacles.record_failure(&failure);
                    cluster.outlast(failure).await?;
                    continue;
                }
            }

            sleep(interval.max(began.elapsed() * PAUSE_PER_WORK)).await;
            interval = LONGEST_INTERVAL.min(interval * 2);
        }
    }

    async fn check(
        &mut self,
        cluster: &Cluster,
        awaited: Awaited<'_>,
    ) -> Result<Progress, Failure> {
        let next = match awaited {
            Awaited::NextStep(agents) => agents,
            _ => &AgentIds::new(),
        };
        let observed = self.observer.observe(cluster, next).await?;
        let reading = self.observer.reading(&observed);

        let gaps = match awaited {
            Awaited::EarlierDrains | Awaited::NextStep(_) => gaps(&observed, &reading),
            // Another agent that has not reregistered is no concern of an undrain.
            Awaited::StoppedReplicas(_) => hidden_tasks(&reading),
            _ => Vec::new(),
        };
        if !gaps.is_empty() {
            return Ok(Progress::Blocked(
                gaps.into_iter().map(DrainObstacle::from).collect(),
            ));
        }

        let obstacles = match awaited {
            Awaited::Updates => self.guard.unfinished_updates(&reading),
            Awaited::DeclaredJobs(agents) => self.guard.running_jobs(&reading, agents),
            Awaited::PossibleJobs(agents) => self.guard.unfinished_jobs(&reading, agents),
            Awaited::NextStep(agents) => return self.next_step(cluster, observed, agents).await,
            Awaited::EarlierDrains | Awaited::MovedReplica | Awaited::DrainedReplicas => {
                let state = state_for(&mut self.guard, cluster, &reading, next).await?;
                self.guard.missing(&reading, &state)
            }
            Awaited::StoppedReplicas(agents) => {
                let state = state_with_history(cluster, &observed, agents).await?;
                self.guard.expect_returns(&reading, &state);
                Vec::new()
            }
            Awaited::ReturnedReplicas => self.guard.not_returned(&reading),
        };
        if obstacles.is_empty() {
            return Ok(Progress::Done(None));
        }
        Ok(Progress::Blocked(obstacles))
    }

    async fn next_step(
        &mut self,
        cluster: &Cluster,
        observed: Observed,
        agents: &AgentIds,
    ) -> Result<Progress, Failure> {
        let reading = self.observer.reading(&observed);
        let state = state_for(&mut self.guard, cluster, &reading, agents).await?;

        Ok(match self.guard.next_step(&reading, agents, &state) {
            Step::Wait(obstacles) => Progress::Blocked(obstacles),
            Step::Move(replica) => Progress::Done(Some(Box::new((replica, observed)))),
            Step::Drain => Progress::Done(None),
        })
    }
}

/// The master's state is large, so it is read only if the guard needs it.
async fn state_for(
    guard: &mut Guard,
    cluster: &Cluster,
    reading: &ClusterReading<'_>,
    next: &AgentIds,
) -> Result<GetState, Failure> {
    if guard.needs_state(reading, next) {
        return full_state(cluster).await;
    }
    Ok(GetState::default())
}

async fn state_with_history(
    cluster: &Cluster,
    observed: &Observed,
    agents: &AgentIds,
) -> Result<GetState, Failure> {
    let mut state = full_state(cluster).await?;
    for id in agents {
        let mut listed = observed.state.agents.iter();
        let Some(agent) = listed.find(|one| one.id == *id && !one.pid.is_empty()) else {
            return Err(Kind::Unreachable.because(format!("Agent {id} is no longer registered")));
        };

        match add_agents_history(&mut state, &server(cluster, agent), id).await {
            // An operator may have a password only for the masters' API.
            Err(failure) if failure.kind == Kind::Denied => note(&escaped(&format!(
                "Warning: a single pod with a volume on {} may be overlooked. {failure}",
                agent.hostname
            ))),
            outcome => outcome?,
        }
    }
    Ok(state)
}

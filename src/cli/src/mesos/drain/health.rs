//! The waits of `--wait-healthy`. The rules are in `outcomes::drain`.

use std::time::Duration;

use client::Observed;
use outcomes::drain::{AgentIds, Guard, Reading, Settings};
use tokio::time::{Instant, sleep, timeout};

use super::observer::{Observer, gaps};
use super::warnings::shortened;
use super::{Drain, INTERVALS};
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::output::{escaped, note};
use crate::mesos::{Failure, Kind};

/// A large cluster takes longer to list, and is asked less often.
const PAUSE_PER_WORK: u32 = 3;
const LONGEST_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the obstacles to a step.
type Judge<'a> = &'a dyn Fn(&mut Guard, &Observed, &Reading<'_>) -> Vec<String>;

pub struct Health {
    /// For each wait.
    pub limit: Duration,
    min_healthy: Duration,
    guard: Guard,
    observer: Observer,
}

impl Health {
    pub fn new(command: &Drain, limit: Duration, snapshot: &Snapshot, selected: AgentIds) -> Self {
        Self {
            limit,
            min_healthy: command.min_healthy,
            observer: Observer::new(snapshot, &selected),
            guard: Guard::new(Settings {
                selected,
                ignored: command.ignore.clone(),
                min_healthy_seconds: command.min_healthy.as_secs_f64(),
                job_seconds: limit.as_secs_f64(),
            }),
        }
    }

    /// Waits until all tasks are visible, and the replicas that earlier drains have stopped are replaced.
    pub async fn resume(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        let judge: Judge<'_> = &|guard, observed, reading| match gaps(observed, reading) {
            gaps if gaps.is_empty() => guard.missing(reading),
            gaps => gaps,
        };
        self.until(cluster, judge).await
    }

    /// Waits until these agents can be drained.
    pub async fn prepare(
        &mut self,
        cluster: &mut Cluster,
        agents: &AgentIds,
    ) -> Result<(), Failure> {
        let judge: Judge<'_> = &|guard, _, reading| guard.unfinished_jobs(reading, agents);
        match self.until(cluster, judge).await {
            // What has not finished is protected as a service.
            Err(failure) if failure.kind == Kind::WaitExpired => {}
            outcome => outcome?,
        }
        let judge: Judge<'_> = &|guard, observed, reading| match gaps(observed, reading) {
            gaps if gaps.is_empty() => guard.try_begin(reading, agents),
            gaps => gaps,
        };
        self.observer.next.clone_from(agents);
        let outcome = self.until(cluster, judge).await;
        self.observer.next.clear();
        outcome
    }

    /// Waits until the displaced services are healthy elsewhere.
    pub async fn restored(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        self.until(cluster, &|guard, _, reading| guard.missing(reading))
            .await
    }

    /// Observes the cluster until `judge` finds no obstacle. Outlasts a change of leader.
    async fn until(&mut self, cluster: &mut Cluster, judge: Judge<'_>) -> Result<(), Failure> {
        let mut cause = "the leader has not answered".to_owned();
        let mut limit = self.limit;
        let mut outcome = timeout(limit, self.poll(cluster, judge, &mut cause)).await;
        // A replica that became healthy in time may complete its probation, even if that is longer than the limit.
        if outcome.is_err() && self.guard.has_replica_on_probation() {
            let extension = self.min_healthy + INTERVALS.1;
            limit += extension;
            outcome = timeout(extension, self.poll(cluster, judge, &mut cause)).await;
        }
        outcome.map_err(|_| {
            let limit = humantime::format_duration(limit);
            Kind::WaitExpired
                .because(format!("Stopped after waiting {limit}: {cause}"))
                .and("Fix the cause; 'mesos service show NAME' shows whether replacements have crashed")
                .and("Run the command again to continue, with --ignore NAME for a service or job that may stop")
                .and("Deactivated agents get no tasks until 'mesos agent undrain'")
        })?
    }

    async fn poll(
        &mut self,
        cluster: &mut Cluster,
        judge: Judge<'_>,
        cause: &mut String,
    ) -> Result<(), Failure> {
        let mut interval = INTERVALS.0;
        loop {
            let began = Instant::now();
            let observed = match self.observer.observe(cluster).await {
                Ok(observed) => observed,
                Err(failure) => {
                    *cause = failure.to_string();
                    cluster.outlast(failure).await?;
                    continue;
                }
            };
            let obstacles = judge(
                &mut self.guard,
                &observed,
                &self.observer.reading(&observed),
            );
            for line in shortened(self.guard.take_notes()) {
                note(&escaped(&line));
            }
            if obstacles.is_empty() {
                return Ok(());
            }
            let obstacles = escaped(&shortened(obstacles).join("; "));
            if obstacles != *cause {
                note(&format!("Waiting for {obstacles}"));
                *cause = obstacles;
            }
            sleep(interval.max(began.elapsed() * PAUSE_PER_WORK)).await;
            interval = LONGEST_INTERVAL.min(interval * 2);
        }
    }
}

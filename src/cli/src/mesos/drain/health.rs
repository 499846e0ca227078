//! The waits of `--wait-healthy`, and the preview's warning. The rules are in `outcomes`.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use client::Observed;
use outcomes::{Baseline, Cause, Change, Observation, Question, Service, Subject, Verdict};
use tokio::time::{Instant, sleep, timeout};

use super::INTERVALS;
use super::rolling::has_begun;
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::model::{Agent, AgentState, Task, TaskState, name_or};
use crate::mesos::output::{escaped, note};
use crate::mesos::{Failure, Kind, time};

/// A large cluster takes longer to list, and is asked less often.
const PAUSE_PER_WORK: u32 = 3;
const AGENT_TIMEOUT: Duration = Duration::from_secs(3);
/// How many obstacles or warnings are printed.
const LISTED: usize = 10;

/// A result, or the obstacles to it.
type Readiness<T> = Result<T, Vec<String>>;

pub fn change(agents: &[&Agent]) -> Change {
    Change {
        drained: agents.iter().map(|agent| agent.id.clone()).collect(),
    }
}

fn shortened(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > LISTED {
        let more = lines.split_off(LISTED).len();
        lines.push(format!("and {more} more"));
    }
    lines
}

/// `now` must be an observation of `state`.
fn for_drain<'a>(state: &Snapshot, mut now: Observation<'a>) -> Observation<'a> {
    let in_service = state
        .agents
        .iter()
        .filter(|agent| !has_begun(agent) && agent.state != AgentState::Gone);
    let in_service: HashSet<_> = in_service.map(|agent| agent.id.as_str()).collect();
    outcomes::drain::discount_finishes(&mut now, |id| !in_service.contains(id));
    now
}

fn services(snapshot: &Snapshot) -> Vec<Service> {
    outcomes::services(&for_drain(
        snapshot,
        Observation {
            time: time::now(),
            ..snapshot.observation()
        },
    ))
}

/// By agent ID: the healthy replicas, if there are any.
fn replicas(service: &Service) -> &BTreeMap<String, usize> {
    if service.healthy.is_empty() {
        &service.live
    } else {
        &service.healthy
    }
}

fn loses_all(service: &Service, change: &Change) -> bool {
    !service.is_job
        && replicas(service)
            .keys()
            .all(|id| change.drained.contains(id))
}

/// The services that have all their replicas in one group of agents.
fn interrupted(snapshot: &Snapshot, groups: &[&[&Agent]]) -> Vec<Service> {
    let groups: Vec<_> = groups.iter().map(|agents| change(agents)).collect();
    let mut found = services(snapshot);
    found.retain(|service| groups.iter().any(|group| loses_all(service, group)));
    found
}

fn count(service: &Service) -> usize {
    replicas(service).values().sum()
}

/// The [`interrupted`] services that have one replica, so that no order of drains can keep them running.
pub fn unreplicated(snapshot: &Snapshot, groups: &[&[&Agent]]) -> BTreeSet<Subject> {
    let single = interrupted(snapshot, groups)
        .into_iter()
        .filter(|service| service.live.values().sum::<usize>() == 1);
    single.map(|service| service.subject).collect()
}

/// Warnings about the [`interrupted`] services, the largest first.
pub fn outages(snapshot: &Snapshot, groups: &[&[&Agent]]) -> Vec<String> {
    let mut lost = interrupted(snapshot, groups);
    lost.sort_by_key(|service| std::cmp::Reverse(count(service)));
    let lines = lost.iter().map(|service| {
        let remedy = if replicas(service).len() > 1 {
            ": drain one agent at a time with --wait-healthy"
        } else {
            ""
        };
        format!(
            "{} would lose all its replicas ({}){remedy}",
            service.subject,
            count(service)
        )
    });
    shortened(lines.collect())
}

/// Warnings about the jobs on these agents.
pub fn jobs(snapshot: &Snapshot, agents: &BTreeSet<String>) -> Vec<String> {
    let jobs = services(snapshot)
        .into_iter()
        .filter(|one| one.is_job && one.live.keys().any(|id| agents.contains(id)));
    shortened(
        jobs.map(|job| format!("{} counts as a job, and is not waited for", job.subject))
            .collect(),
    )
}

pub struct Health<'a> {
    /// For each wait.
    pub limit: Duration,
    /// Services, and frameworks by name or ID.
    pub ignored: &'a [String],
    /// The services with one replica, whose outage the preview has announced.
    pub unreplicated: BTreeSet<Subject>,
}

impl Health<'_> {
    fn ignores(&self, subject: &Subject) -> bool {
        matches!(subject, Subject::Service { framework_id, framework, name }
            if [framework_id, framework, name].into_iter().any(|name| self.ignored.contains(name)))
    }

    /// Waits until it is known what a drain of these agents displaces.
    pub async fn baseline(
        &self,
        cluster: &mut Cluster,
        change: &Change,
    ) -> Result<Baseline, Failure> {
        let mut awaited: Option<BTreeSet<_>> = None;
        self.until(cluster, |observed| {
            let now = complete(observed)?;
            let starting = outcomes::drain::starting(&now, change);
            // Later launches are not waited for, or a service that keeps crashing would block every drain.
            let awaited = awaited.get_or_insert_with(|| starting.clone());
            awaited.retain(|replica| starting.contains(replica) && !self.ignores(&replica.0));
            without(
                awaited
                    .iter()
                    .map(|(service, id)| format!("{service}: task {id} is not healthy yet")),
            )?;
            let endangered = outcomes::services(&now).into_iter().filter(|one| {
                loses_all(one, change)
                    && !one.healthy.is_empty()
                    && !self.ignores(&one.subject)
                    && !self.unreplicated.contains(&one.subject)
            });
            without(endangered.map(|one| {
                format!(
                    "{}: the next drain would stop its last healthy replica. Move one to another agent, or accept the outage with --ignore",
                    one.subject
                )
            }))?;
            Ok(outcomes::drain::before(&now, change))
        })
        .await
    }

    /// Waits for the replicas that earlier drains of any agent have displaced, if their services use the `selected` agents.
    pub async fn resume(
        &self,
        cluster: &mut Cluster,
        gone: Change,
        selected: &Change,
    ) -> Result<(), Failure> {
        let whole = |observed: &Observed| complete(observed).map(|_| observed.clone());
        let mut observed = self.until(cluster, whole).await?;
        let begun = observed
            .state
            .agents
            .iter()
            .filter(|agent| has_begun(agent));
        let change = &Change {
            drained: begun
                .map(|agent| agent.id.clone())
                .chain(gone.drained)
                .collect(),
        };
        add_forgotten(cluster, &mut observed.state, change).await;
        let mut now = for_drain(&observed.state, observed.observation());
        outcomes::drain::discount_new_tasks(&mut now);
        for (task, listed) in now.tasks.iter_mut().zip(&observed.state.tasks) {
            // A scheduler may launch the replacement as soon as the old replica begins to stop.
            let killing = listed
                .statuses
                .iter()
                .find(|status| status.state == TaskState::Killing);
            task.updated = killing
                .and_then(|status| status.timestamp.as_f64())
                .unwrap_or(task.updated);
        }
        let before = outcomes::drain::only_on(outcomes::drain::resumed(&now, change), selected);
        self.restored(cluster, &before, change).await
    }

    /// Waits until the displaced services are healthy elsewhere.
    pub async fn restored(
        &self,
        cluster: &mut Cluster,
        before: &Baseline,
        change: &Change,
    ) -> Result<(), Failure> {
        let skipped = self.until(cluster, |observed| {
            let (mut obstacles, mut skipped) = (Vec::new(), Vec::new());
            let mut now = for_drain(&observed.state, observed.observation());
            outcomes::drain::discount_new_tasks(&mut now);
            let checks = outcomes::compare(before, &now, change).checks;
            for check in checks
                .iter()
                .filter(|check| check.question == Question::Replicas)
            {
                match check.verdict {
                    _ if self.ignores(&check.subject) => {}
                    Verdict::Passed => {}
                    Verdict::NotTested => skipped.push(format!("Not waiting for {check}")),
                    Verdict::Failed | Verdict::Unknown => obstacles.push(explained(check, &checks)),
                }
            }
            without(obstacles).map(|()| skipped)
        });
        for line in shortened(skipped.await?) {
            note(&escaped(&line));
        }
        Ok(())
    }

    /// Observes the cluster until `judge` finds no obstacle. Outlasts a change of leader.
    async fn until<T>(
        &self,
        cluster: &mut Cluster,
        mut judge: impl FnMut(&Observed) -> Readiness<T>,
    ) -> Result<T, Failure> {
        let mut cause = "the leader has not answered".to_owned();
        let polling = async {
            let mut interval = INTERVALS.0;
            loop {
                let began = Instant::now();
                let obstacles = match cluster.master.observe().await.map(|now| judge(&now)) {
                    Ok(Ok(result)) => return Ok(result),
                    Ok(Err(obstacles)) => escaped(&shortened(obstacles).join("; ")),
                    Err(failure) => {
                        cause = failure.to_string();
                        cluster.recover(failure).await?;
                        continue;
                    }
                };
                if obstacles != cause {
                    note(&format!("Waiting for {obstacles}"));
                    cause = obstacles;
                }
                sleep(interval.max(began.elapsed() * PAUSE_PER_WORK)).await;
                interval = INTERVALS.1.min(interval * 2);
            }
        };
        let outcome = timeout(self.limit, polling).await;
        outcome.map_err(|_| {
            let limit = humantime::format_duration(self.limit);
            Kind::WaitExpired
                .because(format!("Stopped after waiting {limit}: {cause}"))
                .and("Run the command again to continue, with --ignore NAME for a service that will not return")
        })?
    }
}

fn without(obstacles: impl IntoIterator<Item = String>) -> Readiness<()> {
    let obstacles = Vec::from_iter(obstacles);
    if obstacles.is_empty() {
        Ok(())
    } else {
        Err(obstacles)
    }
}

/// The observation, unless tasks may be missing from it.
fn complete(observed: &Observed) -> Readiness<Observation<'_>> {
    let awaited = observed
        .state
        .agents
        .iter()
        .filter(|agent| agent.state == AgentState::Recovering);
    without(awaited.map(|agent| {
        format!(
            "agent {}: it has not reregistered with the leader",
            agent.hostname
        )
    }))?;
    let now = for_drain(&observed.state, observed.observation());
    let assessment = outcomes::assess(&now);
    let hidden = assessment
        .blocking()
        .filter(|check| check.question == Question::Visibility);
    without(hidden.map(ToString::to_string))?;
    Ok(now)
}

/// Adds what the other checks know about the service's launches and its scheduler.
fn explained(check: &outcomes::Check, all: &[outcomes::Check]) -> String {
    let Subject::Service { framework_id, .. } = &check.subject else {
        return check.to_string();
    };
    let failed = all.iter().find(|other| {
        let is_related = other.subject == check.subject
            || matches!(&other.subject, Subject::Framework { id, .. } if id == framework_id);
        is_related && other.question != Question::Replicas && other.verdict == Verdict::Failed
    });
    match (failed, check.cause) {
        (Some(other), _) => format!("{check} ({})", other.detail),
        (None, Some(Cause::NotRelaunched)) => {
            format!("{check} (its scheduler has found no room yet, or does not relaunch it)")
        }
        _ => check.to_string(),
    }
}

/// A new leader may not know the tasks that ended before its election. Their agents do.
async fn add_forgotten(cluster: &Cluster, state: &mut Snapshot, change: &Change) {
    let key = |task: &Task| [&task.framework_id, &task.slave_id, &task.id].map(String::clone);
    let known: HashSet<_> = state.tasks.iter().map(key).collect();
    let has_reregistered =
        |agent: &&Agent| change.drained.contains(&agent.id) && agent.session[1] != 0;
    for agent in state.agents.iter().filter(has_reregistered) {
        let mut server = cluster.agent(agent).with_password_on_demand();
        server.access.timeout.get_or_insert(AGENT_TIMEOUT);
        match server.explained_tasks().await {
            Ok(tasks) => state
                .tasks
                .extend(tasks.into_iter().filter(|task| !known.contains(&key(task)))),
            Err(failure) => note(&format!(
                "Warning: replicas that {} lost before a change of leader may be overlooked. {failure}",
                name_or(&agent.hostname, &agent.id)
            )),
        }
    }
}

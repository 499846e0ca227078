//! `mesos service show --wait`: waits until a service runs its current version, or will not.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use outcomes::update::{STABLE_SECONDS, STALLED_SECONDS};
use outcomes::version::PULL_LABEL;
use outcomes::{Condition, Observation, UpdateState};
use proto::mesos::TaskState;
use service_core::volume_claims;

use super::{NO_AGENT, Service, advice, forgotten, scope_like, scope_of, stored_image, wants_none};
use crate::mesos::client::Scope;
use crate::mesos::cluster::names::Prefix;
use crate::mesos::cluster::{Cluster, Snapshot};
use crate::mesos::output::{escaped, note};
use crate::mesos::output::{time, watch};
use crate::mesos::{Failure, Kind};

const STABLE_AFTER: Duration = Duration::from_secs(STABLE_SECONDS);
const STALLED_AFTER: Duration = Duration::from_secs(STALLED_SECONDS);

/// One service at one moment.
#[derive(Clone, Default)]
struct ServiceReading {
    is_subscribed: bool,
    /// Also after the last old replica has gone.
    has_failed: bool,
    update: Option<UpdateState>,
    /// The IDs of the replicas, if none is missing and all are healthy.
    complete_set: Option<BTreeSet<String>>,
    /// In a service with a count of 0, a replica is stopping instead.
    is_starting: bool,
    recent_failures: usize,
    /// It has a replica on each machine, and no agent matches or is still expected.
    lacks_agent: bool,
}

#[derive(Debug, PartialEq)]
enum Verdict {
    Wait,
    Ready,
    Failed,
    Stalled,
    NoAgent,
}

/// Decides when the wait ends. Pure: times are durations since its start.
#[derive(Default)]
struct Judge {
    last_progress: Duration,
    /// The latest complete set of replicas, and when it was first seen.
    healthy: Option<(BTreeSet<String>, Duration)>,
    fewest_failures: Option<usize>,
    without_agent_since: Option<Duration>,
}

impl Judge {
    fn judge(&mut self, now: Duration, reading: ServiceReading) -> Verdict {
        let earlier = self.healthy.take();
        let without_agent_since = self.without_agent_since.take();

        // A script starts the wait while `mesos run` restarts. Until the new process has
        // subscribed, the labels describe the previous update.
        if !reading.is_subscribed {
            return self.wait_for_progress(now);
        }
        if reading.has_failed {
            return Verdict::Failed;
        }

        // The scheduler needs a moment to notice an agent that has just registered.
        if reading.lacks_agent {
            let since = self
                .without_agent_since
                .insert(without_agent_since.unwrap_or(now));
            return match now >= *since + STABLE_AFTER {
                true => Verdict::NoAgent,
                false => Verdict::Wait,
            };
        }

        let fewest = self.fewest_failures.get_or_insert(usize::MAX);
        *fewest = reading.recent_failures.min(*fewest);
        let has_crashed = reading.recent_failures > *fewest;

        match (reading.update, reading.complete_set) {
            (Some(UpdateState::Stalled), _) => return Verdict::Stalled,
            (Some(_), _) => self.last_progress = now,
            (None, Some(replicas)) => return self.wait_until_stable(now, replicas, earlier),
            // A slow start is progress, but the relaunches of a crash loop are not.
            (None, None) if reading.is_starting && !has_crashed => self.last_progress = now,
            (None, None) => {}
        }
        self.wait_for_progress(now)
    }

    fn wait_until_stable(
        &mut self,
        now: Duration,
        replicas: BTreeSet<String>,
        earlier: Option<(BTreeSet<String>, Duration)>,
    ) -> Verdict {
        let since = match earlier {
            Some((same, since)) if same == replicas => since,
            // A replica was replaced between two readings, which can go on for ever.
            Some(_) if self.wait_for_progress(now) == Verdict::Stalled => return Verdict::Stalled,
            _ => now,
        };

        self.healthy = Some((replicas, since));
        if now >= since + STABLE_AFTER {
            Verdict::Ready
        } else {
            Verdict::Wait
        }
    }

    fn wait_for_progress(&self, now: Duration) -> Verdict {
        if now >= self.last_progress + STALLED_AFTER {
            Verdict::Stalled
        } else {
            Verdict::Wait
        }
    }
}

impl ServiceReading {
    /// `is_all_known` says that the leader knows the tasks of each agent that could have a replica.
    fn of(service: &outcomes::Service, now: &Observation<'_>, is_all_known: bool) -> Self {
        let framework = (now.frameworks.iter()).find(|one| one.id == service.framework_id);
        let versions = framework.and_then(|framework| framework.versions.as_ref());
        let tasks = now.tasks.iter().filter(|task| {
            task.framework_id == service.framework_id && task.service() == service.name
        });
        let away = now.agents.iter().filter(|agent| !agent.connected);
        let away: BTreeSet<_> = away.map(|agent| &agent.id).collect();
        let tasks = tasks.filter(|task| !service.per_host || !away.contains(&task.agent_id));
        let healthy = tasks
            .clone()
            .filter(|task| task.condition() == Condition::Healthy);

        // The crash loop of a version that was rolled back stays a problem for a while.
        let has_all = match service.wanted {
            Some(0) if service.per_host => false,
            Some(0) => service.replicas + service.lingering == 0 && is_all_known,
            Some(wanted) => service.replicas >= wanted,
            None => service.replicas > 0 && service.problems.is_empty(),
        };
        let is_complete = has_all && service.healthy == service.replicas;

        Self {
            is_subscribed: framework.is_some_and(|framework| framework.subscribed),
            has_failed: !wants_none(service) && versions.is_some_and(|one| one.has_failed),
            update: service.update,
            complete_set: is_complete.then(|| healthy.map(|task| task.id.to_string()).collect()),
            is_starting: tasks.clone().any(|task| match wants_none(service) {
                true => task.state == TaskState::TaskKilling,
                false => task.condition() == Condition::Starting,
            }),
            recent_failures: service.recent_failures,
            lacks_agent: false,
        }
    }
}

/// Returns the service's ID and the command's result. It outlasts a change of leader.
pub async fn wait(
    cluster: &mut Cluster,
    typed: &str,
    framework: Option<&str>,
) -> Result<(String, Result<(), Failure>), Failure> {
    let started = Instant::now();
    let mut judge = Judge::default();
    let mut printed = String::new();
    loop {
        let asked = Instant::now();
        let (time, state) = match read(cluster, typed, framework).await {
            Ok(read) => read,
            Err(failure) => {
                cluster.recover(failure).await?;
                // Time without a master does not count against the service.
                judge = Judge {
                    last_progress: started.elapsed(),
                    ..Judge::default()
                };
                continue;
            }
        };

        let found = find(time, &state, typed, framework);
        if found
            .as_ref()
            .is_ok_and(|(one, _)| one.summary.job.is_some())
        {
            return Err(Failure::new(format!(
                "{} is a recurring job, which has no replicas to wait for. \
                 To wait for a reload, use 'mesos service diff --wait'",
                escaped(typed)
            )));
        }
        let reading = found.as_ref().ok().map(|(_, reading)| reading.clone());
        let line = match (
            judge.judge(started.elapsed(), reading.unwrap_or_default()),
            found,
        ) {
            (Verdict::Wait, Ok((service, _))) => progress(&service),
            // The first start of the service may still be on its way.
            (Verdict::Wait, Err(failure)) => failure.and("Waiting for it").to_string(),
            (_, Err(failure)) => {
                // Only all names allow a suggestion for a typing error.
                let (time, state) = read_in(cluster, Scope::default()).await?;
                return Err(find(time, &state, typed, framework)
                    .err()
                    .unwrap_or(failure));
            }
            (verdict, Ok((service, _))) => {
                let result =
                    result(&verdict, &service).and_then(|()| check_pulls(&service, &state));
                return Ok((service.id, result));
            }
        };
        if line != printed {
            note(&line);
            printed = line;
        }
        tokio::time::sleep(watch::pause_after(asked.elapsed())).await;
    }
}

/// Ends `waiting` after `limit`, also while no master responds.
pub async fn at_most<T>(
    limit: Option<Duration>,
    typed: &str,
    waiting: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let Some(limit) = limit else {
        return waiting.await;
    };

    let result = tokio::time::timeout(limit, waiting).await;
    result.unwrap_or_else(|_| {
        let (name, span) = (escaped(typed), time::span(limit.as_secs_f64()));
        Err(Kind::WaitExpired.because(format!("Service {name} is not ready after {span}")))
    })
}

/// While the service is missing, it reads those whose names begin alike, for the message.
async fn read(
    cluster: &Cluster,
    typed: &str,
    framework: Option<&str>,
) -> Result<(f64, Snapshot), Failure> {
    let (time, mut state) = read_in(cluster, scope_of(typed)).await?;
    match find(time, &state, typed, framework) {
        // Any agent whose tasks the leader does not know could have a replica.
        Ok((service, _)) if service.is_exactly(typed) && service.summary.wanted == Some(0) => {
            state.agents = cluster.agents_containing("").await?;
            Ok((time, state))
        }
        Ok((service, _)) if service.is_exactly(typed) => Ok((time, state)),
        _ => read_in(cluster, scope_like(typed)).await,
    }
}

async fn read_in(cluster: &Cluster, scope: Scope<'_>) -> Result<(f64, Snapshot), Failure> {
    let time = cluster.master.leader_time().await?;
    let mut state = cluster.snapshot_of(scope).await?;
    cluster.master.mark_disconnected(&mut state.agents).await?;
    Ok((time, state))
}

/// It accepts no prefix, which would name another service until the awaited one exists.
fn find(
    time: f64,
    state: &Snapshot,
    typed: &str,
    framework: Option<&str>,
) -> Result<(Service, ServiceReading), Failure> {
    let now = Observation {
        time,
        ..state.observation()
    };
    let mut services = outcomes::services(&now);
    services.retain(|service| !service.declared_job || service.job.is_some());
    if let Some(typed) = framework {
        let framework = Prefix::Refuse.find(&state.frameworks, typed)?;
        services.retain(|service| service.framework_id == framework.id);
    }

    let services: Vec<_> = services.into_iter().map(Service::from).collect();
    let Service {
        summary,
        state: word,
        ..
    } = Prefix::Refuse.find(&services, typed)?;
    let reading = ServiceReading {
        lacks_agent: *word == NO_AGENT && super::recovering_agents(state) == 0,
        ..ServiceReading::of(summary, &now, is_all_known(summary, state))
    };
    Ok((summary.clone().into(), reading))
}

fn is_all_known(service: &outcomes::Service, state: &Snapshot) -> bool {
    let frameworks = state.frameworks.iter();
    let own = frameworks.filter(|one| one.id == service.framework_id);
    // The ACL view_tasks can hide a replica, but not its resources. Only a framework of
    // `mesos run` has no other service that could use them.
    let is_idle = service.runner.is_none()
        || (own.clone()).all(|one| one.used_resources.nonzero().0.is_empty());
    let labels = own.flat_map(|one| &one.labels).map(|label| label.pair());
    let claims = volume_claims::of_labels(labels);

    let hosts = claims.iter().map(|claim| claim.host.as_str()).collect();
    let is_present = |host: &str| state.agents.iter().any(|one| one.hostname == host);
    is_idle
        && super::recovering_agents(state) == 0
        && forgotten::agent(&state.agents, &hosts, is_present).is_none()
}

fn progress(service: &Service) -> String {
    escaped(&format!(
        "Waiting for {}: {}, {}/{} replicas",
        service.summary.name,
        service.state_in_words(),
        service.summary.healthy,
        service.expected()
    ))
}

fn result(verdict: &Verdict, service: &Service) -> Result<(), Failure> {
    let name = escaped(&service.summary.name);
    let runner = service.summary.runner.as_ref();
    match verdict {
        Verdict::Ready => Ok(()),
        Verdict::Failed => Err(Failure::new(format!(
            "The update of {name} has failed{}",
            escaped(&advice::after_failure(runner))
        ))),
        Verdict::NoAgent => Err(Failure::new(format!(
            "Service {name} has no replica, because no {}",
            advice::MATCHING_AGENT
        ))),
        _ if wants_none(&service.summary) => Err(Kind::WaitExpired.because(format!(
            "Service {name} is not known to have stopped: its scheduler is away, a replica is \
             still listed or unreachable, or the leader lacks an agent's tasks. See 'mesos agent list'"
        ))),
        Verdict::Stalled | Verdict::Wait => Err(Kind::WaitExpired.because(format!(
            "Service {name} is not ready, and has made no progress for {STALLED_SECONDS} s{}",
            escaped(&advice::waiting(runner))
        ))),
    }
}

fn check_pulls(service: &Service, state: &Snapshot) -> Result<(), Failure> {
    let id = &service.summary.framework_id;
    let framework = state.frameworks.iter().find(|one| one.id == *id);
    let mut labels = framework.into_iter().flat_map(|one| &one.labels);
    if !labels.any(|label| label.pair().0 == PULL_LABEL) {
        return Ok(());
    }

    let name = &service.summary.name;
    let mut replicas = state.tasks.iter().filter(|task| {
        task.framework_id == *id
            && task.service == *name
            && task.observation().condition() == Condition::Healthy
    });
    match replicas.find_map(stored_image::obstacle) {
        Some(cause) => Err(Failure::new(format!(
            "Service {} is not ready: {cause}",
            escaped(name)
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict that ends a wait with one reading a second, and its second.
    fn end(reading_at: impl Fn(u64) -> ServiceReading) -> (Verdict, u64) {
        let mut judge = Judge::default();
        let mut verdicts = (0..1000).map(|second| {
            let verdict = judge.judge(Duration::from_secs(second), reading_at(second));
            (verdict, second)
        });
        let last = verdicts.find(|(verdict, _)| *verdict != Verdict::Wait);
        last.expect("the wait does not end")
    }

    fn healthy(replica: u64) -> ServiceReading {
        ServiceReading {
            is_subscribed: true,
            complete_set: Some([replica.to_string()].into()),
            ..ServiceReading::default()
        }
    }

    fn starting(recent_failures: u64) -> ServiceReading {
        ServiceReading {
            is_subscribed: true,
            is_starting: true,
            recent_failures: recent_failures as usize,
            ..ServiceReading::default()
        }
    }

    #[test]
    fn a_long_update_or_start_ends_when_the_replicas_are_stable() {
        let updating = ServiceReading {
            update: Some(UpdateState::Updating),
            ..healthy(0)
        };
        for before in [updating, starting(7)] {
            let ended = end(|second| match second {
                ..500 => before.clone(),
                _ => healthy(1),
            });
            assert_eq!(ended, (Verdict::Ready, 510));
        }
    }

    #[test]
    fn nothing_counts_until_the_scheduler_has_subscribed() {
        for has_failed in [false, true] {
            let ended = end(|second| ServiceReading {
                is_subscribed: second >= 30,
                has_failed: has_failed == (second < 30),
                ..healthy(0)
            });
            let expected = match has_failed {
                true => (Verdict::Ready, 40),
                false => (Verdict::Failed, 30),
            };
            assert_eq!(ended, expected);
        }

        assert_eq!(end(|_| ServiceReading::default()), (Verdict::Stalled, 60));
    }

    #[test]
    fn a_service_for_each_machine_fails_only_if_no_agent_matches_for_a_while() {
        let unmatched = ServiceReading {
            is_subscribed: true,
            lacks_agent: true,
            ..ServiceReading::default()
        };
        assert_eq!(end(|_| unmatched.clone()), (Verdict::NoAgent, 10));

        let ended = end(|second| match second {
            ..8 => unmatched.clone(),
            _ => healthy(0),
        });
        assert_eq!(ended, (Verdict::Ready, 18));
    }

    #[test]
    fn a_crash_loop_or_a_stalled_update_is_never_ready() {
        assert_eq!(end(|second| healthy(second / 5)), (Verdict::Stalled, 60));
        assert_eq!(end(|second| starting(second / 5)), (Verdict::Stalled, 64));

        let stalled = ServiceReading {
            update: Some(UpdateState::Stalled),
            ..healthy(0)
        };
        assert_eq!(end(|_| stalled.clone()), (Verdict::Stalled, 0));
    }
}

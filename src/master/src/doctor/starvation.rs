//! Findings about frameworks that do not get their part of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use master_core::dispatch::Source;
use master_core::explain::{Cause, Explainer, Extract, Reason};
use master_core::ids::{AgentId, FrameworkId};
use master_core::state::Framework;
use master_core::{Instant, Resources, State};
use resources::{Resource, Scalar};
use tokio::sync::oneshot;

use super::Doctor;
use super::blocked::{self, Blocked};
use super::evidence::Object;
use super::observation::last_update_time;
use super::report::Report;
use super::report::Severity::Warning;
use super::scene::{Scene, counted, named};
use crate::shell::PeerInput;

/// How long a survey waits for the core.
const PATIENCE: Duration = Duration::from_secs(2);

/// How many pairs of a waiting framework and an agent are examined. Beyond that, each framework gets a sample of the agents.
const MOST_PAIRS: usize = 100_000;

const MOST_NAMED: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Conduct {
    Holds,
    Declines,
}

/// A framework that waits for resources which others are offered or guaranteed, and do not use.
#[derive(Clone)]
pub(super) struct Starved {
    framework: FrameworkId,
    role: String,
    since: Instant,
    /// With the number of agents, most first.
    rivals: Vec<((Conduct, FrameworkId), usize)>,
    /// The number of agents whose free resources are kept for guarantees.
    kept_for_guarantees: usize,
}

/// Why frameworks get no offers.
#[derive(Clone, Default)]
pub(super) struct Offers {
    starved: Vec<Starved>,
    pub(super) blocked: BTreeMap<FrameworkId, Blocked>,
    /// There were too many blocked frameworks and agents to examine them all.
    is_partial: bool,
    /// The time that it took to find out.
    pub(super) work: Duration,
}

/// Returns `None` if the core is too busy to be asked.
pub(super) async fn examine(doctor: &Doctor) -> Option<Offers> {
    let (handle, limit) = (&doctor.handle, doctor.ping_timeout * 2);
    let now = handle.delays().clock().instant();
    let is_served = |state: &State| {
        state.offer_waits().all(|(.., since)| now - since < limit)
            && blocked::unserved(state, now, limit).next().is_none()
    };
    if is_served(&handle.state()) {
        return Some(Offers::default());
    }
    let (sender, extract) = oneshot::channel();
    let asking = async {
        handle
            .submit(Source::Master, 0, PeerInput::Explain(sender))
            .await;
        extract.await.ok()
    };
    let extract = tokio::time::timeout(PATIENCE, asking).await.ok()??;
    tokio::task::spawn_blocking(move || explain(extract, limit))
        .await
        .ok()
}

fn explain(extract: Extract, limit: Duration) -> Offers {
    let (began, explainer) = (std::time::Instant::now(), Explainer::new(extract));
    let mut smallest_task = Resources::new();
    for (name, amount) in [("cpus", 0.1), ("mem", 32.0)] {
        smallest_task += &Resource::scalar(name, Scalar::from_f64(amount));
    }
    let mut budget = 5 * MOST_PAIRS;
    Offers {
        starved: starved(&explainer, &smallest_task, limit),
        blocked: blocked::find(&explainer, &smallest_task, limit, &mut budget),
        is_partial: budget == 0,
        work: began.elapsed(),
    }
}

fn starved(explainer: &Explainer, smallest_task: &Resources, limit: Duration) -> Vec<Starved> {
    let (state, now) = (&explainer.state, explainer.now.instant);
    let mut waits: Vec<_> = state
        .offer_waits()
        .filter(|(.., since)| now - *since >= limit)
        .collect();
    waits.retain(|(framework, ..)| explainer.cause_for_all(framework).is_none());
    waits.sort_by_key(|(.., since)| *since);
    let agents: Vec<_> = state
        .agents
        .values()
        .step_by(
            (waits.len() * state.agents.len())
                .div_ceil(MOST_PAIRS)
                .max(1),
        )
        .collect();
    let in_use = std::cell::LazyCell::new(|| recently_full(explainer, smallest_task, limit / 3));
    let examine = |(framework, role, since): (&Framework, &str, Instant)| {
        let question = explainer.ask(framework, role, smallest_task)?;
        let mut counts = BTreeMap::new();
        let mut kept_for_guarantees = 0;
        for agent in &agents {
            let cause = explainer.cause(&question, agent);
            if matches!(cause, Cause::Allocator(Reason::Headroom { .. })) {
                kept_for_guarantees += 1;
            }
            match idle_rival(explainer, cause, limit) {
                Some((Conduct::Declines, _)) if in_use.contains(&agent.id) => {}
                Some(rival) => *counts.entry(rival).or_insert(0) += 1,
                None => {}
            }
        }
        let mut rivals: Vec<_> = counts
            .into_iter()
            .filter(|((_, id), _)| *id != framework.id)
            .collect();
        rivals.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        (!rivals.is_empty() || kept_for_guarantees > 0).then(|| Starved {
            framework: framework.id.clone(),
            role: role.to_owned(),
            since,
            rivals,
            kept_for_guarantees,
        })
    };
    waits.into_iter().filter_map(examine).collect()
}

/// The agents that have room only because tasks ended within `period`. On a full cluster, idle frameworks decline that room first.
fn recently_full<'a>(
    explainer: &'a Explainer,
    smallest_task: &Resources,
    period: Duration,
) -> BTreeSet<&'a AgentId> {
    let state = &explainer.state;
    let since = explainer.now.wall.as_secs_f64() - period.as_secs_f64();
    let mut unused = BTreeMap::new();
    for framework in state.frameworks.values() {
        let unacknowledged = (framework.tasks.values()).filter(|task| task.state.is_terminal());
        let completed = framework.completed_tasks.iter();
        for task in unacknowledged.chain(completed.filter(|task| last_update_time(task) > since)) {
            let Some(agent) = state.agents.get(&task.agent_id) else {
                continue;
            };
            let room = unused.entry(&agent.id).or_insert_with(|| {
                let mut room = agent.total_resources.scalar_quantities();
                room -= &agent.total_used_resources().scalar_quantities();
                room
            });
            *room -= &task.resources.scalar_quantities();
        }
    }
    let needed = smallest_task.scalar_quantities();
    unused.retain(|_, room| !room.contains(&needed));
    unused.into_keys().collect()
}

/// The framework that is in the way, if it has declined a usable offer and used none within `period`, or has held this one for half of it.
fn idle_rival(
    explainer: &Explainer,
    cause: Cause,
    period: Duration,
) -> Option<(Conduct, FrameworkId)> {
    let now = explainer.now.instant;
    let rival = match cause {
        Cause::Allocator(Reason::Behind(rival)) => rival.framework,
        Cause::Allocator(Reason::OfferedElsewhere { offer }) => match explainer.offer(offer)? {
            offer if now - offer.since >= period / 2 => {
                return Some((Conduct::Holds, offer.framework_id.clone()));
            }
            offer => offer.framework_id.clone(),
        },
        _ => return None,
    };
    let framework = explainer.state.frameworks.get(&rival)?;
    let is_recent = |time: Option<Instant>| time.is_some_and(|time| now - time < period);
    (is_recent(framework.last_decline) && !is_recent(framework.last_launch))
        .then_some((Conduct::Declines, rival))
}

pub(super) fn check(report: &mut Report, scene: &Scene<'_>, offers: Option<&Offers>) {
    let Some(Offers {
        starved,
        is_partial,
        ..
    }) = offers
    else {
        return report
            .not_checked
            .push("Starvation: the master's core did not respond in time.".to_owned());
    };
    if *is_partial {
        report
            .not_checked
            .push("Blocked offers: only some of the frameworks were examined.".to_owned());
    }
    let frameworks = &scene.visible.frameworks;
    behind_guarantees(report, scene, starved);
    let evidence = starved
        .iter()
        .filter(|wait| !wait.rivals.is_empty())
        .filter_map(
            |Starved {
                 framework,
                 role,
                 since,
                 rivals,
                 ..
             }| {
                // The survey may be older than an offer that has ended the wait.
                let framework = frameworks
                    .get(framework)
                    .filter(|framework| framework.waits.get(role) == Some(since))?;
                let describe = |((conduct, id), agents): &((Conduct, FrameworkId), usize)| {
                    let rival = frameworks
                        .get(id)
                        .map_or("another framework".to_owned(), |rival| named(rival));
                    let verb = if *conduct == Conduct::Holds {
                        "holds"
                    } else {
                        "declines its offers, and is first in line for"
                    };
                    format!("{rival} {verb} {}", counted(*agents, "agent"))
                };
                let mut parts: Vec<_> = rivals.iter().take(MOST_NAMED).map(describe).collect();
                if rivals.len() > MOST_NAMED {
                    parts.push(format!("and {} more", rivals.len() - MOST_NAMED));
                }
                let text = format!(
                    "{} in role {role} has waited {} for an offer: {}",
                    named(framework),
                    scene.ago(*since),
                    parts.join("; ")
                );
                Some(Object::framework(framework).with(text))
            },
        );
    report.add(
        "frameworks_starved",
        Warning,
        "Frameworks get no offers, while others hold or decline the free resources.",
        evidence,
        "Make all schedulers, not only those named, decline what they hold and SUPPRESS when they \
         have no work. Or give the role a guarantee, or run the masters with \
         --offer_policy=adaptive. 'mesos explain offers FRAMEWORK' gives the cause and the remedy \
         for each agent.",
    );
}

/// An unused guarantee is no fault, but the master cannot see whether work waits behind it.
fn behind_guarantees(report: &mut Report, scene: &Scene<'_>, starved: &[Starved]) {
    let held_back = starved
        .iter()
        .filter(|wait| scene.reader.sees_all && wait.kept_for_guarantees > 0);
    let lines = held_back.filter_map(|wait| {
        let framework = scene.visible.frameworks.get(&wait.framework)?;
        Some(format!(
            "whether {} has work waiting: role {} is not offered the free resources of {}, which are kept for quota guarantees. See 'mesos role list'",
            named(framework), wait.role, counted(wait.kept_for_guarantees, "agent")
        ))
    });
    report.add_not_checked(lines, "framework");
}

/// Only the adaptive policy applies a role's quota to the offers of its subroles.
pub(super) fn subroles(report: &mut Report, scene: &Scene<'_>) {
    let configs = scene
        .state
        .quota_configs
        .iter()
        .filter(|config| !config.guarantees.is_empty() || !config.limits.is_empty());
    let parents: std::collections::BTreeSet<_> =
        configs.map(|config| config.role.as_str()).collect();
    let roles = scene
        .visible
        .frameworks
        .values()
        .flat_map(|framework| framework.roles.iter().map(move |role| (framework, role)));
    let in_use = roles.filter(|(framework, role)| {
        !framework.suppressed_roles.contains(*role)
            || framework.total_used_resources.has_allocation(role)
    });
    let evidence = in_use.filter_map(|(framework, role)| {
        let (parent, _) = role.split_once('/').filter(|(parent, _)| {
            parents.contains(parent) && scene.reader.viewer.sees_role(parent)
        })?;
        Some(Object::framework(framework).with(format!(
            "{} uses role {role}, and the quota is on {parent}",
            named(framework)
        )))
    });
    report.add(
        "subroles_outside_quota",
        Warning,
        "Subroles can exceed their parent's limit, and are not offered its guarantee.",
        evidence,
        "Subscribe these frameworks with the parent role, or run the masters with --offer_policy=adaptive.",
    );
}

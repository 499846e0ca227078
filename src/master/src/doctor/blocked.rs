//! Frameworks to which no agent can be offered. A full cluster, a used-up quota and a framework's own filters do not count.

use std::collections::BTreeMap;
use std::time::Duration;

use master_core::explain::{Cause, Explainer, Reason};
use master_core::ids::FrameworkId;
use master_core::state::{Agent, Framework};
use master_core::{Instant, Resources, State};

use super::scene::Scene;
use crate::explain::Kind;

/// Agents need this long to come back after a restart, however short the ping timeout is.
const SHORTEST_WAIT: Duration = Duration::from_secs(20);
const MOST_NAMED: usize = 3;

#[derive(Clone)]
pub(super) struct Blocked {
    since: Instant,
    /// The number of agents with each cause, and the first host names.
    causes: BTreeMap<Kind, (usize, Vec<String>)>,
}

/// The frameworks that want offers, and have had no usable one for `limit`.
pub(super) fn unserved(
    state: &State,
    now: Instant,
    limit: Duration,
) -> impl Iterator<Item = &Framework> {
    state
        .frameworks
        .values()
        .map(|one| &**one)
        .filter(move |framework| {
            let wants = framework.roles.is_empty()
                || !framework.roles.is_subset(&framework.suppressed_roles);
            framework.active && wants && now - framework.last_served >= limit.max(SHORTEST_WAIT)
        })
}

/// Whether the cause ends by itself, or when tasks end.
fn is_ordinary(cause: &Cause, is_using_role: bool) -> bool {
    match cause {
        Cause::Allocator(Reason::QuotaLimit { .. } | Reason::Headroom { .. }) => is_using_role,
        Cause::Allocator(reason) => matches!(
            reason,
            Reason::InUse { .. }
                | Reason::Filtered { .. }
                | Reason::OfferedElsewhere { .. }
                | Reason::Behind(_)
                | Reason::Offered { .. }
                | Reason::Due
        ),
        _ => false,
    }
}

/// Stops at the first agent that could serve the framework, so it costs little while the cluster works.
fn blockage(
    explainer: &Explainer,
    framework: &Framework,
    task: &Resources,
    budget: &mut usize,
) -> Option<Blocked> {
    let state = &explainer.state;
    let mut blocked = Blocked {
        since: framework.last_served,
        causes: BTreeMap::new(),
    };
    if let Some(cause) = explainer
        .cause_for_all(framework)
        .or(state.agents.is_empty().then_some(Cause::NoAgents))
    {
        blocked.causes.entry(Kind::of(&cause)).or_default();
        return Some(blocked);
    }
    for (position, role) in framework
        .roles
        .difference(&framework.suppressed_roles)
        .enumerate()
    {
        let question = explainer.ask(framework, role, task)?;
        let mut members = state
            .roles
            .get(role.as_str())?
            .iter()
            .filter_map(|id| state.frameworks.get(id));
        let is_using_role = members.any(|member| member.total_used_resources.has_allocation(role));
        for agent in state.agents.values() {
            *budget = budget.checked_sub(1)?;
            let cause = explainer.cause(&question, agent);
            if is_ordinary(&cause, is_using_role) {
                return None;
            }
            if position == 0 {
                blocked.count(&cause, agent);
            }
        }
    }
    Some(blocked)
}

impl Blocked {
    fn count(&mut self, cause: &Cause, agent: &Agent) {
        let (count, names) = self.causes.entry(Kind::of(cause)).or_default();
        *count += 1;
        if names.len() < MOST_NAMED {
            names.push(agent.info.hostname().to_owned());
        }
    }
}

/// `budget` is the number of pairs of a framework and an agent that may still be examined.
pub(super) fn find(
    explainer: &Explainer,
    task: &Resources,
    limit: Duration,
    budget: &mut usize,
) -> BTreeMap<FrameworkId, Blocked> {
    let frameworks = unserved(&explainer.state, explainer.now.instant, limit);
    frameworks
        .filter_map(|framework| {
            Some((
                framework.id.clone(),
                blockage(explainer, framework, task, budget)?,
            ))
        })
        .collect()
}

pub(super) fn describe(scene: &Scene<'_>, framework: &Framework) -> Option<String> {
    let blocked = scene
        .survey?
        .offers
        .as_ref()?
        .blocked
        .get(&framework.id)
        .filter(|blocked| blocked.since == framework.last_served)?;
    let roles: Vec<_> = framework
        .roles
        .difference(&framework.suppressed_roles)
        .take(MOST_NAMED)
        .map(String::as_str)
        .collect();
    let mut text = format!("no usable offer for {}.", scene.ago(blocked.since));
    // The causes would reveal reservations and quota.
    if !scene.reader.sees_all {
        return Some(text);
    }
    if !roles.is_empty() {
        text = format!("in role {}, {text}", roles.join(", "));
    }
    for (kind, (count, names)) in &blocked.causes {
        text += &match count - names.len() {
            _ if names.is_empty() => format!(" {}", kind.summary),
            0 => format!(" {}: {}", names.join(", "), kind.summary),
            more => format!(" {} and {more} more: {}", names.join(", "), kind.summary),
        };
    }
    Some(text)
}

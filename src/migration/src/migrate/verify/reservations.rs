//! Whether missing reservations and volumes were lost, or released by a framework.
//!
//! Mesos keeps no history of operations. But masters count them for each framework, and an agent recovers either all of its
//! dynamic reservations and volumes or none.
//!
//! So a restarted agent must show that it kept its checkpoint before a release is believed.

use std::collections::HashMap;

use super::evidence::{Evidence, History};
use super::finding::Verdict::{self, Lost, Undecided, Waiting};
use super::finding::{Finding, Judgement, Object};
use crate::migrate::snapshot::model::{Holdings, Operations};

/// What the frameworks that can use a role have done since the snapshot.
#[derive(Default, Clone, Copy)]
struct Activity {
    has_reserved: bool,
    has_unreserved: bool,
    has_destroyed: bool,
    /// One of them has no counters for the whole time.
    is_incomplete: bool,
}

struct Activities<'a>(HashMap<&'a str, Activity>);

impl<'a> Activities<'a> {
    fn new(evidence: &Evidence<'a>) -> Self {
        let (before, now) = (&evidence.before.frameworks, &evidence.now.frameworks);
        let mut roles = HashMap::<&str, Activity>::new();
        for (id, framework) in before.iter().chain(now) {
            let start = match before.get(id) {
                Some(framework) if framework.completed => continue,
                Some(framework) => framework.operations,
                None => Some(Operations::default()),
            };
            let end = now.get(id).and_then(|framework| framework.operations);
            let span = start.zip(end).filter(|_| evidence.has_same_leader());
            let own = framework.roles.iter().map(String::as_str);
            for role in
                own.flat_map(|role| resources::roles::ancestors(role).into_iter().chain([role]))
            {
                let activity = roles.entry(role).or_default();
                let Some((start, end)) = span else {
                    activity.is_incomplete = true;
                    continue;
                };
                activity.has_reserved |= end.reserve != start.reserve;
                activity.has_unreserved |= end.unreserve != start.unreserve;
                activity.has_destroyed |= end.destroy != start.destroy;
            }
        }
        Self(roles)
    }

    fn of(&self, role: &str) -> Activity {
        self.0.get(role).copied().unwrap_or_default()
    }
}

/// What is known of one agent.
struct Case<'a> {
    history: History,
    now: &'a Holdings,
    /// The agent's own list.
    own: Option<&'a Holdings>,
    /// Something from the snapshot is still there that no framework has made again.
    has_survivor: bool,
}

/// A dynamic reservation or a volume that the master no longer lists.
struct Missing<'a> {
    provider: Option<&'a String>,
    is_on_agent: bool,
    is_release_counted: bool,
    is_count_incomplete: bool,
}

impl Case<'_> {
    fn judge(&self, missing: &Missing<'_>) -> Option<Judgement> {
        let is_away =
            |provider| self.history != History::Untouched && !self.now.providers.contains(provider);
        if missing.provider.is_some_and(is_away) {
            return Some(Waiting.because("Its resource provider has not subscribed again"));
        }
        if !missing.is_release_counted && !missing.is_count_incomplete {
            return Some(Lost.because("It is gone, and no framework has released it"));
        }
        match self.history {
            History::Untouched => None,
            _ if missing.is_on_agent => {
                Some(Waiting.because("The agent has it, but the master does not"))
            }
            History::Reconnected if self.own.is_some() => None,
            History::Restarted if self.has_survivor && missing.provider.is_none() => None,
            History::Restarted => Some(Undecided.because(
                "It is gone after a restart of its agent, but a framework may have released it",
            )),
            History::Reconnected | History::Unknown => {
                Some(Undecided.because("It is gone, and its agent could not be queried"))
            }
        }
    }
}

fn has_survivor(before: &Holdings, now: &Holdings, activities: &Activities<'_>) -> bool {
    let mut volumes = before
        .volumes
        .iter()
        .filter(|volume| volume.provider.is_none());
    let mut reserved = before
        .reservations
        .iter()
        .map(|reservation| &reservation.what);
    volumes.any(|volume| now.volumes.contains(volume))
        || reserved.any(|what| {
            let activity = activities.of(&what.role);
            let may_be_new = activity.is_incomplete || activity.has_reserved;
            what.dynamic && what.provider.is_none() && !may_be_new && now.amount(what).is_some()
        })
}

fn check_agent(before: &Holdings, case: &Case<'_>, activities: &Activities<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for reservation in before
        .reservations
        .iter()
        .filter(|one| !case.now.covers(one))
    {
        let what = &reservation.what;
        let activity = activities.of(&what.role);
        let judgement = case.judge(&Missing {
            provider: what.provider.as_ref(),
            is_on_agent: case.own.is_some_and(|own| own.covers(reservation)),
            is_release_counted: what.dynamic && activity.has_unreserved,
            is_count_incomplete: what.dynamic && activity.is_incomplete,
        });
        let id = format!("{}({}):{}", what.resource, what.role, reservation.amount);
        findings.extend(judgement.map(|mut judgement| {
            if let Some(rest) = case.now.amount(what) {
                judgement.1 += &format!(". What remains is {rest}");
            }
            judgement.about(Object::Reservation, &id)
        }));
    }
    for volume in before.volumes.difference(&case.now.volumes) {
        let activity = activities.of(&volume.role);
        let judgement = case.judge(&Missing {
            provider: volume.provider.as_ref(),
            is_on_agent: case.own.is_some_and(|own| own.volumes.contains(volume)),
            is_release_counted: activity.has_destroyed,
            is_count_incomplete: activity.is_incomplete,
        });
        findings.extend(judgement.map(|judgement| judgement.about(Object::Volume, &volume.id)));
    }
    findings
}

/// The finding of an `absent` agent stands for what it holds.
pub fn check(evidence: &Evidence<'_>, absent: &HashMap<String, Verdict>) -> Vec<Finding> {
    let activities = Activities::new(evidence);
    let mut findings = Vec::new();
    for (id, before) in &evidence.before.agents {
        let Some(now) = evidence
            .now
            .agents
            .get(id)
            .filter(|_| !absent.contains_key(id))
        else {
            continue;
        };
        let view = evidence
            .witnesses
            .get(id)
            .and_then(|witness| witness.state.as_ref());
        let case = Case {
            history: evidence.history(id),
            now: &now.holdings,
            own: view.map(|view| &view.holdings),
            has_survivor: has_survivor(&before.holdings, &now.holdings, &activities),
        };
        let found = check_agent(&before.holdings, &case, &activities);
        findings.extend(
            found
                .into_iter()
                .map(|finding| finding.on(id, &before.hostname)),
        );
    }
    findings
}

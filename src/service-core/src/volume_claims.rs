//! Which service names which persistent volume, as the frameworks' labels show it.
//!
//! The master gives a volume to one task at a time. But two services that name one volume would
//! take it from each other whenever a replica ends. And no data is ever copied, so a service that
//! changed all of its volumes would start again empty, and look healthy.

use std::collections::BTreeSet;
use std::fmt;

use proto::mesos::v1::Label;

use crate::Definition;
use crate::definition::version::{self, label};
use crate::lists::{Agent, Framework, Lists};

/// Its value is `HOST/VOLUME`. The volume's role is the framework's.
const LABEL: &str = "mesos.run-volume";

/// One persistent volume of a role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Claim {
    pub host: String,
    pub volume: String,
}

pub type Claims = BTreeSet<Claim>;

#[derive(Debug, thiserror::Error)]
#[error(
    "service {service} names {claim}. Use another volume, \
     or first end that service with 'mesos framework teardown {framework_id}'"
)]
pub struct Conflict {
    service: String,
    framework_id: String,
    claim: Claim,
}

/// A change that keeps none of a service's volumes.
#[derive(Debug, thiserror::Error)]
#[error(
    "it uses {left}, and this change keeps none of that, so it would start without its data. \
     If it has no data, run 'mesos framework teardown {framework_id}', and apply the change again. \
     To move its data, revert the change, and follow docs/guides/database.md#move-to-another-host"
)]
pub struct Move {
    left: String,
    framework_id: String,
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "volume '{}' on {}", self.volume, self.host)
    }
}

pub fn claims(definition: &Definition) -> Claims {
    let on_host = |host: &str| {
        let host = host.to_owned();
        definition.persistence_ids().map(move |id| Claim {
            host: host.clone(),
            volume: id.to_owned(),
        })
    };
    definition.hosts().into_iter().flat_map(on_host).collect()
}

pub fn listed(framework: &Framework) -> Claims {
    of_labels(framework.labels.iter().map(|one| (&*one.key, &*one.value)))
}

/// From the keys and values of a framework's labels.
pub fn of_labels<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> Claims {
    let values = labels.filter_map(|(key, value)| (key == LABEL).then_some(value));
    let pairs = values.filter_map(|value| value.rsplit_once('/'));
    let claims = pairs.map(|(host, volume)| Claim {
        host: host.to_owned(),
        volume: volume.to_owned(),
    });
    claims.collect()
}

pub fn labels(definition: &Definition) -> Vec<Label> {
    let claims = claims(definition).into_iter();
    let values = claims.map(|claim| format!("{}/{}", claim.host, claim.volume));
    values.map(|value| label(LABEL, value)).collect()
}

/// In words.
pub fn describe(claims: &Claims) -> String {
    let parts: Vec<_> = claims.iter().map(Claim::to_string).collect();
    parts.join(" and ")
}

/// Finds one of `others` that names a volume of the definition.
///
/// The volumes that `own` names already are not checked, so that a restart of a service is never refused.
pub fn check_conflict<'a>(
    definition: &Definition,
    own: Option<&Framework>,
    others: impl IntoIterator<Item = &'a Framework>,
) -> Result<(), Conflict> {
    let wanted = &claims(definition) - &own.map(listed).unwrap_or_default();
    if wanted.is_empty() {
        return Ok(());
    }

    for other in others
        .into_iter()
        .filter(|one| one.roles.contains(&definition.role))
    {
        if let Some(claim) = listed(other).intersection(&wanted).next() {
            return Err(Conflict {
                service: other.name.clone(),
                framework_id: other.id.clone(),
                claim: claim.clone(),
            });
        }
    }
    Ok(())
}

/// Whether the definition has none of the volumes `before`.
pub fn keeps_none(before: &Claims, definition: &Definition) -> bool {
    !before.is_empty() && before.is_disjoint(&claims(definition))
}

/// Refuses a definition that keeps none of the framework's volumes.
pub fn check_move(definition: &Definition, own: &Framework, lists: &Lists) -> Result<(), Move> {
    // A new leader has the labels that one agent remembers, which can be old. A replica of this
    // version on a named host proves that the service already uses that host's volumes.
    let version = definition
        .is_pinned()
        .then(|| version::of_definition(definition));
    let hosts = definition.hosts();
    let is_in_use = own.active_tasks().any(|task| {
        version.is_some()
            && outcomes::version::of_task(&task.id) == version.as_deref()
            && lists
                .hostname(&task.agent)
                .is_some_and(|host| hosts.contains(host))
    });
    let before = listed(own);
    if is_in_use || !keeps_none(&before, definition) {
        return Ok(());
    }
    Err(Move {
        left: describe(&before),
        framework_id: own.id.clone(),
    })
}

/// The agents on which a torn-down service may still use a volume of the definition, each with
/// those services.
pub fn recently_used<'a>(
    definition: &Definition,
    lists: &'a Lists,
) -> Vec<(&'a Agent, Vec<&'a Framework>)> {
    let wanted = claims(definition);
    let ended = lists.completed.iter();
    let ended = ended.filter(|one| !wanted.is_empty() && one.roles.contains(&definition.role));
    let shared: Vec<_> = ended.map(|one| (one, &listed(one) & &wanted)).collect();

    let agents = lists.agents.values().filter(|agent| !agent.is_away);
    let users = agents.filter_map(|agent| {
        let is_here = |claims: &Claims| claims.iter().any(|claim| claim.host == agent.hostname);
        let here = shared.iter().filter(|(_, claims)| is_here(claims));
        let services: Vec<_> = here.map(|(service, _)| *service).collect();
        (!services.is_empty()).then_some((agent, services))
    });
    users.collect()
}

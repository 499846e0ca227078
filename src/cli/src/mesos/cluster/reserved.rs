//! The reserved resources and persistent volumes that the master lists for an agent.

use proto::mesos;
use resources::{Resource, Resources};
use serde::Serialize;
use serde_json::Value;

use super::names::Named;
use crate::mesos::model::Agent;

/// One reserved resource of an agent.
#[derive(Clone, Serialize)]
pub struct Reserved {
    pub agent_id: String,
    pub hostname: String,
    pub role: String,
    pub name: String,
    pub amount: String,
    pub dynamic: bool,
    pub principal: String,
    pub labels: Vec<String>,
    pub volume: Option<String>,
    pub in_use: bool,
    #[serde(skip)]
    pub resource: Resource,
}

impl Reserved {
    pub fn is_volume(&self, id: &str, role: &str) -> bool {
        self.volume.as_deref() == Some(id) && self.role == role
    }
}

impl Named for Reserved {
    const NOUN: &str = "volume";
    fn id(&self) -> &str {
        self.volume.as_deref().unwrap_or_default()
    }
    fn name(&self) -> &str {
        self.id()
    }
    fn detail(&self) -> String {
        format!("--agent={} --role={}", self.hostname, self.role)
    }
}

pub fn unallocated(mut messages: Vec<mesos::Resource>) -> Resources {
    resources::upgrade_resources(&mut messages);
    Resources::from_proto(&messages).unallocated()
}

fn parsed<'a>(listed: impl Iterator<Item = &'a Value>) -> Resources {
    unallocated(
        listed
            .flat_map(|one| proto::json::from_str(one.to_string().as_bytes()))
            .collect(),
    )
}

fn volume_id(resource: &Resource) -> Option<&String> {
    Some(&resource.disk()?.persistence.as_ref()?.id)
}

/// Whether some of what is `used` comes out of `reserved`.
pub fn overlaps(used: &Resources, reserved: &Resource) -> bool {
    used.iter().any(|used| {
        used.name() == reserved.name()
            && used.reservations() == reserved.reservations()
            && volume_id(used) == volume_id(reserved)
    })
}

pub fn of(agent: &Agent) -> Vec<Reserved> {
    let used = parsed(
        agent
            .used_resources_full
            .iter()
            .filter(|used| used.get("reservations").is_some()),
    );
    let describe = |resource: &Resource| {
        let reservation = resource.reservations().last()?;
        let labels = reservation.labels.iter().flat_map(|labels| &labels.labels);
        Some(Reserved {
            agent_id: agent.id.clone(),
            hostname: agent.hostname.clone(),
            role: reservation.role().to_owned(),
            name: resource.name().to_string(),
            amount: resource.value().to_string(),
            dynamic: resource.is_dynamically_reserved(),
            principal: reservation.principal().to_owned(),
            labels: labels
                .map(|label| format!("{}={}", label.key, label.value()))
                .collect(),
            volume: volume_id(resource).cloned(),
            in_use: overlaps(&used, resource),
            resource: resource.clone(),
        })
    };
    parsed(agent.reserved_resources_full.values().flatten())
        .iter()
        .filter_map(describe)
        .collect()
}

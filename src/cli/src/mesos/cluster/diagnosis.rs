//! What doctor says about one agent.

use libprocess::http::percent_encode;
use serde::Deserialize;

use super::Cluster;
use crate::mesos::{Failure, Kind};

#[derive(Deserialize)]
pub struct Diagnosis {
    /// Whether a working leader made it.
    pub complete: bool,
    /// Whether the agent has reported on all its disks since it last registered.
    pub agent_checked: Option<bool>,
    findings: Vec<Finding>,
}

#[derive(Deserialize)]
struct Finding {
    id: String,
    #[serde(default)]
    objects: Vec<Object>,
}

#[derive(Deserialize)]
pub struct Object {
    kind: String,
    id: String,
    pub evidence: String,
    /// Set for the findings that also warn ahead of time, such as a disk that is filling.
    #[serde(default)]
    pub stops_work: bool,
}

impl Diagnosis {
    /// `None` if the master has no doctor.
    pub async fn read(cluster: &Cluster, agent: &str) -> Result<Option<Self>, Failure> {
        let path = format!("/master/doctor?agent={}", percent_encode(agent));
        let mut diagnosis: Self = match cluster.master.get(&path).await {
            Err(failure) if failure.kind == Kind::NotFound => return Ok(None),
            Err(failure) if failure.is_by_firewall_rule() => return Ok(None),
            diagnosis => diagnosis?,
        };

        for finding in &mut diagnosis.findings {
            (finding.objects).retain(|one| one.kind == "agent" && one.id == agent);
        }
        Ok(Some(diagnosis))
    }

    /// Each line about the agent, with the ID of its finding.
    pub fn lines(&self) -> impl Iterator<Item = (&str, &Object)> {
        self.findings.iter().flat_map(|finding| {
            (finding.objects.iter()).map(|object| (finding.id.as_str(), object))
        })
    }
}

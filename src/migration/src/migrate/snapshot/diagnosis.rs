//! The leader's findings, as `mesos doctor` shows them.

use client::{Failure, Kind, Server};
use serde::Deserialize;

/// These stop tasks or launches, or endanger their data.
const THREATS: [&str; 9] = [
    "agents_flapping",
    "agents_unresponsive",
    "agents_unused",
    "containers_stuck",
    "disk_read_only",
    "frameworks_removed",
    "plugins_down",
    "quorum_wrong",
    "volumes_hidden",
];
/// As warnings they leave days to act, and look new after each upgrade because Apache Mesos cannot report them.
const THREATS_IF_CRITICAL: [&str; 2] = ["certificate_expiring", "disk_filling"];

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Diagnosis {
    pub id: String,
    severity: String,
    pub summary: String,
    pub objects: Vec<Affected>,
}

/// A master, agent, framework, role or task. The fields are empty for the cluster as a whole.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Affected {
    pub kind: String,
    pub id: String,
    pub evidence: String,
}

impl Diagnosis {
    pub fn threatens_work(&self) -> bool {
        let id = self.id.as_str();
        THREATS.contains(&id) || THREATS_IF_CRITICAL.contains(&id) && self.severity == "critical"
    }

    /// What a snapshot stores.
    pub fn key(&self, object: &Affected) -> String {
        format!("{}/{}", self.id, object.id)
    }
}

/// Apache Mesos has none.
pub async fn read(leader: &Server) -> Result<Vec<Diagnosis>, Failure> {
    #[derive(Deserialize)]
    struct Report {
        findings: Vec<Diagnosis>,
    }
    let mut findings = match leader.get::<Report>("/master/doctor").await {
        Err(failure) if failure.kind == Kind::NotFound => Vec::new(),
        report => report?.findings,
    };
    for finding in findings
        .iter_mut()
        .filter(|finding| finding.objects.is_empty())
    {
        finding.objects.push(Affected::default());
    }
    Ok(findings)
}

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
    "work_dir_replaced",
];
/// As warnings they leave days to act, and look new after each upgrade because Apache Mesos cannot report them.
const THREATS_IF_CRITICAL: [&str; 2] = ["certificate_expiring", "disk_filling"];

#[derive(Debug, Default, Deserialize)]
pub struct Report {
    pub findings: Vec<Diagnosis>,
    /// Whether a working leader made it.
    pub complete: Option<bool>,
    #[serde(default)]
    pub not_checked: Vec<String>,
}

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
    /// Release 0.5.0 reports neither this field nor the next.
    stops_work: Option<bool>,
    pub flapping_since: Option<f64>,
}

impl Diagnosis {
    pub fn threatens_work(&self, object: &Affected) -> bool {
        let is_critical = object.stops_work.unwrap_or(self.severity == "critical");
        let id = self.id.as_str();
        THREATS.contains(&id) || THREATS_IF_CRITICAL.contains(&id) && is_critical
    }

    /// What a snapshot stores.
    pub fn key(&self, object: &Affected) -> String {
        format!("{}/{}", self.id, object.id)
    }
}

/// Apache Mesos has none.
pub async fn read(leader: &Server) -> Result<Report, Failure> {
    let mut report = match leader.get::<Report>("/master/doctor").await {
        Err(failure) if failure.kind == Kind::NotFound => Report::default(),
        report => report?,
    };
    for finding in report
        .findings
        .iter_mut()
        .filter(|finding| finding.objects.is_empty())
    {
        finding.objects.push(Affected::default());
    }
    Ok(report)
}

//! The document of `/master/doctor`.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::Serialize;

use super::evidence::Evidence;
use super::{Doctor, Survey, machines, masters, workload};
use crate::views::viewer::Viewer;

/// Lines of evidence for one finding; the rest are counted.
const MOST_EVIDENCE: usize = 50;
const MOST_OBJECTS: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    Critical,
    Warning,
}

#[derive(Serialize)]
struct Finding {
    id: &'static str,
    severity: Severity,
    summary: &'static str,
    evidence: Vec<String>,
    /// The lines that are about an object, also those that `evidence` only counts.
    objects: Vec<Evidence>,
    remedy: &'static str,
}

#[derive(Default, Serialize)]
pub struct Report {
    pub(super) leader: Option<String>,
    /// Whether a working leader made the report. Otherwise it covers only the masters.
    complete: bool,
    pub(super) quorum: Option<usize>,
    /// How many more masters may fail.
    pub(super) failure_tolerance: usize,
    pub(super) masters: Vec<masters::Master>,
    findings: Vec<Finding>,
    pub(super) not_checked: Vec<String>,
}

impl Report {
    /// Adds a finding if there is evidence for it.
    pub(super) fn add(
        &mut self,
        id: &'static str,
        severity: Severity,
        summary: &'static str,
        evidence: impl IntoIterator<Item = impl Into<Evidence>>,
        remedy: &'static str,
    ) {
        let mut lines = evidence.into_iter().fuse();
        let mut objects: Vec<Evidence> =
            lines.by_ref().take(MOST_OBJECTS).map(Into::into).collect();
        let shown = objects.iter().take(MOST_EVIDENCE);
        let mut evidence: Vec<_> = shown.map(|line| line.text.clone()).collect();
        if let more @ 1.. = objects.len() - evidence.len() + lines.count() {
            evidence.push(format!("and {more} more"));
        }
        objects.retain(|line| line.object.is_some());
        if !evidence.is_empty() {
            self.findings.push(Finding {
                id,
                severity,
                summary,
                evidence,
                objects,
                remedy,
            });
        }
    }
}

/// A number of seconds in a suitable unit.
pub(crate) fn span(seconds: f64) -> String {
    let units = [(86_400.0, "days"), (3600.0, "hours"), (60.0, "minutes")];
    let (size, name) = units
        .into_iter()
        .find(|(size, _)| seconds >= 2.0 * size)
        .unwrap_or((1.0, "s"));
    format!("{:.0} {name}", seconds.max(0.0) / size)
}

impl Doctor {
    /// The findings that this viewer may see, the critical ones first.
    pub fn report(&self, survey: &Survey, viewer: &Viewer) -> Report {
        let state = self.handle.state();
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs_f64();
        let mut report = Report {
            complete: state.is_leading(),
            ..Report::default()
        };
        masters::check(&mut report, self, survey, &state);
        machines::check(&mut report, survey, &state, now);
        if state.is_leading() {
            machines::dead_agents(&mut report, self, &state, now);
            let visible = viewer.frameworks(&state);
            workload::crash_loops(&mut report, &visible, now);
            workload::hoarded_offers(&mut report, &visible, now, self.offer_age);
            workload::unacknowledged_updates(&mut report, &visible);
            if state.recovered_agents.is_empty() {
                workload::quota(&mut report, &state, viewer);
            } else {
                report
                    .not_checked
                    .push("Quota: the leader is still waiting for agents.".to_owned());
            }
            workload::reservations(&mut report, &state, viewer);
        } else {
            report
                .not_checked
                .push("Agents, frameworks and roles: only a working leader knows them.".to_owned());
        }
        report.findings.sort_by_key(|finding| finding.severity);
        report
    }
}

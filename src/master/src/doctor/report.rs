//! The document of `/master/doctor`.

use authorizer::{Authorizer, Subject};
use master_core::State;
use serde::Serialize;

use super::evidence::Evidence;
use super::history::Excerpt;
use super::remedy::Remedy;
use super::scene::{Scene, counted};
use super::work::Work;
use super::{
    Doctor, Survey, contact, countdowns, hosts, jobs, limits, machines, masters, overdue, proxy,
    quiet, sandbox_data, schedulers, starvation, workload,
};
use crate::views::viewer::Viewer;

/// Lines of evidence for one finding; the rest are counted.
const MOST_EVIDENCE: usize = 50;
pub(super) const MOST_OBJECTS: usize = 1000;
/// Lines of one kind under "Not checked".
const MOST_NOT_CHECKED: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Severity {
    Critical,
    Warning,
}

#[derive(Serialize)]
pub(super) struct Finding {
    pub(super) id: &'static str,
    pub(super) severity: Severity,
    pub(super) summary: &'static str,
    pub(super) evidence: Vec<String>,
    /// The lines that are about an object, also those that `evidence` only counts.
    pub(super) objects: Vec<Evidence>,
    remedy: String,
    /// The page of the manual that has the steps.
    runbook: String,
}

#[derive(Default, Serialize)]
pub struct Report {
    pub(super) leader: Option<String>,
    /// Whether a working leader made the report. Otherwise it covers only the masters.
    pub(super) complete: bool,
    pub(super) quorum: Option<usize>,
    /// How many more masters may fail.
    pub(super) failure_tolerance: usize,
    pub(super) masters: Vec<masters::Master>,
    pub(super) findings: Vec<Finding>,
    pub(super) not_checked: Vec<String>,
    /// The unfinished updates of `mesos run`, including those that are no finding.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) service_updates: Vec<outcomes::Update>,
    #[serde(skip_serializing_if = "Option::is_none")]
    history: Option<Excerpt>,
    /// Whether the findings cover the agent that the reader has named.
    #[serde(skip_serializing_if = "Option::is_none")]
    agent_checked: Option<bool>,
    /// The lines of evidence of each check that was made.
    #[serde(skip)]
    pub(super) counts: Vec<(&'static str, usize)>,
}

/// Who asks for a report.
pub struct Reader {
    pub viewer: Viewer,
    /// Whether it may quote the messages of task statuses.
    pub shows_messages: bool,
    /// Whether ACLs hide nothing that a finding may name.
    pub sees_all: bool,
}

impl Reader {
    pub(super) fn unrestricted(shows_messages: bool) -> Self {
        Self {
            viewer: Viewer::new(&Authorizer::default(), Subject::Anyone),
            shows_messages,
            sees_all: true,
        }
    }
}

impl Report {
    /// Adds lines of one kind, each about one `noun`.
    pub(super) fn add_not_checked(&mut self, lines: impl IntoIterator<Item = String>, noun: &str) {
        let mut lines = lines.into_iter().fuse();
        self.not_checked
            .extend(lines.by_ref().take(MOST_NOT_CHECKED));
        if let more @ 1.. = lines.count() {
            self.not_checked.push(format!(
                "the same for {}",
                counted(more, &format!("more {noun}"))
            ));
        }
    }

    /// Adds a finding if there is evidence for it.
    pub(super) fn add(
        &mut self,
        id: &'static str,
        severity: Severity,
        summary: &'static str,
        evidence: impl IntoIterator<Item = impl Into<Evidence>>,
        remedy: impl Into<Remedy>,
    ) {
        let mut lines = evidence.into_iter().fuse();
        let mut objects: Vec<Evidence> =
            lines.by_ref().take(MOST_OBJECTS).map(Into::into).collect();
        let remedy = remedy.into().apply(&mut objects);
        let shown = objects.iter().take(MOST_EVIDENCE);
        let mut evidence: Vec<_> = shown.map(|line| line.text.clone()).collect();
        let count = objects.len() + lines.count();
        self.counts.push((id, count));
        if let more @ 1.. = count - evidence.len() {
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
                runbook: outcomes::runbooks::path(id),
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

/// The checks of agents and tasks that work without a survey, with causes before their symptoms.
pub(super) fn check_history(report: &mut Report, doctor: &Doctor, work: &Work<'_>) {
    let scene = work.scene;
    contact::refused(report, scene);
    contact::missed_pings(report, doctor, scene);
    contact::flapping(report, scene);
    contact::dead_agents(report, doctor, scene);
    work.agents(report);
    schedulers::check(report, scene);
    countdowns::frameworks(report, scene, work);
    workload::unacknowledged_updates(report, scene.visible);
    overdue::kills(report, scene);
    overdue::launches(report, scene);
    overdue::drains(report, scene);
    countdowns::maintenance(report, scene);
    work.frameworks(report);
    work.updates(report);
    work.services(report);
    jobs::check(report, scene);
}

/// Says what the leader's checks left out, so that nobody takes "0 findings" for an assurance.
fn add_unseen(report: &mut Report, scene: &Scene<'_>) {
    let agents = scene.state.agents.values();
    if let count @ 1.. = agents.filter(|agent| !agent.connected).count() {
        report.not_checked.push(format!(
            "The disk, certificate, build, clock and plug-ins of {}.",
            counted(count, "disconnected agent")
        ));
    }

    if !scene.reader.sees_all {
        report.not_checked.push(
            "Frameworks, tasks, roles and maintenance windows that the ACLs hide from you.".into(),
        );
    }
}

impl Doctor {
    pub(super) fn scene<'a>(
        &'a self,
        state: &'a State,
        visible: &'a State,
        survey: Option<&'a Survey>,
        reader: &'a Reader,
    ) -> Scene<'a> {
        let now = self.handle.delays().clock().now();
        let is_settled = self
            .settled
            .borrow()
            .as_ref()
            .is_some_and(|settled| settled.holds(state, now.instant));
        Scene {
            state,
            visible,
            survey,
            now,
            ping_timeout: self.ping_timeout,
            removal_limit: self.removal_limit.as_deref(),
            reader,
            skips_tasks: is_settled,
        }
    }

    /// The findings that the reader may see: the critical ones first, and causes before their symptoms.
    /// With `since`, the leader adds the history of that many seconds. With the ID of an `agent`,
    /// it says whether that agent was checked.
    pub fn report(
        &self,
        survey: &Survey,
        reader: &Reader,
        since: Option<f64>,
        agent: Option<&str>,
    ) -> Report {
        let state = self.handle.state();
        let visible = reader.viewer.frameworks(&state);
        let scene = self.scene(&state, &visible, Some(survey), reader);
        Report {
            agent_checked: agent.map(|id| machines::is_checked(&scene, survey, id)),
            ..self.report_on(&Work::assess(&scene), survey, since)
        }
    }

    pub(super) fn report_on(&self, work: &Work<'_>, survey: &Survey, since: Option<f64>) -> Report {
        let scene = work.scene;
        let Scene { state, reader, .. } = *scene;
        let viewer = &reader.viewer;

        let mut report = Report {
            complete: state.is_leading(),
            ..Report::default()
        };
        masters::check(&mut report, self, survey, state);
        machines::master_behind(&mut report, self);
        let masters = report.masters.clone();
        let daemons = machines::daemons(&masters, survey, state);
        machines::check(&mut report, self, &daemons, scene);
        masters::unknown_quorums(&mut report);
        if state.is_leading() {
            check_history(&mut report, self, work);
            workload::hoarded_offers(&mut report, scene);
            quiet::check(&mut report, scene);
            hosts::check(&mut report, self, scene);
            hosts::unused(&mut report, scene);
            limits::check(&mut report, scene, self.adaptive_offers);
            starvation::check(&mut report, scene, survey.offers.as_ref());
            if !self.adaptive_offers {
                starvation::subroles(&mut report, scene);
            }
            if state.recovered_agents.is_empty() {
                workload::quota(&mut report, state, viewer);
            } else {
                report
                    .not_checked
                    .push("Quota: the leader is still waiting for agents.".to_owned());
            }
            workload::reservations(&mut report, state, viewer);
            sandbox_data::check(&mut report, scene);
            add_unseen(&mut report, scene);
            let elected = state.elected_time.unwrap_or_default().as_secs_f64();
            report.history = since.map(|since| {
                self.history
                    .borrow()
                    .excerpt(elected, scene.time() - since, reader)
            });
        } else {
            report.not_checked.push(
                "Agents, frameworks and roles: this check needs a working leader.".to_owned(),
            );
        }
        machines::versions(&mut report, &daemons);
        proxy::check(&mut report, survey);
        report.findings.sort_by_key(|finding| finding.severity);
        report
    }
}

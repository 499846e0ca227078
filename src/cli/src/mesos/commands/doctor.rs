//! `mesos doctor`: prints the report of the leader, or of any master that still answers.

mod examination;
mod history;
mod manual;
mod tls;

use std::time::Duration;

use clap::builder::PossibleValuesParser;
use outcomes::runbooks;
use serde::{Deserialize, Serialize};

use crate::mesos::client::Server;
use crate::mesos::output::table::Table;
use crate::mesos::output::{self, Format, counted, say};
use crate::mesos::settings::options::Options;
use crate::mesos::{Failure, Kind};

/// Default limit for one master's report.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The exit statuses of monitoring plugins.
const HEALTHY: u8 = 0;
const WARNING: u8 = 1;
const CRITICAL: u8 = 2;
pub const UNKNOWN: u8 = 3;

#[derive(clap::Args)]
pub struct Doctor {
    /// Ignore the findings with these IDs
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(runbooks::findings()))]
    ignore: Vec<String>,
    /// Also list the findings of this period, such as 12h, including those that have cleared
    #[arg(long, value_name = "DURATION", value_parser = crate::mesos::output::time::duration)]
    since: Option<Duration>,
}

#[derive(Deserialize, Serialize)]
struct Master {
    address: String,
    hostname: String,
    version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    release: Option<String>,
    state: String,
    replica: String,
    quorum: Option<usize>,
}

#[derive(Deserialize, Serialize)]
struct Finding {
    id: String,
    severity: String,
    summary: String,
    evidence: Vec<String>,
    #[serde(default)]
    objects: Vec<serde_json::Value>,
    remedy: String,
    runbook: String,
}

#[derive(Default, Deserialize, Serialize)]
pub struct Report {
    leader: Option<String>,
    complete: bool,
    quorum: Option<usize>,
    failure_tolerance: usize,
    masters: Vec<Master>,
    findings: Vec<Finding>,
    not_checked: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    history: Option<history::History>,
    /// These two outlast `--ignore`.
    #[serde(skip)]
    quorum_lost: bool,
    #[serde(skip)]
    has_no_members: bool,
}

impl Report {
    pub async fn of(master: Server) -> Result<Self, Failure> {
        Self::with_history(master, None).await
    }

    async fn with_history(mut master: Server, since: Option<Duration>) -> Result<Self, Failure> {
        let query = since
            .map(|since| format!("?since={}", since.as_secs_f64()))
            .unwrap_or_default();
        master.access.timeout.get_or_insert(TIMEOUT);
        let mut report: Self = master
            .get(&format!("/master/doctor{query}"))
            .await
            .map_err(|failure| match failure.kind {
                Kind::NotFound => {
                    failure.and("Apache Mesos does not support 'mesos doctor': upgrade this master")
                }
                _ => failure,
            })?;

        let has = |id| report.findings.iter().any(|finding| finding.id == id);
        (report.quorum_lost, report.has_no_members) =
            (has("quorum_lost"), has("zookeeper_unreachable"));
        Ok(report)
    }

    /// Combines the reports of two masters that do not lead. One that has ZooKeeper knows more, and one without it knows only itself.
    fn merged(self, other: Self) -> Self {
        let rank = |report: &Self| (!report.has_no_members, report.findings.len());
        let (mut base, rest) = if rank(&self) < rank(&other) {
            (other, self)
        } else {
            (self, other)
        };
        for master in rest.masters {
            if base
                .masters
                .iter()
                .all(|known| known.address != master.address)
            {
                base.masters.push(master);
            }
        }
        base.masters.sort_by(|a, b| a.address.cmp(&b.address));
        for finding in rest
            .findings
            .into_iter()
            .filter(|finding| finding.id == "zookeeper_unreachable")
        {
            match base
                .findings
                .iter_mut()
                .find(|known| known.id == finding.id)
            {
                Some(known) => known.evidence.extend(finding.evidence),
                None => base.findings.insert(0, finding),
            }
        }
        base
    }

    /// One line about the masters.
    pub fn masters(&self) -> String {
        let voting = self
            .masters
            .iter()
            .filter(|master| master.replica == "voting")
            .count();
        let tolerance = self.failure_tolerance;
        match self.quorum {
            Some(quorum) if self.quorum_lost => {
                format!("{voting} voting, quorum {quorum}: THE QUORUM IS LOST")
            }
            Some(quorum) if voting < quorum || self.has_no_members => {
                format!("quorum {quorum}; it is unknown whether enough of them vote")
            }
            Some(quorum) => format!("{voting} voting, quorum {quorum}, {tolerance} more may fail"),
            None => format!(
                "{} without a replicated log, {tolerance} more may fail",
                self.masters.len()
            ),
        }
    }

    /// One line about the findings.
    pub fn verdict(&self) -> String {
        let ids: Vec<_> = self
            .findings
            .iter()
            .map(|finding| finding.id.as_str())
            .collect();
        if ids.is_empty() && !self.complete {
            "unknown, because no working leader has reported".to_owned()
        } else if ids.is_empty() {
            "no findings".to_owned()
        } else {
            format!("{} (see 'mesos doctor')", ids.join(", "))
        }
    }

    fn print(&self, format: Format, since: Option<Duration>) -> Result<(), Failure> {
        if format == Format::Json {
            return output::json(self);
        }
        if !self.masters.is_empty() {
            let mut table = Table::new(&["Master", "Address", "State", "Replica", "Version"], &[]);
            for one in &self.masters {
                // Scripts match the value in JSON.
                let replica = one.replica.replace("silent", "no reply");
                table.row(&[
                    &one.hostname,
                    &one.address,
                    &one.state,
                    &replica,
                    &one.version,
                ]);
            }
            table.print(format)?;
            say(&format!("Masters: {}.", self.masters()))?;
        }
        for finding in &self.findings {
            output::heading(&format!(
                "{} {}: {}",
                finding.severity.to_uppercase(),
                finding.id,
                finding.summary
            ))?;
            finding
                .evidence
                .iter()
                .try_for_each(|line| say(&format!("  - {line}")))?;
            say(&format!("  Remedy: {}", finding.remedy))?;
            say(&format!("  Runbook: {}", manual::locate(&finding.runbook)))?;
        }
        if self.findings.is_empty() && !self.complete {
            output::heading("Doctor could not examine the cluster.")?;
        } else {
            output::heading(&format!("{}.", counted(self.findings.len(), "finding")))?;
        }
        self.not_checked
            .iter()
            .try_for_each(|text| say(&format!("Not checked: {text}")))?;
        self.history
            .iter()
            .zip(since)
            .try_for_each(|(history, period)| history.print(period))
    }
}

impl Doctor {
    /// Returns the exit status.
    pub async fn run(self, options: &Options) -> Result<u8, Failure> {
        let mut report = match examination::examine(options, self.since).await {
            Ok(report) => report,
            Err(failure) => {
                output::note(&format!("Error: {failure}"));
                return Ok(UNKNOWN);
            }
        };
        report
            .findings
            .retain(|finding| !self.ignore.contains(&finding.id));
        match &mut report.history {
            Some(history) => history.ignore(&self.ignore),
            None if self.since.is_some() => report
                .not_checked
                .push("History: it needs a working leader.".to_owned()),
            None => {}
        }
        match report.print(options.output, self.since) {
            Err(failure) if failure.kind != Kind::OutputClosed => return Err(failure),
            _ => {}
        }
        let worst = report
            .findings
            .iter()
            .map(|finding| {
                if finding.severity == "critical" {
                    CRITICAL
                } else {
                    WARNING
                }
            })
            .max();
        Ok(worst.unwrap_or(if report.complete { HEALTHY } else { UNKNOWN }))
    }
}

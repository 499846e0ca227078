//! Prints the result of `verify`.

use std::collections::{BTreeMap, BTreeSet};

use cli::mesos::Failure;
use cli::mesos::migrate::{FOUND, UNDECIDED};
use cli::mesos::output::{self, Format, counted, say};
use cli::mesos::table::Table;
use cli::mesos::time;
use serde_json::json;

use super::canary::Results;
use super::finding::Verdict::{
    self, Expected, Failing, Listed, Lost, NotTested, Preexisting, Undecided, Waiting,
};
use super::finding::{Finding, Object};
use crate::migrate::snapshot::model::Snapshot;
use crate::migrate::snapshot::{Counts, MOST_ROWS};

/// Headings and JSON keys.
const SECTIONS: [(&str, &str, &[Verdict]); 7] = [
    ("Lost", "lost", &[Lost]),
    ("Failing", "failing", &[Failing]),
    ("Undecided", "undecided", &[Undecided, Waiting]),
    ("Expected losses", "expected_losses", &[Expected]),
    (
        "Not working before the change either",
        "preexisting",
        &[Preexisting],
    ),
    ("Not tested", "not_tested", &[NotTested]),
    ("Other findings of doctor", "other_findings", &[Listed]),
];

pub struct Report<'a> {
    pub before: &'a Snapshot,
    pub findings: Vec<Finding>,
    /// The agents that could not be asked, with the cause.
    pub unchecked: &'a BTreeMap<String, String>,
    /// The IDs of the agents on which the canary finished.
    pub canary_passed: BTreeSet<String>,
}

impl Report<'_> {
    pub fn gravest(&self) -> Option<Verdict> {
        self.findings.iter().map(|finding| finding.verdict).max()
    }

    /// The canary's result replaces the remark that no launch has tested an agent.
    pub fn add_canary(&mut self, results: Results) {
        let tried: BTreeSet<_> = results
            .findings
            .iter()
            .map(|one| &one.agent_id)
            .chain(&results.passed)
            .collect();
        self.findings.retain(|one| {
            !(one.verdict == NotTested && one.kind == Object::Agent && tried.contains(&one.id))
        });
        self.findings.extend(results.findings);
        self.canary_passed = results.passed;
    }

    fn with(&self, verdicts: &[Verdict]) -> Vec<&Finding> {
        self.findings
            .iter()
            .filter(|finding| verdicts.contains(&finding.verdict))
            .collect()
    }

    /// Returns the exit status.
    pub fn print(&self, format: Format) -> Result<u8, Failure> {
        let (status, result, summary) = match self.gravest() {
            Some(Lost) => (FOUND, "failed", "FAILED: something was lost."),
            Some(Failing) => (FOUND, "failed", "FAILED: tasks fail on an agent."),
            Some(Undecided) => (
                UNDECIDED,
                "undecided",
                "UNDECIDED: no loss is proven, but the evidence is incomplete.",
            ),
            Some(Waiting) => (
                UNDECIDED,
                "undecided",
                "UNDECIDED: no loss is proven, but the cluster has not settled.",
            ),
            Some(Expected) => (0, "passed", "PASSED, with expected losses."),
            Some(Preexisting | NotTested | Listed) | None => {
                (0, "passed", "PASSED: nothing was lost.")
            }
        };
        let taken = time::shown(self.before.taken_ms as f64 / 1000.0);
        if format == Format::Json {
            return self.print_json(result, &taken).map(|()| status);
        }
        say(&format!(
            "Snapshot of {taken}: {}.",
            Counts::of(self.before)
        ))?;
        self.print_tables(format)?;
        say("")?;
        if !self.canary_passed.is_empty() {
            say(&format!(
                "The canary finished on {}.",
                counted(self.canary_passed.len(), "agent")
            ))?;
        }
        let untested = self
            .with(&[NotTested])
            .into_iter()
            .filter(|one| !one.agent_id.is_empty());
        match untested.count() {
            0 => say(summary)?,
            count => say(&format!(
                "{summary} Launches were not tested on {}.",
                counted(count, "agent")
            ))?,
        }
        Ok(status)
    }

    fn print_json(&self, result: &str, taken: &str) -> Result<(), Failure> {
        let unchecked: Vec<_> = (self.unchecked.iter())
            .map(|(id, cause)| json!({ "agent_id": id, "hostname": self.before.hostname(id), "cause": cause }))
            .collect();
        let mut report = json!({
            "result": result, "snapshot_time": taken, "checked": Counts::of(self.before),
            "agents_not_asked": unchecked, "canary_passed": self.canary_passed,
        });
        for (_, key, verdicts) in SECTIONS {
            report[key] = json!(self.with(verdicts));
        }
        output::json(&report)
    }

    fn print_tables(&self, format: Format) -> Result<(), Failure> {
        for (heading, _, verdicts) in SECTIONS {
            let mut table = Table::new(
                &["Kind", "ID", "Agent", "Evidence"],
                &["Framework ID", "Agent ID"],
            );
            for one in self.with(verdicts) {
                table.row(&[
                    &one.kind.name(),
                    &one.id,
                    &one.hostname,
                    &one.evidence,
                    &one.framework_id,
                    &one.agent_id,
                ]);
            }
            table.section(heading, MOST_ROWS, format)?;
        }
        let mut table = Table::new(&["Agent", "Cause"], &["Agent ID"]);
        for (id, cause) in self.unchecked {
            table.row(&[&self.before.hostname(id), cause, id]);
        }
        table.section(
            "Agents that could not be queried, and were checked against the master's state only",
            MOST_ROWS,
            format,
        )
    }
}

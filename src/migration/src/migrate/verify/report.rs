//! Prints the result of `verify`.

use std::collections::BTreeMap;

use cli::mesos::Failure;
use cli::mesos::migrate::{FOUND, UNDECIDED};
use cli::mesos::output::{self, Format, say};
use cli::mesos::table::Table;
use cli::mesos::time;
use serde_json::json;

use super::finding::{Finding, Verdict};
use crate::migrate::snapshot::model::Snapshot;
use crate::migrate::snapshot::{Counts, MOST_ROWS};

/// Returns the exit status. `unchecked` are the agents that could not be asked.
pub fn print(
    before: &Snapshot,
    findings: &[Finding],
    unchecked: &BTreeMap<String, String>,
    format: Format,
) -> Result<u8, Failure> {
    let with = |verdicts: &[Verdict]| -> Vec<&Finding> {
        findings
            .iter()
            .filter(|finding| verdicts.contains(&finding.verdict))
            .collect()
    };
    let lost = with(&[Verdict::Lost]);
    let undecided = with(&[Verdict::Undecided, Verdict::Waiting]);
    let expected = with(&[Verdict::Expected]);
    let (status, result, summary) = match findings.iter().map(|finding| finding.verdict).max() {
        Some(Verdict::Lost) => (FOUND, "failed", "FAILED: something was lost."),
        Some(Verdict::Undecided) => (
            UNDECIDED,
            "undecided",
            "UNDECIDED: no loss is proven, but the evidence is incomplete.",
        ),
        Some(Verdict::Waiting) => (
            UNDECIDED,
            "undecided",
            "UNDECIDED: no loss is proven, but the cluster has not settled.",
        ),
        Some(Verdict::Expected) => (0, "passed", "PASSED, with expected losses."),
        None => (0, "passed", "PASSED: nothing was lost."),
    };
    let taken = time::shown(before.taken_ms as f64 / 1000.0);
    if format == Format::Json {
        let unchecked: Vec<_> = (unchecked.iter())
            .map(|(id, cause)| json!({ "agent_id": id, "hostname": before.hostname(id), "cause": cause }))
            .collect();
        output::json(&json!({
            "result": result, "snapshot_time": taken, "checked": Counts::of(before),
            "lost": lost, "undecided": undecided, "expected_losses": expected, "agents_not_asked": unchecked,
        }))?;
        return Ok(status);
    }
    say(&format!("Snapshot of {taken}: {}.", Counts::of(before)))?;
    for (heading, findings) in [
        ("Lost", lost),
        ("Undecided", undecided),
        ("Expected losses", expected),
    ] {
        let mut table = Table::new(
            &["Kind", "ID", "Agent", "Evidence"],
            &["Framework ID", "Agent ID"],
        );
        for one in findings {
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
    for (id, cause) in unchecked {
        table.row(&[&before.hostname(id), cause, id]);
    }
    table.section(
        "Agents that could not be queried, and were checked against the master's state only",
        MOST_ROWS,
        format,
    )?;
    say("")?;
    say(summary).map(|()| status)
}

//! `mesos migrate verify`: the gate between the batches of a migration.
//!
//! An [`inquiry`] asks the masters, and each agent that has reregistered or is in doubt ([`witness`]). The [`evidence`] is
//! compared with the snapshot in pure code: [`agents`], [`tasks`], [`reservations`] and [`masters`] each return a
//! [`finding`] for what they cannot account for. [`work`] adds the shared assessment of outcomes, [`daemons`] adds
//! resources and doctor's findings, [`relaunch`] adds ACLs and agent flags, and the [`canary`] runs last.

mod agents;
mod canary;
mod daemons;
mod evidence;
mod finding;
mod inquiry;
mod masters;
mod relaunch;
mod report;
mod reservations;
#[cfg(test)]
mod scene;
mod tasks;
#[cfg(test)]
mod tests;
mod witness;
mod work;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use cli::mesos::canary::{Canary, CanaryOptions};
use cli::mesos::cluster::{Cluster, follow_leader};
use cli::mesos::options::Options;
use cli::mesos::output::{Format, note};
use cli::mesos::settings::Settings;
use cli::mesos::{Failure, Kind};

use super::snapshot::model::Snapshot;
use super::snapshot::{file, observe};
use finding::{Finding, Verdict};
use inquiry::Inquiry;
use report::Report;

const INTERVAL: Duration = Duration::from_secs(2);

pub async fn run(
    options: &Options,
    path: &Path,
    wait: Option<Duration>,
    canary: Option<&CanaryOptions>,
) -> Result<u8, Failure> {
    let before = file::read(path)?;
    let settings = Settings::new(options)?;
    let canary = canary
        .map(|options| Canary::new(canary::NAME, options, &settings))
        .transpose()?;
    let mut inquiry = Inquiry::new(&before);
    let find_leader = async || connect(&settings, options.output, &before).await;
    let mut report = Report {
        before: &before,
        findings: settle(&mut inquiry, find_leader, wait.unwrap_or_default()).await?,
        unchecked: &inquiry.unchecked,
        canary_passed: BTreeSet::new(),
    };
    if let Some(canary) = canary.filter(|_| report.gravest() < Some(Verdict::Failing)) {
        report.add_canary(canary::run(&canary, &inquiry.changed).await);
    }
    report.print(options.output)
}

/// Repeats the inquiry until its result is final, or for `wait`.
async fn settle(
    inquiry: &mut Inquiry<'_>,
    find_leader: impl AsyncFn() -> Result<Cluster, Failure>,
    wait: Duration,
) -> Result<Vec<Finding>, Failure> {
    let deadline = Instant::now() + wait;
    let (mut was_settled, mut announced) = (false, String::new());
    loop {
        let outcome = async { inquiry.round(&find_leader().await?).await }.await;
        let awaited = match &outcome {
            // A master that is starting has no routes yet.
            Err(failure) if matches!(failure.kind, Kind::Unreachable | Kind::NotFound) => {
                Some("a leading master".to_owned())
            }
            Err(failure) if failure.is_transient() => Some(format!("the leader. {failure}")),
            Err(_) => None,
            Ok(findings) => awaited(findings, !inquiry.unchecked.is_empty(), &mut was_settled),
        };
        let left = deadline.saturating_duration_since(Instant::now());
        let Some(awaited) = awaited.filter(|_| !left.is_zero()) else {
            return outcome;
        };
        if awaited != announced {
            note(&format!("Waiting for {awaited}"));
            announced = awaited;
        }
        tokio::time::sleep(INTERVAL.min(left)).await;
    }
}

async fn connect(
    settings: &Settings,
    format: Format,
    before: &Snapshot,
) -> Result<Cluster, Failure> {
    let master = settings.master().await?;
    let principal = observe::principal(&master);
    if principal != before.principal {
        let [then, now] = [&before.principal, &principal].map(|who| {
            who.as_ref()
                .map_or("without a principal".to_owned(), |who| {
                    format!("as '{who}'")
                })
        });
        return Err(Failure::new(format!(
            "The snapshot was taken {then}, and cannot be verified {now}: ACLs may show different objects to each. Use the same principal"
        )));
    }
    follow_leader(&master).await?;
    Ok(Cluster {
        master,
        format,
        settings: settings.clone(),
    })
}

/// What another round could bring; `None` if the result is final.
///
/// Once nothing is reregistering, an incomplete result gets one more round, for the status updates that are on their way.
fn awaited(findings: &[Finding], has_unchecked: bool, was_settled: &mut bool) -> Option<String> {
    let first = |verdict| findings.iter().find(|finding| finding.verdict == verdict);
    if findings
        .iter()
        .any(|finding| finding.verdict >= Verdict::Failing)
    {
        return None;
    }
    if let Some(Finding {
        kind, id, hostname, ..
    }) = first(Verdict::Waiting)
    {
        *was_settled = false;
        let others = findings
            .iter()
            .filter(|finding| finding.verdict == Verdict::Waiting)
            .count()
            - 1;
        let place = if hostname.is_empty() {
            String::new()
        } else {
            format!(" on {hostname}")
        };
        let more = if others == 0 {
            String::new()
        } else {
            format!(" and {others} more")
        };
        return Some(format!("{} {id}{place}{more}", kind.name()));
    }
    let is_incomplete = has_unchecked || first(Verdict::Undecided).is_some();
    (is_incomplete && !std::mem::replace(was_settled, true))
        .then(|| "late status updates".to_owned())
}

//! What `mesos service` advises for a service of `mesos run`. The texts are not escaped.

use std::time::Duration;

use outcomes::UpdateState;
use outcomes::runner::Runner;
use tokio::time::timeout;

use super::{NO_AGENT, Service, endings, read_in, scope_of};
use crate::mesos::Failure;
use crate::mesos::client::Scope;
use crate::mesos::cluster::Cluster;
use crate::mesos::cluster::names::Named as _;
use crate::mesos::output::escaped;

/// A wait may have expired because no master responds.
const CAUSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Follows the word "no", for a service that has a replica on each machine.
pub const MATCHING_AGENT: &str =
    "active agent matches its 'on'. Compare that with 'mesos agent list -o wide'";

/// The next step, if the scheduler is away or an update is stuck.
pub fn remedy(service: &Service) -> Option<String> {
    let runner = service.summary.runner.as_ref();
    let is_current = service.summary.wanted.is_some() || service.summary.job.is_some();
    let runner = runner.filter(|_| is_current)?;
    let (log, rollback) = (runner.log(), runner.rollback());
    match (runner.subscribed, service.summary.update) {
        (false, _) if runner.from_files => Some(format!(
            "Read {log}. Look for a mistake in a service file, a leader with old files, or an \
             outage of ZooKeeper"
        )),
        (false, _) => Some("Run the same 'mesos run' command again".to_owned()),
        (true, Some(UpdateState::Failed | UpdateState::Stalled)) => {
            Some(format!("Read {log}. To roll back, {rollback}"))
        }
        (true, _) if service.state == NO_AGENT => Some(format!("No {MATCHING_AGENT}")),
        (true, Some(UpdateState::Updating) | None) => None,
    }
}

/// What follows the statement that an update has failed.
pub fn after_failure(runner: Option<&Runner>) -> String {
    runner.map_or_default(|runner| {
        let (log, rollback) = (runner.log(), runner.rollback());
        format!(". Each step is in {log}. To roll back, {rollback}")
    })
}

/// Adds the latest failed replica of each of these services to the failure of a wait, because a
/// pipeline cannot read the scheduler's log. Each is given by its name or its ID.
pub async fn with_failed_replicas(
    cluster: &Cluster,
    names: &[String],
    result: Result<(), Failure>,
) -> Result<(), Failure> {
    let (Err(failure), [first, others @ ..]) = (&result, names) else {
        return result;
    };
    let scope = match others {
        [] => scope_of(first),
        _ => Scope::default(),
    };
    let reading = timeout(CAUSE_TIMEOUT, read_in(cluster, None, scope));
    let Ok(Ok(listed)) = reading.await else {
        return result;
    };

    let mut text = failure.to_string();
    for service in listed
        .services
        .iter()
        .filter(|one| one.is_current_service())
    {
        let is_named = |name: &String| [service.name(), service.id()].contains(&name.as_str());
        if !names.iter().any(is_named) {
            continue;
        }
        let mut cause = service.summary.last_failure.clone();
        if cause.is_none() && others.is_empty() {
            let search = endings::forgotten_failure(cluster, &service.summary);
            cause = timeout(CAUSE_TIMEOUT * 3, search).await.ok().flatten();
        }
        if let Some(cause) = cause {
            let line = format!("{}: {cause}. See 'mesos task show'", service.name());
            text += &format!("\n{}", escaped(&line));
        }
    }
    Err(failure.kind.because(text))
}

/// What follows the statement that a service is not ready.
pub fn waiting(runner: Option<&Runner>) -> String {
    let waiting = runner.and_then(|runner| runner.waiting.as_ref());
    waiting.map_or_default(|waiting| format!("; {waiting}"))
}

//! What `mesos service` advises for a service of `mesos run`. The texts are not escaped.

use outcomes::UpdateState;
use outcomes::runner::Runner;

use super::Service;

/// The next step, if the scheduler is away or an update is stuck.
pub fn remedy(service: &Service) -> Option<String> {
    let runner = service.summary.runner.as_ref();
    let runner = runner.filter(|_| service.summary.wanted.is_some())?;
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
        (true, Some(UpdateState::Updating) | None) => None,
    }
}

/// What follows the statement that an update has failed.
pub fn after_failure(runner: Option<&Runner>) -> String {
    runner.map_or_default(|runner| {
        let (log, rollback) = (runner.log(), runner.rollback());
        format!(". For the cause, read {log}. To roll back, {rollback}")
    })
}

/// What follows the statement that a service is not ready.
pub fn waiting(runner: Option<&Runner>) -> String {
    let waiting = runner.and_then(|runner| runner.waiting.as_ref());
    waiting.map_or_default(|waiting| format!("; {waiting}"))
}

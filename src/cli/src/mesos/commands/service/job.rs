//! What `mesos service` says about a recurring job.

use outcomes::job::{Job, Outcome, shown};

use super::{Service, advice};
use crate::mesos::model::name_and_id;
use crate::mesos::{Failure, output};

/// One word, for the most urgent fact.
pub fn state(job: &Job, summary: &outcomes::Service) -> &'static str {
    let has_failed = (job.last.as_ref()).is_some_and(|last| last.result != Outcome::Succeeded);
    let is_subscribed = summary.runner.as_ref().is_some_and(|one| one.subscribed);
    if job.paused {
        "paused"
    } else if has_failed {
        "failed"
    } else if summary.has_missed_run {
        "missed"
    } else if !is_subscribed {
        "down"
    } else if job.current.is_some() {
        "running"
    } else {
        "scheduled"
    }
}

pub fn last_result(job: &Job) -> &'static str {
    job.last.as_ref().map_or("", |last| last.result.name())
}

pub fn next_run(job: &Job) -> String {
    job.next.map_or_default(shown)
}

/// Prints the fields of `mesos service show`.
pub fn show(service: &Service, job: &Job) -> Result<(), Failure> {
    fn text(part: Option<&impl ToString>) -> String {
        part.map_or_default(ToString::to_string)
    }
    let summary = &service.summary;
    let runner = summary.runner.as_ref();
    let waiting = runner.and_then(|runner| runner.waiting.as_ref());
    let framework = name_and_id(&summary.framework_name, &summary.framework_id);
    output::fields(&[
        ("Name", &summary.name),
        ("Framework", &framework),
        ("Scheduler", &text(runner)),
        ("Schedule", &format!("{} ({})", job.schedule, job.time_zone)),
        ("State", &service.state),
        ("Next run", &next_run(job)),
        ("Live", &text(job.current.as_ref())),
        ("Last result", &text(job.last.as_ref())),
        ("Last miss", &text(job.missed.as_ref())),
        ("Problems", &summary.problems.join("; ")),
        ("Asks for", &waiting.map_or("", |one| &one.request)),
        ("Waiting", &waiting.map_or("", |one| &one.cause)),
        ("Remedy", &advice::remedy(service).unwrap_or_default()),
    ])
}

//! The state of a recurring job of `mesos run --file`, and what is wrong with it.
//!
//! A *slot* is a time that the job's schedule names. The leader stores a [`Job`] in ZooKeeper, and
//! publishes the same JSON as a label of the job's framework. Every later release must read it.
//! Times are seconds since 1970.

use proto::mesos::FrameworkInfo;
use serde::{Deserialize, Serialize};

use crate::version::{labels_in, value_of};
use crate::{WINDOW_SECONDS, brief};

/// The label of a job's framework. Its value is a [`Job`].
pub const LABEL: &str = "mesos.run-job";
/// How long a run may be due without a report. The same tolerance applies to clocks that differ.
pub const LATE_SECONDS: f64 = 120.0;

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Job {
    pub schedule: String,
    pub time_zone: String,
    pub paused: bool,
    /// No slot up to this time will start. It never decreases, whatever a clock does.
    pub handled: i64,
    /// The first slot after `handled`, which is in the past while a run waits for an offer or a
    /// scheduler. A paused job has none.
    pub next: Option<i64>,
    /// The run that was launched, and is not known to have ended.
    pub current: Option<Run>,
    pub last: Option<Ended>,
    /// The latest slots that got no run.
    pub missed: Option<Missed>,
    /// The framework of which `current` is certain to be the only live run.
    pub framework_id: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Run {
    pub slot: i64,
    pub task: String,
    pub agent: String,
    /// Empty if it is unknown.
    pub hostname: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Ended {
    #[serde(flatten)]
    pub run: Run,
    pub result: Outcome,
    /// An exit status or a reason. It has no other part of the task's message, which ACLs guard.
    pub detail: String,
    /// When the scheduler learned of the end.
    pub time: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Succeeded,
    Failed,
    Killed,
    TimedOut,
    /// It may or may not have run.
    #[serde(other)]
    Lost,
}

/// The slots from `first` to `last`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Missed {
    pub first: i64,
    pub last: i64,
    /// Why the last of them got no run, as a clause.
    pub cause: String,
    /// When the scheduler noticed that.
    pub time: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem<'a> {
    Failed(&'a Ended),
    Missed(&'a Missed),
    /// With the slot that has neither started nor been skipped.
    Overdue(i64),
    /// A clock was wrong, and no run starts until this time.
    Ahead(i64),
}

impl Job {
    /// From the keys and values of a framework's labels. `None` unless it is a job's.
    pub fn read<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> Option<Self> {
        serde_json::from_str(value_of(labels, LABEL)?).ok()
    }

    /// [`Job::read`] for this message.
    pub fn of(info: &FrameworkInfo) -> Option<Self> {
        Self::read(labels_in(info))
    }

    /// What an operator should know at the time `now`. A paused job has no problem.
    pub fn problems(&self, now: f64) -> Vec<Problem<'_>> {
        if self.paused {
            return Vec::new();
        }
        let failed = self.last.as_ref();
        let failed = failed.filter(|last| last.result != Outcome::Succeeded);
        // The run that follows an outage may succeed before anybody has looked.
        let missed = self.missed.as_ref().filter(|missed| {
            !self.has_ended_after(missed.last) || now < missed.time as f64 + WINDOW_SECONDS
        });
        let overdue = self.next.filter(|slot| now > *slot as f64 + LATE_SECONDS);
        let is_ahead = self.handled as f64 > now + LATE_SECONDS;

        let problems = [
            failed.map(Problem::Failed),
            missed.map(Problem::Missed),
            overdue.map(Problem::Overdue),
            is_ahead.then_some(Problem::Ahead(self.handled)),
        ];
        problems.into_iter().flatten().collect()
    }

    /// The result does not matter, because a failure is a problem of its own.
    fn has_ended_after(&self, slot: i64) -> bool {
        self.last.as_ref().is_some_and(|last| last.run.slot > slot)
    }
}

impl Outcome {
    /// As in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Killed => "killed",
            Self::TimedOut => "timed-out",
            Self::Lost => "lost",
        }
    }
}

/// RFC 3339. Any framework can write any number into a label.
pub fn shown(time: i64) -> String {
    const YEAR_10000: u64 = 253_402_300_800;
    let seconds = u64::try_from(time).unwrap_or(0).min(YEAR_10000 - 1);
    let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
    humantime::format_rfc3339_seconds(time).to_string()
}

/// Such as `the run of 2031-05-01T02:30:00Z (task dump.1f on node1)`.
impl std::fmt::Display for Run {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let place = match self.hostname.as_str() {
            "" => format!("agent {}", brief(&self.agent)),
            hostname => brief(hostname),
        };
        let (slot, task) = (shown(self.slot), brief(&self.task));
        write!(f, "the run of {slot} (task {task} on {place})")
    }
}

/// A clause.
impl std::fmt::Display for Ended {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let verb = match self.result {
            Outcome::Succeeded => "succeeded",
            Outcome::Failed => "failed",
            Outcome::Killed => "was killed",
            Outcome::TimedOut => "timed out",
            Outcome::Lost => "was lost",
        };
        write!(f, "{} {verb}", self.run)?;
        match self.detail.as_str() {
            "" => Ok(()),
            detail => write!(f, ": {}", brief(detail)),
        }
    }
}

/// A clause.
impl std::fmt::Display for Missed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (first, last, cause) = (shown(self.first), shown(self.last), brief(&self.cause));
        match self.first == self.last {
            true => write!(f, "the run of {last} was missed: {cause}"),
            false => write!(f, "the runs from {first} to {last} were missed: {cause}"),
        }
    }
}

/// A clause.
impl std::fmt::Display for Problem<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match *self {
            Self::Failed(ended) => ended.fmt(f),
            Self::Missed(missed) => missed.fmt(f),
            Self::Overdue(slot) => write!(f, "the run of {} has not started", shown(slot)),
            Self::Ahead(time) => write!(
                f,
                "a scheduler's clock was ahead, so no run starts until {}",
                shown(time)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn problems(job: &Value, now: f64) -> Vec<String> {
        let job = Job::read([(LABEL, &*job.to_string())].into_iter()).unwrap();
        job.problems(now).iter().map(ToString::to_string).collect()
    }

    fn ended(slot: i64, result: &str) -> Value {
        json!({"slot": slot, "task": "t", "agent": "a", "result": result, "detail": "", "time": 0})
    }

    #[test]
    fn a_missed_run_is_reported_until_a_later_one_has_ended_and_for_ten_minutes() {
        let missed = json!({"first": 60, "last": 60, "cause": "x\ny", "time": 100});
        let job = |slot| json!({"missed": missed, "last": ended(slot, "succeeded")});
        let expected = ["the run of 1970-01-01T00:01:00Z was missed: x y"];
        assert_eq!(problems(&job(0), 9000.0), expected);
        assert_eq!(problems(&job(120), 699.0), expected);
        assert!(problems(&job(120), 700.0).is_empty());
    }

    #[test]
    fn the_readers_clock_reveals_an_absent_scheduler_and_a_wrong_clock() {
        let job = json!({"handled": 600, "next": 660});
        assert!(problems(&job, 480.0).is_empty() && problems(&job, 780.0).is_empty());
        assert!(problems(&job, 781.0)[0].ends_with("00:11:00Z has not started"));
        assert!(problems(&job, 479.0)[0].contains("clock was ahead"));
    }

    #[test]
    fn each_result_but_success_is_a_problem_unless_the_job_is_paused() {
        for result in [
            "failed",
            "killed",
            "timed-out",
            "lost",
            "of a later release",
        ] {
            let job = |paused| json!({"paused": paused, "last": ended(i64::MAX, result)});
            assert_eq!(problems(&job(false), 0.0).len(), 1, "{result}");
            assert!(problems(&job(true), 0.0).is_empty());
        }
    }
}

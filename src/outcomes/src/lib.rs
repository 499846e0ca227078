//! Whether a cluster gets work done. The migration gate, drains, doctor and the web UI all use this assessment.
//!
//! A caller fills an [`Observation`], from the master's state or from any master's endpoints. [`assess`] judges it alone.
//! [`compare`] judges it against a [`Baseline`] from before a change, so that old trouble does not fail the change.
//!
//! | [`Question`] | Module |
//! |---|---|
//! | Does each service have as many healthy replicas as it has [`declared`], or had before? | `replicas` |
//! | Do launches succeed, on each agent and for each service? | `launches`, `exits` |
//! | Are a service's failures over? | `recovery` |
//! | Is each scheduler subscribed, and is anything offered to it? | `schedulers` |
//! | Can the masters lose one more and still write? | `quorum` |
//! | What could not be seen? | `visibility` |
//!
//! ```
//! use outcomes::{Baseline, Observation, Quorum, Verdict};
//!
//! let with_votes = |voting| Observation {
//!     quorum: Some(Quorum { size: 2, voting, ..Quorum::default() }),
//!     ..Observation::default()
//! };
//! let verdict = |before, after| {
//!     outcomes::compare(&Baseline::of(&with_votes(before)), &with_votes(after)).verdict()
//! };
//! assert_eq!(verdict(3, 2), Verdict::Failed);
//! assert_ne!(verdict(2, 2), Verdict::Failed);
//! ```
//!
//! [`updates`] says how far the services of `mesos run` are in replacing their old [`version`]s.
//! [`runner`] says where their scheduler runs, and why a replica waits.
//! [`job`] has the state of a recurring job.
//! [`fit`] has the rules by which their replicas are placed.
//!
//! A rolling [`drain`] has stricter rules of its own, because it acts on the result.
//!
//! A result describes one moment. A caller that can wait repeats the comparison until it passes or time is up.
//!
//! Doctor, `mesos service` and the gate share these inferences:
//!
//! * A task's name shows its service. If not, reports merge or split services until they have
//!   labels.
//! * Without a declared count, a replica that was killed on request is not wanted, so it is not
//!   reported as missing.
//! * Without a declared count, a later launch replaces a lost replica. Doctor reports that launch
//!   if it fails, and the gate waits until it is healthy.
//! * A running task without a Mesos health check works. Text calls it "running", not "healthy".
//! * Failures that have paused for long enough are over. The next failure brings the finding back.
//!   The gate also requires a working replica that started after the snapshot.
//! * An unlikely run of failures is a fault, and tasks that fail on only one agent show that
//!   agent's fault. A wrong guess gives a false finding, or stops the gate.
//! * A launch that fails as its agent registers was interrupted. The next failure makes the gate
//!   undecided.
//! * A job that runs much longer than the others hangs. A false `work_stalled` does not stop the
//!   gate.

pub mod amounts;
mod baseline;
mod check;
pub mod declared;
pub mod drain;
mod exits;
pub mod fit;
mod index;
pub mod job;
mod launches;
mod observation;
mod quorum;
mod recovery;
mod replicas;
pub mod runbooks;
pub mod runner;
mod schedulers;
pub mod service;
mod streak;
mod summary;
mod task;
pub mod update;
pub mod version;
mod visibility;

pub use baseline::Baseline;
pub use check::{Assessment, Cause, Check, Question, Subject, Verdict};
pub use observation::{Agent, Framework, Gap, Observation, Quorum};
pub use summary::{Service, services};
pub use task::{Condition, Task, brief};
pub use update::{Update, UpdateState, updates};

use index::Index;

/// Tasks that ended longer ago than this say nothing about the present.
pub const WINDOW_SECONDS: f64 = 600.0;
/// The time for a replica to recover, or for its scheduler to launch one.
pub const RECOVERY_SECONDS: f64 = 30.0;

/// What works and what does not, without knowledge of an earlier state.
pub fn assess(now: &Observation<'_>) -> Assessment {
    assess_index(&Index::new(now))
}

/// The result of [`examine`].
pub struct Examination {
    pub assessment: Assessment,
    /// About tasks that keep exiting with status 0, and may be jobs.
    pub unclear_exits: Vec<Check>,
    /// The unfinished updates of `mesos run`.
    pub updates: Vec<Update>,
}

/// [`assess`], and what only a person can judge.
pub fn examine(now: &Observation<'_>) -> Examination {
    let index = Index::new(now);
    let mut unclear_exits = exits::assess(&index);
    unclear_exits.retain(|check| check.verdict == Verdict::Unknown);

    Examination {
        assessment: assess_index(&index),
        unclear_exits,
        updates: update::all(&index),
    }
}

fn assess_index(index: &Index<'_>) -> Assessment {
    let mut checks = replicas::assess(index);
    checks.extend(launches::assess(index, None));
    checks.extend(schedulers::assess(index, None));
    checks.extend(quorum::assess(index.now, None));
    checks.extend(visibility::assess(index.now));
    Assessment { checks }
}

/// Whether all that worked at the time of `before` still works.
pub fn compare(before: &Baseline, now: &Observation<'_>) -> Assessment {
    let mut index = Index::new(now);
    // Waiting must not make a change's failures expire.
    index.horizon = index.horizon.min(before.time);
    let mut checks = launches::assess(&index, Some(before));
    checks.extend(schedulers::assess(&index, Some(before)));
    for check in &mut checks {
        check.preexisting |= check.verdict >= Verdict::Unknown && before.had_failed(check);
    }
    checks.extend(replicas::compare(&index, before));
    checks.extend(quorum::assess(now, Some(before)));
    checks.extend(visibility::assess(now));
    checks.sort_by_key(|check| check.question);
    Assessment { checks }
}

//! What a group may do with a service, given its record and its framework.
//!
//! ```text
//!               teardown                manual takeover
//!     Ended ◄───────────── Running ─────────────────────► Released
//!       └──── reload ────►    ▲    ◄────── reload ───────────┘
//!                             │ reload, or a framework that matches the definition
//!                         no record
//! ```
//!
//! A record can only permit a definition that the process has read from its own files.

use outcomes::job::Job;
use serde::{Deserialize, Serialize};

/// Its JSON is stored in ZooKeeper, and every later release must read it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Record {
    /// Set once the group has subscribed as this framework, and before its first launch.
    pub framework_id: Option<String>,
    /// The hash of the definition that was last applied.
    pub definition: String,
    pub state: State,
    /// The ledger of a recurring job, which reloads keep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<Job>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    #[default]
    Running,
    Ended,
    Released,
}

/// The framework with the service's name, as the master lists it.
#[derive(Clone, Debug)]
pub struct Found {
    pub id: String,
    /// Whether a process of this group subscribed last.
    pub is_ours: bool,
    pub is_connected: bool,
    /// Whether it has the options and the scale of the definition.
    pub matches: bool,
}

/// Why the process changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Hold {
    #[error("It was torn down. A reload starts it again, unless you remove it from the files")]
    Ended,
    #[error("It was taken over by hand. Once that process has stopped, a reload takes it back")]
    Released,
    #[error(
        "Its definition here is not the applied one, so its replicas are not replaced. \
         Bring the files up to date, and reload"
    )]
    Differs,
    #[error("Its definition has not been applied, and no framework matches it. Reload to apply it")]
    NotApplied,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    Create,
    /// Subscribe with this ID, which the master does not list.
    Resume(String),
    TakeOver,
    /// Wait until another scheduler has disconnected.
    Yield,
    /// Record that somebody took the service over while the group was away.
    Release,
    Hold(Hold),
}

/// What the record alone forbids. `definition` is the hash of the process's own definition.
pub fn hold(record: Option<&Record>, definition: &str) -> Option<Hold> {
    let record = record?;
    match record.state {
        State::Ended => Some(Hold::Ended),
        State::Released => Some(Hold::Released),
        State::Running => (record.definition != definition).then_some(Hold::Differs),
    }
}

pub fn next_step(record: Option<&Record>, definition: &str, found: Option<&Found>) -> Step {
    if let Some(hold) = hold(record, definition) {
        return Step::Hold(hold);
    }
    // ZooKeeper may have lost its data, and these files may be old.
    if record.is_none() && !found.is_some_and(|found| found.matches) {
        return Step::Hold(Hold::NotApplied);
    }

    let recorded_id = record.and_then(|record| record.framework_id.clone());
    match found {
        None => recorded_id.map_or(Step::Create, Step::Resume),
        // Its connection is that of an earlier leader, which may be dead.
        Some(found) if found.is_ours => Step::TakeOver,
        Some(found) if recorded_id.is_some() && (found.is_connected || !found.matches) => {
            Step::Release
        }
        Some(found) if found.is_connected => Step::Yield,
        Some(_) => Step::TakeOver,
    }
}

/// The record after a reload. `is_void` says that the master knows the recorded ID as that of an
/// ended framework, or of one with another name.
pub fn applied(
    earlier: Option<&Record>,
    definition: &str,
    found: Option<&Found>,
    is_void: bool,
) -> Record {
    let framework_id = match found {
        Some(found) => found.is_ours.then(|| found.id.clone()),
        // A new master lists no framework whose agents are all away.
        None => earlier
            .filter(|record| record.state != State::Ended && !is_void)
            .and_then(|record| record.framework_id.clone()),
    };

    Record {
        framework_id,
        definition: definition.to_owned(),
        state: State::Running,
        // A teardown is the deliberate way to forget a job's slots.
        job: earlier
            .filter(|record| record.state != State::Ended && !is_void)
            .and_then(|record| record.job.clone()),
    }
}

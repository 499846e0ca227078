//! The state of an update of `mesos run`. An update lasts while an old replica remains.
//!
//! ```text
//!                  no step for a while
//!   Updating ◄─────────────────────────► Stalled
//!       │              a step               │
//!       └────────────► Failed ◄─────────────┘  the scheduler has recorded a failure
//! ```
//!
//! In each state, a lost replica can be replaced with the new version, which may not work. It gets
//! its own only after a failure, from a `mesos run --file` that still knows that version.

use proto::mesos::TaskState;
use serde::Serialize;

use crate::index::Index;
use crate::version::Versions;
use crate::{Condition, Framework, Observation, Task};

/// How long every new replica must have been healthy before an update takes its next step.
pub const STABLE_SECONDS: u64 = 10;
/// Longer than the pauses of a working update: [`STABLE_SECONDS`], and the wait for a better agent.
pub const STALLED_SECONDS: u64 = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateState {
    Updating,
    /// It continues by itself if its obstacle goes, such as a lack of room.
    Stalled,
    /// It replaces no more old replicas.
    Failed,
}

/// An unfinished update.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Update {
    pub framework_id: String,
    pub service: String,
    pub state: UpdateState,
    /// The new version.
    pub version: String,
    /// The replicas of other versions that are starting, running or stopping.
    pub old_replicas: usize,
}

impl Update {
    /// Whether somebody must act for it to finish.
    pub fn is_stuck(&self) -> bool {
        self.state != UpdateState::Updating
    }
}

/// A clause about the service.
impl std::fmt::Display for Update {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let state = match self.state {
            UpdateState::Updating => "is in progress",
            UpdateState::Stalled => "has stalled",
            UpdateState::Failed => "has failed",
        };
        write!(f, "its update to version {} {state}, and ", self.version)?;
        match self.old_replicas {
            1 => f.write_str("1 old replica remains"),
            count => write!(f, "{count} old replicas remain"),
        }
    }
}

/// All unfinished updates. A framework of `mesos run` has one service, and so at most one update.
pub fn updates(now: &Observation<'_>) -> Vec<Update> {
    all(&Index::new(now))
}

pub(crate) fn all(index: &Index<'_>) -> Vec<Update> {
    let services = index.services.iter();
    services
        .filter_map(|((framework, name), tasks)| of_service(index, framework, name, tasks))
        .collect()
}

pub(crate) fn of_service(
    index: &Index<'_>,
    framework: &str,
    name: &str,
    tasks: &[&Task<'_>],
) -> Option<Update> {
    let framework = index.frameworks.get(framework)?;
    let versions = framework.versions.as_ref()?;
    let present = tasks
        .iter()
        .filter(|task| task.is_live() || is_stopping(task));
    let old_replicas = present.filter(|task| versions.is_old(&task.id)).count();
    if old_replicas == 0 || framework.completed {
        return None;
    }

    let now = index.now.time;
    let state = if versions.has_failed {
        UpdateState::Failed
    } else if now - last_step(framework, versions, tasks, now) >= STALLED_SECONDS as f64 {
        UpdateState::Stalled
    } else {
        UpdateState::Updating
    };

    Some(Update {
        framework_id: framework.id.to_string(),
        service: name.to_owned(),
        state,
        version: versions.current.clone(),
        old_replicas,
    })
}

fn is_stopping(task: &Task<'_>) -> bool {
    task.state == TaskState::TaskKilling
}

/// When the scheduler subscribed, a new replica came up, or an old one ended.
fn last_step(framework: &Framework<'_>, versions: &Versions, tasks: &[&Task<'_>], now: f64) -> f64 {
    let steps = tasks.iter().filter_map(|task| {
        let is_new = !versions.is_old(&task.id);

        // A large image or a long grace period is no stall. Doctor reports starts and kills that hang.
        if is_stopping(task) || is_new && task.condition() == Condition::Starting {
            return Some(now);
        }

        let is_step = if is_new {
            task.is_live()
        } else {
            !task.is_live()
        };
        is_step.then_some(task.updated)
    });
    steps.fold(framework.subscribed_at, f64::max)
}

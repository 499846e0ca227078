//! What the plans of both daemons share. A plan is the checked, typed form of a daemon's flags; making one changes nothing.

mod error;
mod examine;
mod paths;

use libprocess::processes::SnapshotRateLimit;

pub(crate) use error::messages;
pub use error::{ErrorKind, Errors, PlanError, together};
pub use examine::{ENVIRONMENT_PREFIX, examine, flags_of_process, local_source};
pub use paths::{cannot_make, check_audit_log, check_log_dir};

/// The limit on `/metrics/snapshot`. The environment of this process says nothing about another machine.
pub fn snapshot_rate_limit(is_local: bool) -> Result<SnapshotRateLimit, PlanError> {
    if !is_local {
        return Ok(SnapshotRateLimit::default());
    }
    SnapshotRateLimit::from_env()
        .map_err(|error| PlanError::new(ErrorKind::Machine, error.to_string()))
}

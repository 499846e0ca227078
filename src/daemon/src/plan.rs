//! What the plans of both daemons share. A plan is the checked, typed form of a daemon's flags; making one changes nothing.

mod error;
mod paths;

pub use error::{ErrorKind, Errors, PlanError, together};
pub use paths::{check_audit_log, check_log_dir};

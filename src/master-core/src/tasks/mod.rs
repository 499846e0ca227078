//! Tasks and executors in the books of frameworks and agents.

mod executors;
mod latest;
mod remove;
mod status;
mod unreachable;
mod update;

pub(crate) use latest::{latest_state, reconciliation_event};
pub(crate) use status::MasterUpdate;
pub(crate) use unreachable::UnreachableTasks;
pub(crate) use update::is_over;

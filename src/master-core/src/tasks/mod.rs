//! Tasks and executors in the books of frameworks and agents.

mod executors;
mod remove;
mod status;
mod update;

pub(crate) use status::MasterUpdate;
pub(crate) use update::is_over;

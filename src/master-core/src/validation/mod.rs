//! What peers may send (upstream: src/master/validation.cpp). The errors are
//! the texts that peers and operators see, so they are data: exact, and tested.

pub mod call;

pub(crate) mod agent;
mod available;
pub(crate) mod check;
pub(crate) mod executor;
pub(crate) mod framework;
pub(crate) mod group;
pub(crate) mod offer;
pub(crate) mod operation;
pub(crate) mod resource;
pub(crate) mod task;
pub(crate) mod text;

pub(crate) use available::Available;

#[cfg(test)]
mod tests;

pub(crate) use ::validation::{Validation, command, container, id};

/// A duration that a message carries in nanoseconds is refused when negative.
pub(crate) fn is_negative(duration: Option<&proto::mesos::DurationInfo>) -> bool {
    duration.is_some_and(|duration| duration.nanoseconds < 0)
}

//! Queues, locks and background work, so that a call that hangs delays only the containers that depend on it.

pub mod blocking;
pub(crate) mod dependency;
pub(crate) mod keyed_lock;
pub(crate) mod lanes;
pub(crate) mod mount_points;
pub(crate) mod parallel;
pub(crate) mod periodic;
pub(crate) mod queues;
pub(crate) mod retries;
pub(crate) mod unfinished;

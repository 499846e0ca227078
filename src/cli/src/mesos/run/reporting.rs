//! What `mesos run` prints.
//!
//! These modules decide nothing about tasks. Start with `events` and `service_log` for a service,
//! and `streams` for a single task. `progress` explains a wait.

pub(super) mod events;
pub(super) mod input;
pub(super) mod messages;
pub(super) mod progress;
pub(super) mod service_log;
pub(super) mod streams;

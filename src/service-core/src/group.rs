//! The rules for processes that run the services of the same files.
//!
//! [`lease`] decides who leads and for how long, and [`handover`] when a leader makes way.
//! [`rules`] decides what the leader may do with a service, and [`plan`] what a reload changes.
//! A process without an election is a group of one, whose start counts as a reload.

pub mod handover;
pub mod history;
pub mod lease;
pub mod plan;
pub mod rules;

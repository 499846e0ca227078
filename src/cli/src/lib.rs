//! Programs for people: [`execute`] runs one task or task group and tells what becomes of it; [`log`] works on the
//! directory of a replicated log; [`mesos`] inspects and operates a running cluster.
//!
//! Does not answer for: the protocols, which are in crate `scheduler`; programs with a daemon inside, which are in crate
//! `standalone`.
//!
//! Upstream: `src/cli/execute.cpp`, `src/log/main.cpp`, `src/python/cli_new`.

pub mod execute;
mod exit_status;
pub mod log;
pub mod mesos;

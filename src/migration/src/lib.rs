//! Checks before and after an upgrade or a rollback: [`preflight`] tells whether a daemon would start on this machine, and
//! [`migrate`] checks a whole cluster over HTTP. Both link the daemons, in order to use their flag parsers.
//!
//! Does not answer for: installing packages and restarting daemons, which the playbook does.
//!
//! Upstream: none.

mod exposure;
mod lasting_volumes;
pub mod migrate;
pub mod preflight;
mod restart;
mod workload;

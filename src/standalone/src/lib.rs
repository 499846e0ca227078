//! Programs for people that have the daemons inside: [`local`] runs a whole cluster in one process; [`preflight`] tells
//! whether a daemon would start here; [`migrate`] checks a whole cluster over HTTP; [`plugin`] tests a plug-in.
//!
//! Does not answer for: programs that only talk to a cluster, which are in crate `cli` and build without the daemons.
//!
//! Upstream: `src/local/`.

pub mod local;
pub mod migrate;
pub mod plugin;
pub mod preflight;
mod restart;

//! Programs for people that have the daemons inside: [`local`] runs a whole cluster in one process; [`plugin`] tests a plug-in.
//!
//! Does not answer for: programs that only talk to a cluster, which are in crate `cli` and build without the daemons.
//!
//! Upstream: `src/local/`.

pub mod local;
pub mod plugin;

//! `mesos-master`: the process around [`master_core`].
//!
//! * [`flags`]: what the program is told; [`plan`]: their checked, typed form.
//! * [`program`]: start-up, signals, exit.
//! * [`shell`]: the loop that feeds the core and carries out its effects; [`intake`] brings messages
//!   to it, [`registrar`] is where the registry is kept, [`streams`] are the schedulers' event streams,
//!   [`subscribers`] the operators', and an [`outlet`] writes to one of them through its [`transport`]. [`delays`] are what
//!   the master must not count against its peers.
//! * [`election`]: who leads, and what that means for this master; [`membership`]: the other masters; `identity`: whether they
//!   share its registry; `recorded_quorum`: whether an empty master may start one; [`doctor`]: what is wrong.
//! * `explain`: why a framework gets no offers.
//! * `hooks` and `allocation_policy`: the calls to these kinds of plug-ins.
//! * [`http`]: the endpoints and APIs; [`views`]: what they show, built from snapshots; [`metrics`];
//!   [`webui`]: the pages for people.
//!
//! Upstream: src/master/{main,master,http}.cpp.

pub mod allocation_policy;
pub mod backlog;
pub mod clock;
pub mod delays;
pub mod doctor;
pub mod election;
mod empty_replica;
mod explain;
pub mod flags;
pub mod hooks;
pub mod http;
mod identity;
pub mod intake;
mod links;
mod logins;
pub mod membership;
mod memory;
pub mod metrics;
pub mod mimalloc;
pub mod outlet;
mod permissions;
pub mod plan;
pub mod program;
mod realms;
mod recorded_quorum;
pub mod registrar;
mod reload;
mod series;
pub mod shell;
pub mod streams;
pub mod subscribers;
pub mod transport;
pub mod views;
pub mod webui;
pub mod whitelist;

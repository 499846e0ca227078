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
//! # Under load
//!
//! * Pings, heartbeats, `/health`, the replicated log and the ZooKeeper session do not need the
//!   core, and continue during a long call.
//! * The peers' deadlines grow by twice the longest wait of an input, including the wait in the
//!   queue of TLS handshakes. If inputs wait up to 3 s, a timeout of 60 s ends after 66 s. The
//!   timeouts of the registry, ZooKeeper, plug-ins and uploads are not extended.
//! * A round of allocation yields to calls after about 1,000 offers. Quota and fair shares still
//!   hold, and the next `--allocation_interval` starts when the round ends.
//! * While many registrations wait, calls, status updates and allocation can overtake them, for up
//!   to half of the core's time. Each agent's messages keep their order.
//! * Waiting input counts against memory budgets. At a budget, the master stops reading and drops
//!   no message. Each connection also has a small buffer, and only descriptors limit their number.
//! * A call that has arrived whole runs even if its client has disconnected. A successor's
//!   SUBSCRIBE waits for such calls, indefinitely if they are behind `--rate_limits`. Meanwhile
//!   they go ahead of other frameworks' calls under the same rate limit.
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

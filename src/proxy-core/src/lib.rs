//! The decisions of `mesos proxy`, which gives services a stable address through HAProxy.
//!
//! ```text
//!   the operator's file ──► routes ───────────────┐
//!                                                 ▼
//!   the master's events ──► Cluster ──────► selection ──► haproxy: a configuration, or commands
//!   and list of agents                            │             │
//!                                                 ▼             ▼ its log
//!                                               status       metrics
//! ```
//!
//! * [`routes`] reads the file. Nothing is served without a route.
//! * [`Cluster`] holds the tasks that have ports, from the [`events`] of the master.
//! * [`selection`] decides which of them are the servers of a route.
//! * [`haproxy`] writes the text for HAProxy. Its only input from the cluster is a set of socket
//!   addresses, so no text of a task can become HAProxy's syntax.
//! * [`status`] and [`metrics`] write what the proxy tells an operator and Prometheus.
//!
//! Upstream: none.

mod cluster;
pub mod events;
pub mod haproxy;
pub mod metrics;
mod ports;
mod replica;
pub mod routes;
pub mod selection;
pub mod status;

pub use cluster::{Agent, AgentState, Cluster, Moment};

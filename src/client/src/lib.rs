//! The HTTP client of `mesos`, `mesos migrate` and `mesos-preflight`.
//!
//! A [`Server`] is a master or an agent. Its typed reads (`reads.rs`, `v1.rs`) return the one [`model`], whichever API they
//! use. A [`Failure`] has a [`Kind`], and the status and body of the [`Refusal`] if the daemon answered.
//! [`Server::observe`] reads the input of the assessment in `outcomes`.
//!
//! * Every release since Mesos 1.4 and the forks can be read: missing fields have defaults, and unknown states are kept.
//! * A GET or a [`Read`] is repeated after a transient error. A [`Write`] or a [`KillTask`] is never repeated, because it may have been applied.
//! * A refused connection or an expired time limit fails at once. Callers that wait decide when to try again.
//!
//! Does not answer for: settings, credentials and output (`cli`), or the scheduler API (`scheduler`).
//!
//! Upstream: none.

mod acl_names;
mod calls;
pub mod candidates;
mod failure;
mod kill_task;
pub mod model;
mod observe;
mod reads;
mod refusal;
mod schedule;
mod scope;
mod server;
mod tls;
mod v1;

pub use calls::{Read, Write};
pub use failure::{Failure, Kind};
pub use kill_task::KillTask;
pub use observe::Observed;
pub use reads::REGISTRY;
pub use refusal::Refusal;
pub use schedule::ShownSchedule;
pub use scope::Scope;
pub use server::{Access, CONNECT_TIMEOUT, LARGEST_RESPONSE, Server};
pub use tls::Connector;

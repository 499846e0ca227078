//! The decisions of `mesos run` and their order, without a clock, I/O or randomness. The crate `cli`
//! supplies those as a [`runner::Host`].
//!
//! ```text
//!  command line ─┐
//!  service file ─┼─► Definition ─► startup ─► scheduler ─► calls to the master
//!  import ───────┘                  ▲   ▲        ▲
//!                      the master's lists  record   events, time
//! ```
//!
//! | Question | Module |
//! |---|---|
//! | What is to run? | [`definition`], and the [`template`] that builds tasks from it |
//! | What does the master know, and can that be trusted? | [`lists`] |
//! | As which framework does a service subscribe, and when? | [`startup`], [`takeover`], [`volume_claims`] |
//! | Which tasks are launched and killed? | [`scheduler`], [`placement`], [`capacity`], [`sites`] |
//! | When does a recurring job run? | [`job`] |
//! | Which service asks for what another has left of an offer? | [`leftovers`] |
//! | Which process of a group runs the services, and what does a reload change? | [`group`] |
//! | In which order does a process ask, decide and act? | [`runner`] |
//!
//! Invariants:
//!
//! * A service has one framework. A new framework launches nothing until the master has listed it
//!   as the only one with its name, and waits for no agent.
//! * A service with persistent volumes keeps at least one of them through every change.
//! * A healthy replica is killed only for an update or as a surplus, and only after a confirmation.
//! * Running services and ZooKeeper hold hashes of definitions, so those never change.
//!
//! ```
//! let text = "[web]\nuser = 'nobody'\nimage = 'nginx:1.27'\nreplicas = 3";
//! let (_line, web) = service_core::definition::file::parse(text).unwrap().remove(0);
//! assert_eq!((web.name.as_str(), web.replicas().count()), ("web", Some(3)));
//! ```
//!
//! Upstream: none.

mod backoff;
pub mod capacity;
pub mod definition;
pub mod group;
pub mod job;
pub mod leftovers;
pub mod lists;
pub mod placement;
pub mod pulls;
pub mod runner;
pub mod scheduler;
pub mod sites;
pub mod startup;
pub mod takeover;
pub mod template;
pub mod volume_claims;

pub use definition::Definition;

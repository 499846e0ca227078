//! The life cycle of an agent's containers, as a state machine without I/O. ARCHITECTURE.md has the diagram.
//!
//! [`Containers`] is the tree of containers, each in one [`State`]. It decides which [`Step`] runs next. A *driver*, which is
//! the crate `containerizer` or the simulator, carries out the [`Effect`]s in order and reports back with [`Event`]s.
//! Any step may be slow, fail or never return.
//!
//! ```
//! use container_core::{Containers, Effect, Event, Owner, Runtime, Step};
//!
//! let (mut containers, now) = (Containers::default(), std::time::Duration::ZERO);
//! let key = containers.launch(now, "c", Runtime::Mesos, Owner::Agent).unwrap();
//! assert_eq!(containers.take_effects(), [Effect::Run(key.clone(), Step::Provision)]);
//!
//! containers.handle(now, Event::Done(key.clone(), Step::Provision, Ok(())));
//! assert_eq!(containers.take_effects(), [Effect::Run(key, Step::Prepare)]);
//! ```
//!
//! # Code map
//!
//! * `protocol`, `step`: what the core and its driver say to each other.
//! * `tree`: admission, nesting and the reuse of IDs.
//! * `container`: one container's state, with its transitions in `launch`, `kill`, `update` and `ending`.
//! * `recovery`: what becomes of the containers that a restarted agent finds.
//! * `orphans`: those of them that new executors wait for.
//!
//! # Invariants
//!
//! * A container waits only for its own steps and for its descendants. A new executor also waits until no orphan runs,
//!   within the limit of [`ORPHAN_TIMEOUT`].
//! * A kill that destroys a container is acknowledged only when a restart cannot undo it.
//! * [`Step::CleanUp`] starts only when every other step of the container has returned and its descendants are gone.
//!   The ID stays in use until then, even if the end has been reported.
//! * No deadline ends a launch. A container's deadlines, [`GRACE_PERIOD`] and [`REPORT_TIMEOUT`], start when it begins to end.
//!   Both expire early if a descendant's report falls due.
//! * [`Effect::Lingers`] precedes every report of an end that does not wait for the cleanup.

mod container;
mod orphans;
mod protocol;
pub mod recovery;
mod step;
mod tree;

pub use container::{Cause, Container, State};
pub use protocol::{
    Effect, Event, GRACE_PERIOD, Key, LaunchFailure, ORPHAN_TIMEOUT, Owner, REPORT_TIMEOUT,
    Refusal, Reply, Termination, Ticket, Time,
};
pub use step::{Runtime, Step};
pub use tree::Containers;

//! The master's decisions, without clock, I/O or randomness (upstream: src/master/master.cpp).
//!
//! ```text
//! Master::new(config: Config, start: WallTime) -> Master
//! Master::take(&mut self, now: Now, event: Event)
//! Master::settle(&mut self, now: Now) -> Vec<Effect>
//! Master::next_timeout(&self) -> Option<Instant>
//! Master::snapshot(&self) -> State
//! ```
//!
//! [`Master::take`] applies an [`Event`], and [`Master::settle`] returns the [`Effect`]s that a shell must carry out in
//! order. Shells use [`Master::run_batch`], which lets inputs and allocation take turns (see [`dispatch`]). [`Master::next_timeout`] says when the shell must call again at the latest, and
//! [`Master::snapshot`] is what views on other threads read. Same state, same event, same time: same
//! effects.
//!
//! Not here: sockets, HTTP parsing, JSON views, storage of the registry, operators' event streams.

pub mod config;
pub mod dispatch;
pub mod effect;
pub mod election;
pub mod event;
pub mod explain;
pub mod hooks;
pub mod ids;
pub mod invariants;
pub mod message;
pub mod reconciliation;
pub mod registrar;
pub mod registry;
pub mod state;
pub mod time;
pub mod validation;

mod agent_index;
mod agents;
mod authorization;
mod calls;
mod delays;
mod fields;
mod frameworks;
mod hints;
mod launches;
mod limiter;
mod master;
mod offers;
mod operations;
mod operator;
mod permissions;
mod records;
mod tasks;
mod throttle;
mod timers;
mod waiting;

pub use allocator::{Order, PatternLimits};
pub use config::{Config, RateLimit};
pub use effect::{Effect, OperatorEvent, Response, Sender};
pub use event::{ContentType, Event, NewStream};
pub use fields::Fields;
pub use hints::Allowance;
pub use master::Master;
pub use operator::{Force, KillTask, OperatorCall};
pub use message::{IncomingMessage, OutgoingMessage};
pub use permissions::{Grant, Grantee};
pub use resources::Resources;
pub use state::State;
pub use time::{Instant, Now, WallTime};

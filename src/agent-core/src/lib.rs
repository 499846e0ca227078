//! The decisions of one Mesos agent, without clock, I/O or randomness.
//!
//! The shell hands in [`Event`]s, one at a time, with the time; it executes the returned [`Effect`]s in order.
//!
//! ```ignore
//! let mut agent = Agent::new(config);
//! for effect in agent.handle(now, event) { /* do it */ }
//! let wake_up = agent.next_timeout(); // hand in Event::Timeout then
//! let view = agent.snapshot();        // cheap; read it on another thread
//! ```
//!
//! What must be durable first: an executor's status update is appended to `task.updates` (`Effect::Store`), and
//! only after `Event::Stored` it is forwarded to the master and acknowledged to the executor. A task is sent to
//! its executor, and an executor launched, only after their checkpoints are stored.
//! `agent/overdue_writes.rs` and `agent/stalled_launches.rs` limit these waits.
//!
//! Upstream: src/slave/slave.cpp.

mod agent;
mod compatibility;
pub mod config;
mod countdown;
pub mod effect;
pub mod event;
mod gc;
mod holdings;
mod homes;
pub mod hooks;
pub mod ids;
pub mod invariants;
pub mod launches;
mod limits;
pub mod message;
mod open_writes;
pub mod paths;
mod random;
mod readings;
pub mod recovered;
mod resource_changes;
pub mod snapshot;
pub mod state;
pub mod status_updates;
pub mod storage_provider;
pub mod task;
pub mod time;
mod timers;
mod turns;
pub mod write_queue;

pub use agent::{Agent, MAX_COMPLETED_FRAMEWORKS};
pub use config::Config;
pub use effect::Effect;
pub use event::Event;
pub use snapshot::{Metrics, Snapshot};
pub use time::Time;

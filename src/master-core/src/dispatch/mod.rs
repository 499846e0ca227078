//! The decisions of the loop around the core. The daemon and the simulator both run this code.
//!
//! ```text
//! inputs ──► Inbox ──► Master::run_batch ──► effects ──► Outbox (one for each slow or busy client) ──► socket
//!              ▲                                │
//!              └──── events ──── Keepalive ◄────┘        pings and heartbeats, on another thread
//! ```

mod batch;
mod brief;
mod inbox;
mod keepalive;
mod outbox;
mod pacing;
mod storm;
mod takeover;

pub use batch::{Batch, Next};
pub use inbox::{Inbox, Source};
pub use keepalive::Keepalive;
pub use outbox::{Outbox, Outgoing, WINDOW};
pub(crate) use pacing::Pacing;
pub use storm::is_registration;
pub use takeover::Takeover;

//! The replicated log: a sequence of entries that a quorum of replicas agrees on, position by position, by Paxos
//! (upstream: src/log/{replica,consensus,coordinator,catchup,recover}.cpp).
//!
//! [`Log`] is one member: its replica, how the replica joins the others, and the coordinator that writes. It is a
//! state machine without I/O: [`Log::handle`] takes one [`Event`] and the time and says in order what the outside
//! world must now do. Messages are the protobuf types of `mesos.internal.log`.
//!
//! ```text
//!   EMPTY ----------> STARTING ----------> VOTING        first start of all replicas (auto-initialisation):
//!     |  all replicas     |  all replicas    ^           2 * quorum - 1 of them have to be there
//!     |  EMPTY/STARTING   |  STARTING/VOTING |
//!     +------------------ + --> RECOVERING --+           a quorum votes: fetch what it has agreed on first
//! ```
//!
//! # Code map
//!
//! [`replica`] answers proposers and keeps the positions; [`round`] counts the answers of a quorum; [`fill`] agrees
//! on one position; [`catch_up`] on many; [`recovery`] joins; [`coordinator`] is elected and writes; [`log`] is the
//! whole member; [`wire`] encodes its messages. [`variables`] interprets the entries as named values, which [`svndiff`] can store
//! as differences.
//!
//! # Invariants
//!
//! - Nothing leaves a member before everything that it has written until then is stored: answers, results and the
//!   own vote wait for the ticket of the last write.
//! - After a failed write a member says nothing any more.
//! - No clock, no randomness, no I/O: time is an argument, jitter comes from the seed of the configuration.
//! - Input from the network never panics: what makes no sense is ignored.

pub mod catch_up;
pub mod coordinator;
pub mod fill;
mod jitter;
pub mod log;
mod messages;
mod positions;
pub mod recovery;
pub mod replica;
pub mod round;
pub mod svndiff;
pub mod variables;
pub mod wire;

pub use log::{Config, Effect, Event, Log};
pub use messages::{Caller, Peer, Request, RequestId, Response, Ticket};
pub use positions::Positions;
pub use replica::{ReadError, RecordError, Replica, Restored, Write};

/// Positions from here on have no key in the storage's format.
pub const POSITIONS_END: u64 = 9_999_999_999;

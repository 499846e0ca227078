//! Where masters and frameworks keep what must outlive them: named variables with versions (upstream: src/state,
//! src/log/{log,leveldb}.cpp, src/log/network.hpp).
//!
//! [`leveldb`] keeps one replica's records on disk in upstream's format, [`log::Log`] runs the pure
//! [`replicated_log::Log`] between that disk and the other members. [`State`] fetches and stores variables, which are
//! operations in a log, keys of a directory or nodes of ZooKeeper.
//!
//! # Invariants
//!
//! - What the core asks to be stored is answered only after `fdatasync`.
//! - A file that was changed behind our back is an error that names it; the log is never silently shorter.
//! - A replica whose disk is full writes into its [`Reserve`] until that is used up.
//! - After the first failed write nothing is written, renamed or deleted any more.

pub mod leveldb;
pub mod log;
mod reserve;
pub mod state;

pub use leveldb::{Damage, StorageError};
pub use log::{Elected, Log, LogConfig, LogError, LogStatus, Term};
pub use reserve::Reserve;
pub use state::{LevelDbStorage, LogStorage, State, StateError, Variable, ZooKeeperStorage};

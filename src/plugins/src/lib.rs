//! Plug-ins as programs: their gRPC contract, supervision and calls.
//!
//! A [`Module`] of `--modules` names a program. The [`Host`] runs one process for each program, and restarts it when it
//! exits, stops answering or is replaced on disk. A [`Plugin`] calls one module as one [`Kind`]. What a failed call means
//! is for the caller to decide, by its [`ErrorKind`]. [`Server`] is the other side, for plug-ins written in Rust.
//!
//! ```text
//! Starting ── Initialize answered ──► Up ── exits, hangs or is replaced ──► Starting
//!    └── start failed ──► Down ── a later start succeeds ──► Up
//! ```
//!
//! Calls wait within their deadline while a program is `Starting`, and fail at once while it is `Down`. With `plugin_overlap`, a
//! program that is replaced stays `Up`.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `module`, `program_file` | What the operator configured, and whether the file may be executed |
//! | `host`, `plugin` | The daemon's interface |
//! | `observer` | A record of all calls, for `mesos plugin test` |
//! | `supervisor`, `start`, `upgrade`, `instance` | The life cycle above, one start, a start beside the old process, and a started process |
//! | `exchange`, `queue` | One call, and when its deadline begins |
//! | `process`, `output` | The operating system's process, and its lines in the log |
//! | `link`, `socket`, `connection`, [`grpc`] | Reconnecting, gRPC over a Unix socket, and the parts of it that CSI shares |
//! | [`recovery`] | An isolator's `Recover` within a server's size limit |

mod connection;
mod coverage;
mod error;
mod exchange;
pub mod grpc;
mod host;
mod instance;
mod link;
mod method;
mod metrics;
mod module;
mod observer;
mod output;
mod plugin;
mod process;
mod program_file;
mod queue;
pub mod recovery;
mod server;
mod socket;
mod start;
mod supervisor;
mod upgrade;

pub use error::{Error, ErrorKind};
pub use host::Host;
pub use method::Method;
pub use module::{Module, ModuleError};
pub use observer::{Call, Observer};
pub use plugin::Plugin;
pub use program_file::FileError;
pub use server::Server;
pub use tonic::{Code, Status};
pub use upgrade::{Commit, Handover, Successor};
pub use v1::{Daemon, Kind};

/// The contract, generated from `proto/mesos/plugin/v1`.
#[allow(clippy::all, rust_2018_idioms)]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/mesos.plugin.v1.rs"));
}

/// The version of the contract that both sides state in `Initialize`.
const CONTRACT_VERSION: u32 = 1;

/// The environment variable that tells a program where to listen.
const SOCKET_VARIABLE: &str = "MESOS_PLUGIN_SOCKET";

/// The gRPC metadata entry that names the module of a call.
const MODULE_METADATA: &str = "mesos-module";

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
//! Calls wait within their deadline while a program is `Starting`, and fail at once while it is `Down`.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `module`, `program_file` | What the operator configured, and whether the file may be executed |
//! | `host`, `plugin` | The daemon's interface |
//! | `supervisor`, `instance` | The life cycle above, and one successful start |
//! | `process`, `output` | The operating system's process, and its lines in the log |
//! | `connection`, [`grpc`] | gRPC over a Unix socket, and the parts of it that CSI shares |

mod connection;
mod error;
pub mod grpc;
mod host;
mod instance;
mod method;
mod metrics;
mod module;
mod output;
mod plugin;
mod process;
mod program_file;
mod server;
mod supervisor;

pub use error::{Error, ErrorKind};
pub use host::Host;
pub use method::Method;
pub use module::{Module, ModuleError};
pub use plugin::Plugin;
pub use program_file::FileError;
pub use server::Server;
pub use tonic::{Code, Status};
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

//! The processes that every daemon has: `help`, `version`, `metrics`, `logging`, `system`, `profiler`,
//! `memory-profiler` (if it is asked for), `files` and `__processes__`.
//!
//! [`install`] starts all but `files`; a daemon makes a [`Files`] and installs it itself.
//!
//! ```
//! use libprocess::metrics::Metrics;
//! use libprocess::processes::{Files, Logging, SnapshotRateLimit, Standard, Version, install};
//! use libprocess::{Config, Node};
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let node = Node::bind(Config::loopback()).await?;
//! let metrics = Metrics::new();
//! let launched = metrics.counter("containerizer/mesos/container_launch")?;
//! install(&node, Standard {
//!     readonly_realm: Some("mesos-agent-readonly".into()),
//!     readwrite_realm: Some("mesos-agent-readwrite".into()),
//!     metrics: metrics.clone(),
//!     snapshot_rate_limit: SnapshotRateLimit::from_env()?,
//!     version: Version { version: "1.11.0".into(), ..Version::default() },
//!     logging: Logging::new(0, |level| println!("verbosity {level}")),
//! });
//! let files = Files::new();
//! files.install(&node, Some("mesos-agent-readonly"));
//! files.attach("/tmp", "/slave/log", None)?;
//! launched.increment();
//! # Ok(())
//! # }
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(run()).unwrap();
//! ```
//!
//! Upstream: `process::initialize` in `3rdparty/libprocess/src/process.cpp`, and the files named below.

mod files;
mod help;
mod listing;
mod logging;
mod memory_profiler;
mod metrics;
mod profiler;
mod prometheus;
mod system;
mod version;

use crate::Node;
use crate::metrics::Metrics;

pub use files::{AttachError, Authorized, Detour, FileInfo, Files, FilesError, Location, Readable};
pub use help::HelpText;
pub use logging::{Logging, LoggingError};
pub use metrics::SnapshotRateLimit;
pub use version::Version;

/// What [`install`] needs to know.
pub struct Standard {
    /// The realm of endpoints that only show something: `mesos-master-readonly`.
    pub readonly_realm: Option<String>,
    /// The realm of endpoints that change something: `mesos-master-readwrite`.
    pub readwrite_realm: Option<String>,
    pub metrics: Metrics,
    /// How often `/metrics/snapshot` may be asked; [`SnapshotRateLimit::from_env`].
    pub snapshot_rate_limit: SnapshotRateLimit,
    pub version: Version,
    pub logging: Logging,
}

/// Starts the processes that every daemon has, and adds the `system/` metrics.
pub fn install(node: &Node, standard: Standard) {
    help::install(node);
    listing::install(node);
    version::install(node, standard.version);
    metrics::install(node, standard.metrics.clone(), standard.readonly_realm, standard.snapshot_rate_limit);
    logging::install(node, standard.logging, standard.readwrite_realm.clone());
    if node.config().memory_profiling {
        memory_profiler::install(node, standard.readwrite_realm.clone());
    }
    profiler::install(node, standard.readwrite_realm);
    node.measure_certificates(&standard.metrics);
    system::install(node, &standard.metrics);
}

//! Volumes of plugins that speak the Container Storage Interface (CSI), version 0 or 1.
//!
//! * [`Services`]: where a plugin answers; the agent runs it in containers of its own.
//! * [`Server`]: the plugins whose volumes containers use directly.
//! * [`Plugin`]: what can be asked of it, over gRPC.
//! * [`Volumes`]: its volumes, brought to this machine and away again, step by step; each step is written down before it is
//!   taken, so that it can be repeated after a restart.
//!
//! It does not know what volumes are for: resource providers do.
//!
//! Upstream: src/csi, src/slave/container_daemon.cpp.

mod blocking;
mod counts;
pub mod durable;
mod grpc;
pub mod paths;
mod plugin;
mod server;
mod services;
mod step;
mod volumes;

pub use counts::Counts;
pub use grpc::Status;
pub use plugin::{Able, Plugin, Version, Volume};
pub use server::Server;
pub use services::{Service, ServiceError, Services, Site, end as end_container};
pub use volumes::{Capability, VolumeError, Volumes};

use std::collections::BTreeMap;

/// What plugins want to hear again, and such.
pub type Parameters = BTreeMap<String, String>;

//! Write Mesos frameworks in Rust. They run on Apache Mesos 1.11.0 and on this implementation alike.
//!
//! | feature | what it adds |
//! |---|---|
//! | none | [`v1`]: an asynchronous client of the scheduler HTTP API |
//! | `tls` | `https://` masters for that client |
//! | `zookeeper` | `zk://` masters for that client |
//! | `v0` | module `v0`: the scheduler driver, with callbacks |
//! | `executor` | module `executor`: custom executors over either API |
//!
//! The guide is `docs/frameworks/rust.md`; whole programs are in this crate's `examples`.

#![warn(missing_docs)]

pub mod v1;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/frameworks/rust.md")]
struct Guide;

pub use bytes::Bytes;
pub use prost;

/// The version of this crate's API, under semantic versioning.
pub const API_VERSION: &str = env!("CARGO_PKG_VERSION");

/// The release of Mesos whose messages and protocols this crate has.
pub const MESOS_VERSION: &str = "1.11.0";

/// Any message from and to the JSON of Mesos.
pub mod json {
    pub use proto::json::{ParseError, from_str, to_string};
}

/// The scheduler driver. It has threads of its own, and listens on a port that the master must reach.
#[cfg(feature = "v0")]
pub mod v0 {
    pub use proto::mesos as types;
    pub use scheduler::v0::core::Options;
    pub use scheduler::v0::{Driver, Scheduler};
}

/// Custom executors. They need no asynchronous runtime. Both APIs use the types of v0.
#[cfg(feature = "executor")]
pub mod executor {
    pub use ::executor::driver::{Driver, Executor};
    pub use proto::mesos as types;

    /// The executor HTTP API, which also has task groups and acknowledgements.
    pub mod http {
        pub use ::executor::client::{Handle, spawn};
        pub use ::executor::clock::Now;
        pub use ::executor::v1::Connection;
        pub use ::executor::{Environment, Failed, Notice, Session, UuidSource, now};
    }
}

//! Schedulers: what frameworks use to talk to the master.
//!
//! * [`v1`]: a client of the scheduler API over HTTP.
//! * [`v0`]: the driver that speaks libprocess messages; its decisions are [`v0::core`], without I/O.
//! * [`adapter`]: the calls and events of v1 by way of the v0 driver.
//! * [`program`]: what all drivers of one program share.
//! * [`detector`]: from what a user writes as `--master` to the leading master.
//!
//! Authors of new frameworks start with the crate `mesos-sdk` (docs/frameworks/rust.md).
//!
//! Does not answer for: policy (which offers to take).
//!
//! Upstream: `src/scheduler/scheduler.cpp`, `src/sched/sched.cpp`.

pub mod adapter;
pub mod detector;
mod local;
pub mod program;
mod random;
pub mod v0;
pub mod v1;

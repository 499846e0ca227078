//! Executors: what talks to an agent on behalf of running tasks.
//!
//! * [`v0`]: the driver's protocol (libprocess messages), [`v1`]: the HTTP API. Both are a [`Transport`]: calls
//!   go in, [`Notice`]s come out, whichever the agent speaks. [`client::spawn`] runs one on a thread for
//!   programs that do not have a loop of their own.
//! * [`driver`]: a library for executors of frameworks, with callbacks.
//! * [`command`]: the command executor, as a state machine without I/O and the shell that `mesos-executor` runs.
//! * [`default_executor`], [`docker`]: the default and the docker executor, in the same two parts, which
//!   `mesos-default-executor` and `mesos-docker-executor` run.
//! * [`Session`]: what all three do towards the agent.
//! * [`checks`]: health checks and checks of a task. [`agent_api`]: containers that the agent starts for an executor.
//!
//! One executor process stays resident per task, so there is no runtime here: one thread, one `poll` loop
//! ([`net::wait`]), no more memory than the protocol needs. In the three programs, log lines and
//! other writes to the sandbox go through [`guards::sandbox_writer`], because a sandbox can hang.
//!
//! The executor copies the output of a command check to `stderr`, so a check can print whatever the
//! state of the disk. While a command check runs in Docker, the executor polls Docker's `/version`,
//! so that the check's failure does not count if Docker or containerd has stopped responding.
//!
//! While the sandbox hangs, a command check that exceeds its timeout is an excused failure. It
//! keeps running, and no second one starts. Failures count again from the first check that starts
//! after the sandbox has responded.
//!
//! While containerd is down, a non-root executor may be unable to send the stop signal, so its
//! Docker task is killed after the grace period.
//!
//! Upstream: `src/exec/exec.cpp`, `src/executor/{executor,v0_v1executor}.cpp`,
//! `src/launcher/{executor,default_executor,docker_executor}.cpp`, `src/checks`.

pub mod agent_api;
pub mod checks;
pub mod client;
pub mod clock;
pub mod command;
pub mod default_executor;
pub mod docker;
mod docker_ping;
pub mod driver;
pub mod environment;
mod helper;
mod hung_sandbox;
mod logger;
mod processes;
mod program;
mod session;
mod transport;
mod uuid;
pub mod v0;
pub mod v1;

pub use environment::Environment;
pub use launch::net;
pub use program::now;
pub use session::Session;
pub use transport::{Failed, Notice, Transport};
pub use uuid::UuidSource;

//! The command executor: runs the one command of one task.
//!
//! ```text
//! Idle --LAUNCH--> Launching --launched--> Running --reaped--> Terminated --acknowledged--> exit
//!                                             | KILL, SHUTDOWN, unhealthy, too long
//!                                             v
//!                                  SIGTERM to the process tree; SIGKILL after the grace period
//! ```
//!
//! The terminal status waits for processes that outlive the command: for the rest of the grace period after a kill, else for one second.
//!
//! [`core`] decides, [`shell`] acts; [`plan`] says what a task's process is made of.
//!
//! Upstream: `src/launcher/executor.cpp`.

pub mod core;
mod flags;
mod home;
mod kill;
pub mod plan;
pub mod shell;
mod spawn;
pub(crate) mod status;

pub use flags::ExecutorFlags;
pub(crate) use status::{empty_check_status, knows_killing};

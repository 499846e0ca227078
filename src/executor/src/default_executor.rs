//! The default executor: runs groups of tasks, each task in a container of its own within the executor's.
//!
//! The agent starts the containers; this program asks it to, waits for their ends over its operator API, and tells
//! how the tasks are. When a task fails or is killed, the others of its group are killed. The executor ends when no
//! task is left and every status was acknowledged.
//!
//! ```text
//! launching --agent answered for the whole group--> running --WAIT_NESTED_CONTAINER answered--> gone
//!                                                      | KILL, SHUTDOWN, unhealthy, too long, another failed
//!                                                      v
//!                                  SIGTERM by KILL_NESTED_CONTAINER; SIGKILL after the grace period, repeatedly
//! ```
//!
//! [`core`] decides, [`shell`] acts.
//!
//! Upstream: `src/launcher/default_executor.cpp`.

pub mod core;
mod disowned;
mod flags;
pub mod shell;

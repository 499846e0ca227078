//! From the arrival of a task to its delivery to a running executor.
//!
//! These handlers decide whether a task starts, when, and in which executor. Start with `run_task`,
//! and follow a launch through `authorize_launch`, `launch_executor`, `launch_turn`,
//! `launch_container`, `executor_launched` and `deliver`.
//!
//! A launch can wait for another container's resources (`held_launches`), for the disk
//! (`stalled_launches`), or for an executor with the same ID (`earlier_run`). `cancel_launch` ends
//! a run in any state. `late_launches` recognizes a launch that the master has given up.

mod admit_volumes;
mod adoption;
mod authorize_launch;
mod cancel_launch;
pub(crate) mod deliver;
mod earlier_run;
mod environment;
mod executor_info;
mod executor_launched;
mod held_launches;
pub(super) mod late_launches;
pub(super) mod launch_container;
mod launch_executor;
mod launch_turn;
pub(super) mod reused_task_id;
mod run_task;
pub(super) mod stalled_launches;
pub(super) mod user_lookup;

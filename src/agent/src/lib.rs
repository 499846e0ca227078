//! `mesos-agent`: the process around [`agent_core`].
//!
//! * [`flags`]: what the program is told; [`plan`]: what that means, or why it is refused.
//! * [`program`]: start-up, signals, exit.
//! * [`shell`]: the loop that feeds the core and carries out its effects; [`intake`] decodes messages before they
//!   reach it, [`storage`] makes checkpoints durable, [`recovery`] reads them, [`streams`] are the executors' event
//!   streams, which may come through the [`executor_socket`].
//! * [`hidden_data`]: mounts that an earlier agent hid, and the writes that missed them.
//! * [`strays`]: the sandboxes that no checkpoint names.
//! * [`local_providers`]: resource providers that the agent itself runs.
//! * [`http`]: the endpoints and APIs; [`views`]: what they show, built from snapshots; [`metrics`].
//!
//! Upstream: src/slave/{main,slave,http,state}.cpp.

mod command_modules;
mod executor_socket;
mod faults;
pub mod flags;
mod gpu_usage;
pub mod hidden_data;
pub mod hooks;
pub mod http;
mod image_gc;
pub mod intake;
pub mod isolator_modules;
mod launch_phase;
pub mod launcher_dir;
mod load_limits;
pub mod local_providers;
pub mod metrics;
mod native_library;
mod old_sandboxes;
pub mod oversubscription;
pub mod plan;
mod port;
mod process_one;
pub mod program;
pub mod recovery;
mod realms;
mod reload;
mod series;
pub mod shell;
pub mod storage;
pub mod strays;
pub mod streams;
pub mod views;
mod vitals;
mod work_dir_lock;

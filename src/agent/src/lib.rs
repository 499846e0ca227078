//! `mesos-agent`: the process around [`agent_core`].
//!
//! * [`flags`]: what the program is told; [`settings`]: what that means for the core.
//! * [`program`]: start-up, signals, exit.
//! * [`shell`]: the loop that feeds the core and carries out its effects; [`intake`] decodes messages before they
//!   reach it, [`storage`] makes checkpoints durable, [`recovery`] reads them, [`streams`] are the executors' event
//!   streams, which may come through the [`executor_socket`].
//! * [`local_providers`]: resource providers that the agent itself runs.
//! * [`http`]: the endpoints and APIs; [`views`]: what they show, built from snapshots; [`metrics`].
//!
//! Upstream: src/slave/{main,slave,http,state}.cpp.

mod command_modules;
mod container_modules;
mod executor_socket;
pub mod flags;
mod gpus;
mod hexadecimal;
mod hooks;
pub mod http;
mod image_gc;
pub mod intake;
mod isolator_modules;
pub mod kernel;
pub mod launcher_dir;
pub mod local_providers;
pub mod metrics;
mod modules;
mod native_library;
pub mod obstacles;
mod oversubscription;
mod process_one;
pub mod program;
pub mod recovery;
mod realms;
mod reload;
mod series;
pub mod settings;
pub mod shell;
pub mod storage;
pub mod streams;
mod unknown_parameters;
pub mod views;
mod volume_settings;
mod work_dir_lock;

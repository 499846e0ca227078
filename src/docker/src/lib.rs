//! The command line of docker: what to tell it about a container of Mesos ([`Run`], [`Docker`]), and what it answers
//! ([`Container`], [`End`]).
//!
//! Decides only: who runs the commands is the docker executor (crate `executor`) for tasks, and the agent (crate
//! `containerizer`) for frameworks' own executors. The command is docker's own program, as in upstream, so that what an
//! operator puts in its place with `--docker` keeps working.
//!
//! Upstream: `src/docker/docker.cpp`.

mod agent_labels;
mod client;
mod cni;
mod container;
mod end;
mod limits;
mod listing;
mod mounts;
mod run;
mod secrets;
mod session;
mod version;

pub use agent_labels::{AGENT_ADDRESS_LABEL, AGENT_ID_LABEL, with_agent_labels};
pub use client::{Docker, Invocation, is_not_found, parse_devices, parse_processes};
pub use cni::{CniNetwork, cni_network};
pub use container::{Container, container_id, container_name, endpoints, is_on_host_network, stop_signal};
pub use container::has_own_health_check;
pub use end::End;
pub use limits::{Limits, Most};
pub use listing::{Listed, parse_list};
pub use mounts::{Mount, Origin, clean_path, parse_mounts};
pub use run::{Run, check_image, network::networks_of_status, variables::{can_hide, check_variable, is_inherited}};
pub use secrets::without_secrets;
pub use session::{Session, configured_user};
pub use version::{PODMAN_HEADER, lacks_containerd, path_after_ping};

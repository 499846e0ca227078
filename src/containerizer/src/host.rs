//! The machine: its resources, processes, cgroups and GPUs, systemd, and the launchers that use them.

pub(crate) mod apparmor;
pub(crate) mod cgroup_access;
pub mod cgroups;
pub(crate) mod container_layer;
pub(crate) mod daemon_mounts;
pub mod detect;
pub mod gpu;
pub(crate) mod helper;
pub mod launcher;
pub(crate) mod machine;
pub(crate) mod mount_namespace;
pub(crate) mod open_files;
pub mod process;
pub mod program;
pub mod spawn;
pub(crate) mod systemd;
pub(crate) mod users;

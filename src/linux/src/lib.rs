//! What containers need of Linux beyond POSIX: control groups.
//!
//! Answers for: the mount table ([`mounts`]); overlay file systems ([`overlay`]); where cgroups are mounted and which controllers there are, making and removing cgroups with everything
//! in them, and the files of each controller, in both versions of cgroups ([`cgroups`]).
//!
//! Also: processes ([`process`]), network tables ([`network`]), files in memory ([`memory_file`]), the local [`time`] and the features of the [`kernel`].
//!
//! Does not answer for: which values a container gets, and when (crate `containerizer`).
//!
//! Calls block for as long as the kernel takes. Nothing here keeps state: a cgroup is its directory.
//!
//! Upstream: `src/linux/cgroups.cpp`.

pub mod attributes;
pub mod cgroups;
pub mod kernel;
pub mod memory_file;
pub mod mounts;
pub mod network;
pub mod overlay;
pub mod process;
pub mod time;

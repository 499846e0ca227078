//! Control groups as directories with files. One controller, one file; a controller's type is a view on a [`Cgroup`]
//! and hides the difference between the two versions of cgroups.
//!
//! The crate `cgroups-rs` sets limits, freezes, and controls the devices of cgroups v1. Statistics, OOM events, the eBPF
//! device filter and destruction are here, because that crate reports a failed read as zero or panics.

mod attached_filters;
mod blkio;
mod cgroup;
mod cpu;
mod cpuacct;
mod cpuset;
mod destroy;
mod device_filter;
mod devices;
mod events;
mod hierarchies;
mod leaf;
mod memory;
mod net_cls;

pub use blkio::{Blkio, Counter, Device, Operation};
pub use cgroup::{Cgroup, CgroupError, Version};
pub use cpu::{Cpu, Throttling};
pub use cpuacct::{CpuTime, Cpuacct};
pub use destroy::{DestroyError, destroy};
pub use devices::{Access, Devices, Kind, Rule};
pub use events::{OomEvents, Pressure, PressureLevel};
pub use hierarchies::{DEFAULT_BASE, Hierarchies, Hierarchy, PrepareError};
pub use memory::{MemStat, Memory};
pub use net_cls::NetCls;

#[cfg(test)]
mod tests;

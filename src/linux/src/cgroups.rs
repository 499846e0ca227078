//! Control groups as directories with files. One controller, one file; a controller's type is a view on a [`Cgroup`]
//! and hides the difference between the two versions of cgroups.
//!
//! The crate `cgroups-rs` is not used: it always brings a D-Bus client along, reads what it cannot read as zero, which
//! would be reported as a container's usage, starts a thread for each memory event that is waited for, and does not
//! know the events of version 2.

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
mod memory;
mod net_cls;

pub use blkio::{Blkio, Counter, Device, Operation};
pub use cgroup::{Cgroup, CgroupError, Version};
pub use cpu::{Cpu, Throttling};
pub use cpuacct::{CpuTime, Cpuacct};
pub use destroy::{DestroyError, destroy};
pub use devices::{Access, Devices, Kind, Rule};
pub use events::{OomEvents, Pressure, PressureLevel};
pub use hierarchies::{Hierarchies, Hierarchy, PrepareError};
pub use memory::{MemStat, Memory};
pub use net_cls::NetCls;

#[cfg(test)]
mod tests;

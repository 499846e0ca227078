//! `posix/cpu` and `posix/mem`: measure a container's process tree and limit nothing.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/posix.hpp`.

use proto::mesos::ResourceStatistics;

use crate::error::Error;
use crate::ContainerId;
use crate::isolator::{Isolator, Processes};
use crate::host::process;

/// `posix/cpu`.
#[derive(Debug)]
pub struct Cpu;

/// `posix/mem`.
#[derive(Debug)]
pub struct Mem;

impl Isolator for Cpu {
    fn name(&self) -> &'static str {
        "posix/cpu"
    }

    fn nests(&self) -> bool {
        false
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn usage(&self, _: &ContainerId, pid: i32, processes: &Processes) -> Result<ResourceStatistics, Error> {
        let usage = process::usage(processes.all(), pid);
        Ok(ResourceStatistics {
            cpus_user_time_secs: usage.map(|usage| usage.user_secs),
            cpus_system_time_secs: usage.map(|usage| usage.system_secs),
            ..ResourceStatistics::default()
        })
    }
}

impl Isolator for Mem {
    fn name(&self) -> &'static str {
        "posix/mem"
    }

    fn nests(&self) -> bool {
        false
    }

    fn stands_alone(&self) -> bool {
        false
    }

    fn usage(&self, _: &ContainerId, pid: i32, processes: &Processes) -> Result<ResourceStatistics, Error> {
        let mem_rss_bytes = process::usage(processes.all(), pid).map(|usage| usage.rss_bytes);
        Ok(ResourceStatistics { mem_rss_bytes, ..ResourceStatistics::default() })
    }
}

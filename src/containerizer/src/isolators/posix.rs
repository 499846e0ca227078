//! `posix/cpu` and `posix/mem`: measure the process trees of a container and of those in it, and limit nothing.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/posix.hpp`.

use proto::mesos::ResourceStatistics;

use crate::error::Error;
use crate::ContainerId;
use crate::isolator::{Isolator, Processes};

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

    fn usage(&self, id: &ContainerId, pid: i32, processes: &Processes) -> Result<ResourceStatistics, Error> {
        let usage = processes.usage(id, pid);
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

    fn usage(&self, id: &ContainerId, pid: i32, processes: &Processes) -> Result<ResourceStatistics, Error> {
        let mem_rss_bytes = processes.usage(id, pid).map(|usage| usage.rss_bytes);
        Ok(ResourceStatistics { mem_rss_bytes, ..ResourceStatistics::default() })
    }
}

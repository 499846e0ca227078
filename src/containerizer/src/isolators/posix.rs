//! `posix/cpu` and `posix/mem`: measure the process trees of a container and of those in it, and limit nothing.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/posix.hpp`.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};

use proto::mesos::ResourceStatistics;

use crate::error::Error;
use crate::ContainerId;
use crate::host::process::Usage;
use crate::isolator::{Isolator, Processes};

/// `posix/cpu`.
#[derive(Debug, Default)]
pub struct Cpu {
    /// The last reading of each nested container. It stays after that has ended, because Prometheus
    /// takes a falling counter for a restart.
    nested: Mutex<HashMap<ContainerId, BTreeMap<i32, Usage>>>,
}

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
        let own = processes.usage_of_tree(pid);
        let running = Vec::from_iter(processes.usage_of_nested(id));
        let mut all = self.nested.lock().unwrap_or_else(PoisonError::into_inner);
        if !running.is_empty() {
            all.entry(id.clone()).or_default().extend(running);
        }

        let nested = || all.get(id).into_iter().flat_map(BTreeMap::values);
        let total = |time: fn(&Usage) -> f64| own.as_ref().map(|own| nested().chain([own]).map(time).sum());
        Ok(ResourceStatistics {
            cpus_user_time_secs: total(|usage| usage.user_secs),
            cpus_system_time_secs: total(|usage| usage.system_secs),
            ..ResourceStatistics::default()
        })
    }

    fn cleanup(&self, id: &ContainerId) -> Result<(), Error> {
        self.nested.lock().unwrap_or_else(PoisonError::into_inner).remove(id);
        Ok(())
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
        let nested: u64 = processes.usage_of_nested(id).map(|(_, usage)| usage.rss_bytes).sum();
        let mem_rss_bytes = processes.usage_of_tree(pid).map(|usage| usage.rss_bytes + nested);
        Ok(ResourceStatistics { mem_rss_bytes, ..ResourceStatistics::default() })
    }
}

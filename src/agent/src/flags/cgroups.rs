//! Control groups.

use proto::mesos::DeviceWhitelist;
use stout::Duration;
use stout::flags::JsonMessage;

stout::flags! {
    /// Control groups, and what is measured with them.
    pub struct CgroupsFlags {
        /// Directory where the cgroup hierarchies are mounted.
        cgroups_hierarchy: String = "/sys/fs/cgroup", Implemented;
        /// Name of the cgroup under which the cgroups of containers are created.
        cgroups_root: String = "mesos", Implemented;
        /// Timeout for destroying a container's cgroup.
        cgroups_destroy_timeout: Duration = Duration::from_secs(60), Implemented, since Apache(7);
        /// Enforce a container's `cpus` as a hard limit, with a CFS quota.
        cgroups_enable_cfs: bool = false, Implemented;
        /// Count swap toward a container's memory limit. On cgroups v2, containers get
        /// no swap.
        cgroups_limit_swap: bool = false, Implemented;
        /// Maximum number of processes and threads in each new Mesos container, including
        /// its executor and nested containers. Requires the isolator `cgroups/pids`.
        cgroups_pids_limit: Option<u64>, Implemented, since Own;
        /// Report the number of processes and threads in each container's statistics.
        cgroups_cpu_enable_pids_and_tids_count: bool = false, Implemented;
        /// Primary (upper 16 bits) part of the class IDs that `cgroups/net_cls` assigns,
        /// such as `0xAAAA`.
        cgroups_net_cls_primary_handle: Option<String>, Implemented;
        /// Range of the secondary (lower 16 bits) part of the class IDs that
        /// `cgroups/net_cls` assigns, such as `0xAAAA,0xBBBB`. Requires
        /// `--cgroups_net_cls_primary_handle`.
        cgroups_net_cls_secondary_handles: Option<String>, Implemented;
        /// Devices that containers may use in addition to the defaults (null, zero, full,
        /// random, urandom, tty, console, ...), as JSON or a JSON file. Example:
        ///   {"allowed_devices": [{"device": {"path": "/dev/kvm"}, "access": {"read": true}}]}
        allowed_devices: Option<JsonMessage<DeviceWhitelist>>, Implemented;
        /// Comma-separated list of cgroup controllers in which the agent process gets its
        /// own cgroup, such as `memory,cpuacct`. The word `container_exec` is not a
        /// controller: it enables `mesos task exec` in Docker containers.
        agent_subsystems: Option<String>, Implemented, deprecated "slave_subsystems", extension super::extensions::agent_subsystems;
        /// Comma-separated list of events for `cgroups/perf_event` to sample. `perf list`
        /// shows the available events.
        perf_events: Option<String>, Implemented;
        /// Interval between samples of `--perf_events`.
        perf_interval: Duration = Duration::from_secs(60), Implemented;
        /// Duration of each sample of `--perf_events`. Must be less than
        /// `--perf_interval`.
        perf_duration: Duration = Duration::from_secs(10), Implemented;
        /// Run containers that use revocable CPUs at a lower CPU priority.
        revocable_cpu_low_priority: bool = true, Implemented;
    }
}

/// clusterd's word in `--agent_subsystems`.
pub(super) const CONTAINER_EXEC: &str = "container_exec";

impl CgroupsFlags {
    fn subsystem_words(&self) -> impl Iterator<Item = &str> {
        self.agent_subsystems.iter().flat_map(|words| words.split(',')).filter(|word| !word.is_empty())
    }

    /// Whether debug sessions may run in Docker containers.
    pub fn container_exec(&self) -> bool {
        self.subsystem_words().any(|word| word.trim() == CONTAINER_EXEC)
    }

    /// The cgroup controllers in `--agent_subsystems`, separated by commas; `None` if it names none.
    pub fn agent_controllers(&self) -> Option<String> {
        let controllers: Vec<&str> = self.subsystem_words().filter(|word| word.trim() != CONTAINER_EXEC).collect();
        (!controllers.is_empty()).then(|| controllers.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meaning(words: &str) -> (bool, Option<String>) {
        let flags = CgroupsFlags { agent_subsystems: Some(words.to_owned()), ..CgroupsFlags::defaults() };
        (flags.container_exec(), flags.agent_controllers())
    }

    #[test]
    fn container_exec_is_not_a_controller() {
        assert_eq!(meaning("container_exec"), (true, None));
        assert_eq!(meaning("memory,container_exec,cpuacct"), (true, Some("memory,cpuacct".to_owned())));
        assert_eq!(meaning("memory"), (false, Some("memory".to_owned())));
    }
}

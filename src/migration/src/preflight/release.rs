//! Releases of Apache Mesos, and what each one added to the configuration.

use std::fmt;

/// A minor release: `Release(7)` is 1.7. Facts are those of its last patch release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(pub u32);

/// Names, separated by blanks, with the release that added them.
pub type Additions = &'static [(Release, &'static str)];

pub const MASTER_FLAGS: Additions = &[
    (Release(5), "require_agent_domain"),
    (Release(6), "memory_profiling"),
    (
        Release(8),
        "max_operator_event_stream_subscribers publish_per_framework_metrics",
    ),
    (
        Release(11),
        "allocator_agent_recovery_factor allocator_recovery_timeout \
         offer_constraints_re2_max_mem offer_constraints_re2_max_program_size",
    ),
];

pub const AGENT_FLAGS: Additions = &[
    (
        Release(5),
        "agent_features check_agent_port_range_only \
         container_ports_watch_interval disk_profile_adaptor image_gc_config jwt_secret_key \
         reconfiguration_policy zk_session_timeout",
    ),
    (Release(6), "memory_profiling xfs_kill_containers"),
    (
        Release(7),
        "cgroups_destroy_timeout enforce_container_ports \
         gc_non_executor_container_sandboxes network_cni_metrics",
    ),
    (
        Release(8),
        "container_ports_isolated_range host_path_volume_force_creation \
         seccomp_config_dir seccomp_profile_name volume_gid_range",
    ),
    (
        Release(9),
        "default_container_shm_size disallow_sharing_agent_ipc_namespace \
         docker_ignore_runtime docker_volume_chown",
    ),
    (
        Release(10),
        "domain_socket_location http_executor_domain_sockets",
    ),
    (Release(11), "csi_plugin_config_dir"),
];

pub const ISOLATORS: Additions = &[
    (Release(5), "network/ports volume/host_path"),
    (Release(7), "cgroups/all linux/devices"),
    (Release(8), "linux/seccomp"),
    (Release(9), "linux/nnp"),
    (Release(11), "volume/csi"),
];

impl Release {
    /// The oldest release from which a migration is supported.
    pub const OLDEST: Release = Release(4);
    /// The release that this build replaces.
    pub const CURRENT: Release = Release(11);

    /// The release of a version such as `1.7` or `1.7.3`. Versions before 1.0 count as 1.0.
    pub fn of(version: &str) -> Option<Release> {
        let version = stout::Version::parse(version).ok()?;
        match version.major {
            0 => Some(Release(0)),
            1 => Some(Release(version.minor)),
            _ => None,
        }
    }

    /// Its last patch release, if patch releases added flags.
    pub fn last_patch_with_new_flags(self) -> Option<u32> {
        match self.0 {
            4 | 5 | 7 => Some(3),
            6 => Some(2),
            _ => None,
        }
    }

    /// The release that added `name`, if that is later than this one.
    pub fn lacks(self, additions: Additions, name: &str) -> Option<Release> {
        let adds = |names: &str| names.split(' ').any(|added| added == name);
        let found = additions
            .iter()
            .find(|(release, names)| *release > self && adds(names));
        found.map(|(release, _)| *release)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "1.{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_minor_number() {
        assert!(Release::of("1.10.0") > Release::of("1.9.0"));
        assert_eq!(Release::of("1.7"), Release::of("1.7.3-rc1"));
        assert!(Release::of("0.28.2").is_some_and(|release| release < Release::OLDEST));
        assert_eq!(Release::of("latest"), None);
    }

    #[test]
    fn a_release_lacks_only_what_came_later() {
        assert_eq!(
            Release(7).lacks(ISOLATORS, "linux/seccomp"),
            Some(Release(8))
        );
        assert_eq!(Release(8).lacks(ISOLATORS, "linux/seccomp"), None);
        assert_eq!(Release(4).lacks(ISOLATORS, "cgroups/cpu"), None);
    }
}

//! What is removed from disk, and when.

use containerizer::DiskEnforcement;
use stout::Duration;
use stout::flags::FlagsError;

stout::flags! {
    /// What is removed from disk, and when.
    pub struct GarbageFlags {
        /// Maximum time to keep the sandbox of a terminated executor. Sandboxes are
        /// deleted sooner as the disk fills; see `--gc_disk_headroom`.
        gc_delay: Duration = Duration::from_weeks(1), Implemented;
        /// Fraction of the disk that garbage collection tries to keep free, from 0.0 to
        /// 1.0. The maximum age of a sandbox is `gc_delay * max(0.0, (1.0 -
        /// gc_disk_headroom - disk usage))`. Disk usage is the used fraction of the space
        /// or of the inodes, whichever is larger.
        gc_disk_headroom: f64 = 0.1, Implemented;
        /// Also garbage collect the sandboxes of nested and standalone containers.
        gc_non_executor_container_sandboxes: bool = false, Implemented, since Apache(7);
        /// Also garbage collect the sandboxes that no checkpoint names and that Apache Mesos
        /// or a release before 0.7.0 created. The agent's log lists them. They may hold the
        /// only copy of some data. `--gc_delay` counts from when the agent finds them unused.
        gc_untracked_sandboxes: bool = false, Implemented, since Own;
        /// How often the agent checks disk usage to decide which sandboxes to delete.
        disk_watch_interval: Duration = Duration::from_mins(1), Implemented;
        /// How often `disk/du`, or `disk/xfs` with `--xfs_kill_containers`, checks the disk
        /// usage of containers.
        container_disk_watch_interval: Duration = Duration::from_secs(15), Implemented;
        /// Enforce disk quotas: `disk/du` kills containers that exceed theirs, and `disk/xfs`
        /// makes their writes fail.
        enforce_container_disk_quota: bool = false, Implemented;
        /// Make `disk/du` enforce quotas at every measurement, instead of for one sandbox or
        /// volume per `--container_disk_watch_interval`. Tasks that exceed their quota only
        /// briefly are then killed more often. Writes into image volumes and into the images
        /// of nested containers then count too. Requires `--enforce_container_disk_quota`.
        fast_disk_quota_enforcement: bool = false, Implemented, since Own;
        /// Range of XFS project IDs for the isolator `disk/xfs`. Each sandbox and each
        /// persistent volume uses one until it is deleted.
        xfs_project_range: String = "[5000-10000]", Implemented, shown_when_given true;
        /// Make the isolator `disk/xfs` kill containers that exceed their disk quota.
        /// Requires `--enforce_container_disk_quota`.
        xfs_kill_containers: bool = false, Implemented, shown_when_given true, since Apache(6);
    }
}

impl GarbageFlags {
    pub(crate) fn disk_enforcement(&self) -> DiskEnforcement {
        match (self.enforce_container_disk_quota, self.fast_disk_quota_enforcement) {
            (false, _) => DiskEnforcement::Off,
            (true, false) => DiskEnforcement::InTurn,
            (true, true) => DiskEnforcement::Fast,
        }
    }

    pub(crate) fn check(&self) -> Result<(), FlagsError> {
        if self.fast_disk_quota_enforcement && !self.enforce_container_disk_quota {
            return Err(FlagsError::Invalid("--fast_disk_quota_enforcement requires --enforce_container_disk_quota".to_owned()));
        }
        if self.gc_disk_headroom < 0.0 || self.gc_disk_headroom > 1.0 {
            return Err(FlagsError::Invalid(format!(
                "Invalid value '{}' for --gc_disk_headroom. Must be between 0.0 and 1.0",
                stout::number::format_g(self.gc_disk_headroom, 6)
            )));
        }
        Ok(())
    }
}

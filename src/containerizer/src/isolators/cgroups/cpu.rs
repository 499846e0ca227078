//! `cpu`: a share of the processors for each requested one, and a hard limit where it is asked for.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/cgroups/subsystems/cpu.cpp`.

use std::time::Duration;

use linux::cgroups::{self, Cgroup};
use proto::mesos::ResourceStatistics;
use resources::Resources;

use super::subsystem::{Limits, Subsystem};
use crate::error::Error;
use crate::ContainerId;
use crate::host::cgroups::Settings;

const SHARES_PER_CPU: f64 = 1024.0;
const SHARES_PER_REVOCABLE_CPU: f64 = 10.0;
/// The kernel takes no less.
const MIN_SHARES: u64 = 2;
const PERIOD: Duration = Duration::from_millis(100);
const MIN_QUOTA: Duration = Duration::from_millis(1);

/// The controller.
#[derive(Debug)]
pub struct Cpu {
    enable_cfs: bool,
    revocable_low_priority: bool,
}

impl Cpu {
    /// With the agent's settings.
    pub fn new(settings: &Settings) -> Cpu {
        Cpu { enable_cfs: settings.enable_cfs, revocable_low_priority: settings.revocable_low_priority }
    }

    fn shares(&self, requests: &Resources, cpus: f64) -> u64 {
        let low = self.revocable_low_priority && requests.revocable().cpus().is_some();
        let each = if low { SHARES_PER_REVOCABLE_CPU } else { SHARES_PER_CPU };
        ((each * cpus) as u64).max(MIN_SHARES)
    }

    /// `None` if there is no hard limit to set, `Some(None)` if there is to be none.
    fn quota(&self, cpus: f64, limit: Option<f64>) -> Option<Option<Duration>> {
        match limit {
            None if !self.enable_cfs => None,
            Some(limit) if limit.is_infinite() => Some(None),
            limit => {
                let quota = PERIOD.as_nanos() as f64 * limit.unwrap_or(cpus);
                Some(Some(Duration::from_nanos(quota as u64).max(MIN_QUOTA)))
            }
        }
    }
}

impl Subsystem for Cpu {
    fn name(&self) -> &'static str {
        "cpu"
    }

    fn update(&self, id: &ContainerId, cgroup: &Cgroup, requests: &Resources, limits: &Limits) -> Result<(), Error> {
        let cpus = requests.cpus().ok_or_else(|| Error::system("Failed to update subsystem 'cpu': No cpus resource given"))?.value();
        let shares = self.shares(requests, cpus);
        let cpu = cgroups::Cpu(cgroup);
        cpu.set_shares(shares).map_err(|error| Error::caused("Failed to update 'cpu.shares'", &error))?;
        tracing::info!("Updated 'cpu.shares' to {shares} (cpus {cpus}) for container {}", id);
        if let Some(quota) = self.quota(cpus, limits.get("cpus").map(|limit| limit.value)) {
            cpu.set_quota(quota, PERIOD).map_err(|error| Error::caused("Failed to update 'cpu.cfs_quota_us'", &error))?;
            tracing::info!("Updated 'cpu.cfs_quota_us' to {quota:?} for container {}", id);
        }
        Ok(())
    }

    fn usage(&self, _: &ContainerId, cgroup: &Cgroup, sharers: &[Cgroup]) -> Result<ResourceStatistics, Error> {
        if !self.enable_cfs {
            return Ok(ResourceStatistics::default());
        }
        // A task that is busy alone reaches its copy of the limit first.
        let more = |most: ResourceStatistics, one: ResourceStatistics| if one.cpus_nr_throttled > most.cpus_nr_throttled { one } else { most };
        Ok(sharers.iter().filter_map(|one| throttling(one).ok()).fold(throttling(cgroup)?, more))
    }
}

/// How often the hard limit was reached.
pub fn throttling(cgroup: &Cgroup) -> Result<ResourceStatistics, Error> {
    let throttling = cgroups::Cpu(cgroup).throttling().map_err(Error::from)?;
    let count = |count: Option<u64>| count.map(|count| u32::try_from(count).unwrap_or(u32::MAX));
    Ok(ResourceStatistics {
        cpus_nr_periods: count(throttling.periods),
        cpus_nr_throttled: count(throttling.throttled),
        cpus_throttled_time_secs: throttling.time.map(|time| time.as_secs_f64()),
        ..ResourceStatistics::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cpu(enable_cfs: bool) -> Cpu {
        Cpu { enable_cfs, revocable_low_priority: true }
    }

    // upstream: CgroupsIsolatorTest.ROOT_CGROUPS_RevocableCpu
    #[test]
    fn shares_follow_requests_and_revocable_ones_count_next_to_nothing() {
        let requests = |text: &str| Resources::from_proto(&Resources::parse(text, "*").unwrap());
        assert_eq!(cpu(false).shares(&requests("cpus:1.5"), 1.5), 1536);
        assert_eq!(cpu(false).shares(&requests("cpus:0.001"), 0.001), 2);
        let mut revocable = Resources::parse("cpus:1.5", "*").unwrap();
        revocable[0].revocable = Some(proto::mesos::resource::RevocableInfo {});
        let revocable = Resources::from_proto(&revocable);
        assert_eq!(cpu(false).shares(&revocable, 1.5), 15);
        assert_eq!(Cpu { enable_cfs: false, revocable_low_priority: false }.shares(&revocable, 1.5), 1536);
    }

    // upstream: CgroupsIsolatorTest.ROOT_CGROUPS_CFS_CommandTaskInfiniteLimits
    #[test]
    fn a_hard_limit_is_set_when_the_task_or_the_operator_wants_one() {
        let millis = |millis| Some(Some(Duration::from_millis(millis)));
        assert_eq!(cpu(false).quota(0.5, None), None);
        assert_eq!(cpu(true).quota(0.5, None), millis(50));
        assert_eq!(cpu(false).quota(0.5, Some(2.0)), millis(200));
        assert_eq!(cpu(false).quota(0.5, Some(f64::INFINITY)), Some(None));
        assert_eq!(cpu(true).quota(0.001, None), millis(1));
    }
}

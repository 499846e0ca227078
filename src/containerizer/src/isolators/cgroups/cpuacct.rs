//! `cpuacct`: processor time, and the number of processes and threads where that is asked for.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/cgroups/subsystems/cpuacct.cpp`.

use linux::cgroups::{self, Cgroup, CgroupError};
use proto::mesos::ResourceStatistics;

use super::subsystem::Subsystem;

use crate::error::Error;
use crate::ContainerId;

/// The controller.
#[derive(Debug)]
pub struct Cpuacct {
    /// `--cgroups_cpu_enable_pids_and_tids_count`
    pub count_processes: bool,
}

fn measure(cgroup: &Cgroup, sharers: &[Cgroup], count_processes: bool) -> Result<ResourceStatistics, CgroupError> {
    let mut usage = ResourceStatistics::default();
    if count_processes {
        let count = |list: fn(&Cgroup) -> Result<Vec<i32>, CgroupError>| {
            // A nested container may end at any time.
            let below: usize = sharers.iter().map(|one| list(one).map_or(0, |ids| ids.len())).sum();
            list(cgroup).map(|ids| u32::try_from(ids.len() + below).ok())
        };
        usage.processes = count(Cgroup::processes)?;
        usage.threads = count(Cgroup::threads)?;
    }
    if let Some(time) = cgroups::Cpuacct(cgroup).time()? {
        usage.cpus_user_time_secs = Some(time.user_secs);
        usage.cpus_system_time_secs = Some(time.system_secs);
    }
    Ok(usage)
}

impl Subsystem for Cpuacct {
    fn name(&self) -> &'static str {
        "cpuacct"
    }

    fn usage(&self, _: &ContainerId, cgroup: &Cgroup, sharers: &[Cgroup]) -> Result<ResourceStatistics, Error> {
        measure(cgroup, sharers, self.count_processes).map_err(Error::from)
    }
}

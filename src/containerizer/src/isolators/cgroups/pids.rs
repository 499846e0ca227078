//! `pids`: limits the number of processes and threads in a container.

use linux::cgroups::Cgroup;
use proto::mesos::slave::ContainerConfig;

use super::subsystem::Subsystem;
use crate::ContainerId;
use crate::error::Error;

/// The controller. A container keeps the limit that it was launched with.
#[derive(Debug)]
pub struct Pids {
    pub limit: Option<u64>,
}

impl Subsystem for Pids {
    fn name(&self) -> &'static str {
        "pids"
    }

    fn prepare(&self, _: &ContainerId, cgroup: &Cgroup, _: &ContainerConfig) -> Result<(), Error> {
        let Some(limit) = self.limit else {
            return Ok(());
        };
        cgroup
            .write("pids.max", &limit.to_string())
            .map_err(|error| Error::caused("Failed to set 'pids.max'", &error))
    }
}

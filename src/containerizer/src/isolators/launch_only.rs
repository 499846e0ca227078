//! `posix/rlimits` and `linux/nnp`: only tell the helper process what to do before the command starts.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/{posix/rlimits,linux/nnp}.cpp`.

use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};

use crate::error::Error;
use crate::ContainerId;
use crate::isolator::Isolator;

/// `posix/rlimits`: the limits that `ContainerInfo.rlimit_info` asks for.
#[derive(Debug)]
pub struct ResourceLimits;

/// `linux/nnp`: nothing in the container can gain privileges.
#[derive(Debug)]
pub struct NoNewPrivileges;

impl Isolator for ResourceLimits {
    fn name(&self) -> &'static str {
        "posix/rlimits"
    }

    fn prepare(&self, _: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let rlimits = config.container_info.as_ref().and_then(|info| info.rlimit_info.clone());
        Ok(ContainerLaunchInfo { rlimits, ..ContainerLaunchInfo::default() })
    }
}

impl Isolator for NoNewPrivileges {
    fn name(&self) -> &'static str {
        "linux/nnp"
    }

    fn prepare(&self, _: &ContainerId, _: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        Ok(ContainerLaunchInfo { no_new_privileges: Some(true), ..ContainerLaunchInfo::default() })
    }
}

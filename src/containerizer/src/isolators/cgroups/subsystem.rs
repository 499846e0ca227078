//! What the isolator asks of each controller.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/cgroups/subsystem.hpp`.

use std::collections::BTreeMap;
use std::fmt::Debug;

use linux::cgroups::Cgroup;
use proto::mesos::slave::{ContainerConfig, ContainerLimitation};
use proto::mesos::{ContainerStatus, ResourceStatistics, value};
use resources::Resources;

use super::{blkio, cpu, cpuacct, devices, memory, net_cls, perf_event, pids};
use crate::error::Error;
use crate::ContainerId;
use crate::host::cgroups::Settings;
use crate::isolator::Limited;

/// Hard limits by resource.
pub type Limits = BTreeMap<String, value::Scalar>;

/// One controller, as the containers' cgroups use it.
pub trait Subsystem: Debug + Send + Sync {
    /// The kernel's name of the controller.
    fn name(&self) -> &'static str;

    /// The container was there before the agent.
    fn recover(&self, _id: &ContainerId, _cgroup: &Cgroup) -> Result<(), Error> {
        Ok(())
    }

    /// The cgroup was just made.
    fn prepare(&self, _id: &ContainerId, _cgroup: &Cgroup, _config: &ContainerConfig) -> Result<(), Error> {
        Ok(())
    }

    /// The container's first process is about to get into the cgroup.
    fn isolate(&self, _id: &ContainerId, _cgroup: &Cgroup, _pid: i32) -> Result<(), Error> {
        Ok(())
    }

    /// Completes when the container went beyond a limit; `None` if there is none that matters.
    fn watch(&self, _id: &ContainerId) -> Option<Limited> {
        None
    }

    /// See [`crate::isolator::Isolator::exceeded`].
    fn exceeded(&self, _id: &ContainerId) -> Option<ContainerLimitation> {
        None
    }

    /// See [`crate::isolator::Isolator::exceeded_unwatched`].
    fn exceeded_unwatched(&self, _id: &ContainerId) -> Option<ContainerLimitation> {
        None
    }

    /// Sets limits.
    fn update(&self, _id: &ContainerId, _cgroup: &Cgroup, _requests: &Resources, _limits: &Limits) -> Result<(), Error> {
        Ok(())
    }

    /// The fields that this controller knows. See [`super::sharing::sharers`].
    fn usage(&self, _id: &ContainerId, _cgroup: &Cgroup, _sharers: &[Cgroup]) -> Result<ResourceStatistics, Error> {
        Ok(ResourceStatistics::default())
    }

    /// What the controller adds to a container's status.
    fn status(&self, _id: &ContainerId) -> Option<ContainerStatus> {
        None
    }

    /// The cgroup is about to be removed.
    fn cleanup(&self, _id: &ContainerId) {}
}

/// A controller for which containers only get a cgroup; what to do with it is the operator's business.
#[derive(Debug)]
struct Plain(&'static str);

impl Subsystem for Plain {
    fn name(&self) -> &'static str {
        self.0
    }
}

fn failed(controller: &str, error: &str) -> String {
    format!("Failed to create subsystem '{controller}': {error}")
}

/// What [`create`] would refuse on any machine.
pub fn check_flags(controller: &str, settings: &Settings) -> Result<(), String> {
    let checked = match controller {
        "net_cls" => net_cls::NetCls::new(settings).map(drop),
        "perf_event" => settings.perf.iter().try_for_each(perf_event::check_times),
        _ => Ok(()),
    };
    checked.map_err(|error| failed(controller, &error))
}

/// What [`create`] would refuse on this machine. Runs no program.
pub fn check_machine(controller: &str, settings: &Settings) -> Result<(), String> {
    match controller {
        "devices" => devices::Devices::new(settings).map(drop).map_err(|error| failed(controller, &error)),
        _ => check_flags(controller, settings),
    }
}

/// Makes one, and checks that the kernel can do what it needs; `root` is the cgroup of all containers.
pub fn create(controller: &'static str, settings: &Settings, root: &Cgroup) -> Result<Box<dyn Subsystem>, String> {
    Ok(match controller {
        "blkio" => Box::new(blkio::Blkio),
        "cpu" => Box::new(cpu::Cpu::new(settings)),
        "cpuacct" => Box::new(cpuacct::Cpuacct { count_processes: settings.count_processes }),
        "devices" => Box::new(devices::Devices::new(settings)?),
        "memory" => Box::new(memory::Memory::new(settings, root)?),
        "net_cls" => Box::new(net_cls::NetCls::new(settings)?),
        "perf_event" => Box::new(perf_event::PerfEvent::new(settings)?),
        "pids" => Box::new(pids::Pids { limit: settings.pids_limit }),
        other => Box::new(Plain(other)),
    })
}

//! `linux/capabilities`: which privileges of root a container has, and which it can get.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/linux/capabilities.cpp`.

use std::collections::BTreeSet;

use proto::mesos::capability_info::Capability;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};
use proto::mesos::{CapabilityInfo, CommandInfo};

use crate::error::Error;
use crate::isolator::Isolator;
use crate::{ContainerId, Privileges};

/// `linux/capabilities`.
#[derive(Debug)]
pub struct LinuxCapabilities {
    effective: Option<CapabilityInfo>,
    bounding: Option<CapabilityInfo>,
}

/// In the order of the kernel.
fn set(info: &CapabilityInfo) -> BTreeSet<i32> {
    info.capabilities.iter().copied().collect()
}

fn shown(info: &CapabilityInfo) -> String {
    let name = |number| Capability::try_from(number).map_or("UNKNOWN", |one| one.as_str_name());
    let names: Vec<&str> = set(info).into_iter().map(name).collect();
    format!("{{ {} }}", names.join(", "))
}

fn allow(what: &str, wanted: &CapabilityInfo, allowed: &CapabilityInfo) -> Result<(), Error> {
    if set(wanted).is_subset(&set(allowed)) {
        return Ok(());
    }
    Err(Error::refused(format!("{what} capabilities '{}', but only '{}' are allowed", shown(wanted), shown(allowed))))
}

impl LinuxCapabilities {
    /// With what `--effective_capabilities` and `--bounding_capabilities` say.
    pub fn new(privileges: &Privileges) -> Result<LinuxCapabilities, String> {
        let Privileges { effective, bounding, .. } = privileges.clone();
        if let (Some(effective), Some(bounding)) = (&effective, &bounding)
            && !set(effective).is_subset(&set(bounding))
        {
            return Err("Allowed capabilities are not a subset of the bounding capabilites".to_owned());
        }
        Ok(LinuxCapabilities { effective, bounding })
    }

    /// What a container begins with, and the most that it can get; `None` if nobody says anything.
    #[allow(deprecated, reason = "frameworks still send `capability_info`")]
    fn of(&self, config: &ContainerConfig) -> Result<Option<(Option<CapabilityInfo>, CapabilityInfo)>, Error> {
        let linux = config.container_info.as_ref().and_then(|info| info.linux_info.clone()).unwrap_or_default();
        if linux.capability_info.is_some() && linux.effective_capabilities.is_some() {
            return Err(Error::refused("Only one of 'capability_info' or 'effective_capabilities' is allowed"));
        }
        let effective = linux.effective_capabilities.or(linux.capability_info).or_else(|| self.effective.clone());
        if let (Some(wanted), Some(allowed)) = (&linux.bounding_capabilities, &self.bounding) {
            allow("Bounding", wanted, allowed)?;
        }
        let bounding = linux.bounding_capabilities.or_else(|| self.bounding.clone()).or_else(|| effective.clone());
        if let (Some(wanted), Some(allowed)) = (&effective, &bounding) {
            allow("Requested", wanted, allowed)?;
        }
        Ok(bounding.map(|bounding| (effective, bounding)))
    }
}

impl Isolator for LinuxCapabilities {
    fn name(&self) -> &'static str {
        "linux/capabilities"
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let Some((effective, bounding)) = self.of(config)? else { return Ok(ContainerLaunchInfo::default()) };
        for number in set(&bounding).into_iter().filter(|number| Capability::try_from(*number).is_err()) {
            tracing::warn!("Ignoring the capability {number} of container {id}: the API has no such number");
        }
        if config.task_info.is_none() || config.rootfs.is_none() {
            let (effective_capabilities, bounding_capabilities) = (effective, Some(bounding));
            return Ok(ContainerLaunchInfo { effective_capabilities, bounding_capabilities, ..Default::default() });
        }
        // The executor needs all of them to change into the image; it hands them on to the task.
        let mut arguments = vec![format!("--bounding_capabilities={}", proto::json::to_string(&bounding))];
        arguments.extend(effective.map(|info| format!("--effective_capabilities={}", proto::json::to_string(&info))));
        let command = Some(CommandInfo { arguments, ..CommandInfo::default() });
        Ok(ContainerLaunchInfo { command, ..ContainerLaunchInfo::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::{ContainerInfo, LinuxInfo};

    fn info(capabilities: &[Capability]) -> Option<CapabilityInfo> {
        Some(CapabilityInfo { capabilities: capabilities.iter().map(|one| *one as i32).collect() })
    }

    fn asked(agent: [&[Capability]; 2], task: [&[Capability]; 2]) -> Result<ContainerLaunchInfo, String> {
        let some = |set: &[Capability]| info(set).filter(|info| !info.capabilities.is_empty());
        let isolator = LinuxCapabilities { effective: some(agent[0]), bounding: some(agent[1]) };
        let [effective_capabilities, bounding_capabilities] = task.map(some);
        let linux_info = Some(LinuxInfo { effective_capabilities, bounding_capabilities, ..LinuxInfo::default() });
        let container_info = Some(ContainerInfo { linux_info, ..ContainerInfo::default() });
        isolator.prepare(&ContainerId::top_level("a"), &ContainerConfig { container_info, ..Default::default() }).map_err(String::from)
    }

    // upstream: LinuxCapabilitiesIsolatorTest.ROOT_Ping
    #[test]
    fn a_task_gets_what_it_asks_for_within_what_the_agent_allows() {
        use Capability::{Chown, Kill, NetRaw};
        assert_eq!(asked([&[], &[]], [&[], &[]]), Ok(ContainerLaunchInfo::default()));
        let launch = asked([&[Kill], &[]], [&[], &[]]).unwrap();
        assert_eq!((launch.effective_capabilities, launch.bounding_capabilities), (info(&[Kill]), info(&[Kill])));
        let launch = asked([&[], &[Kill, Chown]], [&[Kill], &[]]).unwrap();
        assert_eq!((launch.effective_capabilities, launch.bounding_capabilities), (info(&[Kill]), info(&[Kill, Chown])));
        assert_eq!(
            asked([&[], &[Kill, Chown]], [&[NetRaw, Kill], &[]]).unwrap_err(),
            "Requested capabilities '{ KILL, NET_RAW }', but only '{ CHOWN, KILL }' are allowed"
        );
        assert_eq!(
            asked([&[], &[Kill]], [&[], &[Chown]]).unwrap_err(),
            "Bounding capabilities '{ CHOWN }', but only '{ KILL }' are allowed"
        );
    }
}

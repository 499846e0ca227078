//! `linux/capabilities`: which privileges of root a container has, and which it can get.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/linux/capabilities.cpp`.

use std::collections::BTreeSet;

use launch::capability;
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
    /// The newer capabilities that this kernel does not have.
    lacking: BTreeSet<i32>,
}

/// In the order of the kernel.
fn set(info: &CapabilityInfo) -> BTreeSet<i32> {
    info.capabilities.iter().copied().collect()
}

fn shown(info: &CapabilityInfo) -> String {
    let names: Vec<&str> = set(info).into_iter().map(capability::name).collect();
    format!("{{ {} }}", names.join(", "))
}

fn is_within(wanted: &CapabilityInfo, allowed: &CapabilityInfo) -> bool {
    let mut allowed = set(allowed);
    if capability::means_all(&allowed) {
        allowed.extend(capability::NEWER);
    }
    set(wanted).is_subset(&allowed)
}

/// A list that means all must not get those newer capabilities that `allowed` leaves out.
fn bounded(wanted: CapabilityInfo, allowed: Option<&CapabilityInfo>) -> CapabilityInfo {
    let exact = allowed.filter(|allowed| capability::means_all(&set(&wanted)) && !capability::means_all(&set(allowed)));
    exact.cloned().unwrap_or(wanted)
}

fn allow(what: &str, wanted: &CapabilityInfo, allowed: &CapabilityInfo) -> Result<(), Error> {
    if is_within(wanted, allowed) {
        return Ok(());
    }
    Err(Error::refused(format!("{what} capabilities '{}', but only '{}' are allowed", shown(wanted), shown(allowed))))
}

impl LinuxCapabilities {
    /// With what `--effective_capabilities` and `--bounding_capabilities` say.
    pub fn new(privileges: &Privileges) -> Result<LinuxCapabilities, String> {
        let Privileges { effective, bounding, .. } = privileges.clone();
        if let (Some(effective), Some(bounding)) = (&effective, &bounding)
            && !is_within(effective, bounding)
        {
            return Err("Allowed capabilities are not a subset of the bounding capabilites".to_owned());
        }
        let isolator = LinuxCapabilities { effective, bounding, lacking: capability::lacking_in_kernel() };
        // Agents with different kernels often have the same flags.
        if let Err(error) = isolator.check_kernel(isolator.effective.as_ref()) {
            tracing::warn!("Flag 'effective_capabilities': {error}. Tasks run without it");
        }
        Ok(isolator)
    }

    fn check_kernel(&self, wanted: Option<&CapabilityInfo>) -> Result<(), Error> {
        let Some(number) = wanted.and_then(|wanted| self.lacking.intersection(&set(wanted)).next().copied()) else { return Ok(()) };
        let (name, release) = (capability::name(number), if number == *capability::NEWER.end() { "5.9" } else { "5.8" });
        Err(Error::refused(format!("This kernel lacks the capability {name} of Linux {release}: older kernels require SYS_ADMIN in its place")))
    }

    /// What a container begins with, and the most that it can get; `None` if nobody says anything.
    #[allow(deprecated, reason = "frameworks still send `capability_info`")]
    fn of(&self, config: &ContainerConfig) -> Result<Option<(Option<CapabilityInfo>, CapabilityInfo)>, Error> {
        let linux = config.container_info.as_ref().and_then(|info| info.linux_info.clone()).unwrap_or_default();
        if linux.capability_info.is_some() && linux.effective_capabilities.is_some() {
            return Err(Error::refused("Only one of 'capability_info' or 'effective_capabilities' is allowed"));
        }
        let effective = linux.effective_capabilities.or(linux.capability_info);
        self.check_kernel(effective.as_ref())?;
        let effective = effective.or_else(|| self.effective.clone());
        if let (Some(wanted), Some(allowed)) = (&linux.bounding_capabilities, &self.bounding) {
            allow("Bounding", wanted, allowed)?;
        }
        let bounding = linux.bounding_capabilities.map(|wanted| bounded(wanted, self.bounding.as_ref()));
        let bounding = bounding.or_else(|| self.bounding.clone()).or_else(|| effective.clone());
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

    fn prepare(&self, _: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let Some((effective, bounding)) = self.of(config)? else { return Ok(ContainerLaunchInfo::default()) };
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
    use proto::mesos::capability_info::Capability;
    use proto::mesos::{ContainerInfo, LinuxInfo};

    fn info(capabilities: &[Capability]) -> Option<CapabilityInfo> {
        Some(CapabilityInfo { capabilities: capabilities.iter().map(|one| *one as i32).collect() })
    }

    fn asked(agent: [&[Capability]; 2], task: [&[Capability]; 2]) -> Result<ContainerLaunchInfo, String> {
        let some = |set: &[Capability]| info(set).filter(|info| !info.capabilities.is_empty());
        let isolator = LinuxCapabilities { effective: some(agent[0]), bounding: some(agent[1]), lacking: BTreeSet::new() };
        let [effective_capabilities, bounding_capabilities] = task.map(some);
        let linux_info = Some(LinuxInfo { effective_capabilities, bounding_capabilities, ..LinuxInfo::default() });
        let container_info = Some(ContainerInfo { linux_info, ..ContainerInfo::default() });
        isolator.prepare(&ContainerId::top_level("a"), &ContainerConfig { container_info, ..Default::default() }).map_err(String::from)
    }

    /// The bounding set of a task with these effective and bounding capabilities.
    fn granted(allowed: &[i32], lacking: &[i32], task: [&[i32]; 2]) -> Result<Vec<i32>, String> {
        let some = |numbers: &[i32]| (!numbers.is_empty()).then(|| CapabilityInfo { capabilities: numbers.to_vec() });
        let isolator = LinuxCapabilities { effective: None, bounding: some(allowed), lacking: lacking.iter().copied().collect() };
        let [effective_capabilities, bounding_capabilities] = task.map(some);
        let linux_info = Some(LinuxInfo { effective_capabilities, bounding_capabilities, ..LinuxInfo::default() });
        let container_info = Some(ContainerInfo { linux_info, ..ContainerInfo::default() });
        let found = isolator.of(&ContainerConfig { container_info, ..Default::default() }).map_err(String::from)?;
        Ok(found.unwrap().1.capabilities)
    }

    #[test]
    fn the_newer_capabilities_are_subject_to_the_agents_bounding_set() {
        let classic: Vec<i32> = capability::CLASSIC.collect();
        let with_bpf = [classic.as_slice(), &[1039]].concat();
        assert_eq!(granted(&[], &[], [&[1039], &[]]).unwrap(), [1039]);
        assert_eq!(granted(&[1039], &[], [&[1038], &[]]).unwrap_err(), "Requested capabilities '{ PERFMON }', but only '{ BPF }' are allowed");
        assert_eq!(granted(&classic, &[], [&[1040], &[1040]]).unwrap(), [1040]);
        assert_eq!(granted(&with_bpf, &[], [&[], &classic]).unwrap(), with_bpf);
        assert!(granted(&with_bpf, &[], [&[1038], &classic]).is_err());
    }

    #[test]
    fn a_capability_that_the_kernel_lacks_fails_only_the_task_that_needs_it() {
        let error = granted(&[], &[1040], [&[1039, 1040], &[]]).unwrap_err();
        assert!(error.starts_with("This kernel lacks the capability CHECKPOINT_RESTORE of Linux 5.9"), "{error}");
        assert!(granted(&[1039, 1040], &[1040], [&[1039], &[1039, 1040]]).is_ok());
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

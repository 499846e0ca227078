//! The capabilities that a container's command begins with, and those that it can ever have.
//!
//! A command that runs as another user than root keeps them by way of the ambient set.
//!
//! Upstream: `calculateCapabilities` in `src/slave/containerizer/mesos/launch.cpp`, `src/linux/capabilities.cpp`.

use caps::errors::CapsError;
use caps::{CapSet, Capability, CapsHashSet};
use proto::mesos::CapabilityInfo;
use proto::mesos::slave::ContainerLaunchInfo;

use super::Failure;
use crate::capability;

/// How many capabilities the schema has names for.
const NAMED: u8 = 38;

/// What a launch says about capabilities.
#[derive(Debug)]
pub struct Capabilities {
    /// What the command begins with; `None` leaves it to the kernel.
    effective: Option<CapsHashSet>,
    /// The most that it can get.
    bounding: CapsHashSet,
}

fn failed(what: &str) -> impl Fn(CapsError) -> Failure {
    move |error| Failure(format!("{what}: {error}"))
}

fn set(info: &CapabilityInfo) -> Result<CapsHashSet, Failure> {
    let one = |number: &i32| {
        let name = format!("CAP_{}", capability::name(*number));
        name.parse().map_err(|_| Failure(format!("Unknown capability '{name}'")))
    };
    let mut set: CapsHashSet = info.capabilities.iter().map(one).collect::<Result<_, _>>()?;
    // Who is given all that have a name is meant to have all.
    if capability::means_all(&info.capabilities.iter().copied().collect()) {
        set.extend(Capabilities::bounding(None)?.into_iter().filter(|one| one.index() >= NAMED));
    }
    // Such as `CAP_AUDIT_READ` before Linux 3.16.
    let known = caps::runtime::thread_all_supported();
    set.retain(|one| known.contains(one));
    Ok(set)
}

impl Capabilities {
    /// `None` if `info` does not mention any.
    pub fn of(info: &ContainerLaunchInfo) -> Result<Option<Capabilities>, Failure> {
        let mut effective = info.effective_capabilities.as_ref().map(set).transpose()?;
        let bounding = info.bounding_capabilities.as_ref().map(set).transpose()?;
        // A list that means all does not reach beyond the bounding set.
        if let (Some(effective), Some(bounding)) = (&mut effective, &bounding) {
            effective.retain(|one| one.index() < NAMED || bounding.contains(one));
        }
        let bounding = bounding.or_else(|| effective.clone());
        Ok(bounding.map(|bounding| Capabilities { effective, bounding }))
    }

    /// The most that this process, or the command with `own` capabilities, can get.
    pub fn bounding(own: Option<&Capabilities>) -> Result<CapsHashSet, Failure> {
        match own {
            Some(own) => Ok(own.bounding.clone()),
            None => caps::read(None, CapSet::Bounding)
                .map_err(failed("Failed to get capabilities for the current process")),
        }
    }

    /// Lets this process change its user and still have what [`Capabilities::assume`] gives away.
    pub fn keep() -> Result<(), Failure> {
        let what = "Failed to set process control for keeping capabilities on potential uid change";
        caps::securebits::set_keepcaps(true).map_err(failed(what))
    }

    /// Gives up all others, for good.
    pub fn assume(&self) -> Result<(), Failure> {
        caps::raise(None, CapSet::Effective, Capability::CAP_SETPCAP)
            .map_err(failed("Failed to add SETPCAP to the effective set"))?;
        self.set().map_err(failed("Failed to set process capabilities"))
    }

    fn set(&self) -> Result<(), CapsError> {
        for given_up in caps::read(None, CapSet::Bounding)?.difference(&self.bounding) {
            caps::drop(None, CapSet::Bounding, *given_up)?;
        }
        caps::set(None, CapSet::Inheritable, &self.bounding)?;
        if let Some(effective) = &self.effective {
            caps::set(None, CapSet::Effective, effective)?;
            caps::set(None, CapSet::Permitted, effective)?;
            if linux::kernel::has_ambient_capabilities() {
                caps::set(None, CapSet::Ambient, effective)?;
            } else if !effective.is_empty() && !nix::unistd::geteuid().is_root() {
                errln!("Mesos: This kernel lacks ambient capabilities, so only programs with file capabilities get the effective capabilities");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::capability_info::Capability as Named;

    #[test]
    fn a_newer_capability_comes_alone_and_within_the_bounding_set() {
        let classic = CapabilityInfo { capabilities: capability::CLASSIC.collect() };
        let with_bpf = CapabilityInfo { capabilities: capability::CLASSIC.chain([1039]).collect() };
        let launch = ContainerLaunchInfo { effective_capabilities: Some(classic), bounding_capabilities: Some(with_bpf), ..Default::default() };
        let Capabilities { effective, bounding } = Capabilities::of(&launch).unwrap().unwrap();
        assert_eq!(bounding.contains(&Capability::CAP_BPF), !capability::lacking_in_kernel().contains(&1039));
        assert!(!bounding.contains(&Capability::CAP_PERFMON) && effective.unwrap().is_subset(&bounding));
    }

    #[test]
    fn every_capability_that_mesos_names_is_one_of_the_kernel() {
        let all = (0..2000).filter_map(|number| Named::try_from(number).ok()).filter(|one| *one != Named::Unknown);
        let info = CapabilityInfo { capabilities: all.map(|one| one as i32).collect() };
        assert_eq!(set(&info).unwrap().iter().filter(|one| one.index() < NAMED).count(), 38);
        assert!(set(&info).unwrap().is_superset(&Capabilities::bounding(None).unwrap()), "the newer ones come with all");
        assert_eq!(set(&CapabilityInfo { capabilities: info.capabilities[1..].to_vec() }).unwrap().len(), 37);
        let unknown = CapabilityInfo { capabilities: vec![Named::Unknown as i32] };
        assert_eq!(set(&unknown).unwrap_err().0, "Unknown capability 'CAP_UNKNOWN'");
    }

    #[test]
    fn what_a_command_begins_with_is_also_the_most_that_it_gets_unless_more_is_said() {
        let info = |capability: Named| Some(CapabilityInfo { capabilities: vec![capability as i32] });
        let mut launch = ContainerLaunchInfo { effective_capabilities: info(Named::Kill), ..Default::default() };
        assert_eq!(Capabilities::of(&launch).unwrap().unwrap().bounding, CapsHashSet::from([Capability::CAP_KILL]));
        launch.bounding_capabilities = info(Named::Chown);
        assert_eq!(Capabilities::of(&launch).unwrap().unwrap().bounding, CapsHashSet::from([Capability::CAP_CHOWN]));
        assert!(Capabilities::of(&ContainerLaunchInfo::default()).unwrap().is_none());
    }
}

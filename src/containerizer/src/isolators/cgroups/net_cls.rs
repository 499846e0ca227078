//! `net_cls`: a handle for the packets of each container, if the operator gave a range of them.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/cgroups/subsystems/net_cls.cpp`.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};

use linux::cgroups::{self, Cgroup};
use proto::mesos::slave::ContainerConfig;
use proto::mesos::{CgroupInfo, ContainerStatus, cgroup_info};

use super::subsystem::Subsystem;
use crate::error::Error;
use crate::ContainerId;
use crate::host::cgroups::Settings;

/// The handles that may be given out.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Handles {
    primary: u16,
    secondary: RangeInclusive<u16>,
}

/// The controller.
#[derive(Debug)]
pub struct NetCls {
    /// Without them the operator marks packets.
    handles: Option<Handles>,
    given: Mutex<HashMap<ContainerId, u32>>,
}

fn handles(settings: &Settings) -> Result<Option<Handles>, String> {
    let Some(text) = &settings.net_cls_primary else { return Ok(None) };
    let primary = stout::number::numify(text).map_err(|_| {
        format!("Failed to parse the primary handle '{text}' set in flag --cgroups_net_cls_primary_handle")
    })?;
    let Some(text) = &settings.net_cls_secondary else { return Ok(Some(Handles { primary, secondary: 1..=u16::MAX })) };
    let failed = |what: &str| {
        format!("Failed to parse the {what}range of secondary handles '{text}' set in flag \
                 --cgroups_net_cls_secondary_handles")
    };
    let bounds: Vec<&str> = stout::strings::tokenize(text, ",");
    let [lower, upper] = bounds.as_slice() else { return Err(failed("")) };
    let lower: u16 = stout::number::numify(lower).map_err(|_| failed("lower bound of "))?;
    if lower == 0 {
        return Err("The secondary handle has to be a non-zero value.".to_owned());
    }
    let upper: u16 = stout::number::numify(upper).map_err(|_| failed("upper bound of "))?;
    if lower > upper {
        return Err(format!(
            "Secondary handle range specified '{text}', in flag --cgroups_net_cls_secondary_handles, is an empty set"
        ));
    }
    Ok(Some(Handles { primary, secondary: lower..=upper }))
}

impl NetCls {
    /// Reads the range.
    pub fn new(settings: &Settings) -> Result<NetCls, String> {
        Ok(NetCls { handles: handles(settings)?, given: Mutex::default() })
    }

    fn given(&self) -> MutexGuard<'_, HashMap<ContainerId, u32>> {
        self.given.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The smallest free handle.
    fn give(&self, id: &ContainerId) -> Result<(), Error> {
        let Some(Handles { primary, secondary }) = self.handles.clone() else { return Ok(()) };
        let mut given = self.given();
        let handle = |secondary: u16| u32::from(primary) << 16 | u32::from(secondary);
        let free = secondary.map(handle).find(|handle| !given.values().any(|taken| taken == handle));
        let free = free.ok_or_else(|| {
            Error::system(format!("Failed to allocate a net_cls handle: No free handles remaining for primary handle {primary:#x}"))
        })?;
        given.insert(id.clone(), free);
        Ok(())
    }
}

impl Subsystem for NetCls {
    fn name(&self) -> &'static str {
        "net_cls"
    }

    fn recover(&self, id: &ContainerId, cgroup: &Cgroup) -> Result<(), Error> {
        if self.handles.is_some() {
            let handle = cgroups::NetCls(cgroup).class_id();
            let handle = handle.map_err(|error| Error::wrap("Failed to recover the net_cls handle", error))?;
            if handle != 0 {
                self.given().insert(id.clone(), handle);
            }
        }
        Ok(())
    }

    fn prepare(&self, id: &ContainerId, _: &Cgroup, _: &ContainerConfig) -> Result<(), Error> {
        self.give(id)
    }

    fn isolate(&self, id: &ContainerId, cgroup: &Cgroup, _: i32) -> Result<(), Error> {
        let Some(handle) = self.given().get(id).copied() else { return Ok(()) };
        cgroups::NetCls(cgroup)
            .set_class_id(handle)
            .map_err(|error| Error::wrap("Failed to assign a net_cls handle to the cgroup", error))
    }

    fn status(&self, id: &ContainerId) -> Option<ContainerStatus> {
        let classid = Some(*self.given().get(id)?);
        let cgroup_info = Some(CgroupInfo { net_cls: Some(cgroup_info::NetCls { classid }) });
        Some(ContainerStatus { cgroup_info, ..ContainerStatus::default() })
    }

    fn cleanup(&self, id: &ContainerId) {
        self.given().remove(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subsystem(primary: &str, secondary: Option<&str>) -> Result<NetCls, String> {
        let secondary = secondary.map(str::to_owned);
        NetCls::new(&Settings { net_cls_primary: Some(primary.to_owned()), net_cls_secondary: secondary, ..Default::default() })
    }

    // upstream: NetClsHandleManagerTest.AllocateFreeHandles
    #[test]
    fn each_container_gets_a_handle_and_gives_it_back() {
        let subsystem = subsystem("0x0012", Some("0x0002,0x0003")).unwrap();
        let id = |value: &str| ContainerId::top_level(value);
        subsystem.give(&id("a")).unwrap();
        subsystem.give(&id("b")).unwrap();
        let given = subsystem.given().clone();
        assert_eq!((given[&id("a")], given[&id("b")]), (0x0012_0002, 0x0012_0003));
        let error = subsystem.give(&id("c")).unwrap_err();
        assert!(error.to_string().ends_with("No free handles remaining for primary handle 0x12"), "{error}");
        subsystem.cleanup(&id("a"));
        subsystem.give(&id("c")).unwrap();
        assert_eq!(subsystem.given()[&id("c")], 0x0012_0002);
    }

    // upstream: NetClsHandleManagerTest.SecondaryHandleRange
    #[test]
    fn a_range_that_makes_no_sense_is_refused() {
        for (primary, secondary) in [("x", None), ("1", Some("1")), ("1", Some("0,1")), ("1", Some("3,2")), ("1", Some("1,x"))] {
            assert!(subsystem(primary, secondary).is_err(), "{primary} {secondary:?}");
        }
        assert_eq!(subsystem("1", None).unwrap().handles.unwrap().secondary, 1..=u16::MAX);
    }
}

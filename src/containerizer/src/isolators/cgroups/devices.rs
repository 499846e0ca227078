//! `devices`: containers may use a short list of devices, and those that the operator adds.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/cgroups/subsystems/devices.cpp`.

use std::os::unix::fs::{FileTypeExt, MetadataExt};

use linux::cgroups::{self, Access, Cgroup, Kind, Rule};
use proto::mesos::slave::ContainerConfig;
use proto::mesos::DeviceAccess;

use super::subsystem::Subsystem;
use crate::error::Error;
use crate::ContainerId;
use crate::host::cgroups::Settings;

/// What every container may use. Numbers: `Documentation/admin-guide/devices.txt` of the kernel.
const USUAL: [&str; 14] = [
    "c *:* m",      // making files for devices
    "b *:* m",
    "c 5:1 rwm",    // console
    "c 4:0 rwm",    // tty0
    "c 4:1 rwm",    // tty1
    "c 136:* rwm",  // pts/*
    "c 5:2 rwm",    // ptmx
    "c 10:200 rwm", // net/tun
    "c 1:3 rwm",    // null
    "c 1:5 rwm",    // zero
    "c 1:7 rwm",    // full
    "c 5:0 rwm",    // tty
    "c 1:9 rwm",    // urandom
    "c 1:8 rwm",    // random
];

/// The controller.
#[derive(Debug)]
pub struct Devices {
    pub allowed: Vec<Rule>,
}

fn rule(allowed: &DeviceAccess) -> Result<Rule, String> {
    let path = allowed.device.path.as_deref().ok_or("Whitelisted device has no device path provided")?;
    let access =
        Access { read: allowed.access.read(), write: allowed.access.write(), mknod: allowed.access.mknod() };
    if access == Access::default() {
        return Err(format!("Could not whitelist device '{path}' without any access privileges"));
    }
    let device = std::fs::metadata(path)
        .map_err(|error| format!("Failed to obtain device ID for '{path}': {}", stout::strerror(&error)))?;
    let kind = match device.file_type() {
        kind if kind.is_block_device() => Kind::Block,
        kind if kind.is_char_device() => Kind::Char,
        _ => return Err(format!("Failed to determine device type for '{path}'")),
    };
    let number = device.rdev();
    let (major, minor) = (u64::from(libc::major(number)), u64::from(libc::minor(number)));
    Ok(Rule { kind, major: Some(major), minor: Some(minor), access })
}

impl Devices {
    /// Looks up the devices that the operator adds.
    pub fn new(settings: &Settings) -> Result<Devices, String> {
        let usual = USUAL.iter().map(|text| text.parse::<Rule>().map_err(|error| error.to_string()));
        let more = settings.allowed_devices.iter().flat_map(|list| &list.allowed_devices).map(rule);
        Ok(Devices { allowed: usual.chain(more).collect::<Result<_, _>>()? })
    }
}

impl Subsystem for Devices {
    fn name(&self) -> &'static str {
        "devices"
    }

    fn prepare(&self, _: &ContainerId, cgroup: &Cgroup, _: &ContainerConfig) -> Result<(), Error> {
        let devices = cgroups::Devices(cgroup);
        if cgroup.version() == cgroups::Version::V2 {
            return devices.allow_only(&self.allowed).map_err(Error::from);
        }
        devices.deny(&Rule::ALL).map_err(|error| Error::wrap("Failed to deny all devices", error))?;
        self.allowed.iter().try_for_each(|rule| {
            devices.allow(rule).map_err(|error| Error::wrap(format!("Failed to whitelist device '{rule}'"), error))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::{Device, DeviceWhitelist, device_access};

    fn with(path: &str, read: bool) -> Result<Devices, String> {
        let access = device_access::Access { read: Some(read), ..Default::default() };
        let device = Device { path: Some(path.to_owned()), ..Device::default() };
        let list = DeviceWhitelist { allowed_devices: vec![DeviceAccess { device, access }] };
        Devices::new(&Settings { allowed_devices: Some(list), ..Settings::default() })
    }

    #[test]
    fn devices_of_the_operator_are_added_by_number() {
        assert_eq!(with("/dev/full", true).unwrap().allowed.last().unwrap().to_string(), "c 1:7 r");
        assert!(with("/dev/full", false).unwrap_err().ends_with("without any access privileges"));
        assert_eq!(with("/proc", true).unwrap_err(), "Failed to determine device type for '/proc'");
        assert!(with("/dev/nowhere", true).unwrap_err().starts_with("Failed to obtain device ID"));
    }
}

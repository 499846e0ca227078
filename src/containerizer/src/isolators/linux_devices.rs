//! `linux/devices`: the operator's devices (`--allowed_devices`) in containers with images, whose `/dev` is their own. Others
//! see those of the agent.
//!
//! Upstream: `src/slave/containerizer/mesos/isolators/linux/devices.cpp`.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::sys::stat::{Mode, SFlag, mknod};
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo, ContainerMountInfo};
use proto::mesos::{DeviceAccess};

use super::rootfs;
use crate::error::Error;
use crate::isolator::Isolator;
use crate::files::paths;
use crate::ContainerId;

/// `linux/devices`.
#[derive(Debug)]
pub struct LinuxDevices {
    runtime_dir: PathBuf,
    devices: Vec<Device>,
}

#[derive(Debug)]
struct Device {
    /// Below `/dev`.
    path: PathBuf,
    kind: SFlag,
    number: u64,
    permissions: u32,
}

fn device(allowed: &DeviceAccess) -> Result<Device, String> {
    let path = allowed.device.path.as_deref().ok_or("Whitelisted device has no device path provided")?;
    let found = std::fs::metadata(path)
        .map_err(|error| format!("Failed to obtain device ID for '{path}': {}", stout::strerror(&error)))?;
    let kind = SFlag::from_bits_truncate(found.mode()) & SFlag::S_IFMT;
    if kind != SFlag::S_IFBLK && kind != SFlag::S_IFCHR {
        return Err(format!("'{path}' is not a block or character device"));
    }
    let read = if allowed.access.read() { 0o044 } else { 0 };
    let write = if allowed.access.write() { 0o022 } else { 0 };
    let path = Path::new(path);
    let path = path.strip_prefix("/dev").unwrap_or(path).to_owned();
    Ok(Device { path, kind, number: found.rdev(), permissions: 0o600 | read | write })
}

impl LinuxDevices {
    /// Looks the devices up.
    pub fn new(config: &crate::Config) -> Result<LinuxDevices, String> {
        let devices = config.cgroups.allowed_devices.iter().flat_map(|list| &list.allowed_devices).map(device).collect::<Result<_, _>>()?;
        Ok(LinuxDevices { runtime_dir: config.runtime_dir.clone(), devices })
    }
}

impl Device {
    /// Makes it in `directory`, from where it gets into the image.
    fn make(&self, directory: &Path, rootfs: &Path) -> Result<ContainerMountInfo, Error> {
        let path = directory.join(&self.path);
        let shown = path.display();
        std::fs::create_dir_all(path.parent().unwrap_or(directory)).map_err(|error| {
            Error::io(format!("Failed to create parent directory for device '{shown}'"), &error)
        })?;
        mknod(&path, self.kind, Mode::from_bits_truncate(self.permissions), self.number)
            .map_err(|errno| format!("Failed to create device '{shown}': {}", errno.desc()))?;
        // `mknod` leaves out what the agent's umask has.
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(self.permissions))
            .map_err(|error| Error::io(format!("Failed to chmod device '{shown}'"), &error))?;
        Ok(ContainerMountInfo {
            source: Some(path.to_string_lossy().into_owned()),
            target: rootfs::within(rootfs, Path::new("/dev"))?.join(&self.path).to_string_lossy().into_owned(),
            flags: u32::try_from(libc::MS_BIND).ok(),
            ..ContainerMountInfo::default()
        })
    }
}

impl Isolator for LinuxDevices {
    fn name(&self) -> &'static str {
        "linux/devices"
    }

    fn prepare(&self, id: &ContainerId, config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        let Some(rootfs) = &config.rootfs else { return Ok(ContainerLaunchInfo::default()) };
        let directory = paths::container(&self.runtime_dir, &id.to_string()).join(paths::DEVICES);
        let mounts = self.devices.iter().map(|device| device.make(&directory, Path::new(rootfs)));
        Ok(ContainerLaunchInfo { mounts: mounts.collect::<Result<_, _>>()?, ..ContainerLaunchInfo::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::{Device as Named, device_access::Access};

    fn named(path: &str, write: bool) -> Result<Device, String> {
        let access = Access { read: Some(true), write: Some(write), mknod: None };
        device(&DeviceAccess { device: Named { path: Some(path.to_owned()), ..Named::default() }, access })
    }

    #[test]
    fn a_device_is_for_everybody_as_far_as_the_operator_allows() {
        let null = named("/dev/null", false).unwrap();
        assert_eq!((null.path.to_str(), null.kind, null.permissions), (Some("null"), SFlag::S_IFCHR, 0o644));
        assert_eq!(named("/dev/null", true).unwrap().permissions, 0o666);
        assert_eq!(named("/dev", true).unwrap_err(), "'/dev' is not a block or character device");
    }
}

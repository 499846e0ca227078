//! The isolators by name. One isolator, one file; what they have in common is in [`crate::isolator`].

pub mod cgroups;
pub mod disk_du;
pub mod disk_xfs;
pub mod docker_runtime;
pub mod docker_volume;
mod driver_volumes;
pub mod dvdi;
pub mod environment_secret;
pub mod filesystem_linux;
pub mod filesystem_posix;
pub mod filesystem_shared;
pub mod gpu_nvidia;
pub mod host_volumes;
pub mod launch_only;
pub mod linux_capabilities;
pub mod linux_devices;
pub mod linux_seccomp;
pub mod namespaces_ipc;
pub mod namespaces_pid;
pub mod network_cni;
pub mod network_ports;
pub mod posix;
pub mod rootfs;
pub mod volume_csi;
pub mod volume_groups;
pub mod volume_image;
pub mod volume_sandbox_path;
pub mod volume_secret;

use std::sync::Arc;

use crate::config::{Config, LauncherKind};
use crate::isolator::{Isolator, Isolators};
use crate::launcher;
use crate::provisioner::Provisioner;

/// Whether this machine has what launcher and isolators need, as far as it can be told without making anything.
pub fn check(config: &Config) -> Result<(), String> {
    config.images.check()?;
    config.xfs.iter().try_for_each(|xfs| xfs.check(&config.work_dir))?;
    if config.isolation.iter().any(|name| name == "filesystem/shared") {
        filesystem_shared::check()?;
    }
    if config.launcher == LauncherKind::Linux && !launcher::available_at(&config.cgroups.hierarchy) {
        return Err("the Linux launcher needs root, and control groups that can be frozen".to_owned());
    }
    if config.isolation.iter().any(|name| name == "docker/volume") {
        docker_volume::check_dvdcli("docker/volume")?;
    }
    gpu_nvidia::check(config)?;
    if config.isolation.iter().any(|name| name.starts_with("cgroups/")) { cgroups::check(config) } else { Ok(()) }
}

/// Makes those that `config` names, in the order in which they depend on each other. One of `filesystem/...`
/// and `environment_secret` are always there.
pub fn create(config: &Config, provisioner: &Arc<Provisioner>) -> Result<Isolators, String> {
    let has = |name: &str| config.isolation.iter().any(|isolator| isolator == name);
    let mut isolators: Vec<Box<dyn Isolator>> = Vec::new();
    if has("filesystem/linux") {
        let filesystem = filesystem_linux::FilesystemLinux::new(config);
        isolators.push(Box::new(filesystem.map_err(|e| format!("Failed to create isolator 'filesystem/linux': {e}"))?));
    } else if has("filesystem/shared") {
        filesystem_shared::check()?;
        isolators.push(Box::new(filesystem_shared::FilesystemShared(filesystem_posix::FilesystemPosix::new(config))));
    } else {
        isolators.push(Box::new(filesystem_posix::FilesystemPosix::new(config)));
    }
    if let Some(settings) = &config.volume_groups {
        isolators.push(Box::new(volume_groups::VolumeGroups::new(&config.work_dir, settings, has("filesystem/linux"))?));
    }
    if let Some(settings) = &config.xfs {
        isolators.push(Box::new(disk_xfs::DiskXfs::new(&config.work_dir, settings)?));
    }
    if has("posix/cpu") {
        isolators.push(Box::new(posix::Cpu));
    }
    if has("posix/mem") {
        isolators.push(Box::new(posix::Mem));
    }
    if has("filesystem/linux") {
        let sandbox_directory = config.sandbox_directory.clone();
        isolators.push(Box::new(volume_image::VolumeImage { provisioner: Arc::clone(provisioner), sandbox_directory }));
    }
    if has("docker/runtime") && !config.ignore_docker_runtime {
        isolators.push(Box::new(docker_runtime::DockerRuntime));
    }
    if has("posix/rlimits") {
        isolators.push(Box::new(launch_only::ResourceLimits));
    }
    // With `filesystem/linux` volumes are mounts, which that makes.
    if has("volume/sandbox_path") && !has("filesystem/linux") {
        isolators.push(Box::new(volume_sandbox_path::VolumeSandboxPath::new(&config.work_dir)));
    }
    if let Some(first) = config.isolation.iter().find(|name| name.starts_with("cgroups/")) {
        let cgroups = cgroups::Cgroups::new(config);
        let cgroups = cgroups.map_err(|error| format!("Failed to create isolator '{first}': {error}"))?;
        isolators.push(Box::new(cgroups));
    }
    if has("namespaces/pid") {
        let (runtime_dir, always) = (config.runtime_dir.clone(), config.always_pid_namespace);
        isolators.push(Box::new(namespaces_pid::NamespacesPid { runtime_dir, always }));
    }
    if has("namespaces/ipc") {
        isolators.push(Box::new(namespaces_ipc::NamespacesIpc::new(config)));
    }
    let docker_volumes = has("docker/volume").then(|| docker_volume::new(config)).transpose();
    let docker_volumes = docker_volumes.map_err(|e| format!("Failed to create isolator 'docker/volume': {e}"))?;
    if let Some(volumes) = &docker_volumes {
        isolators.push(Box::new(volumes.clone()));
    }
    if has("volume/csi") {
        let volumes = volume_csi::new(config);
        isolators.push(Box::new(volumes.map_err(|e| format!("Failed to create isolator 'volume/csi': {e}"))?));
    }
    if has("volume/secret") {
        let secrets = volume_secret::VolumeSecret::new(config);
        isolators.push(Box::new(secrets.map_err(|e| format!("Failed to create isolator 'volume/secret': {e}"))?));
    }
    if has("disk/du") {
        let disk = disk_du::DiskDu::new(&config.work_dir, config.disk_watch_interval.to_std(), config.enforce_disk_quota);
        isolators.push(Box::new(disk.map_err(|error| format!("Failed to create isolator 'disk/du': {error}"))?));
    }
    if has("linux/devices") {
        let devices = linux_devices::LinuxDevices::new(&config.runtime_dir, config.cgroups.allowed_devices.as_ref());
        isolators.push(Box::new(devices.map_err(|e| format!("Failed to create isolator 'linux/devices': {e}"))?));
    }
    if has("linux/capabilities") {
        let capabilities = linux_capabilities::LinuxCapabilities::new(&config.privileges);
        isolators.push(Box::new(capabilities.map_err(|e| format!("Failed to create isolator 'linux/capabilities': {e}"))?));
    }
    if has("linux/seccomp") {
        let seccomp = linux_seccomp::LinuxSeccomp::new(&config.privileges);
        isolators.push(Box::new(seccomp.map_err(|e| format!("Failed to create isolator 'linux/seccomp': {e}"))?));
    }
    if has("linux/nnp") {
        isolators.push(Box::new(launch_only::NoNewPrivileges));
    }
    // After the volumes, which must not hide the driver's files.
    if has("gpu/nvidia") {
        isolators.push(Box::new(gpu_nvidia::GpuNvidia::new(config)?));
    }
    if has("network/cni") {
        let networks = network_cni::NetworkCni::new(config);
        isolators.push(Box::new(networks.map_err(|error| format!("Failed to create isolator 'network/cni': {error}"))?));
    }
    if has("network/ports") {
        let ports = network_ports::NetworkPorts::new(config);
        isolators.push(Box::new(ports.map_err(|error| format!("Failed to create isolator 'network/ports': {error}"))?));
    }
    isolators.push(Box::new(environment_secret::EnvironmentSecret));
    let modules = crate::modules::isolators(config, docker_volumes.as_ref())?;
    Ok(Isolators::new(isolators, config.runtime_dir.clone()).with_modules(modules))
}

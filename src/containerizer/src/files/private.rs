//! Closes parts of the work directory and of disks to other users of the machine: root file systems hold setuid programs, and
//! volumes hold the data of tasks. Containers reach both through mounts.

use std::ffi::CStr;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use guards::{Guard, Held};
use linux::attributes;
use proto::mesos::Resource;
use proto::mesos::slave::ContainerConfig;

use crate::Config;
use crate::files::{checkpoint, paths};

/// The mode of a directory before it was closed.
const OPEN_MODE: &CStr = c"trusted.mesos.mode";
const CLOSED: u32 = 0o700;

/// At the agent's start. What cannot be changed is logged.
pub fn close_directories(config: &Config) {
    let mounts = mounts_volumes(config);
    for (name, possible) in [("provisioner", true), ("volumes", mounts), ("csi", mounts)] {
        set_mode(&config.work_dir.join(name), possible, config);
    }
}

/// The same for the volumes on the PATH disks among the agent's resources. `volumes` there may have the operator's files, too.
pub fn close_disks(config: &Config, resources: &[Resource]) {
    let roots = resources.iter().filter_map(|resource| {
        resource
            .disk
            .as_ref()?
            .source
            .as_ref()?
            .path
            .as_ref()?
            .root
            .as_ref()
    });
    for root in roots
        .map(|root| config.work_dir.join(root))
        .filter(|root| root.is_dir())
    {
        set_mode(&root.join("volumes/roles"), mounts_volumes(config), config);
    }
}

/// Whether a host path is, or contains, a closed directory of the work directory.
pub fn has_closed_directory(config: &Config, path: &Path) -> bool {
    ["provisioner", "volumes", "csi"]
        .iter()
        .any(|name| config.work_dir.join(name).starts_with(path))
}

/// `filesystem/posix` gives volumes as links, which tasks must be able to follow.
fn mounts_volumes(config: &Config) -> bool {
    !config.has_mesos() || config.isolation.has("filesystem/linux")
}

fn set_mode(directory: &Path, can_be_closed: bool, config: &Config) {
    let changed = if can_be_closed && Guard::PrivateDirectories.is_on() {
        close(directory, config)
    } else {
        reopen(directory)
    };
    if let Err(error) = changed {
        tracing::warn!(
            "The mode of '{}' stays as it is until the next start: {error}",
            directory.display()
        );
    }
}

fn close(directory: &Path, config: &Config) -> io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let held = Held::trusted(directory)?;
    let mode = held.metadata()?.mode() & 0o7777;
    if mode == CLOSED {
        return Ok(());
    }
    let linked = |id: &String| {
        !directory.ends_with("provisioner")
            && has_link(&config.runtime_dir, id, directory) == Some(true)
    };
    if let Some(id) = paths::list(&config.runtime_dir).into_iter().find(linked) {
        return Err(io::Error::other(format!(
            "container {id} reaches a volume there by a link"
        )));
    }
    // Without such attributes the operator has to reopen it.
    let _ = attributes::write(directory, OPEN_MODE, mode.into());
    held.chmod(CLOSED)
}

fn reopen(directory: &Path) -> io::Result<()> {
    let Some(mode) =
        attributes::read(directory, OPEN_MODE).and_then(|mode| u32::try_from(mode).ok())
    else {
        return Ok(());
    };
    let held = Held::trusted(directory)?;
    if held.metadata()?.mode() & 0o7777 == CLOSED {
        held.chmod(mode)
    } else {
        Ok(())
    }
}

/// Whether a container, launched under other flags, has a link into `directory` in its sandbox.
fn has_link(runtime_dir: &Path, id: &str, directory: &Path) -> Option<bool> {
    let config: ContainerConfig =
        checkpoint::read_message(&paths::container(runtime_dir, id).join(paths::CONFIG)).ok()??;
    let sandbox = Held::trusted(&config.directory).ok()?;
    let mut targets = sandbox
        .list()
        .ok()?
        .flatten()
        .filter_map(|entry| entry.path().read_link().ok());
    Some(targets.any(|target| target.starts_with(directory)))
}

//! From flags to the settings of `disk/xfs` and of the volume GID manager.

use std::path::PathBuf;

use containerizer::{IdRange, VolumeGroupSettings, XfsEnforcement, XfsSettings};
use proto::mesos::Resource;

use crate::flags::AgentFlags;
use crate::settings::{SettingsError, refuse};

/// For an agent that has `disk/xfs`, and these resources.
pub(crate) fn xfs(
    flags: &AgentFlags,
    resources: &[Resource],
) -> Result<XfsSettings, SettingsError> {
    let garbage = &flags.garbage;
    let projects = IdRange::parse(&garbage.xfs_project_range).map_err(|error| {
        refuse(format!(
            "Failed to create a containerizer: Could not create MesosContainerizer: Failed to create isolator 'disk/xfs': \
             Failed to parse XFS project range '{}': {error}",
            garbage.xfs_project_range
        ))
    })?;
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
    Ok(XfsSettings {
        projects,
        enforcement: match (
            garbage.enforce_container_disk_quota,
            garbage.xfs_kill_containers,
        ) {
            (false, _) => XfsEnforcement::Off,
            (true, false) => XfsEnforcement::FailWrites,
            (true, true) => XfsEnforcement::Kill,
        },
        watch_interval: garbage.container_disk_watch_interval.to_std(),
        reclaim_interval: garbage.disk_watch_interval.to_std(),
        path_disks: roots.map(PathBuf::from).collect(),
    })
}

/// `None` without `--volume_gid_range`.
pub(crate) fn groups(flags: &AgentFlags) -> Result<Option<VolumeGroupSettings>, SettingsError> {
    let Some(text) = &flags.containerizer.volume_gid_range else {
        return Ok(None);
    };
    let failed = |why: &str| refuse(format!("Failed to initialize volume gid manager: {why}"));
    let gids = IdRange::parse(text).map_err(|error| {
        failed(&format!(
            "Failed to parse volume gid range '{text}': {error}"
        ))
    })?;
    if !nix::unistd::geteuid().is_root() {
        return Err(failed("Volume gid manager requires root privileges"));
    }
    Ok(Some(VolumeGroupSettings {
        gids,
        reclaim_interval: flags.garbage.disk_watch_interval.to_std(),
    }))
}

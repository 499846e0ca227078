//! From flags to the settings of `disk/xfs` and of the volume GID manager.

use std::path::PathBuf;

use containerizer::{IdRange, Machine, VolumeGroupSettings, XfsEnforcement, XfsSettings};
use proto::mesos::Resource;

use super::error::{ErrorKind, Origin as _, PlanError};
use super::resources::path_disks;
use crate::flags::AgentFlags;

/// For an agent that has `disk/xfs`, and these resources.
pub(super) fn xfs(flags: &AgentFlags, resources: &[Resource]) -> Result<XfsSettings, PlanError> {
    let garbage = &flags.garbage;
    let projects = IdRange::parse(&garbage.xfs_project_range).map_err(|error| {
        PlanError::flag(format!(
            "Failed to parse XFS project range '{}': {error}",
            garbage.xfs_project_range
        ))
        .of_isolator("disk/xfs")
    })?;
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
        path_disks: path_disks(resources).map(PathBuf::from).collect(),
    })
}

/// `None` without `--volume_gid_range`.
pub(super) fn groups(
    flags: &AgentFlags,
    machine: &Machine,
) -> Result<Option<VolumeGroupSettings>, PlanError> {
    let Some(text) = &flags.containerizer.volume_gid_range else {
        return Ok(None);
    };
    let failed = |kind, why: &str| {
        PlanError::new(
            kind,
            format!("Failed to initialize volume gid manager: {why}"),
        )
    };
    let gids = IdRange::parse(text).map_err(|error| {
        failed(
            ErrorKind::Flag,
            &format!("Failed to parse volume gid range '{text}': {error}"),
        )
    })?;
    if machine.is_root == Some(false) {
        return Err(failed(
            ErrorKind::Machine,
            "Volume gid manager requires root privileges",
        ));
    }
    Ok(Some(VolumeGroupSettings {
        gids,
        reclaim_interval: flags.garbage.disk_watch_interval.to_std(),
    }))
}

//! Finds the standard files of an image, such as `/dev/stdout`, whose place a volume has taken. Creating them would change the volume.

use std::path::Path;

use proto::mesos::slave::container_file_operation::Parameters;
use proto::mesos::slave::{ContainerFileOperation, ContainerLaunchInfo, ContainerMountInfo};

/// Volumes are recursive bind mounts. The agent's devices and its `/dev/shm` are not recursive.
fn is_volume(mount: &ContainerMountInfo) -> bool {
    let recursive_bind = libc::MS_BIND | libc::MS_REC;
    libc::c_ulong::from(mount.flags()) & recursive_bind == recursive_bind
}

/// Whether a volume covers `path` in a tmpfs that the agent has mounted for standard files.
fn is_covered(mounts: &[ContainerMountInfo], path: &Path) -> bool {
    // An entry without a source only changes the propagation.
    let mut from_top = mounts
        .iter()
        .rev()
        .filter(|mount| mount.source.is_some() && path.starts_with(&mount.target));
    from_top.next().is_some_and(is_volume) && from_top.any(|mount| mount.r#type() == "tmpfs")
}

/// Whether the operation would create a standard link in a volume.
pub fn is_link_in_volume(info: &ContainerLaunchInfo, operation: &ContainerFileOperation) -> bool {
    matches!(&operation.parameters, Some(Parameters::Symlink(link)) if is_covered(&info.mounts, Path::new(link.target())))
}

/// Whether a device or `/dev/shm` would need a new mount point in a volume. `mounted` are the mounts before it.
pub fn needs_mount_point_in_volume(
    mounted: &[ContainerMountInfo],
    mount: &ContainerMountInfo,
) -> bool {
    let target = Path::new(&mount.target);
    !is_volume(mount) && is_covered(mounted, target) && !target.exists()
}

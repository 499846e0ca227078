//! Predicts which persistent volumes a launch refuses, from the description of its container.
//!
//! The migration tools call this. It assumes that no file in the sandbox or the image is in the
//! way. Its tests compare it with real placements.

#[cfg(test)]
mod tests;

pub use super::VolumeObstacle;
pub use super::rules::{DockerRun, ExecutorKind, Outline, Runtime, Tenant, overlap};
use super::rules::{Route, Target, precedence};
pub use crate::docker::volumes::obstacle::DockerObstacle;

/// A persistent volume as a task or an executor asks for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AskedVolume<'a> {
    pub id: &'a str,
    /// Its `container_path`.
    pub path: &'a str,
    /// Empty unless it is on a PATH or MOUNT disk.
    pub disk_root: &'a str,
    pub tenant: Tenant,
}

/// The volumes that are refused, each with its obstacle.
pub type Refusals<'a> = Vec<(AskedVolume<'a>, VolumeObstacle)>;

/// For a top-level container. The volumes of a group's tasks also need [`nested`].
pub fn top_level<'a>(
    outline: &Outline<'_>,
    docker: DockerRun<'_>,
    volumes: &[AskedVolume<'a>],
) -> Refusals<'a> {
    let mut refusals = place_in_order(volumes, |volume| {
        match outline.route(volume.path, volume.tenant)? {
            Route::AsAsked => Ok(Target::Sandbox(volume.path.to_owned())),
            Route::To(Target::Image(path)) if outline.runtime == Runtime::Docker => docker
                .check(volume.disk_root, &path)
                .map(|()| Target::Image(path)),
            Route::To(target) => Ok(target),
        }
    });
    refusals.retain(|(volume, _)| !outline.stages(volume.tenant));
    refusals
}

/// For a task in a group. `mounts` says that the agent has the isolator `filesystem/linux`.
pub fn nested<'a>(
    outline: &Outline<'_>,
    mounts: bool,
    volumes: &[AskedVolume<'a>],
) -> Refusals<'a> {
    place_in_order(volumes, |volume| {
        match outline.nested_target(volume.path)? {
            Target::Image(_) if !mounts => Err(VolumeObstacle::NEEDS_MOUNTS),
            target => Ok(target),
        }
    })
}

/// Each volume gets its target unless an earlier one is at it, above it or below it.
fn place_in_order<'a>(
    volumes: &[AskedVolume<'a>],
    target_of: impl Fn(&AskedVolume<'_>) -> Result<Target, VolumeObstacle>,
) -> Refusals<'a> {
    let mut volumes = volumes.to_vec();
    volumes.sort_by_key(|volume| precedence(volume.path, volume.tenant));

    let mut taken: Vec<(&str, String)> = Vec::new();
    let mut refusals = Vec::new();
    for volume in volumes {
        let placed =
            target_of(&volume).and_then(|(Target::Sandbox(path) | Target::Image(path))| {
                // Several tasks can have one shared volume.
                let mut others = taken
                    .iter()
                    .filter(|(id, at)| (*id, at) != (volume.id, &path));
                match others.any(|(_, at)| overlap(at, &path)) {
                    true => Err(VolumeObstacle::OtherVolume),
                    false => Ok(path),
                }
            });
        match placed {
            Ok(path) => taken.push((volume.id, path)),
            Err(obstacle) => refusals.push((volume, obstacle)),
        }
    }
    refusals
}

//! Docker mounts an anonymous volume at each path that an image declares with `VOLUME`, unless
//! another volume has exactly that path. Below a persistent volume, that keeps data out of it.

use std::path::{Component, Path};
use std::sync::Arc;
use std::time::Duration;

use proto::mesos::Resource;

use super::user::Image;
use super::{Target, cli};
use crate::Config;
use crate::placement::{Obstacle, Placement, Placements, asked_path, site};

/// Between two attempts, while the Docker daemon is down.
const RETRY_INTERVAL: Duration = Duration::from_secs(15);

/// The mounted volumes that have an absolute path, each with that path.
fn in_image(agent: &Config, placements: &[Placement]) -> Vec<(Resource, String)> {
    let mounted = placements.iter().filter(|one| one.place.is_ok());
    let found = mounted.filter_map(|one| {
        match site::Target::parse(asked_path(&one.resource), Some(&agent.sandbox_directory)) {
            Ok(site::Target::Image(path)) => Some((one.resource.clone(), path)),
            Ok(site::Target::Sandbox(_)) | Err(_) => None,
        }
    });
    found.collect()
}

fn covered_part(volume: &Resource, path: &str, declared: &str) -> Option<Placement> {
    let part = Path::new(declared).strip_prefix(path).ok()?;
    let mut names = part.components();
    if part == Path::new("") || !names.all(|name| matches!(name, Component::Normal(_))) {
        return None;
    }

    let obstacle = Obstacle::ImageVolume(part.to_owned());
    let mut resource = volume.clone();
    resource.disk.as_mut()?.volume.as_mut()?.container_path = declared.to_owned();
    Some(Placement::new(resource, Err(obstacle)))
}

/// One placement for each part of a volume that Docker covers at one of the `declared` paths.
pub fn covered(agent: &Config, placements: &[Placement], declared: &[String]) -> Vec<Placement> {
    let mut covered = Vec::new();
    for (volume, path) in in_image(agent, placements) {
        let below = declared.iter();
        covered.extend(below.filter_map(|below| covered_part(&volume, &path, below)));
    }
    covered
}

/// Finds the covered parts again after a restart. That only warns, so nothing waits for it.
pub fn recover(agent: &Arc<Config>, target: &Target, placements: &Arc<Placements>) {
    let known = placements.get().unwrap_or_default();
    if in_image(agent, &known).is_empty() {
        return;
    }

    let (agent, target, placements) = (Arc::clone(agent), target.clone(), Arc::clone(placements));
    tokio::spawn(async move {
        let declared = declared_by_container(&target).await;
        placements.add(covered(&agent, &known, &declared));
    });
}

/// Docker describes a container's configuration in the same way as an image's.
async fn declared_by_container(target: &Target) -> Vec<String> {
    let inspect = target.settings.docker.inspect(&target.facts.name);
    loop {
        match cli::ask(&target.settings, &inspect).await {
            Ok(output) if output.result.is_ok() || output.not_found => {
                return Image::parse(&output.text).unwrap_or_default().volumes;
            }
            Ok(_) | Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
        }
    }
}

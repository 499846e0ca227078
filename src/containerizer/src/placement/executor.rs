//! Places the persistent volumes of a top-level container. Everything blocks.
//!
//! A volume that the container sees at another path than in its sandbox is *staged*: it gets a
//! hidden name in the sandbox, and is mounted from there. So every volume is in the sandbox, where
//! quotas, cleanups and a restarted agent find it.

use proto::mesos::{Resource, Volume};
use resources::unmounted::is_mountable;

use super::obstacle::{Problem, VolumeObstacle, settle};
use super::rules::{Route, Target, Tenant, overlap, precedence};
use super::site::{Occupant, Site};
use super::{Placement, access, asked_path, persistent, role_directory, volume_of};
use crate::error::{Error, ErrorKind};
use crate::isolators::filesystem_posix::persistence_id;

pub(super) fn staged_path(volume: &Resource) -> String {
    format!(".persistent-volume-{}", persistence_id(volume))
}

/// Where the volume may be in the sandbox of a container from before a restart.
pub fn possible_paths(volume: &Resource) -> impl Iterator<Item = String> {
    let asked = asked_path(volume);
    let direct = match Target::parse(asked, None) {
        Ok(Target::Sandbox(path)) => Some(path),
        _ => is_mountable(asked).then(|| asked.to_owned()),
    };
    std::iter::once(staged_path(volume)).chain(direct)
}

/// For a new container. `of_tasks` are those of its volumes that it may outlive.
pub fn at_launch(site: &Site<'_>, of_tasks: &[Resource]) -> Result<Vec<Placement>, Error> {
    let resources = persistent(&site.config.resources);
    let wanted = resources.map(|volume| match of_tasks.contains(volume) {
        true => (volume, Tenant::Task),
        false => (volume, Tenant::Container),
    });
    add(site, Vec::new(), wanted.collect())
}

/// The placements that outlast an update to `resources`.
pub fn kept(
    mut placements: Vec<Placement>,
    resources: &[Resource],
    docker: bool,
) -> Vec<Placement> {
    placements.retain(|one| {
        // A refused task leaves no trace, even if other tasks share its volume.
        if one.is_pending {
            return persistent(resources).any(|volume| one.answers(volume));
        }

        // Docker cannot unmount a volume of a running container.
        (docker && one.place.is_ok()) || persistent(resources).any(|volume| one.is_of(volume))
    });
    placements
}

pub fn is_complete(placements: &[Placement], resources: &[Resource]) -> bool {
    persistent(resources).all(|volume| placements.iter().any(|one| one.answers(volume)))
}

/// Adds the volumes of a running container's new tasks.
pub fn at_update(
    site: &Site<'_>,
    kept: Vec<Placement>,
    resources: &[Resource],
) -> Result<Vec<Placement>, Error> {
    let wanted = persistent(resources).map(|volume| (volume, Tenant::Task));
    add(site, kept, wanted.collect())
}

fn add(
    site: &Site<'_>,
    mut placements: Vec<Placement>,
    mut wanted: Vec<(&Resource, Tenant)>,
) -> Result<Vec<Placement>, Error> {
    wanted.sort_by_key(|(volume, tenant)| precedence(asked_path(volume), *tenant));

    for (volume, tenant) in wanted {
        if !placements.iter().any(|one| one.answers(volume)) {
            let placement = place(site, &placements, volume, tenant)?;
            let doomed = doomed(site, &placement, tenant == Tenant::Task);
            if placement.place.is_ok() {
                access::close_or_open(site, volume);
            }
            placements.extend([placement].into_iter().chain(doomed));
        }
    }
    Ok(placements)
}

/// A second entry for a volume that can be mounted, but does not last.
fn doomed(site: &Site<'_>, placement: &Placement, is_pending: bool) -> Option<Placement> {
    placement.place.as_ref().ok()?;
    let obstacle = site.check_lasts(&placement.resource).err()?;
    Some(Placement {
        is_pending,
        ..Placement::new(placement.resource.clone(), Err(obstacle))
    })
}

fn place(
    site: &Site<'_>,
    others: &[Placement],
    volume: &Resource,
    tenant: Tenant,
) -> Result<Placement, Error> {
    let place = match settle(choose(site, others, volume, tenant)) {
        Ok(place) => place.and_then(|path| site.check_directory(volume).map(|()| path)),
        // An error would end the executor's other tasks. A lack of descriptors is retried.
        Err(error) if tenant == Tenant::Task && error.kind() != ErrorKind::NoDescriptors => {
            Err(VolumeObstacle::Failed(error.into()))
        }
        Err(error) => return Err(error),
    };

    Ok(Placement {
        is_pending: tenant == Tenant::Task && place.is_err(),
        ..Placement::new(volume.clone(), place)
    })
}

fn choose(
    site: &Site<'_>,
    others: &[Placement],
    volume: &Resource,
    tenant: Tenant,
) -> Result<String, Problem> {
    match choose_direct(site, others, volume, tenant) {
        Err(Problem::Obstacle(_)) if site.outline().stages(tenant) => stage(site, others, volume),
        direct => direct,
    }
}

fn choose_direct(
    site: &Site<'_>,
    others: &[Placement],
    volume: &Resource,
    tenant: Tenant,
) -> Result<String, Problem> {
    match site.outline().route(asked_path(volume), tenant)? {
        Route::AsAsked => choose_as_asked(site, others, volume, tenant),
        Route::To(Target::Sandbox(path)) => claim(site, others, volume, path),
        Route::To(Target::Image(path)) => {
            site.check_volumes(&path, &in_image(site, others))?;
            site.prepare_image(&path)?;
            stage(site, others, volume)
        }
    }
}

fn choose_as_asked(
    site: &Site<'_>,
    others: &[Placement],
    volume: &Resource,
    tenant: Tenant,
) -> Result<String, Problem> {
    let asked = asked_path(volume);

    // No link can replace the files that other tasks of the group share at that path.
    if is_group(site) && tenant == Tenant::Task && !site.mounts {
        return claim(site, others, volume, asked.to_owned());
    }

    // The task would write into the other volume. In Apache Mesos, the second link fails.
    let mut linked = others.iter().filter(|_| !site.mounts);
    if linked.any(|one| one.place.as_deref() == Ok(asked) && !one.is_of(volume)) {
        return Err(VolumeObstacle::Occupied.into());
    }

    check_others(others, volume, asked)?;
    if tenant == Tenant::Task {
        site.check_name(asked, volume)?;
    }
    Ok(asked.to_owned())
}

fn is_group(site: &Site<'_>) -> bool {
    super::is_group(site.config)
}

fn stage(site: &Site<'_>, others: &[Placement], volume: &Resource) -> Result<String, Problem> {
    let path = staged_path(volume);
    let is_staged = |one: &Placement| one.is_of(volume) && one.place.as_ref() == Ok(&path);
    if others.iter().any(is_staged) {
        return Ok(path);
    }
    claim(site, others, volume, path)
}

fn claim(
    site: &Site<'_>,
    others: &[Placement],
    volume: &Resource,
    path: String,
) -> Result<String, Problem> {
    check_others(others, volume, &path)?;

    // A busy volume is still there when its executor gets it back.
    if !site.is_available(&path, volume)? {
        site.clear_sandbox(&path)?;
    }
    Ok(path)
}

fn is_mounted(site: &Site<'_>, occupant: Occupant) -> bool {
    occupant == Occupant::Volume || (occupant == Occupant::Mount && site.mounts)
}

fn check_others(others: &[Placement], volume: &Resource, path: &str) -> Result<(), VolumeObstacle> {
    // Tasks can spell the path of a shared volume differently.
    let is_other = |one: &&Placement| one.place.as_deref() != Ok(path) || !one.is_of(volume);
    let others = others.iter().filter(is_other);

    let mut places = others.filter_map(|one| one.place.as_ref().ok());
    if places.any(|place| overlap(place, path)) {
        return Err(VolumeObstacle::OtherVolume);
    }
    Ok(())
}

/// The staged volumes that belong in the image, each with its absolute path there.
pub fn staged_for_image<'a>(
    site: &Site<'_>,
    placements: &'a [Placement],
) -> Vec<(&'a Placement, String)> {
    let mounted = placements.iter().filter(|one| one.place.is_ok());
    let staged = mounted.filter_map(|one| match site.target(asked_path(&one.resource)) {
        Ok(Target::Image(path)) => Some((one, path)),
        _ => None,
    });
    staged.collect()
}

/// The same as volumes of a `ContainerInfo`, with a `host_path` in the sandbox.
pub fn in_image(site: &Site<'_>, placements: &[Placement]) -> Vec<Volume> {
    let staged = staged_for_image(site, placements).into_iter();
    let volumes = staged.filter_map(|(placement, container_path)| {
        Some(Volume {
            container_path,
            host_path: placement.place.clone().ok(),
            mode: volume_of(&placement.resource)?.mode,
            ..Volume::default()
        })
    });
    volumes.collect()
}

/// Finds the volumes of a container from before a restart. Its tasks get none that they were
/// started without, because a mount would hide what they have written at that path.
pub fn after_restart(site: &Site<'_>, resources: &[Resource]) -> Result<Vec<Placement>, Error> {
    let mut found = Vec::new();
    for volume in persistent(resources) {
        let mut paths = Vec::new();
        for path in recovered_paths(site, volume) {
            paths.push((site.occupant(&path, volume)?, path));
        }
        found.push((volume, paths));
    }

    // Of two volumes with one path, the one that is there keeps it.
    found.sort_by_key(|(_, paths)| paths.iter().all(|(one, _)| *one != Occupant::Volume));

    let mut placements: Vec<Placement> = Vec::new();
    for (volume, paths) in found {
        if placements.iter().any(|one| one.answers(volume)) {
            continue;
        }

        let usable = paths.into_iter().find(|(occupant, path)| {
            // As in Apache Mesos, a plain name is mounted again, but no link replaces a file. No
            // mount reaches a running Docker container.
            let is_restored = path == asked_path(volume)
                && site.docker.is_none()
                && site.outline().is_always_mounted(path)
                && (site.mounts || *occupant == Occupant::Nothing);
            *occupant == Occupant::Volume
                || ((is_mounted(site, *occupant) || is_restored)
                    && check_others(&placements, volume, path).is_ok())
        });
        let place = usable.map(|(_, path)| path);
        let place = place.ok_or_else(|| why_missing(site, volume));
        if place.is_ok() && !site.mounts {
            // Apache Mesos and earlier releases make links without marking the role's directory.
            let _ = role_directory::close_or_open(site, volume);
        }
        let placement = Placement::new(volume.clone(), place);
        let doomed = doomed(site, &placement, false);
        placements.extend([placement].into_iter().chain(doomed));
    }
    Ok(placements)
}

/// The path alone can show that the next launch fails. A group's task has an image of its own.
fn why_missing(site: &Site<'_>, volume: &Resource) -> VolumeObstacle {
    let obstacle = site.target(asked_path(volume)).err();
    obstacle
        .filter(|_| !is_group(site))
        .unwrap_or(VolumeObstacle::StartedWithout)
}

/// An absolute path can also name a directory in the sandbox.
fn recovered_paths(site: &Site<'_>, volume: &Resource) -> Vec<String> {
    let mut paths = Vec::from_iter(possible_paths(volume));
    if let Ok(Target::Sandbox(path)) = site.target(asked_path(volume))
        && !paths.contains(&path)
    {
        paths.push(path);
    }
    paths
}

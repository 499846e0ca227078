//! Gives a nested container its persistent volumes. Everything blocks.
//!
//! They are in the sandbox of its parent, and the default executor asks for each as a PARENT volume
//! with the same path on both sides. This module points those at where the volumes really are.
//! Without an isolator for PARENT volumes, it also links them.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use guards::Held;
use proto::mesos::volume::Mode;
use proto::mesos::{Resource, Volume};
use resources::unmounted::is_mountable;

use super::obstacle::{Problem, VolumeObstacle, settle};
use super::reach::{self, Reach, parent_path};
use super::read_only::{self, Link};
use super::rules::{Outline, Target};
use super::site::Site;
use super::{Placement, access, asked_path, is_read_only, persistent, placement_in};
use crate::error::Error;
use crate::files::sandbox;
use crate::isolators::filesystem_posix::volume_path;
use crate::isolators::volume_sandbox_path;

/// What a nested container's launch continues with.
#[derive(Debug, Default)]
pub struct Outcome {
    /// They replace those of its `ContainerInfo`.
    pub volumes: Vec<Volume>,
    pub placements: Vec<Placement>,
    /// Its own persistent volumes that are mounted in its image.
    pub in_image: Vec<Resource>,
    /// For its `stderr`, besides the warnings of `placements`.
    pub notes: Vec<String>,
}

/// Takes the executor's request for `resource` out of `volumes`.
fn take_request(volumes: &mut Vec<Volume>, resource: &Resource) -> Option<Volume> {
    let path = asked_path(resource);
    let is_request =
        |one: &mut Volume| one.container_path == path && parent_path(one) == Some(path);
    volumes.extract_if(.., is_request).last()
}

/// The persistent volumes that a container lacks if `volume`, one of its `volumes`, is not linked.
fn lost_with(parent: &[Placement], volumes: &[Volume], volume: &Volume) -> Vec<Resource> {
    if let Some(reach) = reach::into(parent, volume) {
        return vec![reach.resource()];
    }

    let direct = Vec::from_iter(volumes.iter().filter_map(|one| reach::into(parent, one)));
    let has_no_other_way = |below: &Reach<'_>| {
        !direct
            .iter()
            .any(|one| one.held.is_of(&below.held.resource))
    };
    let below = reach::all(parent, volume).into_iter();
    below
        .filter(has_no_other_way)
        .map(|one| one.resource())
        .collect()
}

/// Redirects the requests for the container's own persistent volumes, and drops those that cannot
/// be met, which an isolator would refuse. `is_isolated` says that one provides PARENT volumes.
pub fn redirect(
    site: &Site<'_>,
    parent: &[Placement],
    is_isolated: bool,
) -> Result<Outcome, Error> {
    let mut outcome = Outcome {
        volumes: site.container_volumes().to_vec(),
        ..Outcome::default()
    };

    let mut requests: Vec<(&Resource, &Placement, Volume)> = Vec::new();
    for resource in persistent(&site.config.resources) {
        let mut earlier = requests.iter();
        let twin = earlier.find(|(other, ..)| asked_path(other) == asked_path(resource));
        if twin.is_some_and(|(_, held, _)| held.is_of(resource)) {
            continue;
        }

        // The requests for two volumes at one path look alike.
        let twin = twin.map(|(.., request)| request.clone());
        if let Some(held) = placement_in(parent, resource)
            && let Some(request) = take_request(&mut outcome.volumes, resource).or(twin)
        {
            requests.push((resource, held, request));
        }
    }

    // An executor from before a switch can lack a volume that its new task asks for.
    for volume in &outcome.volumes {
        let missing = reach::into_missing(parent, volume);
        let missing = missing.map(|one| Placement::new(one.resource(), one.held.place.clone()));
        outcome.placements.extend(missing);
    }

    // Of two volumes that overlap, the one that the parent has at that path has the data.
    requests.sort_by_key(|(resource, held, _)| held.place.as_deref() != Ok(asked_path(resource)));

    let mut granted = Vec::new();
    for (resource, held, request) in requests {
        let redirected = settle(grant(site, held, request, &outcome.volumes, &granted))?;
        match &redirected {
            // With an isolator for PARENT volumes, Apache Mesos refuses every absolute path.
            Err(obstacle) if is_isolated && asked_path(resource).starts_with('/') => {
                let placement = Placement::new(resource.clone(), Err(obstacle.clone()));
                return Err(placement.refusal(obstacle));
            }
            Ok(one) if one.container_path.starts_with('/') => {
                outcome.in_image.push(resource.clone());
            }
            Ok(_) | Err(_) => {}
        }

        let place = redirected.clone().and(held.place.clone());
        let placement = Placement::new(resource.clone(), place);
        outcome.placements.push(placement);
        granted.extend(redirected);
    }
    outcome.volumes.extend(granted);
    Ok(outcome)
}

/// For a container whose PARENT volumes are links. Lets its user read the persistent volumes behind
/// them, and returns those links.
pub fn open_links(site: &Site<'_>, parent: &[Placement], outcome: &mut Outcome) -> Vec<Link> {
    let mut links = Vec::new();
    for volume in outcome.volumes.iter() {
        let reached = reach::all(parent, volume);
        let is_asked_read_only = volume.mode() == Mode::Ro;

        // A directory of the parent's sandbox can contain the container's own sandbox.
        let is_scratch = parent_path(volume).is_some() && reach::into(parent, volume).is_none();
        if is_scratch && is_asked_read_only {
            let note = read_only::writable_note(&volume.container_path);
            outcome.notes.push(note);
        }

        for one in reached {
            access::let_read(site, &one.held.resource);
            links.push(Link {
                is_read_only: is_asked_read_only || is_read_only(&one.held.resource),
                volume: one.resource(),
            });
        }
    }
    links
}

fn grant(
    site: &Site<'_>,
    held: &Placement,
    mut request: Volume,
    others: &[Volume],
    granted: &[Volume],
) -> Result<Volume, Problem> {
    let source = held.place.clone()?;
    site.check_volumes(&request.container_path, granted)?;

    if !is_mountable(&request.container_path) || request.container_path != source {
        let outline = Outline {
            mount_points: Vec::from_iter(others.iter().map(|one| one.container_path.as_str())),
            ..site.outline()
        };
        request.container_path = match outline.nested_target(&request.container_path)? {
            Target::Sandbox(path) => site.clear_sandbox(&path).map(|()| path)?,
            Target::Image(path) => site.prepare_image(&path).map(|()| path)?,
        };
    }

    let path = request.source.as_mut();
    if let Some(path) = path.and_then(|source| source.sandbox_path.as_mut()) {
        path.path = source;
    }
    Ok(request)
}

/// Links the PARENT volumes, and notes the volumes that stay ignored, as they do on Apache Mesos.
/// `is_handled` tells those that an isolator provides, or that [`super::lasting`] reports.
pub fn link(
    site: &Site<'_>,
    parent: &[Placement],
    outcome: &mut Outcome,
    is_handled: impl Fn(&Volume) -> bool,
) -> Result<(), Error> {
    for volume in outcome.volumes.iter().filter(|one| !is_handled(one)) {
        let lost = lost_with(parent, &outcome.volumes, volume);
        let obstacle = match settle(link_one(site, parent, volume, &lost))? {
            Ok(Access::AsAsked) => continue,
            Ok(Access::NoWrites) => {
                let unwritable = unwritable(site, lost).into_iter();
                outcome.placements.extend(unwritable);
                continue;
            }
            Err(obstacle) => obstacle,
        };

        if lost.is_empty() {
            outcome.notes.push(format!(
                "The volume at '{}' is not mounted: {obstacle}",
                volume.container_path.escape_debug()
            ));
        }
        for resource in lost {
            let placement = Placement::new(resource, Err(obstacle.clone()));
            outcome.placements.push(placement);
        }
    }
    Ok(())
}

/// What a container's user can do through a link.
enum Access {
    AsAsked,
    NoWrites,
}

/// `reached` are the persistent volumes that the container gets only through this link.
fn link_one(
    site: &Site<'_>,
    parent: &[Placement],
    volume: &Volume,
    reached: &[Resource],
) -> Result<Access, Problem> {
    let wanted = parent_path(volume).ok_or(VolumeObstacle::NEEDS_MOUNTS)?;
    let path = match site.target(&volume.container_path) {
        Ok(Target::Sandbox(path)) => path,
        Ok(Target::Image(_)) | Err(VolumeObstacle::NoImage) => {
            return Err(VolumeObstacle::NEEDS_MOUNTS.into());
        }
        Err(obstacle) => return Err(obstacle.into()),
    };

    let annotated = Vec::from_iter(parent.iter().map(Placement::annotated));
    let source = volume_sandbox_path::source(site.work_dir, &annotated, site.sandbox(), wanted)?;
    let source = for_root(site, parent, volume).unwrap_or(source);
    let existing = site.sandbox().join(&path).read_link();
    if existing.is_ok_and(|original| original == source) {
        return Ok(Access::AsAsked);
    }

    let mut access = Access::AsAsked;
    if volume.mode() == Mode::Rw && !may_write(site, &source)? {
        if let Some(own) = own_directory(site, parent, wanted) {
            let user = sandbox::hold(site.sandbox())?.metadata()?;
            Held::trusted(own)?.share_with(user.uid())?;
        } else if reached.is_empty() {
            // Without the link, the task writes to its sandbox, which lasts as long.
            return Err(VolumeObstacle::OtherUser.into());
        } else {
            // A sidecar that only reads often has the default mode, RW. Its refusal would end
            // the whole pod.
            access = Access::NoWrites;
        }
    }

    site.clear_sandbox(&path)?;
    sandbox::hold(site.sandbox())?.link(&path, &source)?;
    Ok(access)
}

/// The directory of a persistent volume that `volume` leads into, if the container runs as root.
/// It can switch to any user, and the parent's sandbox lets only its tasks' own users pass.
fn for_root(site: &Site<'_>, parent: &[Placement], volume: &Volume) -> Option<PathBuf> {
    let user = sandbox::hold(site.sandbox()).ok()?.metadata().ok()?.uid();
    let reach = reach::into(parent, volume).filter(|_| user == 0 && !site.mounts)?;
    let mut directory = volume_path(site.work_dir, &reach.held.resource)?;
    directory.extend(&reach.part);
    Some(directory)
}

/// Those of the linked volumes `reached` that the container's user may not write to. `reached` has
/// their paths in its sandbox.
fn unwritable(site: &Site<'_>, reached: Vec<Resource>) -> Vec<Placement> {
    let is_closed = |volume: &Resource| {
        let directory = site.sandbox().join(asked_path(volume));
        may_write(site, &directory).is_ok_and(|may| !may)
    };
    let closed = reached.into_iter().filter(is_closed);
    closed.map(Placement::unwritable).collect()
}

/// The directory of the task's own exclusive volume that is at `path` in the parent's sandbox.
fn own_directory(site: &Site<'_>, parent: &[Placement], path: &str) -> Option<PathBuf> {
    let held = parent.iter().find(|one| one.place.as_deref() == Ok(path))?;
    let is_own = persistent(&site.config.resources).any(|volume| held.is_of(volume));
    volume_path(site.work_dir, &held.resource).filter(|_| is_own && held.resource.shared.is_none())
}

/// Whether the container's user, who owns its sandbox, may create files in `directory`.
fn may_write(site: &Site<'_>, directory: &Path) -> std::io::Result<bool> {
    let user = sandbox::hold(site.sandbox())?.metadata()?;
    Held::trusted(directory)?.may_write(user.uid(), user.gid())
}

/// Finds the persistent volumes that a container from before a restart runs without, or cannot
/// write to.
pub fn after_restart(site: &Site<'_>, parent: &[Placement]) -> Vec<Placement> {
    let volumes = site.container_volumes();

    // Its checkpoint has no request that was dropped. The parent reports the volumes that it lacks.
    let reached = Vec::from_iter(volumes.iter().filter_map(|one| reach::into(parent, one)));
    let dropped = persistent(&site.config.resources).filter(|resource| {
        let is_reached = reached.iter().any(|one| one.held.is_of(resource));
        placement_in(parent, resource).is_some_and(|held| held.place.is_ok() && !is_reached)
    });

    let has_link = |volume: &&Volume| {
        let path = volume.container_path.trim_end_matches('/');
        site.sandbox().join(path).read_link().is_ok()
    };
    let (linked, unlinked): (Vec<_>, Vec<_>) =
        volumes.iter().filter(|_| !site.mounts).partition(has_link);
    let through = |volume| lost_with(parent, volumes, volume);

    let missing = dropped
        .cloned()
        .chain(unlinked.into_iter().flat_map(through));
    let missing = missing.map(|resource| {
        let obstacle = site.target(asked_path(&resource)).err();
        Placement::new(
            resource,
            Err(obstacle.unwrap_or(VolumeObstacle::StartedWithout)),
        )
    });
    let for_writing = linked.into_iter().filter(|one| one.mode() == Mode::Rw);
    let unwritable = unwritable(site, for_writing.flat_map(through).collect());
    missing.chain(unwritable).collect()
}

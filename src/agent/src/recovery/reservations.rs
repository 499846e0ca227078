//! Reservations, volumes and operations, from the best of the three files that hold them.

use std::path::Path;

use containerizer::checkpoint::{self, ReadError};
use proto::mesos::Resource;
use proto::mesos::internal::slave::ResourceState;
use resources::upgrade_resources;

use super::plausible;
use super::reader::{Found, RESTORED, Reader};
use crate::storage::{ResourceFiles, change_resources, holds_data};

fn state(reader: &mut Reader, path: &Path) -> Result<Found<ResourceState>, String> {
    Ok(upgraded(reader.message(path)?))
}

/// A file of the old kind. It is empty where there are no resources.
fn list(reader: &mut Reader, path: &Path) -> Result<Found<ResourceState>, String> {
    let read = checkpoint::read_sealed(path).and_then(|_| {
        match checkpoint::read_messages::<Resource>(path)? {
            Some((_, _, false)) => Err(ReadError::Truncated),
            found => Ok(found.map(|(resources, ..)| ResourceState {
                resources,
                operations: Vec::new(),
            })),
        }
    });
    Ok(upgraded(reader.judge(path, read)?))
}

fn upgraded(found: Found<ResourceState>) -> Found<ResourceState> {
    let mut found = found.check(|state| plausible::resources(&state.resources));
    if let Found::Sound(state) = &mut found {
        upgrade_resources(&mut state.resources);
    }
    found
}

/// `None` if all are lost.
fn best(
    first: &Found<ResourceState>,
    copy: &Found<ResourceState>,
    old: &Found<ResourceState>,
) -> Option<ResourceState> {
    use Found::{Damaged, Nothing, Sound};
    match (first, copy, old) {
        (Sound(state), _, _) | (Nothing, _, Sound(state)) => Some(state.clone()),
        // An operator who removes the directory means it.
        (Nothing, _, Nothing) => Some(ResourceState::default()),
        (_, Sound(copy), Sound(old)) if old.resources == copy.resources => Some(copy.clone()),
        // Apache Mesos may have changed them since the copy was made.
        (Damaged(_), _, Sound(old)) if !old.resources.is_empty() => Some(old.clone()),
        (_, Sound(copy), _) => Some(copy.clone()),
        _ => None,
    }
}

/// Whether an agent older than 1.8, which knows only the old files, has changed the resources since `first` was written.
fn is_superseded(
    reader: &mut Reader,
    files: &ResourceFiles,
    first: &Found<ResourceState>,
    old: &Found<ResourceState>,
) -> Result<bool, String> {
    let (Found::Sound(first), Found::Sound(old)) = (first, old) else {
        return Ok(false);
    };
    if files.target.exists() {
        return Ok(false);
    }
    if let Found::Sound(interrupted) = list(reader, &files.old_target)? {
        return Ok(interrupted.resources != first.resources);
    }
    // Without checksums, a shorter file may also be a truncated one. An agent deletes the data of volumes that it gives up.
    let missing = first.resources.strip_prefix(old.resources.as_slice());
    let is_damaged = missing.is_some_and(|missing| holds_data(&reader.work_dir, missing));
    Ok(old.resources != first.resources && !is_damaged)
}

/// Also finishes a change that a crash interrupted. If that fails, it returns the state before the change too.
/// An agent with tasks that run starts whatever is lost.
pub(super) fn read(
    reader: &mut Reader,
    meta: &Path,
    tasks_run: bool,
) -> Result<(ResourceState, Option<ResourceState>), String> {
    let files = ResourceFiles::new(meta);
    let (mut first, copy, old) = (
        state(reader, &files.state)?,
        state(reader, &files.copy)?,
        list(reader, &files.old_state)?,
    );
    if is_superseded(reader, &files, &first, &old)? {
        tracing::info!(
            "An older agent has changed reservations or volumes: using '{}'",
            files.old_state.display()
        );
        first = Found::Nothing;
    }
    let (path, target) = match (&first, state(reader, &files.target)?) {
        (Found::Nothing, Found::Nothing) => (&files.old_target, list(reader, &files.old_target)?),
        (_, target) => (&files.target, target),
    };
    let target = reader.or_lose(
        path,
        target,
        "the last change of reservations or volumes is dropped; it was never confirmed",
    );
    let current = best(&first, &copy, &old).or_else(|| target.clone());
    let lost = "reservations and volumes are lost, the data of volumes is not: restore the file, or reserve and create them again";
    let mut outdated = target.is_some()
        || files.old_target.exists()
        || match (&first, &copy, &old) {
            (Found::Sound(first), Found::Sound(copy), _) => first != copy,
            (Found::Nothing, Found::Nothing, Found::Nothing) => false,
            _ => true,
        };
    for (path, found) in [
        (&files.state, first),
        (&files.copy, copy),
        (&files.old_state, old),
    ] {
        if let Found::Damaged(why) = found {
            reader.report(path, &why, if current.is_some() { RESTORED } else { lost });
            outdated = true;
        }
    }
    if current.is_none() && !tasks_run {
        let path = files.state.display();
        reader.tolerate(format!("Failed to read resources from '{path}' or a copy: {lost}, after a start with --no-strict"))?;
    }
    let current = current.unwrap_or_default();
    let state = target.unwrap_or_else(|| current.clone());
    let mut has_failed = false;
    if outdated {
        reader.repair(&files.state, || {
            let (work_dir, observer) = (&reader.work_dir, &reader.observer);
            change_resources(work_dir, &files, &current.resources, &state, observer)
                .inspect_err(|_| has_failed = true)
        });
    }
    let last_stored = (has_failed && current != state).then_some(current);
    Ok((state, last_stored))
}

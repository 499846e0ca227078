//! Which persistent volumes of its parent a nested container reaches through PARENT volumes.

use std::path::{Component, Path, PathBuf};

use proto::mesos::volume::source::{self, sandbox_path};
use proto::mesos::{Resource, Volume};

use super::executor::staged_path;
use super::{Placement, asked_path};

/// One way into a persistent volume.
#[derive(Debug)]
pub struct Reach<'a> {
    /// The volume, as the parent has it.
    pub held: &'a Placement,
    /// The directory in the volume that the container gets. Empty for the whole volume.
    pub part: PathBuf,
    /// Where the container sees that directory.
    pub path: String,
}

impl Reach<'_> {
    /// The volume, as if the container had asked for it at its own path.
    pub fn resource(&self) -> Resource {
        let mut resource = self.held.resource.clone();
        if let Some(volume) = resource.disk.as_mut().and_then(|disk| disk.volume.as_mut()) {
            volume.container_path.clone_from(&self.path);
        }
        resource
    }
}

/// `path` without `.`, so that it compares equal to its other spellings.
pub fn plain(path: &str) -> PathBuf {
    let parts = Path::new(path).components();
    parts.filter(|part| *part != Component::CurDir).collect()
}

/// `None` unless it is a PARENT volume.
pub fn parent_path(volume: &Volume) -> Option<&str> {
    let source = volume.source.as_ref()?;
    let path = source.sandbox_path.as_ref()?;
    (source.r#type() == source::Type::SandboxPath && path.r#type() == sandbox_path::Type::Parent)
        .then_some(&path.path)
}

fn leads_to<'a>(held: &'a Placement, place: &str, volume: &Volume) -> Option<Reach<'a>> {
    let source = plain(parent_path(volume)?);
    Some(Reach {
        held,
        part: source.strip_prefix(plain(place)).ok()?.to_owned(),
        path: volume.container_path.clone(),
    })
}

/// The persistent volume that a PARENT volume leads into.
pub fn into<'a>(parent: &'a [Placement], volume: &Volume) -> Option<Reach<'a>> {
    let mut all = parent.iter();
    all.find_map(|held| leads_to(held, held.place.as_ref().ok()?, volume))
}

/// The persistent volume that a PARENT volume would lead into, if the parent had got it.
pub fn into_missing<'a>(parent: &'a [Placement], volume: &Volume) -> Option<Reach<'a>> {
    let mut missing = parent.iter().filter(|held| held.is_missing());
    let found = missing.find_map(|held| leads_to(held, asked_path(&held.resource), volume));
    found.filter(|_| into(parent, volume).is_none())
}

/// The same as [`into`]. A PARENT volume such as `.` leads into none, but can have some below it.
pub fn all<'a>(parent: &'a [Placement], volume: &Volume) -> Vec<Reach<'a>> {
    if let Some(reach) = into(parent, volume) {
        return vec![reach];
    }

    let below = parent.iter().filter_map(|held| {
        // No task expects a volume under its hidden name.
        let place = held.place.as_ref().ok();
        let place = place.filter(|place| **place != staged_path(&held.resource))?;

        let source = plain(parent_path(volume)?);
        let rest = Path::new(place).strip_prefix(source).ok()?;
        let path = Path::new(&volume.container_path).join(rest);
        Some(Reach {
            held,
            part: PathBuf::new(),
            path: path.to_string_lossy().into_owned(),
        })
    });
    below.collect()
}

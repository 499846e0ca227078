//! Tells garbage collection which sandboxes to spare.

use std::collections::HashSet;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use containerizer::{ContainerId, paths};

use super::{Finding, Inspector, Places, REMEDY};

/// Why a path is not collected.
#[derive(Debug, thiserror::Error)]
pub enum Kept {
    #[error("{0}; {REMEDY}")]
    Diverted(Finding),
    #[error("{0}; see docs/runbooks/volume-data.md")]
    CutOff(String),
    #[error("cannot check it for diverted writes: {}", stout::strerror(.0))]
    Unchecked(#[from] io::Error),
}

/// Looks into a sandbox of an earlier agent just before it is removed.
#[derive(Debug)]
pub struct RemovalCheck {
    inspector: Inspector,
    /// The containers that this process has launched, until their sandboxes are collected. Nothing
    /// hides their volumes, so a file beneath a mount point is no reason to keep those.
    launched: Mutex<HashSet<OsString>>,
}

impl RemovalCheck {
    /// Reads only mount tables.
    pub fn new(places: Places) -> RemovalCheck {
        RemovalCheck {
            inspector: Inspector::new(places),
            launched: Mutex::default(),
        }
    }

    /// Exempts the sandbox of this executor's container.
    pub fn note_launch(&self, container: &str) {
        self.launched().insert(container.into());
    }

    fn launched(&self) -> MutexGuard<'_, HashSet<OsString>> {
        self.launched.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a call may remove a container's sandbox.
    pub async fn check_container_removal(self: &Arc<Self>, id: &ContainerId) -> Result<(), Kept> {
        // Each command check removes its previous container, which has no volumes.
        let root = OsString::from(&id.root().value);
        if id.parent.is_none() || id.is_check() || self.launched().contains(&root) {
            return Ok(());
        }
        let (check, id) = (Arc::clone(self), id.clone());
        let search = tokio::task::spawn_blocking(move || check.diverted_in_nested(&id));
        match search.await.map_err(io::Error::other)?? {
            Some(found) => Err(Kept::Diverted(Finding::DivertedWrites(found))),
            None => Ok(()),
        }
    }

    fn diverted_in_nested(&self, id: &ContainerId) -> io::Result<Option<PathBuf>> {
        let places = &self.inspector.places;
        if !places.mounts_volumes && self.inspector.hidden.is_empty() {
            return Ok(None);
        }
        let mut all = places.sandboxes_near(Path::new("")).into_iter();
        let Some(sandbox) = all.find(|sandbox| sandbox.ends_with(&id.root().value)) else {
            return Ok(None);
        };
        let nested = paths::nested_sandbox(&places.sandboxes.join(&sandbox), &id.to_string());
        let found = self.inspector.diverted_now(&sandbox)?;
        Ok(found.into_iter().find(|path| path.starts_with(&nested)))
    }

    /// Whether `path`, which is relative to the work directory, may be collected. Blocks.
    pub fn check_removal(&self, path: &Path) -> Result<(), Kept> {
        let work_dir = &self.inspector.places.work_dir;
        let mut cut_off = containerizer::cut_off_volumes(work_dir)?.into_iter();
        if let Some(found) = cut_off.find(|found| found.starts_with(path)) {
            let text = containerizer::describe_cut_off(work_dir, &found);
            return Err(Kept::CutOff(text));
        }

        // A kept sandbox needs its checkpoints, by which the next agent finds its mount points.
        let checkpoints = path.strip_prefix("meta");
        let is_checkpoint = checkpoints.is_ok();
        let Ok(path) = checkpoints.unwrap_or(path).strip_prefix("slaves") else {
            return Ok(());
        };

        for sandbox in self.inspector.places.sandboxes_near(path) {
            let container = sandbox.file_name().unwrap_or_default();
            let is_exempt = match !is_checkpoint && sandbox.starts_with(path) {
                true => self.launched().remove(container),
                false => self.launched().contains(container),
            };
            if !is_exempt && let Some(found) = self.inspector.diverted_now(&sandbox)?.pop() {
                return Err(Kept::Diverted(Finding::DivertedWrites(found)));
            }
        }
        Ok(())
    }
}

//! The directories `frameworks/ID/executors/ID/runs/ID` of one agent ID.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use agent_core::ids::SlaveId;
use agent_core::{Event, paths};

use super::record;
use crate::recovery::directories;

/// Where strays are, and which are collected.
pub struct Settings {
    work_dir: String,
    /// A new agent has no strays. The directories of earlier IDs are collected as a whole.
    agent: Option<SlaveId>,
    pub(super) collects_untracked: bool,
}

#[derive(Default)]
pub(super) struct Found {
    pub(super) sandboxes: BTreeSet<PathBuf>,
    /// Directories `executors` and `runs` whose sandboxes are all gone.
    pub(super) empty: Vec<PathBuf>,
}

impl Settings {
    /// `recovered` is the result of reading the checkpoints.
    pub fn new(work_dir: &str, recovered: &Event, collects_untracked: bool) -> Settings {
        let agent = match recovered {
            Event::Recovered(state) => state.slave.as_ref().map(|agent| agent.id.clone()),
            _ => None,
        };

        Settings {
            work_dir: work_dir.to_owned(),
            agent,
            collects_untracked,
        }
    }

    /// What has no counterpart among the checkpoints. Blocks.
    pub(super) fn search(&self) -> Found {
        let mut found = Found::default();
        let Some(agent) = &self.agent else {
            return found;
        };
        let sandboxes = PathBuf::from(paths::slave(&self.work_dir, agent));
        let checkpoints = PathBuf::from(paths::slave(&paths::meta(&self.work_dir), agent));

        let frameworks = directories(&sandboxes.join("frameworks")).into_iter();
        let mut level = Vec::from_iter(frameworks.map(|id| Path::new("frameworks").join(id)));
        for name in ["executors", "runs"] {
            for parent in std::mem::take(&mut level) {
                let directory = parent.join(name);
                let ids = directories(&sandboxes.join(&directory));
                if ids.is_empty() && is_missing(&checkpoints.join(&parent)) {
                    found.empty.push(sandboxes.join(&directory));
                }
                level.extend(ids.iter().map(|id| directory.join(id)));
            }
        }

        level.retain(|run| is_missing(&checkpoints.join(run)));
        found.sandboxes = level.iter().map(|run| sandboxes.join(run)).collect();
        found
    }
}

/// An error is no proof of that.
pub(super) fn is_missing(path: &Path) -> bool {
    matches!(path.try_exists(), Ok(false))
}

/// The ID of a sandbox's container.
pub(super) fn container(sandbox: &Path) -> &str {
    sandbox
        .file_name()
        .and_then(OsStr::to_str)
        .unwrap_or_default()
}

/// Removes a directory `runs` or `executors` and those above it, up to the framework's, as far as
/// they are empty. It must run on the thread that creates sandboxes, or it could fail a launch.
pub(super) fn prune(directory: &Path) {
    let is_runs = directory.ends_with("runs");
    if is_runs {
        let latest = directory.join("latest");
        if is_missing(&latest) {
            let _ = fs::remove_file(latest);
        }

        let _ = fs::remove_dir(directory);
        if !is_missing(directory) {
            return;
        }
        record::remove_all(directory.parent().unwrap_or(directory));
    }

    let levels = if is_runs { 4 } else { 2 };
    for empty in directory.ancestors().take(levels) {
        let _ = fs::remove_dir(empty);
    }
}

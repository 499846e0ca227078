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

        for id in directories(&sandboxes.join("frameworks")) {
            let framework = Path::new("frameworks").join(id);
            found.search(
                &sandboxes.join(&framework),
                &checkpoints.join(&framework),
                &["executors", "runs"],
            );
        }
        found
    }
}

impl Found {
    /// Compares `path` with its `counterpart` among the checkpoints. `levels` lead from both to
    /// the runs. The search is depth first, so that it keeps no path of an ordinary sandbox.
    fn search(&mut self, path: &Path, counterpart: &Path, levels: &[&str]) {
        let Some((level, deeper)) = levels.split_first() else {
            if is_missing(counterpart) {
                self.sandboxes.insert(path.to_owned());
            }
            return;
        };

        let directory = path.join(level);
        let ids = directories(&directory);
        if ids.is_empty() && is_missing(counterpart) {
            self.empty.push(directory);
            return;
        }

        let checkpoints = counterpart.join(level);
        for id in ids {
            self.search(&directory.join(&id), &checkpoints.join(&id), deeper);
        }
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

//! Directories that are collected (upstream: `Slave::garbageCollect`, `Slave::checkDiskUsage`).

use super::{Agent, Continuation};
use crate::effect::{Effect, Write};
use crate::gc::max_allowed_age;
use crate::ids::FrameworkId;
use crate::paths;
use crate::recovered::RecoveredPath;
use crate::state::Awaited;
use crate::time::Time;
use crate::timers::Timer;

impl Agent {
    /// Collects a directory `gc_delay` from now. `detach` are its names under `/files`.
    pub(super) fn collect_later(&mut self, path: String, detach: Vec<String>) {
        self.gc.schedule(path, self.now + self.config.gc_delay, detach);
    }

    /// As [`Self::collect_later`], and the directory says so itself after a restart.
    pub(super) fn touch_and_collect(&mut self, path: String, detach: Vec<String>) {
        let write = Write::Touch { path: path.clone() };
        self.store(vec![write], Continuation::Written("modification time"));
        self.collect_later(path, detach);
    }

    /// Collects a directory of an earlier life `gc_delay` after its last change.
    pub(super) fn collect_old(&mut self, path: String, detach: Vec<String>) {
        self.gc.inspect(&path, detach);
        self.effects.push(Effect::InspectPath { path });
    }

    /// The write may have made the directory of a removed framework again.
    pub(super) fn framework_stored(&mut self, id: &FrameworkId) {
        if !self.frameworks.contains_key(id) {
            self.collect_later(paths::framework(&self.meta_dir, &self.slave_id(), id), Vec::new());
        }
    }

    pub(super) fn collect_recovered(&mut self, path: RecoveredPath) {
        self.gc.schedule(path.path, path.modified + self.config.gc_delay, Vec::new());
    }

    pub(super) fn path_inspected(&mut self, path: &str, modified: Option<Time>) {
        // After a restart, thousands of these can be ahead of the writes in the checkpoint lane.
        self.restart_stall_timer();
        let Some(names) = self.gc.inspected(path) else { return };
        match modified {
            Some(modified) => {
                self.gc.schedule(path.to_owned(), modified + self.config.gc_delay, names);
                self.remove_due_paths();
            }
            None => self.detach_files(names),
        }
    }

    pub(super) fn remove_due_paths(&mut self) {
        self.effects.extend(self.gc.due(self.now).map(|path| Effect::RemovePath { path }));
    }

    pub(super) fn path_removed(&mut self, path: &str, result: Result<(), String>) {
        match result {
            Ok(()) => self.metrics.gc_path_removals_succeeded += 1,
            Err(error) => {
                self.warn(format!("Failed to delete '{path}': {error}"));
                self.metrics.gc_path_removals_failed += 1;
            }
        }
        let names = self.gc.removed(path);
        self.detach_files(names);
        let awaited = Awaited::Removal(path.to_owned());
        let waiting: Vec<FrameworkId> = self
            .frameworks
            .values()
            .filter(|f| f.pending.iter().any(|p| p.awaited.contains(&awaited)))
            .map(|f| f.id.clone())
            .collect();
        for framework in waiting {
            // Its new checkpoint may have gone with the old directory.
            let checkpoint = self.frameworks.get(&framework).is_some_and(|f| f.checkpoint());
            if checkpoint && path == paths::framework(&self.meta_dir, &self.slave_id(), &framework) {
                self.checkpoint_framework(&framework);
            }
            self.no_longer_awaited(&framework, &awaited);
        }
        self.remove_due_paths();
    }

    pub(super) fn disk_usage(&mut self, used: Option<f64>) {
        self.timers.set(self.now + self.config.disk_watch_interval, Timer::CheckDiskUsage);
        let Some(used) = used.filter(|used| used.is_finite()) else {
            self.warn("Failed to get disk usage");
            return;
        };
        self.max_allowed_age = max_allowed_age(self.config.gc_delay, self.config.gc_disk_headroom, used);
        let age = self.max_allowed_age;
        self.note(format!("Current disk usage {:.2}%. Max allowed age: {age}", 100.0 * used));
        self.gc.prune(self.now, self.config.gc_delay - age);
        self.remove_due_paths();
    }
}

//! After a failed update, replaces a lost old replica with its own version.
//!
//! Otherwise every crash and every lost agent would turn a working replica into a broken one.
//! A replica that somebody kills gets the new version, because that finishes an update by hand.
//! A service with volumes is left out: the new version may have changed the data on that host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use outcomes::version;
use proto::mesos::v1::task_status::Reason;
use proto::mesos::v1::{TaskState, TaskStatus};

use super::{Phase, Report, Scheduler, Task, Update};
use crate::template::Template;

pub struct Restoration {
    /// The other versions that this process can launch.
    templates: BTreeMap<String, Arc<Template>>,
    /// The version of each old replica that was lost and not restored, by its task ID.
    lost: BTreeMap<String, String>,
    /// The tasks that are known to stop or to have ended, until a status says why.
    unexplained: BTreeSet<String>,
}

impl Restoration {
    pub fn new(current: &Template, history: Vec<Arc<Template>>, ended: BTreeSet<String>) -> Self {
        let wanted = &current.definition;
        let usable = history.into_iter().filter(|old| {
            // Without `gpus`, the framework lacks the capability to be offered any.
            let can_be_offered = old.definition.gpus.is_none() || wanted.gpus.is_some();
            old.version != current.version
                && !old.definition.is_pinned()
                && !wanted.is_pinned()
                && can_be_offered
        });
        let templates = usable.map(|old| {
            // Neither is part of the version. Drains read the number from the tasks' labels.
            let mut template = Arc::unwrap_or_clone(old);
            template.definition.replicas = wanted.replicas;
            template.definition.role.clone_from(&wanted.role);
            (template.version.clone(), Arc::new(template))
        });
        Self {
            templates: templates.collect(),
            lost: BTreeMap::new(),
            unexplained: ended,
        }
    }
}

impl Scheduler {
    /// Called before the status changes the task.
    pub(super) fn note_loss(&mut self, status: &TaskStatus) {
        let id = &status.task_id.value;
        let task = self.tasks.get(id);
        if task.is_none() && status.state() == TaskState::TaskRunning {
            // An unreachable replica has returned.
            self.restoration.lost.remove(id);
        }

        // Each task counts once, at the first status that says why it stops.
        let is_stopping = task.is_some_and(|task| task.phase == Phase::Stopping);
        let is_unexplained = self.restoration.unexplained.remove(id);
        if !is_unexplained && (task.is_none() || is_stopping) {
            return;
        }

        // Neither a health check nor a drain asks for the new version.
        let is_involuntary = status.healthy.or(task.and_then(|task| task.healthy)) == Some(false)
            || status.reason() == Reason::AgentDraining;
        match status.state() {
            TaskState::TaskStaging | TaskState::TaskStarting | TaskState::TaskRunning => {}
            TaskState::TaskKilling | TaskState::TaskKilled if is_involuntary => self.count_loss(id),
            TaskState::TaskKilled if status.reason() != Reason::Reconciliation => {}
            // Only the agent's own last update is sure to have the cause.
            TaskState::TaskKilling | TaskState::TaskKilled => {
                self.restoration.unexplained.insert(id.clone());
            }
            _ if is_stopping => {}
            _ => self.count_loss(id),
        }
    }

    pub(super) fn note_silent_loss(&mut self, task: &Task) {
        // A task that is stopping was counted when it began to stop.
        if task.phase != Phase::Stopping {
            self.count_loss(&task.id);
        }
    }

    fn count_loss(&mut self, id: &str) {
        let version = self.version_of(id).to_owned();
        if self.restoration.templates.contains_key(&version) {
            self.restoration.lost.insert(id.to_owned(), version);
        }
    }

    /// A loss stays due until its replacement has proven itself, because that may fail the update.
    pub(super) fn forget_replaced_losses(&mut self, wanted: usize) {
        // With a replica on each machine, that of an absent one is replaced only when it returns.
        let may_return = self.is_per_host() && self.update != Update::Idle;
        if !self.restoration.lost.is_empty() && !may_return && self.is_stable(wanted) {
            self.restoration.lost.clear();
        }
    }

    /// A version that has no healthy replica left is no safer than the new one.
    fn version_to_restore(&self) -> Option<&str> {
        let mut lost = self
            .restoration
            .lost
            .values()
            .filter(|_| self.update == Update::Failed);
        let version = lost.find(|version| {
            let mut healthy = self.live().filter(|task| self.is_healthy(task));
            healthy.any(|task| self.version_of(&task.id) == *version)
        });
        version.map(String::as_str)
    }

    /// What the next launch runs.
    pub fn next_template(&self) -> &Arc<Template> {
        let version = self.version_to_restore();
        let old = version.and_then(|version| self.restoration.templates.get(version));
        old.unwrap_or(&self.template)
    }

    /// How many launches may use [`Scheduler::next_template`], if that is an old version.
    pub(super) fn restorable(&self) -> Option<usize> {
        let version = self.version_to_restore()?;
        Some(
            self.restoration
                .lost
                .values()
                .filter(|lost| *lost == version)
                .count(),
        )
    }

    pub(super) fn note_restored(&mut self, launched: &Task) {
        let version = version::of_task(&launched.id);
        let mut lost = self.restoration.lost.iter();
        if let Some((id, _)) = lost.find(|(_, lost)| Some(lost.as_str()) == version) {
            self.restoration.lost.remove(&id.clone());
            self.report(Report::Restored(launched.clone()));
        }
    }
}

//! The master's hooks (`--hooks`). An ACCEPT that launches tasks is held in [`crate::waiting`] until they are decorated.

mod launch;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use proto::mesos::offer::Operation;
use proto::mesos::{Labels, Resource, TaskInfo};

pub use launch::{Decorator, HookAnswer, HookCall, InvalidResources, LaunchHooks};

use crate::calls::{complete_launch, tasks_of};
use crate::effect::Effect;
use crate::ids::{CallTicket, FrameworkId, OfferId};
use crate::master::Master;
use crate::validation;
use crate::waiting::Entry;

/// What the hooks made of the tasks of one ACCEPT. Both lists have one item for each task of a well-formed operation, in order.
#[derive(Debug, Default)]
pub(crate) struct Decorations {
    resources: VecDeque<Vec<Resource>>,
    labels: VecDeque<Option<Labels>>,
}

impl Decorations {
    /// Replaces the resources of the next tasks. This precedes validation and authorization.
    pub(crate) fn apply_resources(&mut self, tasks: &mut [TaskInfo]) {
        for task in tasks {
            let Some(resources) = self.resources.pop_front() else {
                return;
            };
            task.resources = resources;
        }
    }

    /// The labels of the next task. As in Apache Mesos, only the agent gets them: the master records the framework's own.
    pub(crate) fn next_labels(&mut self) -> Option<Labels> {
        self.labels.pop_front().flatten()
    }

    /// The labels of the next `count` tasks, or an empty list if no hook was called.
    pub(crate) fn next_group_labels(&mut self, count: usize) -> Vec<Option<Labels>> {
        self.labels.drain(..count.min(self.labels.len())).collect()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Hooks {
    /// Of the call that is being handled.
    pub(crate) decorations: Decorations,
    /// By framework and module: calls with lower tickets skip the module. Otherwise each queued launch would wait for the full
    /// deadline of a module that hangs.
    skipped: BTreeMap<FrameworkId, BTreeMap<usize, CallTicket>>,
}

impl Master {
    /// Asks the shell to decorate the tasks of a call. Returns false if there are none.
    pub(crate) fn ask_hooks(&mut self, id: &FrameworkId, entry: &Entry) -> bool {
        let Some(hooks) = self.launch_hooks(id, entry) else {
            return false;
        };
        self.emit(Effect::Decorate(Box::new(hooks)));
        true
    }

    fn launch_hooks(&self, id: &FrameworkId, entry: &Entry) -> Option<LaunchHooks> {
        let skipped =
            |module: &usize| Some(entry.ticket < *self.hooks.skipped.get(id)?.get(module)?);
        let modules: Vec<usize> = (0..self.config.hook_modules)
            .filter(|module| skipped(module) != Some(true))
            .collect();
        if modules.is_empty() {
            return None;
        }
        let (offers, operations) = entry.held.launches()?;
        let offers: Vec<OfferId> = offers.iter().map(Into::into).collect();
        let framework = self.framework(id)?;
        validation::offer::validate(&offers, framework, &self.state).ok()?;
        let offer = self.state.offers.get(offers.first()?)?;
        let agent = self.agent(&offer.agent_id)?;
        let tasks: Vec<_> = operations
            .iter()
            .filter_map(|operation| prepared_tasks(operation, id, &offer.role))
            .flatten()
            .collect();
        (!tasks.is_empty()).then(|| LaunchHooks {
            framework: framework.info.clone(),
            agent: agent.info.to_proto(),
            agent_resources: agent.total_resources.clone(),
            ticket: entry.ticket,
            framework_id: id.clone(),
            role: offer.role.clone(),
            tasks,
            modules,
            timed_out: BTreeSet::new(),
            position: 0,
        })
    }

    pub(crate) fn decorated(&mut self, hooks: LaunchHooks) {
        let LaunchHooks {
            ticket,
            framework_id: id,
            tasks,
            timed_out,
            ..
        } = hooks;
        for module in timed_out {
            self.hooks
                .skipped
                .entry(id.clone())
                .or_default()
                .insert(module, self.waiting.next_ticket());
        }
        self.resume(ticket, |entry| {
            let (resources, labels) = tasks
                .into_iter()
                .map(|task| (task.resources, task.labels))
                .unzip();
            entry.decorations = Decorations { resources, labels };
        });
        if !self.waiting.has_queue(&id) {
            self.hooks.skipped.remove(&id);
        }
    }
}

/// The tasks of a well-formed launch, as validation will see them.
fn prepared_tasks(operation: &Operation, id: &FrameworkId, role: &str) -> Option<Vec<TaskInfo>> {
    tasks_of(operation)?;
    let mut operation = operation.clone();
    resources::validate_and_upgrade(&mut operation).ok()?;
    Some(complete_launch(&mut operation, id, role).ok()?.to_vec())
}

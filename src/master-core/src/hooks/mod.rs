//! The master's hooks (`--hooks`). An ACCEPT that launches tasks is held in [`crate::waiting`] until they are decorated.

mod launch;

use std::collections::{BTreeMap, VecDeque};

use proto::mesos::offer::Operation;
use proto::mesos::task_status::Reason;
use proto::mesos::{Labels, Resource, TaskInfo, TaskState};

pub use launch::{Decorator, HookAnswer, HookCall, InvalidResources, LaunchHooks, Refusal};

use crate::calls::{complete_launch, tasks_of};
use crate::effect::Effect;
use crate::ids::{CallTicket, FrameworkId, OfferId};
use crate::master::Master;
use crate::tasks::MasterUpdate;
use crate::validation;
use crate::waiting::Entry;

/// What the hooks made of the tasks of one ACCEPT. All lists have one item for each task of a well-formed operation, in order.
#[derive(Debug, Default)]
pub(crate) struct Decorations {
    resources: VecDeque<Vec<Resource>>,
    labels: VecDeque<Option<Labels>>,
    refusals: VecDeque<Option<Refusal>>,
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
    skipped: BTreeMap<FrameworkId, BTreeMap<usize, Skip>>,
}

#[derive(Debug)]
struct Skip {
    until: CallTicket,
    /// Set for a mandatory module.
    refusal: Option<Refusal>,
}

impl Master {
    /// Ends the next task, or all tasks of the next group, if hooks have refused one. Their resources stay in the offer.
    pub(crate) fn refused_by_hooks(
        &mut self,
        id: &FrameworkId,
        tasks: &[TaskInfo],
        invalid: Reason,
    ) -> bool {
        let refusals = &mut self.hooks.decorations.refusals;
        let Some(refusal) = refusals
            .drain(..tasks.len().min(refusals.len()))
            .flatten()
            .next()
        else {
            return false;
        };
        let update = match refusal {
            Refusal::Rejected(text) => MasterUpdate::new(TaskState::TaskError, invalid, text),
            // As when the authorizer is unavailable: frameworks launch such tasks again.
            Refusal::HookFailed(text) => {
                MasterUpdate::new(self.dropped_state(id), Reason::InvalidOffers, text)
            }
        };
        self.end_unlaunched_tasks(id, tasks, &update);
        true
    }

    /// Asks the shell to decorate the tasks of a call. Returns false if there are none.
    pub(crate) fn ask_hooks(&mut self, id: &FrameworkId, entry: &Entry) -> bool {
        let Some(hooks) = self.launch_hooks(id, entry) else {
            return false;
        };
        self.emit(Effect::Decorate(Box::new(hooks)));
        true
    }

    fn launch_hooks(&self, id: &FrameworkId, entry: &Entry) -> Option<LaunchHooks> {
        let skip = |module: &usize| {
            let skip = self.hooks.skipped.get(id)?.get(module)?;
            (entry.ticket < skip.until).then_some(skip)
        };
        let modules: Vec<usize> = (0..self.config.hook_modules)
            .filter(|module| skip(module).is_none_or(|skip| skip.refusal.is_some()))
            .collect();
        let refusal = modules
            .iter()
            .find_map(|module| skip(module)?.refusal.clone());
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
        let mut hooks = (!tasks.is_empty()).then(|| LaunchHooks {
            framework: framework.info.clone(),
            agent: agent.info.to_proto(),
            agent_resources: agent.total_resources.clone(),
            ticket: entry.ticket,
            framework_id: id.clone(),
            role: offer.role.clone(),
            refusals: vec![refusal; tasks.len()],
            tasks,
            modules,
            timed_out: BTreeMap::new(),
            position: 0,
        })?;
        hooks.skip_calls();
        Some(hooks)
    }

    pub(crate) fn decorated(&mut self, hooks: LaunchHooks) {
        let LaunchHooks {
            ticket,
            framework_id: id,
            tasks,
            timed_out,
            refusals,
            ..
        } = hooks;
        let until = self.waiting.next_ticket();
        for (module, refusal) in timed_out {
            self.hooks
                .skipped
                .entry(id.clone())
                .or_default()
                .insert(module, Skip { until, refusal });
        }
        self.resume(ticket, |entry| {
            let (resources, labels) = tasks
                .into_iter()
                .map(|task| (task.resources, task.labels))
                .unzip();
            entry.decorations = Decorations {
                resources,
                labels,
                refusals: refusals.into(),
            };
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

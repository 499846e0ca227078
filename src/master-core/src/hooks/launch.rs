//! The hook calls for one ACCEPT, and how their answers are merged (upstream: src/hook/manager.cpp).

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::mesos::{FrameworkInfo, Labels, Resource, SlaveInfo, TaskInfo};

use crate::Resources;
use crate::calls::allocate;
use crate::ids::{CallTicket, FrameworkId};

/// The two hooks that can change a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decorator {
    Resources,
    Labels,
}

/// One call of a module.
#[derive(Clone, Copy, Debug)]
pub struct HookCall<'a> {
    /// The module's position in `--hooks`.
    pub module: usize,
    pub decorator: Decorator,
    /// The task with the changes of all earlier calls.
    pub task: &'a TaskInfo,
    /// The task's position in the ACCEPT.
    pub index: usize,
}

/// The result of a [`HookCall`].
#[derive(Clone, Debug)]
pub enum HookAnswer {
    /// The module changes nothing, lacks the hook, or has failed.
    Unchanged,
    /// Replaces the task's resources.
    Resources(Vec<Resource>),
    /// Replaces the task's labels.
    Labels(Labels),
    /// The module missed its deadline. It is skipped for the rest of this call, and for the calls that are queued behind it.
    TimedOut,
}

/// Why hooks keep a task, and the rest of its group, from being launched. With the message for the framework.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// A hook has decided so.
    Rejected(String),
    /// A mandatory hook has not decided.
    HookFailed(String),
}

/// A module returned resources that are not valid. The task keeps those that it had.
#[derive(Debug, thiserror::Error)]
#[error("invalid resources: {0}")]
pub struct InvalidResources(String);

/// The tasks of one ACCEPT on their way through the hooks.
///
/// The shell alternates between [`next_call`](Self::next_call) and [`answer`](Self::answer), and then returns this value in
/// [`Event::Decorated`](crate::Event::Decorated). Each task passes all resource decorators and then all label decorators.
#[derive(Clone, Debug)]
pub struct LaunchHooks {
    pub framework: Arc<FrameworkInfo>,
    pub agent: SlaveInfo,
    /// The agent's total, which includes dynamic reservations and resource providers.
    pub agent_resources: Resources,
    pub(super) ticket: CallTicket,
    pub(super) framework_id: FrameworkId,
    /// The role of the offers.
    pub(super) role: String,
    pub(super) tasks: Vec<TaskInfo>,
    /// The modules to call. Never empty.
    pub(super) modules: Vec<usize>,
    /// With the refusal for the queued launches, if the module is mandatory.
    pub(super) timed_out: BTreeMap<usize, Option<Refusal>>,
    /// One item for each task.
    pub(super) refusals: Vec<Option<Refusal>>,
    /// How many calls were made or skipped.
    pub(super) position: usize,
}

impl LaunchHooks {
    /// One task and one module, without a master: for `mesos plugin test`.
    pub fn of_task(framework: FrameworkInfo, agent: SlaveInfo, role: &str, task: TaskInfo) -> Self {
        Self {
            framework_id: (&framework.id.clone().unwrap_or_default()).into(),
            framework: Arc::new(framework),
            agent_resources: Resources::from_proto(&agent.resources),
            agent,
            ticket: CallTicket(0),
            role: role.to_owned(),
            tasks: vec![task],
            modules: vec![0],
            timed_out: BTreeMap::new(),
            refusals: vec![None],
            position: 0,
        }
    }

    /// Each task with the changes so far, and its refusal.
    pub fn results(&self) -> impl Iterator<Item = (&TaskInfo, Option<&Refusal>)> {
        let refusals = self.refusals.iter().map(Option::as_ref);
        self.tasks.iter().zip(refusals)
    }

    /// `None` when all tasks are decorated.
    pub fn next_call(&self) -> Option<HookCall<'_>> {
        let round = self.position / self.modules.len();
        Some(HookCall {
            module: self.modules[self.position % self.modules.len()],
            decorator: [Decorator::Resources, Decorator::Labels][round % 2],
            task: self.tasks.get(round / 2)?,
            index: round / 2,
        })
    }

    /// Merges the answer to [`next_call`](Self::next_call), and moves on to the following call even after an error.
    pub fn answer(&mut self, answer: HookAnswer) -> Result<(), InvalidResources> {
        let Some(HookCall { module, .. }) = self.next_call() else {
            return Ok(());
        };
        let task = &mut self.tasks[self.position / self.modules.len() / 2];
        let mut merged = Ok(());
        match answer {
            HookAnswer::Unchanged => {}
            HookAnswer::Resources(resources) => {
                merged =
                    normalize(resources, &self.role).map(|resources| task.resources = resources)
            }
            HookAnswer::Labels(labels) => task.labels = Some(labels),
            HookAnswer::TimedOut => drop(self.timed_out.insert(module, None)),
        }
        self.position += 1;
        self.skip_calls();
        merged
    }

    /// Refuses the task of an earlier call. No module is asked about it again.
    pub fn refuse(&mut self, index: usize, refusal: Refusal) {
        self.refusals[index].get_or_insert(refusal);
        self.skip_calls();
    }

    /// A mandatory module has timed out. The later tasks, and the launches that are queued, fail too instead of skipping it.
    pub fn refuse_from(&mut self, index: usize, module: usize, refusal: Refusal) {
        for later in &mut self.refusals[index..] {
            later.get_or_insert_with(|| refusal.clone());
        }
        self.timed_out.insert(module, Some(refusal));
        self.skip_calls();
    }

    pub(super) fn skip_calls(&mut self) {
        while self.next_call().is_some_and(|call| {
            self.timed_out.contains_key(&call.module) || self.refusals[call.index].is_some()
        }) {
            self.position += 1;
        }
    }
}

/// Brings resources into the form that the master gives those of a framework.
fn normalize(mut resources: Vec<Resource>, role: &str) -> Result<Vec<Resource>, InvalidResources> {
    resources::validate(&resources).map_err(InvalidResources)?;
    resources::upgrade_resources(&mut resources);
    allocate(&mut resources, role);
    Ok(Resources::from_proto(&resources).to_proto())
}

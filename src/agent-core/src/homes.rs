//! The executor of a container or a task, without a look at all executors.

use std::collections::BTreeMap;

use crate::ids::{ContainerId, ExecutorId, FrameworkId, TaskId};
use crate::state::Executor;

/// Covers live executors and their tasks that are not completed.
#[derive(Debug, Default)]
pub(crate) struct Homes {
    containers: BTreeMap<ContainerId, (FrameworkId, ExecutorId)>,
    /// More than one only if a task's id was used again and the end of the first was not checkpointed.
    tasks: BTreeMap<(FrameworkId, TaskId), Vec<ExecutorId>>,
}

fn tasks(executor: &Executor) -> impl Iterator<Item = TaskId> {
    let queued = executor
        .queued_tasks
        .iter()
        .map(|task| TaskId::from(&task.task_id));
    let sent = executor
        .launched_tasks
        .keys()
        .chain(executor.terminated_tasks.keys());
    queued.chain(sent.cloned())
}

impl Homes {
    pub(crate) fn add(&mut self, executor: &Executor) {
        let home = (executor.framework.clone(), executor.id.clone());
        self.containers.insert(executor.container.clone(), home);
        tasks(executor).for_each(|task| self.add_task(executor, task));
    }

    pub(crate) fn remove(&mut self, executor: &Executor) {
        self.containers.remove(&executor.container);
        tasks(executor).for_each(|task| self.remove_task(executor, task));
    }

    pub(crate) fn add_task(&mut self, executor: &Executor, task: TaskId) {
        let homes = self
            .tasks
            .entry((executor.framework.clone(), task))
            .or_default();
        if let Err(at) = homes.binary_search(&executor.id) {
            homes.insert(at, executor.id.clone());
        }
    }

    pub(crate) fn remove_task(&mut self, executor: &Executor, task: TaskId) {
        let key = (executor.framework.clone(), task);
        let Some(homes) = self.tasks.get_mut(&key) else {
            return;
        };
        homes.retain(|home| *home != executor.id);
        if homes.is_empty() {
            self.tasks.remove(&key);
        }
    }

    pub(crate) fn of_container(
        &self,
        container: &ContainerId,
    ) -> Option<&(FrameworkId, ExecutorId)> {
        self.containers.get(container)
    }

    pub(crate) fn of_task(&self, framework: &FrameworkId, task: &TaskId) -> Option<&ExecutorId> {
        self.tasks.get(&(framework.clone(), task.clone()))?.first()
    }

    /// Whether it has exactly these executors.
    pub(crate) fn covers<'a>(&self, executors: impl Iterator<Item = &'a Executor>) -> bool {
        let mut expected = Self::default();
        executors.for_each(|executor| expected.add(executor));
        expected.containers == self.containers && expected.tasks == self.tasks
    }
}

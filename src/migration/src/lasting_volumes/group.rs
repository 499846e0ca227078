//! The tasks of a workload with their executors and containers.

use std::collections::BTreeMap;

use serde_json::Value;

use super::agent::Agent;
use crate::workload::{Executor, Task, Volume, Workload, elements, is_within};

/// An executor with its running tasks, or a task with a command of its own.
pub struct Group<'a> {
    pub agent_id: &'a str,
    pub framework_id: &'a str,
    /// That of a task with a command has the task's ID.
    pub executor_id: &'a str,
    pub(super) executor: Option<&'a Executor>,
    pub tasks: Vec<&'a Task>,
    /// The user of the executor.
    pub(super) user: &'a str,
    /// The `ContainerInfo` of the top-level container, or null.
    container: Value,
}

/// The running executors and tasks.
pub fn groups(workload: &Workload) -> Vec<Group<'_>> {
    let mut by_executor = BTreeMap::new();
    for (key, executor) in &workload.executors {
        let key = (key.0.as_str(), key.1.as_str(), key.2.as_str());
        by_executor.insert(key, Group::new(workload, key, Some(executor), Vec::new()));
    }

    let mut groups = Vec::new();
    for task in &workload.tasks {
        if task.executor_id.is_empty() {
            // An agent also lists the executor that it has generated for the task.
            by_executor.remove(&key_of(task));
            groups.extend(task.state.is_active().then(|| alone(workload, task, None)));
        } else if let Some(group) = by_executor.get_mut(&key_of(task)) {
            group.tasks.extend(task.state.is_active().then_some(task));
        }
    }

    groups.extend(by_executor.into_values());
    groups
}

/// Each task that has ended, as if it were launched again on a new executor.
pub fn ended(workload: &Workload) -> impl Iterator<Item = Group<'_>> {
    let ended = workload.tasks.iter().filter(|task| task.state.has_ended());
    ended.filter_map(|task| {
        let Some(key) = task.executor_key() else {
            return Some(alone(workload, task, None));
        };
        let running = workload.executors.get(&key);
        let executor = running.or_else(|| workload.ended_executors.get(&key))?;
        Some(alone(workload, task, Some(executor)))
    })
}

type Key<'a> = (&'a str, &'a str, &'a str);

fn key_of(task: &Task) -> Key<'_> {
    let executor_id = client::model::name_or(&task.executor_id, &task.id);
    (&task.agent_id, &task.framework_id, executor_id)
}

fn alone<'a>(workload: &'a Workload, task: &'a Task, executor: Option<&'a Executor>) -> Group<'a> {
    Group::new(workload, key_of(task), executor, vec![task])
}

impl<'a> Group<'a> {
    fn new(
        workload: &'a Workload,
        (agent_id, framework_id, executor_id): Key<'a>,
        executor: Option<&'a Executor>,
        tasks: Vec<&'a Task>,
    ) -> Self {
        let of_framework = workload.users.get(framework_id).map(String::as_str);
        let user = executor.and_then(Executor::user).or(of_framework);
        let of_task = tasks.first().map(|task| &task.container);
        let container = executor.map(|executor| &executor.container).or(of_task);
        Group {
            agent_id,
            framework_id,
            executor_id,
            executor,
            user: user.unwrap_or_default(),
            container: container.map(|one| one.value()).unwrap_or_default(),
            tasks,
        }
    }

    /// Those of the executor, and then those of its tasks.
    pub fn volumes(&self) -> impl Iterator<Item = &'a Volume> {
        let of_tasks = self.tasks.iter().flat_map(|task| &task.volumes);
        self.executor_volumes().iter().chain(of_tasks)
    }

    pub(super) fn executor_volumes(&self) -> &'a [Volume] {
        self.executor.map_or(&[], |executor| &executor.volumes)
    }

    pub(super) fn is_pod(&self) -> bool {
        self.executor.is_some_and(Executor::is_default)
    }

    /// The `ContainerInfo` of its top-level container on that agent.
    pub fn container<'b>(&'b self, agent: &'b Agent) -> &'b Value {
        match &self.container {
            Value::Null => &agent.default_container,
            own => own,
        }
    }

    /// One for each task, or one for an executor that has none.
    pub fn launches<'b>(&'b self, agent: &'b Agent) -> impl Iterator<Item = Launch<'b>> {
        let tasks = self.tasks.iter().copied().map(Some);
        let idle = self.tasks.is_empty().then_some(None);

        tasks.chain(idle).map(move |task| Launch {
            group: self,
            agent,
            task,
            outer: self.container(agent),
            nested: task
                .filter(|_| self.is_pod())
                .map(|task| task.container.value()),
        })
    }
}

/// A task together with its executor, as if both were launched again in the same place.
pub struct Launch<'a> {
    pub group: &'a Group<'a>,
    pub agent: &'a Agent,
    pub task: Option<&'a Task>,
    /// The `ContainerInfo` of the top-level container.
    pub(super) outer: &'a Value,
    /// That of a pod's task. A custom executor decides itself what those of its tasks mean.
    pub(super) nested: Option<Value>,
}

impl Launch<'_> {
    pub(super) fn is_running(&self) -> bool {
        self.task.is_none_or(|task| task.state.is_active())
    }

    pub(super) fn is_docker(&self) -> bool {
        self.outer["type"] == "DOCKER"
    }

    pub(super) fn task_volumes(&self) -> &[Volume] {
        self.task.map_or(&[], |task| &task.volumes)
    }

    /// The container in which the task's command runs.
    pub(super) fn container(&self) -> &Value {
        self.nested.as_ref().unwrap_or(self.outer)
    }

    /// Where the task's writes at `path` go if no volume is mounted at exactly that path.
    pub(super) fn place_of(&self, path: &str) -> String {
        let container = self.container();
        let is_mounted = self.nested.is_none() || self.agent.running.mounts;
        let volumes = elements(&container["volumes"]).filter(|_| is_mounted);
        let targets = volumes.filter_map(|one| one["container_path"].as_str());
        let around = targets.filter(|target| is_within(path, target) && !is_within(target, path));

        let place = match around.max_by_key(|target| target.len()) {
            Some(nearest) => return format!("the volume at '{}'", nearest.escape_debug()),
            None if !path.starts_with('/') => "its sandbox",
            None if !has_image(container) => "that directory of the host",
            None if is_within(path, &self.agent.sandbox_directory) => "its sandbox",
            None if self.is_docker() => "its container or one of its anonymous volumes",
            None => "its container",
        };
        place.to_owned()
    }
}

pub(super) fn has_image(container: &Value) -> bool {
    container["type"] == "DOCKER" || container["mesos"]["image"].is_object()
}

//! The persistent volumes that Apache Mesos and releases before 0.8.0 do not give to their tasks.
//!
//! Such a task runs without an error, and writes somewhere else. After a switch its next launch
//! gets the empty volume, and after a rollback it does not get the full one.

use std::collections::BTreeMap;

use resources::unmounted::is_mountable;
use serde_json::Value;

use crate::workload::{Executor, Task, Volume, Workload, elements, is_within};

const SAVE_FIRST: &str = "The next launch starts without that data, so save it first: see \
    docs/runbooks/volume-data.md";

/// The flags of an agent that matter.
#[derive(Debug, Default)]
pub struct Agent {
    /// It has the isolator `volume/sandbox_path`.
    pub has_parent_volumes: bool,
    /// Its `--default_container_info`, or null.
    pub default_container: Value,
}

/// Whether an agent with this `--isolation` provides PARENT volumes.
pub fn has_parent_volumes(isolation: &str) -> bool {
    // The first implies the second.
    let mut names = isolation.split(',').map(str::trim);
    names.any(|name| ["filesystem/linux", "volume/sandbox_path"].contains(&name))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    ExecutorInDocker,
    /// Its `container_path` is not a plain name.
    Path,
    /// The tasks of a group get their volumes as PARENT volumes.
    NoParentVolumes,
    /// Its executor has another volume at that path, and only one of the two is mounted.
    SamePath,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Skipped {
    pub id: String,
    /// Where the task expects it.
    pub path: String,
    pub cause: Cause,
    /// The name of the volume that gets the task's writes instead.
    outer: Option<String>,
}

impl Skipped {
    /// For a volume whose task is unknown.
    pub fn by_path(volume: &Volume) -> Option<Skipped> {
        (!is_mountable(&volume.path)).then(|| Skipped {
            id: volume.id.clone(),
            path: volume.path.clone(),
            cause: Cause::Path,
            outer: None,
        })
    }

    /// The warning before a switch. It names no change of the task, which would abandon the data.
    pub fn warning(&self) -> String {
        let verb = match self.cause {
            Cause::SamePath => "may not be",
            _ => "is not",
        };
        let place = match &self.outer {
            Some(outer) => outer,
            None if self.path.starts_with('/') => "its container, or on the host",
            None => "its sandbox",
        };
        format!(
            "Persistent volume '{}' {verb} mounted at '{}'. What its task writes there is then in \
             {place}. {SAVE_FIRST}",
            self.id.escape_debug(),
            self.path.escape_debug()
        )
    }
}

/// An executor with its running tasks, or a task with a command of its own.
#[derive(Default)]
pub struct Group<'a> {
    pub agent_id: &'a str,
    executor: Option<&'a Executor>,
    tasks: Vec<&'a Task>,
}

/// The groups that have persistent volumes.
pub fn groups(workload: &Workload) -> Vec<Group<'_>> {
    let mut by_executor = BTreeMap::new();
    for (key, executor) in &workload.executors {
        let group = Group {
            agent_id: &key.0,
            executor: Some(executor),
            tasks: Vec::new(),
        };
        by_executor.insert(key, group);
    }

    let mut groups = Vec::new();
    for task in workload.tasks.iter().filter(|task| task.state.is_active()) {
        let key = task.executor_key();
        match key.and_then(|key| by_executor.get_mut(&key)) {
            Some(group) => group.tasks.push(task),
            None => groups.push(Group {
                agent_id: &task.agent_id,
                executor: None,
                tasks: vec![task],
            }),
        }
    }

    groups.extend(by_executor.into_values());
    groups.retain(|group| group.volumes().next().is_some());
    groups
}

impl Group<'_> {
    /// Those of the executor, and then those of its tasks.
    pub fn volumes(&self) -> impl Iterator<Item = &Volume> {
        let of_tasks = self.tasks.iter().flat_map(|task| &task.volumes);
        self.executor_volumes().iter().chain(of_tasks)
    }

    fn executor_volumes(&self) -> &[Volume] {
        self.executor.map_or(&[], |executor| &executor.volumes)
    }

    fn is_pod(&self) -> bool {
        self.executor.is_some_and(Executor::is_default)
    }

    /// The `ContainerInfo` of its top-level container.
    fn container(&self, agent: &Agent) -> Value {
        let own = match self.executor {
            Some(executor) => Some(&executor.container),
            None => self.tasks.first().map(|task| &task.container),
        };
        let own = own.filter(|container| container.is_present());
        own.map_or_else(|| agent.default_container.clone(), |own| own.value())
    }

    pub fn skipped(&self, agent: &Agent) -> Vec<Skipped> {
        let container = self.container(agent);
        let common = if self.executor.is_some() && container["type"] == "DOCKER" {
            Some(Cause::ExecutorInDocker)
        } else {
            (self.is_pod() && !agent.has_parent_volumes).then_some(Cause::NoParentVolumes)
        };

        let mut skipped = Vec::new();
        for volume in self.executor_volumes() {
            skipped.extend(self.of_executor(volume, common, &container));
        }
        for task in &self.tasks {
            let nested = self.is_pod().then(|| task.container.value());
            let container = nested.as_ref().unwrap_or(&container);
            let volumes = task.volumes.iter();
            skipped.extend(volumes.filter_map(|volume| self.judge(volume, common, container)));
        }
        skipped
    }

    /// The default executor writes nothing itself, so only its tasks can miss its volume.
    fn of_executor(&self, volume: &Volume, common: Option<Cause>, own: &Value) -> Option<Skipped> {
        let skipped = self.judge(volume, common, own)?;
        if skipped.cause != Cause::NoParentVolumes {
            return Some(skipped);
        }

        let path = self.tasks.iter().find_map(|task| {
            let container = task.container.value();
            let entrance = volume.entrances(&container).next()?;
            Some(entrance["container_path"].as_str()?.to_owned())
        })?;
        Some(Skipped { path, ..skipped })
    }

    /// `common` applies to all volumes of the group. `container` is where the volume is used.
    fn judge(&self, volume: &Volume, common: Option<Cause>, container: &Value) -> Option<Skipped> {
        // With a common cause, no other persistent volume is mounted either.
        let mut mounted = self
            .volumes()
            .filter(|other| common.is_none() && other.id != volume.id && is_mountable(&other.path));
        let outer = mounted.find(|other| is_within(&volume.path, &other.path));

        let cause = match common {
            Some(Cause::ExecutorInDocker) => Cause::ExecutorInDocker,
            _ if !is_mountable(&volume.path) => Cause::Path,
            Some(cause) => cause,
            None => outer.map(|_| Cause::SamePath)?,
        };

        let outer = match outer {
            Some(other) => Some(format!("the volume '{}'", other.id.escape_debug())),
            None if common == Some(Cause::NoParentVolumes) => None,
            None => volume_around(&volume.path, container),
        };
        Some(Skipped {
            id: volume.id.clone(),
            path: volume.path.clone(),
            cause,
            outer,
        })
    }
}

/// Names the volume of a `ContainerInfo` that `path` is in.
fn volume_around(path: &str, container: &Value) -> Option<String> {
    let targets = elements(&container["volumes"]).filter_map(|one| one["container_path"].as_str());
    let around = targets.filter(|target| is_within(path, target));
    let nearest = around.max_by_key(|target| target.len())?;
    Some(format!("the volume at '{}'", nearest.escape_debug()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn disk(id: &str, path: &str) -> Value {
        json!({ "disk": { "persistence": { "id": id }, "volume": { "container_path": path } } })
    }

    fn task(executor: &str, disks: &[Value], container: Value) -> Value {
        json!({
            "executor_id": { "value": executor },
            "state": "TASK_RUNNING",
            "resources": disks,
            "container": container,
        })
    }

    fn executor(kind: &str, disks: &[Value], container: Value) -> Value {
        let id = json!({ "value": "e" });
        json!({ "executor_id": id, "type": kind, "resources": disks, "container": container })
    }

    fn found(has_parent_volumes: bool, tasks: Value, executors: &[Value]) -> Vec<String> {
        let agent = Agent {
            has_parent_volumes,
            ..Agent::default()
        };
        let workload = Workload::example(tasks, executors);
        let groups = groups(&workload);
        let skipped = groups.iter().flat_map(|group| group.skipped(&agent));
        let describe = |one: Skipped| {
            let outer = one.outer.unwrap_or_default();
            format!("{} {} {:?} {outer}", one.id, one.path, one.cause)
        };
        skipped.map(|one| describe(one).trim().to_owned()).collect()
    }

    #[test]
    fn a_command_task_lacks_volumes_with_a_slash_whose_data_may_be_in_another_volume() {
        let disks = [
            disk("outer", "db"),
            disk("inner", "./db/wal"),
            disk("beside", "dbx/wal"),
            disk("hosted", "/srv/db"),
        ];
        let container = json!({ "type": "DOCKER", "volumes": [{ "container_path": "/srv" }] });
        assert_eq!(
            found(false, json!([task("", &disks, container)]), &[]),
            [
                "inner ./db/wal Path the volume 'outer'",
                "beside dbx/wal Path",
                "hosted /srv/db Path the volume at '/srv'",
            ]
        );
    }

    #[test]
    fn a_pod_lacks_the_volumes_that_its_tasks_use_without_the_isolator() {
        let parent = json!({ "sandbox_path": { "type": "PARENT", "path": "used/a" } });
        let container = json!({ "volumes": [{ "container_path": "in", "source": parent }] });
        let tasks = json!([task("e", &[disk("own", "data")], container)]);
        let disks = [disk("used", "used"), disk("idle", "idle")];
        let pod = [executor("DEFAULT", &disks, Value::Null)];

        assert_eq!(
            found(false, tasks.clone(), &pod),
            ["used in NoParentVolumes", "own data NoParentVolumes"]
        );
        assert_eq!(found(true, tasks, &pod), [""; 0]);
    }

    #[test]
    fn of_two_volumes_at_one_path_either_may_have_the_data() {
        let tasks = ["a", "b"].map(|id| task("e", &[disk(id, "data")], Value::Null));
        assert_eq!(
            found(true, json!(tasks), &[executor("DEFAULT", &[], Value::Null)]),
            [
                "a data SamePath the volume 'b'",
                "b data SamePath the volume 'a'"
            ]
        );
    }

    #[test]
    fn a_custom_executor_lacks_its_volumes_only_in_docker() {
        let of = |kind| {
            let custom = executor("CUSTOM", &[disk("a", "data")], json!({ "type": kind }));
            found(false, json!([]), &[custom])
        };
        assert_eq!(of("DOCKER"), ["a data ExecutorInDocker"]);
        assert_eq!(of("MESOS"), [""; 0]);
    }

    #[test]
    fn an_ended_task_has_nothing_to_save() {
        let mut ended = task("", &[disk("a", "db/data")], Value::Null);
        ended["state"] = json!("TASK_FINISHED");
        assert_eq!(found(true, json!([ended]), &[]), [""; 0]);
    }
}

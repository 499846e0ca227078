//! The tasks and executors of a master or an agent, with their containers and persistent volumes.
//!
//! Only the v1 API and the checkpoints have all of that. Responses are not parsed as protobuf
//! messages, because forks have enum values that the schema lacks.

use std::collections::BTreeMap;
use std::path::Path;

use client::model::{Json, TaskState};
use client::{Failure, Read, Server};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// An agent's ID, a framework's ID and an executor's ID. An agent does not list its own ID.
pub type ExecutorKey = (String, String, String);

#[derive(Debug, Default)]
pub struct Workload {
    /// Including those that have ended.
    pub tasks: Vec<Task>,
    pub executors: BTreeMap<ExecutorKey, Executor>,
    /// Only agents remember these.
    pub ended_executors: BTreeMap<ExecutorKey, Executor>,
    /// The user of each framework, by its ID.
    pub users: BTreeMap<String, String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Task {
    #[serde(rename = "task_id", deserialize_with = "id")]
    pub id: String,
    pub name: String,
    #[serde(deserialize_with = "id")]
    pub framework_id: String,
    #[serde(alias = "slave_id", deserialize_with = "id")]
    pub agent_id: String,
    /// Empty for a task with a command of its own.
    #[serde(deserialize_with = "id")]
    pub executor_id: String,
    pub state: TaskState,
    /// `None` if it runs as its executor's or its framework's user.
    pub user: Option<String>,
    pub container: Json,
    #[serde(rename = "resources", deserialize_with = "volumes")]
    pub volumes: Vec<Volume>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Executor {
    #[serde(rename = "executor_id", deserialize_with = "id")]
    id: String,
    #[serde(deserialize_with = "id")]
    framework_id: String,
    r#type: String,
    command: Command,
    pub container: Json,
    #[serde(rename = "resources", deserialize_with = "volumes")]
    pub volumes: Vec<Volume>,
}

#[derive(Debug, Default, Deserialize)]
struct Command {
    user: Option<String>,
}

/// A persistent volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    pub id: String,
    /// Its `container_path`.
    pub path: String,
    /// Empty unless it is on a PATH or MOUNT disk.
    pub disk_root: String,
    pub is_shared: bool,
    pub is_writable: bool,
}

impl Volume {
    /// `None` for any other resource.
    pub fn of(resource: &Value) -> Option<Volume> {
        let disk = resource.get("disk")?;
        let roots = ["path", "mount"].map(|kind| disk["source"][kind]["root"].as_str());
        Some(Volume {
            id: disk["persistence"]["id"].as_str()?.to_owned(),
            path: disk["volume"]["container_path"].as_str()?.to_owned(),
            disk_root: roots.into_iter().flatten().collect(),
            is_shared: resource["shared"].is_object(),
            is_writable: disk["volume"]["mode"] != "RO",
        })
    }

    /// The PARENT volumes in a nested container's `ContainerInfo` that lead into this one.
    pub fn entrances<'a>(&'a self, container: &'a Value) -> impl Iterator<Item = &'a Value> {
        elements(&container["volumes"]).filter(|volume| {
            let source = &volume["source"]["sandbox_path"];
            let path = source["path"].as_str();
            source["type"] == "PARENT" && path.is_some_and(|path| is_within(path, &self.path))
        })
    }
}

impl Task {
    /// What its replicas have in common. Marathon names a pod's task after its container, and
    /// starts the ID with the pod's name.
    pub fn service(&self) -> &str {
        let of_marathon = self.id.split_once(".instance-");
        of_marathon.map_or(client::model::name_or(&self.name, &self.id), |parts| {
            parts.0
        })
    }

    /// `None` for a task with a command of its own.
    pub fn executor_key(&self) -> Option<ExecutorKey> {
        let (agent, framework) = (self.agent_id.clone(), self.framework_id.clone());
        (!self.executor_id.is_empty()).then(|| (agent, framework, self.executor_id.clone()))
    }
}

impl Executor {
    /// Whether it is the executor of a task group.
    pub fn is_default(&self) -> bool {
        self.r#type == "DEFAULT"
    }

    /// `None` if it runs as its framework's user.
    pub fn user(&self) -> Option<&str> {
        self.command.user.as_deref()
    }
}

impl Workload {
    /// GET_STATE. `agent_id` is that of the server, or empty for a master.
    pub async fn read(server: &Server, agent_id: &str) -> Result<Workload, Failure> {
        let response: Response = server.query(Read::GetState).await?;
        Ok(Workload::of(response.get_state, agent_id))
    }

    fn of(state: State, agent_id: &str) -> Workload {
        let keyed = |listed: Vec<ListedExecutor>| {
            let entries = listed.into_iter().map(|one| one.into_entry(agent_id));
            entries.collect()
        };
        let frameworks = state.get_frameworks.frameworks.into_iter();
        let users = frameworks.map(|one| (one.framework_info.id, one.framework_info.user));
        Workload {
            users: users.collect(),
            tasks: state.get_tasks.into_values().flatten().collect(),
            executors: keyed(state.get_executors.executors),
            ended_executors: keyed(state.get_executors.completed_executors),
        }
    }

    #[cfg(test)]
    pub fn example(tasks: Value, executors: &[Value]) -> Workload {
        let listed = executors
            .iter()
            .map(|info| serde_json::json!({ "executor_info": info }));
        let state = serde_json::json!({
            "get_tasks": { "tasks": tasks },
            "get_executors": { "executors": Vec::from_iter(listed) },
        });
        Workload::of(serde_json::from_value(state).unwrap(), "")
    }
}

/// The values of a repeated field. In a flag, a single value can stand for the list.
pub fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    let single = list.is_object().then_some(list);
    list.as_array().into_iter().flatten().chain(single)
}

/// Whether `path` is `directory`, or below it.
pub fn is_within(path: &str, directory: &str) -> bool {
    let directory = without_dot(directory);
    directory != Path::new("") && without_dot(path).starts_with(directory)
}

fn without_dot(path: &str) -> &Path {
    let path = Path::new(path);
    path.strip_prefix(".").unwrap_or(path)
}

#[derive(Deserialize)]
struct Response {
    get_state: State,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct State {
    get_tasks: BTreeMap<String, Vec<Task>>,
    get_executors: Executors,
    get_frameworks: Frameworks,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Frameworks {
    frameworks: Vec<ListedFramework>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedFramework {
    framework_info: Framework,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Framework {
    #[serde(deserialize_with = "id")]
    id: String,
    user: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Executors {
    executors: Vec<ListedExecutor>,
    completed_executors: Vec<ListedExecutor>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedExecutor {
    executor_info: Executor,
    #[serde(alias = "slave_id", deserialize_with = "id")]
    agent_id: String,
}

impl ListedExecutor {
    fn into_entry(self, own_agent_id: &str) -> (ExecutorKey, Executor) {
        let executor = self.executor_info;
        let agent_id = client::model::name_or(&self.agent_id, own_agent_id).to_owned();
        let key = (agent_id, executor.framework_id.clone(), executor.id.clone());
        (key, executor)
    }
}

fn id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    struct Id {
        value: String,
    }
    Ok(Id::deserialize(deserializer)?.value)
}

fn volumes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Volume>, D::Error> {
    let resources = Vec::<Value>::deserialize(deserializer)?;
    Ok(resources.iter().filter_map(Volume::of).collect())
}

//! Typed reads of the v1 API. Only it has the source, reason and message of a status, and the whole state at one moment.
//!
//! Responses are not parsed as protobuf messages, because forks have enum values that the schema lacks. Amounts, attributes
//! and the task labels that `outcomes` does not read are left out: `reads.rs` has them.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::model::{Agent, ClusterState, Framework, Json, Label, Status, Task, TaskState};
use crate::{Failure, Read, Scope, Server};

impl Server {
    /// GET_STATE of a master.
    pub async fn cluster_state(&self) -> Result<ClusterState, Failure> {
        self.state_from(Read::GetState).await
    }

    /// With all frameworks and recovering agents. It may have only what
    /// [`ClusterState::observation`] needs.
    pub async fn brief_state_in(&self, scope: Scope<'_>) -> Result<ClusterState, Failure> {
        self.state_from(Read::GetBriefState(scope)).await
    }

    async fn state_from(&self, call: Read<'_>) -> Result<ClusterState, Failure> {
        #[derive(Deserialize)]
        struct Response {
            get_state: Parts,
        }
        let response: Response = self.query(call).await?;
        let parts = response.get_state;
        let Agents {
            agents,
            recovered_agents,
        } = parts.get_agents;
        let Frameworks {
            frameworks,
            completed_frameworks,
        } = parts.get_frameworks;
        let recovered = recovered_agents.into_iter().map(Agent::from);
        let current = frameworks
            .into_iter()
            .map(|one| Framework::from(one).current());
        let completed = completed_frameworks
            .into_iter()
            .map(|one| Framework::from(one).completed());
        Ok(ClusterState {
            agents: agents
                .into_iter()
                .map(Agent::from)
                .chain(recovered)
                .collect(),
            frameworks: current.chain(completed).collect(),
            tasks: flatten(parts.get_tasks),
        })
    }

    /// GET_TASKS of a master or an agent.
    pub async fn explained_tasks(&self) -> Result<Vec<Task>, Failure> {
        self.explained_tasks_in(Scope::default()).await
    }

    /// At least the tasks in this scope.
    pub async fn explained_tasks_in(&self, scope: Scope<'_>) -> Result<Vec<Task>, Failure> {
        let parts: Parts = self.query(Read::GetTasksIn(scope)).await?;
        Ok(flatten(parts.get_tasks))
    }
}

fn flatten(lists: BTreeMap<String, Vec<ListedTask>>) -> Vec<Task> {
    let mut tasks = Vec::new();
    for (list, listed) in lists {
        tasks.extend(listed.into_iter().map(|task| Task {
            is_unreachable: list == "unreachable_tasks",
            is_completed: list == "completed_tasks",
            ..task.into()
        }));
    }
    tasks
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Parts {
    get_agents: Agents,
    get_frameworks: Frameworks,
    get_tasks: BTreeMap<String, Vec<ListedTask>>,
}

#[derive(Default, Deserialize)]
struct Id {
    value: String,
}

#[derive(Default, Deserialize)]
struct Time {
    /// A number or a string.
    nanoseconds: Value,
}

impl Time {
    fn nanoseconds(&self) -> i64 {
        let quoted = || self.nanoseconds.as_str()?.parse().ok();
        self.nanoseconds.as_i64().or_else(quoted).unwrap_or(0)
    }

    fn seconds(&self) -> f64 {
        self.nanoseconds() as f64 / 1e9
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Agents {
    agents: Vec<ListedAgent>,
    recovered_agents: Vec<AgentInfo>,
}

#[derive(Default, Deserialize)]
struct AgentInfo {
    id: Id,
    hostname: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedAgent {
    agent_info: AgentInfo,
    active: bool,
    deactivated: bool,
    drain_info: Option<Value>,
    pid: String,
    version: String,
    registered_time: Time,
    reregistered_time: Time,
    total_resources: Vec<Value>,
}

impl From<AgentInfo> for Agent {
    fn from(info: AgentInfo) -> Self {
        Self {
            id: info.id.value,
            hostname: info.hostname,
            ..Self::default()
        }
    }
}

impl From<ListedAgent> for Agent {
    fn from(listed: ListedAgent) -> Self {
        Self::registered(Self {
            active: listed.active,
            deactivated: listed.deactivated,
            drain_info: listed.drain_info,
            pid: listed.pid,
            version: listed.version,
            registered_time: listed.registered_time.seconds(),
            session: [&listed.registered_time, &listed.reregistered_time].map(Time::nanoseconds),
            total_resources: listed.total_resources,
            ..listed.agent_info.into()
        })
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Frameworks {
    frameworks: Vec<ListedFramework>,
    completed_frameworks: Vec<ListedFramework>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedFramework {
    framework_info: FrameworkInfo,
    active: bool,
    connected: bool,
    registered_time: Time,
    reregistered_time: Time,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct FrameworkInfo {
    id: Id,
    name: String,
    user: String,
    hostname: String,
    checkpoint: bool,
    failover_timeout: Value,
    role: Option<String>,
    roles: Vec<String>,
    labels: Labels,
}

impl From<ListedFramework> for Framework {
    fn from(listed: ListedFramework) -> Self {
        let info = listed.framework_info;
        Self {
            id: info.id.value,
            name: info.name,
            user: info.user,
            hostname: info.hostname,
            checkpoint: info.checkpoint,
            failover_timeout: info.failover_timeout,
            role: info.role,
            roles: info.roles,
            labels: info.labels.labels,
            active: listed.active,
            connected: listed.connected,
            reregistered_time: listed.reregistered_time.seconds(),
            registered_time: listed.registered_time.seconds(),
            ..Self::default()
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedTask {
    task_id: Id,
    name: String,
    framework_id: Id,
    agent_id: Id,
    executor_id: Id,
    state: TaskState,
    statuses: Vec<Status>,
    health_check: Json,
    labels: Labels,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Labels {
    labels: Vec<Label>,
}

impl From<ListedTask> for Task {
    fn from(listed: ListedTask) -> Self {
        let mut labels = listed.labels.labels;
        labels.retain(Label::is_declaration);
        labels.shrink_to_fit();

        Self {
            id: listed.task_id.value,
            name: listed.name,
            framework_id: listed.framework_id.value,
            slave_id: listed.agent_id.value,
            executor_id: listed.executor_id.value,
            state: listed.state,
            statuses: listed.statuses,
            health_check: listed.health_check,
            labels,
            ..Self::default()
        }
    }
}

//! The events of the operator API in JSON, with only the fields that the proxy uses.
//!
//! The first event describes the whole cluster, and serde skips the rest of it without storing it.
//! The generated messages would also refuse the enum values of forks. Our master sends little else
//! in that event, so a new field must also be added to `master/src/views/brief.rs`.

use serde::Deserialize;

/// A heartbeat, or an event of an unknown type, has none of these.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Event {
    pub(crate) subscribed: Option<Subscribed>,
    pub(crate) task_added: Option<TaskAdded>,
    pub(crate) task_updated: Option<TaskUpdated>,
    pub(crate) agent_added: Option<AgentAdded>,
    #[serde(alias = "framework_updated")]
    pub(crate) framework_added: Option<FrameworkChanged>,
    pub(crate) framework_removed: Option<Framework>,
}

impl Event {
    /// Whether it is the first event of a stream, which has the whole state.
    pub fn is_snapshot(&self) -> bool {
        self.subscribed.is_some()
    }
}

/// The response to GET_EXECUTORS. No event describes an executor.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ExecutorList {
    pub(crate) get_executors: Executors,
}

/// Declares messages whose fields may all be absent.
macro_rules! messages {
    ($($name:ident { $($field:ident: $type:ty),+ })+) => {$(
        #[derive(Default, Deserialize)]
        #[serde(default)]
        pub(crate) struct $name {
            $(pub $field: $type),+
        }
    )+};
}

messages! {
    Id { value: String }

    Subscribed { get_state: State }
    State {
        get_tasks: Tasks, get_executors: Executors, get_frameworks: Frameworks, get_agents: Agents
    }

    AgentAdded { agent: Agent }
    Agents { agents: Vec<Agent>, recovered_agents: Vec<AgentInfo> }
    Agent { agent_info: AgentInfo, pid: String }
    AgentInfo { id: Id }

    FrameworkChanged { framework: Framework }
    Frameworks { frameworks: Vec<Framework> }
    Framework { framework_info: FrameworkInfo, connected: Option<bool> }
    FrameworkInfo { id: Id, name: String }

    Executors { executors: Vec<Executor> }
    Executor { executor_info: ExecutorInfo, agent_id: Id }
    ExecutorInfo { executor_id: Id, framework_id: Id, resources: Vec<Resource> }

    TaskAdded { task: Task }
    TaskUpdated { framework_id: Id, status: Update, state: String }
    Update { task_id: Id, state: String, reason: String, healthy: Option<bool> }
    Tasks { tasks: Vec<Task> }
    Task {
        task_id: Id, name: String, framework_id: Id, agent_id: Id, state: String,
        statuses: Vec<Status>, health_check: Option<serde::de::IgnoredAny>, labels: Labels,
        resources: Vec<Resource>, discovery: Discovery, container: Container, executor_id: Option<Id>
    }
    Status { state: String, healthy: Option<bool> }
    Labels { labels: Vec<Label> }
    Label { key: String, value: String }

    Resource { name: String, allocation_info: Allocation, ranges: Ranges, disk: Disk }
    Disk { persistence: Option<serde::de::IgnoredAny> }
    Allocation { role: String }
    Ranges { range: Vec<Range> }
    Range { begin: Number, end: Number }

    Discovery { ports: DiscoveryPorts }
    DiscoveryPorts { ports: Vec<DiscoveryPort> }
    DiscoveryPort { number: Number, name: Option<String>, protocol: Option<String> }
    Container { docker: Network, network_infos: Vec<Network> }
    Network { port_mappings: Vec<Mapping> }
    Mapping { host_port: Number, container_port: Number, protocol: Option<String> }
}

/// JSON for protobuf may quote an integer. A task with a strange one must not break the stream,
/// so that counts as 0, which is no port.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(from = "serde_json::Value")]
pub(crate) struct Number(pub u64);

impl From<serde_json::Value> for Number {
    fn from(value: serde_json::Value) -> Self {
        let quoted = || value.as_str()?.parse().ok();
        Self(value.as_u64().or_else(quoted).unwrap_or(0))
    }
}

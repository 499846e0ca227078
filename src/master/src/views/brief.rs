//! GET_STATE with only the fields that `mesos service` or `mesos proxy` reads. In a large cluster,
//! the other fields are most of the response.
//!
//! Apache Mesos ignores the parameter, so clients parse both forms alike. A field may be added
//! here, but not removed: the command line of an earlier release may need it.

use std::sync::Arc;

use libprocess::http::Query;
use master_core::state::{Agent, Task};
use master_core::{Fields, State};
use outcomes::declared::TASK_KEY_PREFIX;
use proto::Writer;
use proto::json::Object;
use proto::mesos::master::response::{get_agents, get_executors};
use proto::mesos::{self, ExecutorInfo};
use proto::numbers::mesos::master::response as number;
use proto::numbers::mesos::{
    container_info, executor_info, label, labels, resource, slave_info, task, task_status,
};

use super::answer::Answer;
use super::model;
use super::viewer::Viewer;

/// The value of the parameter `brief`. Only JSON can be brief, because required fields are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Brief {
    /// What decides the state of a service.
    Services,
    /// Also the ports and volumes of tasks and executors.
    Ports,
}

impl Brief {
    pub fn of(query: &Query) -> Option<Self> {
        match query.get("brief")? {
            "true" => Some(Self::Services),
            "ports" => Some(Self::Ports),
            _ => None,
        }
    }

    /// Writes the fields of `get_state`.
    pub fn write(self, object: &mut Object<'_>, state: &Arc<State>, viewer: &Viewer) {
        use number::get_state::{GET_AGENTS, GET_EXECUTORS, GET_FRAMEWORKS, GET_TASKS};
        let (answer, shown) = (&mut Answer::Json(object), &viewer.frameworks(state));

        answer.message((GET_TASKS, "get_tasks"), |to| self.write_tasks(to, shown));
        if self == Self::Ports {
            let field = (GET_EXECUTORS, "get_executors");
            answer.message(field, |to| write_executors(to, shown));
        }
        let field = (GET_FRAMEWORKS, "get_frameworks");
        answer.message(field, |to| write_frameworks(to, shown));
        answer.message((GET_AGENTS, "get_agents"), |to| write_agents(to, shown));
    }

    fn write_tasks(self, answer: &mut Answer<'_, '_>, state: &State) {
        use number::get_tasks::{COMPLETED_TASKS, TASKS, UNREACHABLE_TASKS};
        let all = || model::all_frameworks(state);
        let write = |writer: &mut Writer, task: &Arc<Task>| self.write_task(writer, task.fields());

        let live = all().flat_map(|one| one.tasks.values());
        answer.list::<mesos::Task, _>((TASKS, "tasks"), live, write);
        let unreachable = all().flat_map(|one| one.unreachable_tasks.iter().map(|(_, task)| task));
        answer.list::<mesos::Task, _>((UNREACHABLE_TASKS, "unreachable_tasks"), unreachable, write);
        let completed = all().flat_map(|one| one.completed_tasks.iter());
        answer.list::<mesos::Task, _>((COMPLETED_TASKS, "completed_tasks"), completed, write);
    }

    fn write_task(self, writer: &mut Writer, mut fields: Fields<'_>) {
        use task_status::{HEALTHY, MESSAGE, REASON, SOURCE, STATE, TIMESTAMP};
        let has_ports = self == Self::Ports;
        writer.fields(fields.below(task::RESOURCES));

        let resources = Fields::new(fields.all(task::RESOURCES)).messages(task::RESOURCES);
        for (index, one) in resources.take_while(|_| has_ports).enumerate() {
            // The first one shows the task's role.
            if index == 0 || is_ports_or_volume(one) {
                writer.bytes(task::RESOURCES, one.rest());
            }
        }

        let kept: &[u32] = match self {
            Self::Services => &[STATE, MESSAGE, TIMESTAMP, HEALTHY, SOURCE, REASON],
            Self::Ports => &[STATE, HEALTHY],
        };
        for status in Fields::new(fields.all(task::STATUSES)).messages(task::STATUSES) {
            writer.message(task::STATUSES, |writer| copy(writer, status, kept));
        }

        if let Some(list) = fields.message(task::LABELS) {
            writer.message(task::LABELS, |writer| write_own_labels(writer, list));
        }
        if has_ports {
            writer.fields(fields.all(task::DISCOVERY));
            if let Some(container) = fields.message(task::CONTAINER) {
                let kept = [container_info::DOCKER, container_info::NETWORK_INFOS];
                writer.message(task::CONTAINER, |writer| copy(writer, container, &kept));
            }
        }
        if fields.bytes(task::HEALTH_CHECK).is_some() {
            writer.bytes(task::HEALTH_CHECK, &[]);
        }
    }
}

/// `numbers` must ascend.
fn copy(writer: &mut Writer, mut fields: Fields<'_>, numbers: &[u32]) {
    for number in numbers {
        writer.fields(fields.all(*number));
    }
}

fn is_ports_or_volume(mut fields: Fields<'_>) -> bool {
    fields.string(resource::NAME) == Some("ports") || fields.bytes(resource::DISK).is_some()
}

fn write_own_labels(writer: &mut Writer, list: Fields<'_>) {
    for one in list.messages(labels::LABELS) {
        let key = { one }.string(label::KEY).unwrap_or_default();
        if key.starts_with(TASK_KEY_PREFIX) {
            writer.bytes(labels::LABELS, one.rest());
        }
    }
}

fn write_executors(answer: &mut Answer<'_, '_>, state: &State) {
    use number::get_executors::{EXECUTORS, executor};
    let executors = model::executors(state);
    let field = (EXECUTORS, "executors");
    answer.list::<get_executors::Executor, _>(field, executors, |writer, (agent, info)| {
        writer.message(executor::EXECUTOR_INFO, |to| write_executor(to, info));
        agent.encode(writer, executor::SLAVE_ID);
    });
}

fn write_executor(writer: &mut Writer, info: &ExecutorInfo) {
    writer.made(executor_info::EXECUTOR_ID, &info.executor_id);
    for one in &info.resources {
        if one.name == "ports" || one.disk.is_some() {
            writer.made(executor_info::RESOURCES, one);
        }
    }
    if let Some(framework) = &info.framework_id {
        writer.made(executor_info::FRAMEWORK_ID, framework);
    }
}

fn write_frameworks(answer: &mut Answer<'_, '_>, state: &State) {
    use number::get_frameworks::{COMPLETED_FRAMEWORKS, FRAMEWORKS};
    let live = state.frameworks.values();
    let live = live.map(|one| model::framework_without_offers(one));
    answer.made((FRAMEWORKS, "frameworks"), live);

    let completed = state.completed_frameworks.iter();
    let completed = completed.map(|(_, one)| model::framework_without_offers(one));
    answer.made((COMPLETED_FRAMEWORKS, "completed_frameworks"), completed);
}

/// No resources are written, so the reader's roles do not matter.
fn write_agents(answer: &mut Answer<'_, '_>, state: &State) {
    use number::get_agents::{AGENTS, RECOVERED_AGENTS};
    let registered = state.agents.values().map(|one| &**one);
    answer.list::<get_agents::Agent, _>((AGENTS, "agents"), registered, write_agent);

    let recovered = state.recovered_agents.values().map(|info| info.fields());
    let field = (RECOVERED_AGENTS, "recovered_agents");
    answer.list::<mesos::SlaveInfo, _>(field, recovered, write_agent_info);
}

fn write_agent(writer: &mut Writer, agent: &Agent) {
    let info = agent.info.fields();
    let field = number::get_agents::agent::AGENT_INFO;
    writer.message(field, |writer| write_agent_info(writer, info));
    model::agent_session(writer, agent);
    model::agent_drain(writer, agent);
}

fn write_agent_info(writer: &mut Writer, info: Fields<'_>) {
    copy(writer, info, &[slave_info::HOSTNAME, slave_info::ID]);
}

//! The reads of the v1 operator API that show the master's state (upstream: src/master/http.cpp and
//! src/master/readonly_handler.cpp, GET_STATE and its parts).

use std::sync::Arc;

use bytes::Bytes;
use daemon::hardening::secrets;
use master_core::State;
use prost::{Message, Name};
use proto::mesos::master::response::{Type, get_agents, get_executors};
use proto::numbers::mesos::master::response as number;
use proto::{Writer, json};
use validation::secrets::Redact;

use super::answer::Answer;
use super::viewer::Viewer;
use super::{building, cache, model, roles};

/// A part of the state that an operator may ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Read {
    State,
    Agents,
    Frameworks,
    Executors,
    Tasks,
    Roles,
    Operations,
}

/// The state as the reader sees it.
fn shown(read: Read, state: &Arc<State>, viewer: &Viewer) -> Arc<State> {
    match read {
        Read::State => viewer.agents(viewer.frameworks(state)),
        Read::Frameworks | Read::Executors | Read::Tasks => viewer.frameworks(state),
        Read::Agents | Read::Operations => viewer.agents(state.clone()),
        // What a role has is told of all frameworks.
        Read::Roles => state.clone(),
    }
}

/// The answer as JSON.
pub fn to_json(read: Read, state: &Arc<State>, viewer: &Viewer) -> Bytes {
    let mut text = cache::buffer(building::room(state));
    json::write_object(&mut text, |object| answer(&mut Answer::Json(object), read, state, viewer));
    cache::body(text)
}

/// The answer as protobuf. v0 and v1 have the same field numbers here, so no conversion is needed.
pub fn to_protobuf(read: Read, state: &Arc<State>, viewer: &Viewer) -> Bytes {
    let mut writer = Writer::from(cache::buffer(building::room(state)).into_bytes());
    answer(&mut Answer::Protobuf(&mut writer), read, state, viewer);
    cache::body(writer.finish())
}

fn answer(answer: &mut Answer<'_, '_>, read: Read, state: &Arc<State>, viewer: &Viewer) {
    let state = &*shown(read, state, viewer);
    let mut kind = |kind: Type| answer.enumeration((number::TYPE, "type"), kind as i32, kind.as_str_name());
    match read {
        Read::State => {
            kind(Type::GetState);
            answer.large_message((number::GET_STATE, "get_state"), building::room(state) / 4, |answer| get_state(answer, state));
        }
        Read::Agents => {
            kind(Type::GetAgents);
            answer.message((number::GET_AGENTS, "get_agents"), |answer| get_agents(answer, state));
        }
        Read::Frameworks => {
            kind(Type::GetFrameworks);
            answer.message((number::GET_FRAMEWORKS, "get_frameworks"), |answer| get_frameworks(answer, state));
        }
        Read::Executors => {
            kind(Type::GetExecutors);
            answer.message((number::GET_EXECUTORS, "get_executors"), |answer| get_executors(answer, state));
        }
        Read::Tasks => {
            kind(Type::GetTasks);
            answer.large_message((number::GET_TASKS, "get_tasks"), building::room(state) / 4, |answer| get_tasks(answer, state));
        }
        Read::Roles => {
            kind(Type::GetRoles);
            let roles = roles::role_messages(state, viewer);
            answer.message((number::GET_ROLES, "get_roles"), |answer| {
                unless_empty(answer, (number::get_roles::ROLES, "roles"), roles.into_iter());
            });
        }
        Read::Operations => {
            kind(Type::GetOperations);
            let operations = model::operations(state).map(|operation| operation.to_proto());
            answer.message((number::GET_OPERATIONS, "get_operations"), |answer| {
                unless_empty(answer, (number::get_operations::OPERATIONS, "operations"), operations);
            });
        }
    }
}

/// The general mapping does not show an empty list.
fn unless_empty<M: Message + Name>(answer: &mut Answer<'_, '_>, field: (u32, &str), messages: impl Iterator<Item = M>) {
    let mut messages = messages.peekable();
    if messages.peek().is_some() {
        answer.made(field, messages);
    }
}

/// What `get_state` holds; also the `get_state` of an event stream's SUBSCRIBED.
pub fn get_state(answer: &mut Answer<'_, '_>, state: &State) {
    use number::get_state as number;
    answer.large_message((number::GET_TASKS, "get_tasks"), building::room(state) / 4, |answer| get_tasks(answer, state));
    answer.message((number::GET_EXECUTORS, "get_executors"), |answer| get_executors(answer, state));
    answer.message((number::GET_FRAMEWORKS, "get_frameworks"), |answer| get_frameworks(answer, state));
    answer.message((number::GET_AGENTS, "get_agents"), |answer| get_agents(answer, state));
}

fn get_agents(answer: &mut Answer<'_, '_>, state: &State) {
    use number::get_agents as number;
    let agents = state.agents.values();
    answer.cached::<get_agents::Agent, _>((number::AGENTS, "agents"), &cache::API_AGENTS, agents, model::agent);
    let recovered = state.recovered_agents.values().map(|info| info.to_proto());
    answer.made((number::RECOVERED_AGENTS, "recovered_agents"), recovered);
}

fn get_frameworks(answer: &mut Answer<'_, '_>, state: &State) {
    use number::get_frameworks as number;
    let live = state.frameworks.values().map(|framework| model::framework(framework, state));
    answer.made((number::FRAMEWORKS, "frameworks"), live);
    let completed = state.completed_frameworks.iter().map(|(_, framework)| model::framework(framework, state));
    answer.made((number::COMPLETED_FRAMEWORKS, "completed_frameworks"), completed);
}

fn get_executors(answer: &mut Answer<'_, '_>, state: &State) {
    use number::get_executors as number;
    let executors = model::executors(state);
    answer.list::<get_executors::Executor, _>((number::EXECUTORS, "executors"), executors, |writer, (agent, info)| {
        writer.made(number::executor::EXECUTOR_INFO, &info.redacted(secrets()));
        agent.encode(writer, number::executor::SLAVE_ID);
    });
}

fn get_tasks(answer: &mut Answer<'_, '_>, state: &State) {
    use number::get_tasks as number;
    let all = || model::all_frameworks(state);
    answer.tasks((number::TASKS, "tasks"), all().flat_map(|framework| framework.tasks.values()));
    let unreachable = all().flat_map(|framework| framework.unreachable_tasks.iter());
    answer.tasks((number::UNREACHABLE_TASKS, "unreachable_tasks"), unreachable.map(|(_, task)| task));
    answer.tasks((number::COMPLETED_TASKS, "completed_tasks"), all().flat_map(|framework| framework.completed_tasks.iter()));
}

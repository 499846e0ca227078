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
use super::brief::Brief;
use super::cache::Cache;
use super::viewer::Viewer;
use super::{building, model, roles};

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

/// The answer as JSON.
pub fn to_json(read: Read, state: &Arc<State>, viewer: &Viewer, cache: &Cache) -> Bytes {
    let mut text = cache.buffer(building::room(state));
    json::write_object(&mut text, |object| answer(&mut Answer::Json(object), read, state, viewer, cache));
    cache.body(text)
}

/// The brief answer to GET_STATE, as JSON.
pub fn brief_state(brief: Brief, state: &Arc<State>, viewer: &Viewer, cache: &Cache) -> Bytes {
    let mut text = cache.buffer(building::room(state) / 4);
    json::write_object(&mut text, |object| {
        object.field("type", Type::GetState.as_str_name());
        object.object("get_state", |object| brief.write(object, state, viewer));
    });
    cache.body(text)
}

/// The answer as protobuf. v0 and v1 have the same field numbers here, so no conversion is needed.
pub fn to_protobuf(read: Read, state: &Arc<State>, viewer: &Viewer, cache: &Cache) -> Bytes {
    let mut writer = Writer::from(cache.buffer(building::room(state)).into_bytes());
    answer(&mut Answer::Protobuf(&mut writer), read, state, viewer, cache);
    cache.body(writer.finish())
}

fn answer(answer: &mut Answer<'_, '_>, read: Read, state: &Arc<State>, viewer: &Viewer, cache: &Cache) {
    let mut kind = |kind: Type| answer.enumeration((number::TYPE, "type"), kind as i32, kind.as_str_name());
    match read {
        Read::State => {
            kind(Type::GetState);
            answer.large_message((number::GET_STATE, "get_state"), building::room(state) / 4, |answer| get_state(answer, state, viewer, cache));
        }
        Read::Agents => {
            kind(Type::GetAgents);
            answer.message((number::GET_AGENTS, "get_agents"), |answer| get_agents(answer, state, viewer, cache));
        }
        Read::Frameworks => {
            kind(Type::GetFrameworks);
            answer.message((number::GET_FRAMEWORKS, "get_frameworks"), |answer| get_frameworks(answer, &viewer.frameworks(state)));
        }
        Read::Executors => {
            kind(Type::GetExecutors);
            answer.message((number::GET_EXECUTORS, "get_executors"), |answer| get_executors(answer, &viewer.frameworks(state)));
        }
        Read::Tasks => {
            kind(Type::GetTasks);
            answer.large_message((number::GET_TASKS, "get_tasks"), building::room(state) / 4, |answer| get_tasks(answer, state, viewer, cache));
        }
        Read::Roles => {
            kind(Type::GetRoles);
            // What a role has is told of all frameworks.
            let roles = roles::role_messages(state, viewer);
            answer.message((number::GET_ROLES, "get_roles"), |answer| {
                unless_empty(answer, (number::get_roles::ROLES, "roles"), roles.into_iter());
            });
        }
        Read::Operations => {
            kind(Type::GetOperations);
            let state = viewer.agents(state.clone());
            let operations = model::operations(&state).map(|operation| operation.to_proto());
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
pub fn get_state(answer: &mut Answer<'_, '_>, state: &Arc<State>, viewer: &Viewer, cache: &Cache) {
    use number::get_state as number;
    let shown = viewer.frameworks(state);
    answer.large_message((number::GET_TASKS, "get_tasks"), building::room(state) / 4, |answer| get_tasks(answer, state, viewer, cache));
    answer.message((number::GET_EXECUTORS, "get_executors"), |answer| get_executors(answer, &shown));
    answer.message((number::GET_FRAMEWORKS, "get_frameworks"), |answer| get_frameworks(answer, &shown));
    answer.message((number::GET_AGENTS, "get_agents"), |answer| get_agents(answer, state, viewer, cache));
}

fn get_agents(answer: &mut Answer<'_, '_>, state: &Arc<State>, viewer: &Viewer, cache: &Cache) {
    use number::get_agents as number;
    let (field, state) = ((number::AGENTS, "agents"), viewer.agents(state.clone()));
    if viewer.sees_all_roles() {
        answer.agents(field, state.agents.values(), cache);
    } else {
        answer.list::<get_agents::Agent, _>(field, state.agents.values(), |writer, agent| model::agent(writer, agent));
    }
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

/// `state` has all tasks, so that all readers share one cached list.
fn get_tasks(answer: &mut Answer<'_, '_>, state: &State, viewer: &Viewer, cache: &Cache) {
    use number::get_tasks as number;
    let all = || model::all_frameworks(state);
    let live = all().map(|framework| (framework, framework.tasks.values()));
    answer.tasks((number::TASKS, "tasks"), live, viewer, cache);
    let unreachable = all().map(|framework| (framework, framework.unreachable_tasks.iter().map(|(_, task)| task)));
    answer.tasks((number::UNREACHABLE_TASKS, "unreachable_tasks"), unreachable, viewer, cache);
    let completed = all().map(|framework| (framework, framework.completed_tasks.iter()));
    answer.tasks((number::COMPLETED_TASKS, "completed_tasks"), completed, viewer, cache);
}

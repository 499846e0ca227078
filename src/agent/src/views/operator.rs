//! The reads of the operator API that show the agent's state (upstream: `Http::getState`, `jsonifyGetTasks`, ... in
//! src/slave/http.cpp): in JSON all lists are there, also empty ones.

use agent_core::Snapshot;
use agent_core::state::{Executor, Framework};
use agent_core::task::create_task;
use daemon::hardening::secrets;
use prost::{Message, Name};
use proto::json::{self, Array, Object, V1};
use proto::mesos::agent::Response;
use proto::mesos::agent::response::{self, Type, get_executors, get_frameworks};
use proto::mesos::{Task, TaskState};
use validation::secrets::Redact;

use super::all_frameworks;

/// Which part of the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Read {
    /// All three below.
    State,
    /// GET_FRAMEWORKS
    Frameworks,
    /// GET_EXECUTORS
    Executors,
    /// GET_TASKS
    Tasks,
}

fn executors(snapshot: &Snapshot) -> impl Iterator<Item = &Executor> {
    all_frameworks(snapshot)
        .flat_map(|framework| framework.executors.values().chain(framework.completed_executors.iter()))
        .map(|executor| &**executor)
}

fn tasks(snapshot: &Snapshot) -> response::GetTasks {
    let staging = |framework: &agent_core::ids::FrameworkId, task: &proto::mesos::TaskInfo| {
        create_task(task, TaskState::TaskStaging, framework).redacted(secrets())
    };
    let mut found = response::GetTasks::default();
    for framework in all_frameworks(snapshot) {
        let pending = framework.pending.iter().flat_map(|launch| &launch.tasks);
        found.pending_tasks.extend(pending.map(|task| staging(&framework.id, task)));
    }
    for executor in executors(snapshot) {
        found.queued_tasks.extend(executor.queued_tasks.iter().map(|task| staging(&executor.framework, task)));
        found.launched_tasks.extend(executor.launched_tasks.values().map(|task| task.redacted(secrets())));
        found.terminated_tasks.extend(executor.terminated_tasks.values().map(|task| task.redacted(secrets())));
        found.completed_tasks.extend(executor.completed_tasks.iter().map(|task| task.redacted(secrets())));
    }
    found
}

fn frameworks(snapshot: &Snapshot) -> response::GetFrameworks {
    let entry = |framework: &Framework| get_frameworks::Framework { framework_info: (*framework.info).clone() };
    response::GetFrameworks {
        frameworks: snapshot.frameworks.values().map(|framework| entry(framework)).collect(),
        completed_frameworks: snapshot.completed_frameworks.iter().map(|framework| entry(framework)).collect(),
    }
}

fn get_executors(snapshot: &Snapshot) -> response::GetExecutors {
    let entry = |executor: &Executor| get_executors::Executor { executor_info: executor.info.redacted(secrets()) };
    let live = all_frameworks(snapshot).flat_map(|framework| framework.executors.values());
    let completed = all_frameworks(snapshot).flat_map(|framework| framework.completed_executors.iter());
    response::GetExecutors {
        executors: live.map(|executor| entry(executor)).collect(),
        completed_executors: completed.map(|executor| entry(executor)).collect(),
    }
}

/// The answer as a message; v0 and v1 have the same bytes.
pub fn to_protobuf(read: Read, snapshot: &Snapshot) -> Vec<u8> {
    let answer = match read {
        Read::State => Response {
            r#type: Some(Type::GetState as i32),
            get_state: Some(response::GetState {
                get_tasks: Some(tasks(snapshot)),
                get_executors: Some(get_executors(snapshot)),
                get_frameworks: Some(frameworks(snapshot)),
            }),
            ..Response::default()
        },
        Read::Frameworks => Response {
            r#type: Some(Type::GetFrameworks as i32),
            get_frameworks: Some(frameworks(snapshot)),
            ..Response::default()
        },
        Read::Executors => Response {
            r#type: Some(Type::GetExecutors as i32),
            get_executors: Some(get_executors(snapshot)),
            ..Response::default()
        },
        Read::Tasks => {
            Response { r#type: Some(Type::GetTasks as i32), get_tasks: Some(tasks(snapshot)), ..Response::default() }
        }
    };
    answer.encode_to_vec()
}

/// The answer in JSON.
pub fn to_json(read: Read, snapshot: &Snapshot) -> String {
    json::object(|o| match read {
        Read::State => {
            o.field("type", "GET_STATE");
            o.object("get_state", |o| {
                o.object("get_tasks", |o| write_tasks(o, snapshot));
                o.object("get_executors", |o| write_executors(o, snapshot));
                o.object("get_frameworks", |o| write_frameworks(o, snapshot));
            });
        }
        Read::Frameworks => {
            o.field("type", "GET_FRAMEWORKS");
            o.object("get_frameworks", |o| write_frameworks(o, snapshot));
        }
        Read::Executors => {
            o.field("type", "GET_EXECUTORS");
            o.object("get_executors", |o| write_executors(o, snapshot));
        }
        Read::Tasks => {
            o.field("type", "GET_TASKS");
            o.object("get_tasks", |o| write_tasks(o, snapshot));
        }
    })
}

fn write_tasks(o: &mut Object<'_>, snapshot: &Snapshot) {
    let found = tasks(snapshot);
    let mut list = |name: &str, tasks: &[Task]| o.array(name, |a| tasks.iter().for_each(|task| a.element(&V1(task))));
    list("pending_tasks", &found.pending_tasks);
    list("queued_tasks", &found.queued_tasks);
    list("launched_tasks", &found.launched_tasks);
    list("terminated_tasks", &found.terminated_tasks);
    list("completed_tasks", &found.completed_tasks);
}

fn wrapped<M: Message + Name>(a: &mut Array<'_>, name: &str, message: &M) {
    a.object(|o| o.field(name, &V1(message)));
}

fn write_executors(o: &mut Object<'_>, snapshot: &Snapshot) {
    let found = get_executors(snapshot);
    let mut list = |name: &str, executors: &[get_executors::Executor]| {
        o.array(name, |a| executors.iter().for_each(|e| wrapped(a, "executor_info", &e.executor_info)));
    };
    list("executors", &found.executors);
    list("completed_executors", &found.completed_executors);
}

fn write_frameworks(o: &mut Object<'_>, snapshot: &Snapshot) {
    let found = frameworks(snapshot);
    let mut list = |name: &str, frameworks: &[get_frameworks::Framework]| {
        o.array(name, |a| frameworks.iter().for_each(|f| wrapped(a, "framework_info", &f.framework_info)));
    };
    list("frameworks", &found.frameworks);
    list("completed_frameworks", &found.completed_frameworks);
}

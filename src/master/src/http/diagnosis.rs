//! Endpoints for troubleshooting, which Apache Mesos does not have.

use std::sync::Arc;
use std::time::SystemTime;

use authorizer::Action;
use libprocess::http::{Endpoint, Request, Response, Router};
use libprocess::processes::HelpText;
use master_core::State;
use master_core::ids::{AgentId, FrameworkId, TaskId};
use master_core::state::{Origin, Task};
use proto::mesos::TaskState;
use serde_json::{Value, json};

use super::{Context, READONLY, READWRITE, recovered};
use crate::doctor::kill_times;
use crate::doctor::report::Reader;
use crate::views::building;

type View = fn(&Context, &State, &Request) -> Value;

const VIEWS: [(&str, &str, &str, View); 5] = [
    (
        "/removed-agents",
        READONLY,
        "Unreachable and gone agents, with their host names.",
        removed_agents,
    ),
    (
        "/agent-events",
        READONLY,
        "Recent drains, deactivations and removals of agents.",
        agent_events,
    ),
    (
        "/silent-agents",
        READONLY,
        "Registered agents that are disconnected, or have missed pings.",
        silent_agents,
    ),
    (
        "/launching-tasks",
        READONLY,
        "The ages of the staging and starting tasks that this leader launched.",
        launching_tasks,
    ),
    // Commands often contain secrets, so this needs the credentials of the operator API.
    (
        "/task-command",
        READWRITE,
        "The command of a task that this leader launched.",
        task_command,
    ),
];

pub fn routes(mut router: Router, context: &Arc<Context>) -> Router {
    for (path, realm, help, view) in VIEWS {
        let context = context.clone();
        let endpoint = Endpoint::new(move |request| show(context.clone(), request, view));
        router = router.route(
            path,
            endpoint
                .realm(realm)
                .help(HelpText::new(help).authenticated()),
        );
    }
    let context = context.clone();
    let help = HelpText::new("The masters and what is wrong with the cluster. Any master answers.")
        .authenticated();
    router.route(
        "/doctor",
        Endpoint::new(move |request| doctor(context.clone(), request))
            .realm(READONLY)
            .help(help),
    )
}

async fn respond(work: impl FnOnce() -> Value + Send + 'static) -> Response {
    match building::build(move || bytes::Bytes::from(work().to_string())).await {
        Ok(body) => Response::json(body, None),
        Err(error) => Response::internal_server_error(error.to_string()),
    }
}

async fn doctor(context: Arc<Context>, request: Request) -> Response {
    // Only the operator API has status messages, and its realm may be stricter than this endpoint's.
    let protected = context.authenticates_operators();
    let since = match request.query.get("since").map(str::parse::<f64>) {
        None => None,
        Some(Ok(seconds)) if seconds >= 0.0 => Some(seconds),
        Some(_) => return Response::bad_request("'since' must be a number of seconds"),
    };
    let asker = context.asker(&request);
    let may_always = |action| {
        context
            .authorizer
            .approver(asker.subject(), action)
            .approves_everything()
    };
    let viewer = asker.viewer();
    let reader = Reader {
        sees_all: viewer.sees_all()
            && may_always(Action::GetQuota)
            && asker.approves(Action::GetMaintenanceSchedule, None),
        viewer,
        shows_messages: !protected || request.principal.is_some(),
    };
    let agent = request.query.get("agent").map(str::to_owned);
    let survey = match &agent {
        Some(id) => context.doctor.survey_for(id).await,
        None => context.doctor.survey().await,
    };
    respond(move || {
        json!(
            context
                .doctor
                .report(&survey, &reader, since, agent.as_deref())
        )
    })
    .await
}

async fn show(context: Arc<Context>, request: Request, view: View) -> Response {
    match recovered(&context, &request) {
        Ok(state) => respond(move || view(&context, &state, &request)).await,
        Err(response) => response,
    }
}

fn entry(
    context: &Context,
    state: &State,
    (id, what, nanoseconds): (&AgentId, &str, i64),
) -> Value {
    let hostname = context.doctor.hostname(state, id).unwrap_or_default();
    json!({ "id": id.to_string(), "hostname": hostname, "state": what, "timestamp": nanoseconds as f64 / 1e9 })
}

fn removed_agents(context: &Context, state: &State, _: &Request) -> Value {
    let unreachable = state
        .unreachable_agents
        .iter()
        .map(|(id, agent)| (id, "unreachable", agent.since.nanoseconds));
    let gone = state
        .gone_agents
        .iter()
        .map(|(id, since)| (id, "gone", since.nanoseconds));
    unreachable
        .chain(gone)
        .map(|agent| entry(context, state, agent))
        .collect()
}

fn agent_events(context: &Context, state: &State, _: &Request) -> Value {
    state
        .agent_events
        .iter()
        .map(|event| entry(context, state, (&event.agent, event.what, event.time.0)))
        .collect()
}

/// Apache's lists show neither missed pings, nor whether a deactivated agent is connected.
fn silent_agents(_: &Context, state: &State, _: &Request) -> Value {
    let entries = state.agents.values().filter_map(|agent| {
        let link = state.trouble.links.get(&agent.pid.address);
        let missed = (link.and_then(|link| link.silence)).map_or(0, |one| one.missed_pings);
        (!agent.connected || missed > 0).then(|| {
            json!({ "id": agent.id.as_str(), "connected": agent.connected, "missed_pings": missed })
        })
    });
    entries.collect()
}

/// Such a task may have no status yet, and so no time in any other endpoint.
fn launching_tasks(context: &Context, state: &State, request: &Request) -> Value {
    let viewer = context.asker(request).viewer();
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let is_launching = |task: &Task| {
        matches!(task.state, TaskState::TaskStaging | TaskState::TaskStarting)
            && task.origin == Origin::Launched
    };
    let frameworks = state.frameworks.values();
    let visible = frameworks.filter(|framework| viewer.sees_framework(&framework.info));
    let tasks = visible.flat_map(|framework| {
        let tasks = framework.tasks.values();
        tasks.filter(|task| is_launching(task) && viewer.sees_task(task, &framework.info))
    });
    let entry = |task: &Arc<Task>| {
        let age = (now.as_secs_f64() - task.launched.as_secs_f64()).max(0.0);
        json!({ "framework_id": task.framework_id.as_str(), "task_id": task.id.as_str(), "age": age })
    };
    tasks.map(entry).collect()
}

/// `command` is null unless the master serves sandboxes, and the caller may view the task and read
/// its sandbox. `kill` is there while a visible task is being killed.
fn task_command(context: &Context, state: &State, request: &Request) -> Value {
    let find = || {
        let (framework, id) = (
            FrameworkId::from(request.query.get("framework_id")?),
            TaskId::from(request.query.get("task_id")?),
        );
        let framework = state
            .frameworks
            .get(&framework)
            .or(state.completed_frameworks.get(&framework))?;
        let ended = || {
            framework
                .completed_tasks
                .iter()
                .filter(|task| task.id == id)
                .last()
        };
        let task = framework
            .tasks
            .get(&id)
            .or(framework.unreachable_tasks.get(&id))
            .or_else(ended)?;
        let (asker, user) = (
            context.asker(request),
            task.user().unwrap_or(&framework.info.user),
        );
        let may = |action| asker.approves(action, Some(user));
        if !may(Action::ViewTask) || !asker.viewer().sees_framework(&framework.info) {
            return None;
        }
        let command = task.command.as_deref().filter(|_| context.agent_proxy);
        let mut found = json!({ "command": command.filter(|_| may(Action::AccessSandbox)) });
        if let Some(since) = task.unhealthy_since {
            found["unhealthy_since"] = json!(since);
        }
        let live = framework.tasks.contains_key(&id);
        let agent = state.agents.get(&task.agent_id).map(|agent| &**agent);
        if let Some((began, due)) = kill_times(framework, task, agent, None).filter(|_| live) {
            found["kill"] = json!({ "timestamp": began, "overdue": daemon::vitals::time() > due });
        }
        Some(found)
    };
    find().unwrap_or_else(|| json!({ "command": null }))
}

//! `/agent-proxy`: passes reads on to a registered agent, for people who cannot reach it.
//!
//! The master lends no credentials: a trusted agent that asks for the caller's gets them, and applies its own ACLs.
//! Since the network may be all that protects
//! an agent, the master's ACLs apply first. The agent chooses no header that a browser would act on.

use std::sync::Arc;
use std::time::Duration;

use authorizer::Action;
use libprocess::http::client::{Answer, Connection};
use libprocess::http::{
    Endpoint, HeaderMap, HeaderName, HeaderValue, Method, Request, Response, Router, StatusCode,
    header, percent_encode,
};
use libprocess::processes::HelpText;
use master_core::State;
use master_core::ids::FrameworkId;
use master_core::state::Agent;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::{Asker, Context, READONLY, READWRITE, leading};
use crate::flags::ProxyCredentials;
use crate::intake::upid_of;
use crate::views::entities::all_tasks;

const FILES: [&str; 3] = ["/files/browse", "/files/read", "/files/download"];
/// These are below the agent's process, and tell of all its frameworks.
const VIEWS: [&str; 4] = [
    "/state",
    "/containers",
    "/monitor/statistics",
    "/task-launch",
];
const METRICS: &str = "/metrics/snapshot";
const PARAMETERS: [&str; 8] = [
    "framework_id",
    "task_id",
    "path",
    "offset",
    "length",
    "container_id",
    "show_nested",
    "show_standalone",
];

const WITHHELD: &str = "requires credentials, and the master does not pass yours on to it. By default only agents that \
                        registered with --credential get them: see the master's --agent_proxy_credentials";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an agent may be silent.
const AGENT_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a caller may stop reading, as in a pager.
const CALLER_TIMEOUT: Duration = Duration::from_secs(600);
/// Reads under way, each with a descriptor and a few pieces of memory.
static SLOTS: Semaphore = Semaphore::const_new(128);

pub fn routes(router: Router, context: &Arc<Context>) -> Router {
    // Sandboxes require credentials if anything that operators do does.
    let realm = if context.authenticates_operators() {
        READWRITE
    } else {
        READONLY
    };
    let context = context.clone();
    let endpoint = Endpoint::new(move |request| {
        let context = context.clone();
        async move {
            respond(&context, request)
                .await
                .with_header(HeaderName::from_static("mesos-agent-proxy"), "1")
        }
    });
    let help = HelpText::new("Passes a read on to a registered agent.")
        .description(&usage())
        .authenticated()
        .authorization("The ACLs of both the master and the agent apply.");
    router.route("/agent-proxy", endpoint.realm(realm).help(help))
}

fn usage() -> String {
    let endpoints = [&FILES[..], &VIEWS, &[METRICS]].concat().join(", ");
    format!("Expecting 'agent_id' and 'endpoint' (one of {endpoints}) in query")
}

async fn respond(context: &Context, request: Request) -> Response {
    if request.method != Method::GET {
        return Response::method_not_allowed(&["GET"], request.method.as_str());
    }
    let known = |endpoint: &&str| {
        FILES.contains(endpoint) || VIEWS.contains(endpoint) || *endpoint == METRICS
    };
    let (Some(id), Some(endpoint)) = (
        request.query.get("agent_id"),
        request.query.get("endpoint").filter(known),
    ) else {
        return Response::bad_request(usage());
    };
    let state = match leading(context, &request) {
        Ok(state) => state,
        Err(response) => return response,
    };
    let Some(agent) = state.agents.get(id).cloned() else {
        return Response::text(
            StatusCode::NOT_FOUND,
            format!("Agent '{id}' is not registered"),
        );
    };
    let path = request.query.get("path").unwrap_or_default();
    if !allowed(&context.asker(&request), &state, &agent, endpoint, path) {
        return Response::text(
            StatusCode::FORBIDDEN,
            "The master's ACLs do not allow this read",
        );
    }
    drop(state);
    let Ok(slot) = SLOTS.try_acquire() else {
        return Response::service_unavailable("Too many reads of agents are under way");
    };
    let credentials = request.headers.get(header::AUTHORIZATION);
    let withheld = credentials.is_some() && !may_get_credentials(context, &agent);
    let address = agent.pid.address.to_string();
    let url = url(&agent, endpoint, &request);
    let file = (endpoint == "/files/download").then(|| path.rsplit('/').next().unwrap_or_default());
    let (status, what) = match ask(&address, &url, credentials.filter(|_| !withheld), slot).await {
        // A challenge would make a browser forget the credentials that the master accepts.
        Ok((_, answer)) if answer.status == StatusCode::UNAUTHORIZED => (
            StatusCode::FORBIDDEN,
            if withheld {
                WITHHELD
            } else {
                "requires other credentials"
            }
            .to_owned(),
        ),
        Ok((link, answer)) => return relay(link, answer, file),
        Err(failure) => failure,
    };
    Response::text(status, format!("The agent at {address} {what}"))
}

fn may_get_credentials(context: &Context, agent: &Agent) -> bool {
    let principal = || context.authenticator.principal(&upid_of(&agent.pid)?);
    match context.proxy_credentials {
        ProxyCredentials::None => false,
        ProxyCredentials::Authenticated => principal().is_some(),
        ProxyCredentials::All => true,
    }
}

fn url(agent: &Agent, endpoint: &str, request: &Request) -> String {
    let given = PARAMETERS.iter().filter_map(|name| {
        Some(format!(
            "{name}={}",
            percent_encode(request.query.get(name)?)
        ))
    });
    let query = Vec::from_iter(given).join("&");
    if VIEWS.contains(&endpoint) {
        format!("/{}{endpoint}?{query}", percent_encode(&agent.pid.id))
    } else {
        format!("{endpoint}?{query}")
    }
}

/// The master does not filter what an agent says, so a restricted caller gets only paths whose owner the master knows.
fn allowed(asker: &Asker, state: &State, agent: &Agent, endpoint: &str, path: &str) -> bool {
    let always = |actions: &[Action]| {
        actions.iter().all(|action| {
            asker
                .authorizer
                .approver(asker.subject(), *action)
                .approves_everything()
        })
    };
    let sees_all = always(&[
        Action::ViewFramework,
        Action::ViewTask,
        Action::ViewExecutor,
    ]);
    match endpoint {
        METRICS => asker.approves(Action::GetEndpoint, Some(endpoint)),
        "/state" => sees_all && always(&[Action::ViewRole]) && asker.may(Action::ViewFlags),
        "/task-launch" => sees_all,
        _ if VIEWS.contains(&endpoint) => {
            sees_all
                && always(&[Action::ViewContainer])
                && asker.approves(Action::GetEndpoint, Some(endpoint))
        }
        _ if path == "/slave/log" => asker.may(Action::AccessMesosLog),
        _ if sees_all && always(&[Action::AccessSandbox]) && asker.may(Action::AccessMesosLog) => {
            true
        }
        _ => allows_sandbox(asker, state, agent, path),
    }
}

fn allows_sandbox(asker: &Asker, state: &State, agent: &Agent, path: &str) -> bool {
    let parts: Vec<_> = path.split('/').collect();
    let [
        "",
        "frameworks",
        id,
        "executors",
        executor,
        "runs",
        "latest",
        ..,
    ] = parts[..]
    else {
        return false;
    };
    let id = FrameworkId::new(id);
    let Some(framework) = state
        .frameworks
        .get(&id)
        .or_else(|| state.completed_frameworks.get(&id))
    else {
        return false;
    };
    let info = &framework.info;
    let running = framework
        .executors
        .get(&agent.id)
        .and_then(|executors| executors.get(executor));
    let tasks = all_tasks(framework).filter(|task| {
        task.agent_id == agent.id && task.executor_id().unwrap_or(task.id.as_str()) == executor
    });
    let mut users: Vec<_> = tasks
        .map(|task| (Action::ViewTask, task.user().unwrap_or(&info.user)))
        .collect();
    users.extend(running.map(|running| {
        (
            Action::ViewExecutor,
            authorizer::executor_user(running, info),
        )
    }));
    !parts.contains(&"..")
        && !users.is_empty()
        && asker.approves(Action::ViewFramework, Some(&info.user))
        && users.into_iter().all(|(view, user)| {
            asker.approves(view, Some(user)) && asker.approves(Action::AccessSandbox, Some(user))
        })
}

/// A connection that is closed when its slot is given back.
struct Link {
    connection: Connection,
    _slot: Arc<SemaphorePermit<'static>>,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.connection.disconnect();
    }
}

/// Sends the credentials only after the agent has refused the read without them.
async fn ask(
    address: &str,
    url: &str,
    credentials: Option<&HeaderValue>,
    slot: SemaphorePermit<'static>,
) -> Result<(Link, Answer), (StatusCode, String)> {
    let slot = Arc::new(slot);
    let (link, answer) = get(address, url, HeaderMap::new(), slot.clone()).await?;
    let Some(credentials) = credentials.filter(|_| answer.status == StatusCode::UNAUTHORIZED)
    else {
        return Ok((link, answer));
    };
    drop(link);
    let headers = HeaderMap::from_iter([(header::AUTHORIZATION, credentials.clone())]);
    get(address, url, headers, slot).await
}

async fn get(
    address: &str,
    url: &str,
    headers: HeaderMap,
    slot: Arc<SemaphorePermit<'static>>,
) -> Result<(Link, Answer), (StatusCode, String)> {
    let late = |_| {
        (
            StatusCode::GATEWAY_TIMEOUT,
            "does not answer the master in time".to_owned(),
        )
    };
    let broken = |error| {
        (
            StatusCode::BAD_GATEWAY,
            format!("does not answer the master: {error}"),
        )
    };
    let connection = timeout(CONNECT_TIMEOUT, Connection::connect(address))
        .await
        .map_err(late)?
        .map_err(broken)?;
    let link = Link {
        connection,
        _slot: slot,
    };
    let answer = timeout(
        AGENT_TIMEOUT,
        link.connection.request(Method::GET, url, headers, ""),
    )
    .await
    .map_err(late)?
    .map_err(broken)?;
    Ok((link, answer))
}

/// Browsers ignore a `filename*` that has any of these characters unescaped (RFC 8187).
fn encode_file_name(name: &str) -> String {
    let escape = |text: String, c: char| text.replace(c, &format!("%{:02X}", u32::from(c)));
    "'()*\x7f".chars().fold(percent_encode(name), escape)
}

/// Streams the body at the caller's pace. `file` is the name of a download.
fn relay(link: Link, mut answer: Answer, file: Option<&str>) -> Response {
    let (sender, mut response) = Response::stream("application/json", 2);
    response.status = answer.status;
    response.set(header::X_CONTENT_TYPE_OPTIONS, "nosniff");
    if answer.status != StatusCode::OK {
        response.set(header::CONTENT_TYPE, "text/plain; charset=utf-8");
    } else if let Some(name) = file.map(encode_file_name) {
        response.set(header::CONTENT_TYPE, "application/octet-stream");
        response.set(
            header::CONTENT_DISPOSITION,
            &format!("attachment; filename*=UTF-8''{name}"),
        );
    }
    // By this the caller notices when the agent breaks off.
    if let Some(length) = answer.header(header::CONTENT_LENGTH) {
        response.set(header::CONTENT_LENGTH, length);
    }
    tokio::spawn(async move {
        while let Ok(Some(Ok(piece))) = timeout(AGENT_TIMEOUT, answer.body.read()).await {
            if !matches!(
                timeout(CALLER_TIMEOUT, sender.send(piece)).await,
                Ok(Ok(()))
            ) {
                break;
            }
        }
        drop(link);
    });
    response
}

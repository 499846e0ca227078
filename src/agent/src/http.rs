//! The endpoints and APIs of the process `slave(1)`.
//!
//! Upstream: src/slave/http.cpp.

mod attach;
mod containers;
mod describe;
mod docker_session;
mod endpoints;
mod executor;
mod limit;
mod nested;
mod operator;
mod provider_configs;
mod permissions;
mod resource_provider;
mod task_launch;
mod task_volumes;
mod validation;

use std::collections::BTreeMap;
use std::sync::Arc;

use agent_core::Snapshot;
use agent_core::state::AgentState;
use authorizer::Action;
use containerizer::Containerizer;
use daemon::authorization::{SharedAuthorizer, subject};
use http_api::{ContentType, Rejection, negotiate, parse_call};
use libprocess::Node;
use libprocess::http::{Endpoint, Method, Request, Response, Router, Turns, header};
use libprocess::metrics::Metrics;
use libprocess::processes::{Files, HelpText, Logging, Version};
use prost::{Message, Name};
use proto::evolve::reinterpret;
use proto::mesos::internal::ImageGcConfig;

pub use limit::RateLimit;

use crate::local_providers::LocalProviders;
use crate::shell::{Handle, PROCESS_ID};
use crate::views::viewer::Viewer;

/// The realm of what only shows something.
pub const READONLY: &str = "mesos-agent-readonly";
/// The realm of what changes something.
pub const READWRITE: &str = "mesos-agent-readwrite";
/// The realm of executors.
pub const EXECUTOR: &str = "mesos-agent-executor";
/// The realm of resource providers.
pub const RESOURCE_PROVIDER: &str = "mesos-agent-resource-provider";

/// What handlers work with.
pub struct Context {
    /// The way to the loop and its snapshots.
    pub handle: Handle,
    /// `slave(1)@ip:port`.
    pub pid: String,
    /// What `/flags` shows.
    pub flags: BTreeMap<String, String>,
    /// `--log_dir`.
    pub log_dir: Option<String>,
    /// `--external_log_file`.
    pub external_log_file: Option<String>,
    /// This build.
    pub version: Version,
    /// Seconds since 1970.
    pub start_time: f64,
    /// Of the whole process.
    pub metrics: Metrics,
    /// How verbose the log is.
    pub logging: Logging,
    /// The virtual tree.
    pub files: Files,
    /// For usage and status, and for containers that are launched by calls.
    pub containerizer: Containerizer,
    /// Knows the sandboxes that must not be removed.
    pub hidden_data: Arc<crate::hidden_data::RemovalCheck>,
    /// `--work_dir`, absolute.
    pub work_dir: String,
    /// Resource providers that the agent runs.
    pub providers: Arc<LocalProviders>,
    /// `--image_gc_config`.
    pub image_gc: Option<ImageGcConfig>,
    /// `--switch_user`
    pub switch_user: bool,
    /// Of `/monitor/statistics`.
    pub statistics: RateLimit,
    /// What everybody may do.
    pub authorizer: SharedAuthorizer,
}

impl Context {
    fn may(&self, request: &Request, action: Action, object: Option<&str>) -> bool {
        self.authorizer.approves(subject(request.principal.as_deref()), action, object)
    }

    fn viewer(&self, request: &Request) -> Viewer {
        Viewer::new(&self.authorizer.current(), subject(request.principal.as_deref()))
    }

    /// Whether an endpoint that only shows something may be used. Only who decides about readers cares about the method.
    #[allow(clippy::result_large_err)]
    fn readable(&self, request: &Request, action: Action, path: Option<&str>) -> Result<(), Response> {
        if request.method != Method::GET && !self.authorizer.is_open() {
            return Err(Response::method_not_allowed(&["GET"], request.method.as_str()));
        }
        if self.may(request, action, path) { Ok(()) } else { Err(Response::forbidden()) }
    }
}

fn refused(rejection: Rejection) -> Response {
    Response::text(rejection.status, rejection.text)
}

/// The call in the body, in v0 types, and the type of the answer, which matters if the call `subscribes` to a stream.
fn read_call<V1, V0>(request: &Request, subscribes: impl Fn(&V0) -> bool) -> Result<(V0, ContentType), Rejection>
where
    V1: Message + Name + Default,
    V0: Message + Default,
{
    let content_type = negotiate::content_type(request.header(header::CONTENT_TYPE))?;
    let call = reinterpret(&parse_call::<V1>(content_type, &request.body)?);
    let accept = match subscribes(&call) {
        // A late one would replace the stream of the client's next attempt.
        true if request.client_has_left() => return Err(Rejection::bad_request("The subscriber has closed its connection")),
        true => negotiate::accept(|media_type| request.accepts(media_type))?,
        false => ContentType::Json,
    };
    Ok((call, accept))
}

/// 503 until the agent has recovered.
#[allow(clippy::result_large_err)]
fn recovered(snapshot: &Snapshot) -> Result<(), Response> {
    match snapshot.state {
        AgentState::Recovering => Err(Response::service_unavailable("Agent has not finished recovery")),
        AgentState::Disconnected | AgentState::Running | AgentState::Terminating => Ok(()),
    }
}

#[allow(clippy::result_large_err)]
fn posted(request: &Request) -> Result<(), Response> {
    match request.method.as_str() {
        "POST" => Ok(()),
        other => Err(Response::method_not_allowed(&["POST"], other)),
    }
}

/// Serves everything.
pub fn install(node: &Node, context: Arc<Context>) {
    task_volumes::install(&context);
    let help = |text: &str| HelpText::new(text).authenticated();
    let c = context.clone();
    let api = Endpoint::new(move |request| operator::api(c.clone(), request));
    let c = context.clone();
    let turns = Turns::default();
    let executor = Endpoint::new(move |request| executor::api(c.clone(), turns.clone(), request));
    let c = context.clone();
    let provider = Endpoint::new(move |request| resource_provider::api(c.clone(), request));
    let router = Router::new()
        .route("/api/v1", api.realm(READWRITE).request_streaming().checks_origin().help(help("The operator API of the agent.")))
        .route("/api/v1/executor", executor.realm(EXECUTOR).in_order().help(help("The executor API.")))
        .route("/api/v1/resource_provider", provider.realm(RESOURCE_PROVIDER).help(help("The API of resource providers.")));
    let router = endpoints::routes(router, &context);
    let router = containers::routes(router, &context);
    let router = task_launch::routes(router, &context);
    node.route(PROCESS_ID, Arc::new(router));
}

//! The master's HTTP side: which endpoint answers how, and what every request goes through first (upstream:
//! src/master/http.cpp, the routes of `Master::initialize`).

mod agent_proxy;
mod allowances;
mod calls;
mod changes;
mod check;
mod current;
mod decoding;
mod diagnosis;
mod explain;
mod kill_task;
mod operator;
mod reads;
mod schedule;
mod schedule_version;
mod scheduler;
mod spelling;
mod targets;

use std::path::Path;
use std::sync::Arc;

use authorizer::{Action, Permissions, Subject};
use daemon::authorization::SharedAuthorizer;
use libprocess::Node;
use libprocess::http::{Endpoint, Request, Response, Router, Turns, authentication};
use libprocess::metrics::Metrics;
use libprocess::processes::{Files, HelpText, Logging, Version};
use master_core::State;
use master_core::ids::Principal;
use proto::mesos::MasterInfo;
use master_core::state::Leadership;

use self::current::Current;
use crate::election::Leader;
use crate::registrar::Registrar;
use crate::shell::Handle;
use crate::views::endpoints::Identity;
use crate::views::viewer::Viewer;
use crate::webui;

/// Realms of the endpoints (upstream: src/master/constants.hpp).
pub const READONLY: &str = "mesos-master-readonly";
/// See [`READONLY`].
pub const READWRITE: &str = "mesos-master-readwrite";
/// See [`READONLY`].
pub const SCHEDULER: &str = "mesos-master-scheduler";

/// What the endpoints work with.
pub struct Context {
    pub handle: Handle,
    /// Who leads.
    pub leader: Leader,
    pub identity: Identity,
    pub cache: Arc<crate::views::cache::Cache>,
    pub doctor: Arc<crate::doctor::Doctor>,
    pub version: Version,
    pub metrics: Metrics,
    pub logging: Logging,
    pub files: Files,
    pub registrar: Registrar,
    /// What everybody may do.
    pub authorizer: SharedAuthorizer,
    /// Knows which agents have authenticated.
    pub authenticator: security::Authenticator,
    /// `--agent_proxy`: whether callers get the agents' files and the tasks' commands.
    pub agent_proxy: bool,
    pub proxy_credentials: crate::flags::ProxyCredentials,
    /// Of schedulers' calls, by stream.
    pub turns: Turns,
    pub allowances: allowances::Allowances,
    pub decoding: decoding::Decoding,
    pub spelling: spelling::Spelling,
}

impl Context {
    /// Whether the operator API requires credentials.
    fn authenticates_operators(&self) -> bool {
        let is_set = |flag| self.identity.flags.get(flag).is_some_and(|value| value == "true");
        is_set("authenticate_http_readwrite") || is_set("authenticate_http")
    }

    /// Who sent the request.
    fn asker(&self, request: &Request) -> Asker {
        Asker { principal: request.principal.clone(), authorizer: self.authorizer.clone() }
    }
}

/// Who sent a request, and what he may do.
struct Asker {
    principal: Option<Arc<authentication::Principal>>,
    authorizer: SharedAuthorizer,
}

impl Asker {
    /// As the core knows him.
    fn principal(&self) -> Option<Principal> {
        self.principal.as_ref().map(|principal| Principal { value: principal.value.clone() })
    }

    /// What a plug-in has granted to this request.
    fn permissions(&self) -> Option<Permissions> {
        self.authorizer.permissions(self.principal.as_deref())
    }

    /// Completes when a plug-in no longer grants the same.
    fn permissions_withdrawn(&self) -> impl Future<Output = ()> + use<> {
        let granted = self.authorizer.plugin().cloned().zip(self.permissions());
        let identity = daemon::authorization::identity(self.principal.as_deref());
        async move {
            match granted {
                Some((plugin, permissions)) => plugin.withdrawn(identity, permissions).await,
                None => std::future::pending().await,
            }
        }
    }

    fn subject(&self) -> Subject<'_> {
        daemon::authorization::subject(self.principal.as_deref())
    }

    /// Whether he may do something that is about no object in particular.
    fn may(&self, action: Action) -> bool {
        self.approves(action, None)
    }

    fn approves(&self, action: Action, object: Option<&str>) -> bool {
        self.authorizer.approves(self.subject(), action, object)
    }

    /// Something that is empty for who may not see it.
    fn shown<T: Default>(&self, action: Action, make: impl FnOnce() -> T) -> T {
        if self.may(action) { make() } else { T::default() }
    }

    /// What he may see.
    fn viewer(&self) -> Viewer {
        Viewer::new(&self.authorizer.current(), self.subject())
    }
}

/// Routes everything below `/master`, the web UI of that directory, and the registrar's endpoint.
pub fn install(node: &Node, context: Arc<Context>, webui: &Path) {
    let mut router = Router::new();
    router = reads::routes(router, &context);
    router = changes::routes(router, &context);
    router = kill_task::routes(router, &context);
    router = diagnosis::routes(router, &context);
    router = explain::routes(router, &context);
    router = targets::routes(router, &context);
    if context.agent_proxy {
        router = agent_proxy::routes(router, &context);
    }
    let with = |context: &Arc<Context>| context.clone();
    let c = with(&context);
    router = router.route(
        "/api/v1",
        Endpoint::new(move |request| operator::api(c.clone(), request))
            .checks_origin()
            .realm(READWRITE)
            .help(HelpText::new("The operator API, version 1: calls in JSON or protobuf.").authenticated()),
    );
    let c = with(&context);
    router = router.route(
        "/api/v1/scheduler",
        Endpoint::new(move |request| scheduler::api(c.clone(), request))
            .realm(SCHEDULER)
            .in_order()
            .stream_header(scheduler::STREAM_ID)
            .help(HelpText::new("The scheduler API, version 1: calls in JSON or protobuf, events as RecordIO.").authenticated()),
    );
    let c = with(&context);
    router = router.route(
        "/teardown",
        Endpoint::new(move |request| calls::teardown(c.clone(), request))
            .realm(READWRITE)
            .help(HelpText::new("Removes a framework and kills its tasks.").authenticated()),
    );
    node.route("master", Current::new(webui::provide(router, webui), &context.handle));
    let of_registry = context.clone();

    let help = HelpText::new("The agents that offer constraints keep from frameworks, by role.").authenticated();
    let constraints = Endpoint::new(move |request| reads::offer_constraints(context.clone(), request));
    let allocator = Router::new().route("/offer_constraints_debug", constraints.realm(READONLY).help(help));
    node.route("allocator", Current::new(allocator, &of_registry.handle));

    let registry = Endpoint::new(move |request| {
        let context = of_registry.clone();
        // It has all reservations, weights and quota, and the maintenance schedule.
        let needed = [Action::ViewRole, Action::GetQuota, Action::GetMaintenanceSchedule];
        let allowed = needed.into_iter().all(|action| of_registry.asker(&request).may(action));
        async move {
            let guard = guards::Guard::RegistryAcl;
            if !allowed && guard.is_on() {
                let cause = "The registry is for principals that may see all roles, quota and the maintenance schedule";
                return Response::text(libprocess::http::StatusCode::FORBIDDEN, guard.refusal(cause));
            }
            if leading(&context, &request).is_ok() && let Err(response) = after_recovery(&context, &request).await {
                return response;
            }
            let body = match context.registrar.registry() {
                Some(registry) => {
                    let mut out = String::new();
                    proto::json::Json::write(&proto::json::Sorted(&registry.to_proto()), &mut out);
                    out
                }
                None => "{}".to_owned(),
            };
            Response::json(body, request.jsonp())
        }
    });
    let help = HelpText::new("The registry: what the master keeps of its agents.").authenticated();
    node.route("registrar(1)", Arc::new(Router::new().route("/registry", registry.realm(READONLY).help(help))));
}

/// Only the leading master answers these; another one points to it, with the same path and query. The address has no
/// scheme, so that clients keep theirs.
#[allow(clippy::result_large_err)]
fn leading(context: &Context, request: &Request) -> Result<Arc<State>, Response> {
    let state = context.handle.state();
    let Some(base) = leader_elsewhere(context, &state)? else { return Ok(state) };
    let query = request.raw_query.as_ref().map(|query| format!("?{query}")).unwrap_or_default();
    Err(Response::temporary_redirect(&format!("{base}{}{query}", request.full_path)))
}

/// `//host:port` of the leading master, unless it is this one.
#[allow(clippy::result_large_err)]
fn leader_elsewhere(context: &Context, state: &State) -> Result<Option<String>, Response> {
    match context.leader.borrow().as_deref() {
        None => Err(Response::service_unavailable("No leader elected")),
        Some(leader) if *leader == *state.info => Ok(None),
        Some(leader) => Ok(Some(base_of(leader))),
    }
}

/// `//host:port` of a master.
fn base_of(master: &MasterInfo) -> String {
    match &master.hostname {
        Some(hostname) => format!("//{hostname}:{}", master.port),
        None => format!("//{}:{}", std::net::Ipv4Addr::from(master.ip.to_ne_bytes()), master.port),
    }
}

/// The APIs also wait for the registry.
#[allow(clippy::result_large_err)]
fn recovered(context: &Context, request: &Request) -> Result<Arc<State>, Response> {
    let state = leading(context, request)?;
    match state.leadership {
        Leadership::Leading => Ok(state),
        Leadership::Follower | Leadership::Recovering => Err(Response::service_unavailable("Master has not finished recovery")),
    }
}

/// For endpoints that show or change the registry. Their clients expect no 503 from a leader, so a short recovery is awaited.
async fn after_recovery(context: &Context, request: &Request) -> Result<Arc<State>, Response> {
    const LONGEST_WAIT: std::time::Duration = std::time::Duration::from_secs(5);
    leading(context, request)?;
    let mut states = context.handle.watch();
    let _ = tokio::time::timeout(LONGEST_WAIT, states.wait_for(|state| state.leadership == Leadership::Leading)).await;
    recovered(context, request)
}

/// `POST` and nothing else.
#[allow(clippy::result_large_err)]
fn posted(request: &Request) -> Result<(), Response> {
    if request.method == libprocess::http::Method::POST {
        Ok(())
    } else {
        Err(Response::method_not_allowed(&["POST"], request.method.as_str()))
    }
}

/// A refusal of the v1 APIs as an answer.
fn refused(rejection: http_api::Rejection) -> Response {
    Response::text(rejection.status, rejection.text)
}

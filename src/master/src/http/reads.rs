//! The endpoints that show something (upstream: src/master/http.cpp, src/master/readonly_handler.cpp).

use std::sync::Arc;

use authorizer::Action;
use bytes::Bytes;
use libprocess::http::{Endpoint, Method, Parts, Request, Response, Router};
use libprocess::processes::HelpText;
use master_core::State;
use proto::json;

use super::{Context, READONLY, after_recovery, base_of, leader_elsewhere, leading};
use crate::views::scope::{AgentFilter, Scope, brief_names, is_brief};
use crate::views::viewer::Viewer;
use crate::views::{building, endpoints, offer_constraints, roles, summary, tasks};

/// What builds a body from a snapshot and the request.
type View = fn(&Arc<State>, &Viewer, &Context, &Request) -> Parts;

const VIEWS: [(&str, &str, View); 6] = [
    ("/state", "Everything that the master knows.", |state, viewer, context, request| {
        endpoints::state(state, viewer, &context.cache, &context.identity, is_brief(&request.query))
    }),
    ("/state-summary", "Agents and frameworks with counts of their tasks.", |state, viewer, context, _| {
        summary::state_summary(state, viewer, &context.cache, context.identity.cluster.as_deref())
    }),
    ("/slaves", "The agents.", |state, viewer, context, request| {
        let query = &request.query;
        Scope::new(query).view(state, viewer, &context.cache, |state, cache| {
            endpoints::slaves(state, viewer, cache, &AgentFilter::new(query), is_brief(query))
        })
    }),
    ("/frameworks", "The frameworks.", |state, viewer, context, request| {
        let (only, is_brief) = (request.query.get("framework_id"), brief_names(&request.query));
        endpoints::frameworks(state, viewer, &context.cache, only, is_brief)
    }),
    ("/tasks", "The tasks, by the time of their first status.", |state, viewer, context, request| {
        let query = tasks::TasksQuery::new(|name| request.query.get(name));
        Scope::new(&request.query).view(state, viewer, &context.cache, |state, _| {
            Bytes::from(tasks::tasks(&viewer.frameworks(state), &query)).into()
        })
    }),
    ("/roles", "The roles, with their weights and resources.", |state, viewer, _, _| Bytes::from(roles::roles(state, viewer)).into()),
];

/// Adds the endpoints.
pub fn routes(mut router: Router, context: &Arc<Context>) -> Router {
    for (path, help, view) in VIEWS {
        let context = context.clone();
        let endpoint = Endpoint::new(move |request| show(context.clone(), request, view));
        router = router.route(path, endpoint.realm(READONLY).help(HelpText::new(help).authenticated()));
    }
    let handle = context.handle.clone();
    let health = move |_| std::future::ready(if handle.is_healthy() { Response::ok() } else { Response::service_unavailable("The master's core makes no progress") });
    let health = Endpoint::new(health).help(HelpText::new("200 while the master runs, or 503 if its core makes no progress."));
    let c = context.clone();
    let flags = Endpoint::new(move |request| {
        let response = flags(&c, &request);
        async move { response }
    });
    let c = context.clone();
    let redirect = Endpoint::new(move |request| {
        let response = redirect(&c, &request);
        async move { response }
    });
    router
        .route("/health", health)
        .route("/flags", flags.realm(READONLY).help(HelpText::new("The flags of the master.").authenticated()))
        .route("/redirect", redirect.help(HelpText::new("Points to the leading master.")))
}

/// Builds the view away from the loop and the tasks that move messages.
async fn show(context: Arc<Context>, request: Request, view: View) -> Response {
    // The other views answer during recovery, because clients find the leader with them.
    let shows_registry = request.path.trim_start_matches('/').starts_with("roles");
    let state = if shows_registry { after_recovery(&context, &request).await } else { leading(&context, &request) };
    let state = match state {
        Ok(state) => state,
        Err(response) => return response,
    };
    let jsonp = request.jsonp().map(str::to_owned);
    let viewer = context.asker(&request).viewer();
    let what = format!("{} {:?} {:?}", request.path, request.query, request.principal);
    let bodies = context.handle.bodies.clone();
    let work = move || view(&context.handle.state_of_leader(state), &viewer, &context, &request);
    built(bodies.parts(what, work).await, jsonp.as_deref())
}

/// `/allocator/offer_constraints_debug`: any master answers; who does not lead knows no frameworks.
pub async fn offer_constraints(context: Arc<Context>, request: Request) -> Response {
    let state = context.handle.state();
    let viewer = context.asker(&request).viewer();
    let body = building::build(move || Bytes::from(offer_constraints::excluded(&state, &viewer)).into()).await;
    built(body.map_err(|error| error.to_string()), request.jsonp())
}

fn built(body: Result<Parts, String>, jsonp: Option<&str>) -> Response {
    match body {
        Ok(body) => Response::json_in_parts(body, jsonp),
        Err(error) => Response::internal_server_error(error),
    }
}

fn flags(context: &Context, request: &Request) -> Response {
    // Only who decides about readers cares about the method.
    if request.method != Method::GET && !context.authorizer.is_open() {
        return Response::method_not_allowed(&["GET"], request.method.as_str());
    }
    if !context.asker(request).may(Action::ViewFlags) {
        return Response::forbidden();
    }
    let body = json::object(|o| {
        o.object("flags", |o| daemon::reload::in_force(&context.identity.flags).iter().for_each(|(name, value)| o.field(name, value)));
    });
    Response::json(body, request.jsonp())
}

fn redirect(context: &Context, request: &Request) -> Response {
    let state = context.handle.state();
    let base = match leader_elsewhere(context, &state) {
        Ok(base) => base.unwrap_or_else(|| base_of(&state.info)),
        Err(response) => return response,
    };
    // Never from a path below, which would lead to a loop.
    if request.path != "/redirect" {
        return Response::not_found();
    }
    Response::temporary_redirect(&base)
}

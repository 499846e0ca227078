//! `/state`, `/flags`, `/health`.

use std::sync::Arc;

use agent_core::Snapshot;
use authorizer::Action;
use libprocess::http::{Endpoint, Request, Response, Router};
use libprocess::processes::HelpText;
use proto::json;

use super::{Context, READONLY, recovered};
use crate::views;

/// Adds the endpoints.
pub fn routes(router: Router, context: &Arc<Context>) -> Router {
    let c = context.clone();
    let state = Endpoint::new(move |request| state(c.clone(), request));
    let c = context.clone();
    let flags = Endpoint::new(move |request: Request| {
        let allowed = c.readable(&request, Action::ViewFlags, None);
        let response = allowed.map_or_else(|refused| refused, |()| Response::json(flags_body(&c), request.jsonp()));
        async move { response }
    });
    let health = Endpoint::new(|_| async { Response::ok() });
    let help = |text: &str| HelpText::new(text).authenticated();
    router
        .route("/state", state.realm(READONLY).help(help("Everything that the agent knows.")))
        .route("/flags", flags.realm(READONLY).help(help("The flags of the agent.")))
        .route("/health", health.help(HelpText::new("200 while the agent runs.")))
}

fn flags_body(context: &Context) -> String {
    json::object(|o| o.object("flags", |o| daemon::reload::in_force(&context.flags).iter().for_each(|(name, value)| o.field(name, value))))
}

/// Built away from the loop and the tasks that move messages.
async fn state(context: Arc<Context>, request: Request) -> Response {
    let snapshot = context.handle.state();
    if let Err(response) = recovered(&snapshot) {
        return response;
    }
    let viewer = context.viewer(&request);
    let built = tokio::task::spawn_blocking(move || {
        let hostname = master_hostname(&snapshot);
        views::state::state(&snapshot, &viewer, &context, hostname.as_deref())
    });
    match built.await {
        Ok(body) => Response::json(body, request.jsonp()),
        Err(error) => Response::internal_server_error(error.to_string()),
    }
}

/// What the master's address resolves to; `None` without a master, or if nobody knows a name.
fn master_hostname(snapshot: &Snapshot) -> Option<String> {
    let master = snapshot.master.as_ref()?;
    daemon::lookup(master.pid.ip().parse().ok()?)
}

//! The route of Prometheus's service discovery.
//!
//! Prometheus keeps its targets after an error, but drops all that a list lacks. A new leader
//! therefore refuses until it can list them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use libprocess::http::{Endpoint, Request, Response, Router};
use libprocess::processes::HelpText;
use master_core::State;

use super::{Context, READONLY, recovered};
use crate::views::targets::targets;

/// A dead agent must not freeze the list for the whole of `--agent_reregister_timeout`.
const WAIT_FOR_AGENTS: Duration = Duration::from_secs(15);

pub fn routes(router: Router, context: &Arc<Context>) -> Router {
    let context = context.clone();
    let endpoint = Endpoint::new(move |request| show(context.clone(), request));
    let help = HelpText::new("The tasks that Prometheus should scrape.").authenticated();
    router.route("/prometheus-targets", endpoint.realm(READONLY).help(help))
}

async fn show(context: Arc<Context>, request: Request) -> Response {
    let state = match recovered(&context, &request) {
        Ok(state) => state,
        Err(response) => return response,
    };
    if waits_for_agents(&state) {
        return Response::service_unavailable("The leader waits for its agents to reregister");
    }

    let viewer = context.asker(&request).viewer();
    let what = format!("{} {:?}", request.path, request.principal);
    let bodies = context.handle.bodies.clone();
    let work = move || {
        let state = context.handle.state_of_leader(state);
        Bytes::from(targets(&state, &viewer, &context.cache))
    };
    match bodies.body(what, work).await {
        Ok(body) => Response::json(body, None),
        Err(error) => Response::internal_server_error(error),
    }
}

fn waits_for_agents(state: &State) -> bool {
    let elected = state.elected_time.unwrap_or_default().as_secs_f64();
    // A clock that is set back must not prolong the wait.
    let age = (daemon::vitals::time() - elected).abs();
    !state.recovered_agents.is_empty() && age < WAIT_FOR_AGENTS.as_secs_f64()
}

//! The route of Prometheus's service discovery.
//!
//! Prometheus keeps its targets after an error, but drops all that a list lacks. A new leader
//! therefore refuses until it can list them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use libprocess::http::client::Connection;
use libprocess::http::{
    Endpoint, HeaderMap, Method, Request, Response, Router, StatusCode, header,
};
use libprocess::processes::HelpText;
use master_core::State;
use tokio::time::timeout;

use super::{Context, READONLY, leader_elsewhere, recovered};
use crate::views::targets::targets;

/// A dead agent must not freeze the list for the whole of `--agent_reregister_timeout`.
const WAIT_FOR_AGENTS: Duration = Duration::from_secs(15);
/// For connecting to the leader, and again for its answer.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
const LONGEST_ANSWER: usize = 256 << 20;
/// The parameter of a follower's request. Masters that disagree must not pass it around.
const FORWARDED: &str = "forwarded";

pub fn routes(router: Router, context: &Arc<Context>) -> Router {
    let context = context.clone();
    let endpoint = Endpoint::new(move |request| show(context.clone(), request));
    let help = HelpText::new("The tasks that Prometheus should scrape.").authenticated();
    router.route("/prometheus-targets", endpoint.realm(READONLY).help(help))
}

async fn show(context: Arc<Context>, request: Request) -> Response {
    let state = match recovered(&context, &request) {
        Ok(state) => state,
        Err(response) => {
            let body = from_leader(&context, &request).await;
            return body.map_or(response, |body| Response::json(body, None));
        }
    };
    if waits_for_agents(&state) {
        return Response::service_unavailable("The leader waits for its agents to reregister");
    }

    let viewer = context.asker(&request).viewer();
    let what = format!("{} {:?}", request.path, request.principal);
    let bodies = context.handle.bodies.clone();
    let work = move || {
        let state = context.handle.state_of_leader(state);
        targets(&state, &viewer, &context.cache)
    };
    match bodies.body(what, work).await {
        Ok(body) => Response::json(body, None),
        Err(error) => Response::internal_server_error(error),
    }
}

/// Prometheus 3.13 and later drop the password when a redirect leads to another host. A follower
/// therefore asks for such a caller, with the caller's own credentials. `None` if that fails.
async fn from_leader(context: &Context, request: &Request) -> Option<Bytes> {
    if request.principal.is_none() || request.query.get(FORWARDED).is_some() {
        return None;
    }
    let credentials = request.headers.get(header::AUTHORIZATION)?.clone();
    let leader = leader_elsewhere(context, &context.handle.state()).ok()??;

    let connecting = Connection::connect(leader.trim_start_matches('/'));
    let connection = timeout(LEADER_TIMEOUT, connecting).await.ok()?.ok()?;
    let reading = async {
        let path = format!("/master/prometheus-targets?{FORWARDED}=true");
        let headers = HeaderMap::from_iter([(header::AUTHORIZATION, credentials)]);
        let answer = connection.request(Method::GET, &path, headers, "").await;
        let mut answer = answer.ok().filter(|one| one.status == StatusCode::OK)?;
        answer.read_all(LONGEST_ANSWER).await.ok()
    };
    let body = timeout(LEADER_TIMEOUT, reading).await;
    connection.disconnect();
    body.ok()?
}

fn waits_for_agents(state: &State) -> bool {
    let elected = state.elected_time.unwrap_or_default().as_secs_f64();
    // A clock that is set back must not prolong the wait.
    let age = (daemon::vitals::time() - elected).abs();
    !state.recovered_agents.is_empty() && age < WAIT_FOR_AGENTS.as_secs_f64()
}

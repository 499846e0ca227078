//! `/master/explain-offers`, which Apache Mesos does not have.

use std::sync::Arc;

use authorizer::Action;
use libprocess::http::{Endpoint, Request, Response, Router, StatusCode};
use libprocess::processes::HelpText;
use master_core::dispatch::Source;
use resources::{Resource, Resources};
use tokio::sync::{Semaphore, oneshot};

use super::{Context, READONLY, recovered};
use crate::explain::{self, Query, Rights};
use crate::shell::PeerInput;
use crate::views::building;

const HELP: &str = "Why a framework gets no offers. Parameters: framework, and optionally agent, role and resources.";
/// Every wanted resource is compared with every agent.
const LONGEST_RESOURCES: usize = 4096;

pub fn routes(router: Router, context: &Arc<Context>) -> Router {
    // One explanation at a time, so that the master's loop never makes extracts faster than they are used.
    let (context, turns) = (context.clone(), Arc::new(Semaphore::new(1)));
    let endpoint = Endpoint::new(move |request| {
        let response = offers(context.clone(), turns.clone(), request);
        async { response.await.unwrap_or_else(|refusal| *refusal) }
    });
    router.route(
        "/explain-offers",
        endpoint
            .realm(READONLY)
            .help(HelpText::new(HELP).authenticated()),
    )
}

fn parse_resources(text: &str) -> Result<Resources, String> {
    if text.len() > LONGEST_RESOURCES {
        return Err(format!("longer than {LONGEST_RESOURCES} bytes"));
    }
    let resources = Resources::parse_combined(text.trim(), "*")
        .map_err(|error| resources::surprises::with_remedy(error, text))?;
    if resources.iter().any(Resource::is_reserved) {
        return Err(
            "leave out the roles; reservations count for the roles that may use them".to_owned(),
        );
    }
    Ok(resources)
}

fn parse(request: &Request) -> Result<Query, String> {
    const NAMES: [&str; 5] = ["framework", "agent", "role", "resources", "jsonp"];
    // A semicolon separates parameters too, so `resources=cpus:1;mem:64` would silently lose the memory.
    if let Some((name, _)) = request.query.iter().find(|(name, _)| !NAMES.contains(name)) {
        return Err(format!(
            "Unknown parameter '{name}'. Expected framework, agent, role or resources; write ';' as %3B"
        ));
    }
    let given = |name| request.query.get(name).map(str::to_owned);
    let resources = parse_resources(request.query.get("resources").unwrap_or_default());
    Ok(Query {
        framework: given("framework").ok_or("Missing parameter 'framework'")?,
        agent: given("agent"),
        role: given("role"),
        resources: resources.map_err(|error| format!("Invalid resources: {error}"))?,
    })
}

async fn offers(
    context: Arc<Context>,
    turns: Arc<Semaphore>,
    request: Request,
) -> Result<Response, Box<Response>> {
    recovered(&context, &request)?;
    let query = parse(&request).map_err(Response::bad_request)?;
    let asker = context.asker(&request);
    let rights = Rights {
        viewer: asker.viewer(),
        quotas: context
            .authorizer
            .approver(asker.subject(), Action::GetQuota),
    };

    let turn = turns.acquire_owned().await;
    let (sender, extract) = oneshot::channel();
    // A loop that has ended drops the sender.
    context
        .handle
        .submit(
            Source::Client(request.client),
            0,
            PeerInput::Explain(sender),
        )
        .await;
    let extract = extract
        .await
        .ok()
        .filter(|extract| extract.state.is_leading());
    let extract = extract.ok_or_else(|| Response::service_unavailable("No leader elected"))?;
    let work = move || {
        let _turn = turn;
        explain::report(extract, &query, &rights)
    };
    Ok(match building::build(work).await {
        Ok(Ok(report)) => Response::json(serde_json::json!(report).to_string(), request.jsonp()),
        Ok(Err(unknown)) => Response::text(StatusCode::NOT_FOUND, unknown.to_string()),
        Err(error) => Response::internal_server_error(error.to_string()),
    })
}

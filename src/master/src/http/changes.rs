//! What operators change, by calls of the v1 API and by the old endpoints (upstream: src/master/http.cpp,
//! src/master/weights_handler.cpp, src/master/quota_handler.cpp).

use std::sync::Arc;

use authorizer::Action;
use libprocess::http::observe::Purpose;
use libprocess::http::{Endpoint, Query, Request, Response, Router, header};
use libprocess::processes::HelpText;
use master_core::{Event, OperatorCall, State};
use prost::{Message, Name};
use proto::json;
use proto::mesos::offer::{Operation, operation};
use proto::mesos::quota::QuotaStatus;
use proto::mesos;

use super::{Asker, Context, READONLY, READWRITE, after_recovery, schedule_version};
use crate::views::maintenance;
use crate::views::viewer::Viewer;

pub(super) fn reservation(resources: Vec<mesos::Resource>, source: Vec<mesos::Resource>) -> Operation {
    let kind = Some(operation::Type::Reserve as i32);
    Operation { r#type: kind, reserve: Some(operation::Reserve { resources, source }), ..Operation::default() }
}

pub(super) fn unreservation(resources: Vec<mesos::Resource>) -> Operation {
    let kind = Some(operation::Type::Unreserve as i32);
    Operation { r#type: kind, unreserve: Some(operation::Unreserve { resources }), ..Operation::default() }
}

pub(super) fn creation(volumes: Vec<mesos::Resource>) -> Operation {
    let kind = Some(operation::Type::Create as i32);
    Operation { r#type: kind, create: Some(operation::Create { volumes }), ..Operation::default() }
}

pub(super) fn destruction(volumes: Vec<mesos::Resource>) -> Operation {
    let kind = Some(operation::Type::Destroy as i32);
    Operation { r#type: kind, destroy: Some(operation::Destroy { volumes }), ..Operation::default() }
}

/// Hands the change to the master's loop and answers when it is done.
pub async fn perform(context: &Context, request: &Request, mut call: OperatorCall) -> Response {
    if let OperatorCall::UpdateSchedule { if_version, .. } = &mut call {
        *if_version = schedule_version::expected(request);
    }
    request.describe(Purpose::Change, &[&call]);
    let asker = context.asker(request);
    let (principal, permissions) = (asker.principal(), asker.permissions());
    let size = request.body.len().saturating_mul(super::decoding::EXPANSION);
    context.handle.request(master_core::dispatch::Source::Client(request.client), size, (), move |request| Event::OperatorCall { request, call: Box::new(call), principal, permissions }).await
}

const NO_SUCH_JSON: &str = "Unexpected JSON type parsed";

/// The messages of a JSON array; the error is for the client.
fn list<M: Message + Name + Default>(text: &[u8]) -> Result<Vec<M>, String> {
    match http_api::parse_value(text)? {
        json::Value::Array(values) => {
            values.iter().map(|value| json::from_value(value).map_err(|error| error.to_string())).collect()
        }
        _ => Err(NO_SUCH_JSON.to_owned()),
    }
}

/// A JSON object; the error is for the client.
fn object(text: &[u8]) -> Result<json::Value, String> {
    match http_api::parse_value(text)? {
        value @ json::Value::Object(_) => Ok(value),
        _ => Err(NO_SUCH_JSON.to_owned()),
    }
}

/// An agent and resources from a form; `key` names the resources, `cannot` begins what is said of wrong ones.
fn form(request: &Request, key: &str, optional: &str, cannot: &str) -> Result<(String, Vec<mesos::Resource>, Vec<mesos::Resource>), String> {
    let text = std::str::from_utf8(&request.body).map_err(|error| error.to_string());
    let form = text.and_then(|text| Query::parse(text).map_err(|error| error.to_string()));
    let form = form.map_err(|error| format!("Unable to decode query string: {error}"))?;
    let missing = |key: &str| format!("Missing '{key}' query parameter in the request body");
    let agent = form.get("slaveId").ok_or_else(|| missing("slaveId"))?.to_owned();
    let parse = |key: &str, text: &str| {
        list(text.as_bytes()).map_err(|error| format!("{cannot} '{key}' query parameter in the request body: {error}"))
    };
    let resources = parse(key, form.get(key).ok_or_else(|| missing(key))?)?;
    let others = form.get(optional).map(|text| parse(optional, text)).transpose()?.unwrap_or_default();
    Ok((agent, resources, others))
}

/// The change that a `POST` to this endpoint asks for.
fn posted(path: &str, request: &Request) -> Result<OperatorCall, String> {
    let on_agent = |key: &str, operation: fn(Vec<mesos::Resource>, Vec<mesos::Resource>) -> Operation| {
        let cannot = if path == "/reserve" { "Error parsing" } else { "Error in parsing" };
        let (agent, resources, source) = form(request, key, "source", cannot)?;
        Ok(OperatorCall::Convert { id: agent.into(), operation: Box::new(operation(resources, source)) })
    };
    match path {
        "/reserve" => on_agent("resources", reservation),
        "/unreserve" => on_agent("resources", |resources, _| unreservation(resources)),
        "/create-volumes" => on_agent("volumes", |volumes, _| creation(volumes)),
        "/destroy-volumes" => on_agent("volumes", |volumes, _| destruction(volumes)),
        "/machine/down" => list(&request.body).map(OperatorCall::StartMaintenance),
        "/machine/up" => list(&request.body).map(OperatorCall::StopMaintenance),
        _ => {
            let value = object(&request.body)?;
            super::schedule::check_keys(&value)?;
            let schedule = json::from_value(&value).map_err(|error| error.to_string())?;
            Ok(OperatorCall::UpdateSchedule { schedule, if_version: None })
        }
    }
}

const POSTED: [(&str, &str); 6] = [
    ("/create-volumes", "Creates persistent volumes on an agent."),
    ("/destroy-volumes", "Destroys persistent volumes on an agent."),
    ("/reserve", "Reserves resources of an agent."),
    ("/unreserve", "Unreserves resources of an agent."),
    ("/machine/down", "Takes scheduled machines down, with their agents."),
    ("/machine/up", "Brings machines up again."),
];

async fn change(context: Arc<Context>, path: &'static str, request: Request) -> Response {
    if let Err(response) = after_recovery(&context, &request).await.and_then(|_| super::posted(&request)) {
        return response;
    }
    match posted(path, &request) {
        Ok(call) => perform(&context, &request, call).await,
        Err(text) => Response::bad_request(text),
    }
}

/// These two endpoints show the fields of a message by name.
fn sorted<M: Message + Name>(message: &M) -> String {
    let mut text = String::new();
    json::Json::write(&json::Sorted(message), &mut text);
    text
}

async fn schedule(context: Arc<Context>, request: Request) -> Response {
    let state = match after_recovery(&context, &request).await {
        Ok(state) => state,
        Err(response) => return response,
    };
    match request.method.as_str() {
        "GET" => {
            let schedule = context.asker(&request).shown(Action::GetMaintenanceSchedule, || maintenance::schedule(&state));
            let mut response = Response::json(sorted(&schedule), request.jsonp());
            schedule_version::label(&mut response, &request, &schedule, &state);

            // A tool that wrote this view back would remove the hidden windows.
            if schedule_version::is_filtered(&schedule, &state) {
                response.set(header::HeaderName::from_static("mesos-filtered"), "true");
            }
            response
        }
        "POST" => change(context, "/maintenance/schedule", request).await,
        other => Response::method_not_allowed(&["GET", "POST"], other),
    }
}

async fn weights(context: Arc<Context>, request: Request) -> Response {
    let state = match after_recovery(&context, &request).await {
        Ok(state) => state,
        Err(response) => return response,
    };
    match request.method.as_str() {
        "GET" => Response::json(weight_list(&state, &context.asker(&request).viewer()), request.jsonp()),
        "PUT" => match http_api::parse_value(&request.body) {
            Ok(json::Value::Array(_)) => match list(&request.body) {
                Ok(weights) => perform(&context, &request, OperatorCall::UpdateWeights(weights)).await,
                Err(error) => {
                    let body = String::from_utf8_lossy(&request.body);
                    Response::bad_request(format!("Failed to convert weights JSON array to protobuf '{body}': {error}"))
                }
            },
            other => {
                let error = other.err().unwrap_or_else(|| "Unexpected JSON type parsed".to_owned());
                let body = String::from_utf8_lossy(&request.body);
                Response::bad_request(format!("Failed to parse update weights request JSON '{body}': {error}"))
            }
        },
        other => Response::method_not_allowed(&["GET", "PUT"], other),
    }
}

fn weight_list(state: &State, viewer: &Viewer) -> String {
    json::array(|a| {
        for (role, weight) in state.weights.iter().filter(|(role, _)| viewer.sees_role(role)) {
            a.object(|o| {
                o.field("role", &**role);
                o.field("weight", weight);
            });
        }
    })
}

/// The quota of the roles whose quota he may see.
pub(super) fn quota_status(state: &State, asker: &Asker) -> QuotaStatus {
    maintenance::quota(state, |role| asker.approves(Action::GetQuota, Some(role)))
}

async fn quota(context: Arc<Context>, request: Request) -> Response {
    let state = match after_recovery(&context, &request).await {
        Ok(state) => state,
        Err(response) => return response,
    };
    match request.method.as_str() {
        "GET" => Response::json(json::to_string(&quota_status(&state, &context.asker(&request))), request.jsonp()),
        "POST" => {
            let body = String::from_utf8_lossy(&request.body);
            let value = match object(&request.body) {
                Ok(value) => value,
                Err(error) => return Response::bad_request(format!("Failed to parse set quota request JSON '{body}': {error}")),
            };
            match json::from_value(&value) {
                Ok(quota) => perform(&context, &request, OperatorCall::SetQuota(quota)).await,
                Err(error) => Response::bad_request(format!("Failed to validate set quota request JSON '{body}': {error}")),
            }
        }
        "DELETE" => match request.path.trim_matches('/').split_once('/') {
            Some((_, role)) => perform(&context, &request, OperatorCall::RemoveQuota(role.to_owned())).await,
            None => Response::bad_request(format!(
                "Failed to parse remove quota request for path '/master{}': expected 3 tokens, found 2 tokens",
                request.path
            )),
        },
        other => Response::method_not_allowed(&["GET", "POST", "DELETE"], other),
    }
}

async fn status(context: Arc<Context>, request: Request) -> Response {
    match after_recovery(&context, &request).await {
        Err(response) => response,
        Ok(_) if request.method.as_str() != "GET" => Response::method_not_allowed(&["GET"], request.method.as_str()),
        Ok(state) => {
            let status = context.asker(&request).shown(Action::GetMaintenanceStatus, || maintenance::status(&state));
            Response::json(sorted(&status), request.jsonp())
        }
    }
}

/// Adds the endpoints.
pub fn routes(mut router: Router, context: &Arc<Context>) -> Router {
    for (path, help) in POSTED {
        let context = context.clone();
        let endpoint = Endpoint::new(move |request: Request| change(context.clone(), path, request));
        router = router.route(path, endpoint.realm(READWRITE).help(HelpText::new(help).authenticated()));
    }
    let help = |text: &str| HelpText::new(text).authenticated();
    let c = context.clone();
    let schedule = Endpoint::new(move |request| schedule(c.clone(), request));
    let c = context.clone();
    let weights = Endpoint::new(move |request| weights(c.clone(), request));
    let c = context.clone();
    let quota = Endpoint::new(move |request| quota(c.clone(), request));
    let c = context.clone();
    let status = Endpoint::new(move |request| status(c.clone(), request));
    router
        .route("/maintenance/schedule", schedule.realm(READWRITE).help(help("Shows or replaces the maintenance schedule.")))
        .route("/maintenance/status", status.realm(READONLY).help(help("Machines under maintenance.")))
        .route("/quota", quota.realm(READWRITE).help(help("Shows, sets or removes the quota of roles.")))
        .route("/weights", weights.realm(READWRITE).help(help("Shows or updates the weights of roles.")))
}

//! Operator calls that configure the resource providers which the agent runs.
//!
//! Upstream: `Http::addResourceProviderConfig` and its kin.

use authorizer::Action;
use libprocess::http::{Request, Response};
use proto::mesos::ResourceProviderInfo;
use proto::mesos::agent::call;

use super::Context;
use crate::local_providers::{ConfigError, validate};

/// One of the three calls.
pub enum ConfigChange {
    Add(ResourceProviderInfo),
    Update(ResourceProviderInfo),
    Remove(call::RemoveResourceProviderConfig),
}

/// Answers it.
pub async fn answer(context: &Context, request: &Request, change: ConfigChange) -> Response {
    if !context.may(request, Action::ModifyResourceProviderConfig, None) {
        return Response::forbidden();
    }
    let (adding, info) = match change {
        ConfigChange::Add(info) => (true, info),
        ConfigChange::Update(info) => (false, info),
        ConfigChange::Remove(remove) => {
            let removed = context.providers.remove(&remove.r#type, &remove.name).await;
            return removed.map_or_else(|error| failed(&error), |()| Response::ok());
        }
    };
    let ResourceProviderInfo { r#type, name, .. } = info.clone();
    if let Err(error) = validate(&info) {
        let text = format!("Failed to validate resource provider config with type '{type}' and name '{name}': {error}");
        return Response::bad_request(text);
    }
    let done = if adding { context.providers.add(info).await } else { context.providers.update(info).await };
    let why = if adding { "already exists" } else { "does not exist" };
    match done {
        Ok(true) => Response::ok(),
        Ok(false) => Response::conflict(format!("Resource provider with type '{type}' and name '{name}' {why}")),
        Err(error) => failed(&error),
    }
}

fn failed(error: &ConfigError) -> Response {
    Response::internal_server_error(error.to_string())
}

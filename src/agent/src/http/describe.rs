//! What the log and the audit file say of a call of the operator API.

use libprocess::http::Request;
use libprocess::http::observe::Purpose::{Change, Read};
use logging::Log;
use record::{Field, Fields, record};

use super::provider_configs::ConfigChange;
use super::validation::AgentCall;

/// `call` is `None` if it was not valid.
pub fn describe(request: &Request, name: &str, call: Option<&AgentCall>) {
    let mut fields = Fields::of(&[&(Field::Call, name)]);
    let Some(call) = call else {
        request.describe(Change, &[&fields]);
        daemon::requests::described(request);
        return;
    };
    let mut container = |id: &containerizer::ContainerId| {
        fields.set(Field::Container, id);
        Some(format!("container '{id}'"))
    };
    let (purpose, object) = match call {
        AgentCall::Launch(order) | AgentCall::Session(order) => {
            (Change, container(&order.container))
        }
        AgentCall::Kill { container: id, .. }
        | AgentCall::Remove(id)
        | AgentCall::AttachInput(Some(id)) => (Change, container(id)),
        AgentCall::Wait { container: id, .. } | AgentCall::AttachOutput(id) => {
            (Read, container(id))
        }
        AgentCall::SetLoggingLevel(set) => (Change, Some(format!("level {}", set.level))),
        AgentCall::MarkResourceProviderGone(id) => {
            (Change, Some(format!("resource provider {}", id.value)))
        }
        AgentCall::ProviderConfig(change) => {
            let (kind, name) = match &**change {
                ConfigChange::Add(info) | ConfigChange::Update(info) => (&info.r#type, &info.name),
                ConfigChange::Remove(remove) => (&remove.r#type, &remove.name),
            };
            (Change, Some(format!("type '{kind}' and name '{name}'")))
        }
        AgentCall::Unknown | AgentCall::AttachInput(None) | AgentCall::PruneImages(_) => {
            (Change, None)
        }
        AgentCall::ListFiles(list) => (Read, Some(format!("path '{}'", list.path))),
        AgentCall::ReadFile(read) => (Read, Some(format!("path '{}'", read.path))),
        AgentCall::GetHealth
        | AgentCall::GetFlags
        | AgentCall::GetVersion
        | AgentCall::GetLoggingLevel
        | AgentCall::GetAgent
        | AgentCall::GetOperations
        | AgentCall::GetResourceProviders
        | AgentCall::GetMetrics(_)
        | AgentCall::Read(_)
        | AgentCall::GetContainers(_) => (Read, None),
    };
    let word = if matches!(call, AgentCall::ProviderConfig(_)) {
        "with"
    } else {
        "for"
    };
    let about = object
        .as_ref()
        .map(|object| format!(" {word} {object}"))
        .unwrap_or_default();
    request.describe(
        purpose,
        &[&fields, &object.map(|object| (Field::Object, object))],
    );

    let level = daemon::requests::described(request);
    record!(
        level,
        Log,
        [fields, request.client],
        "Processing {name} call{about}"
    );
}

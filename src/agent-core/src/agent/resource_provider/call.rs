//! A resource provider's call: what is refused, with which text (upstream: `ResourceProviderManagerProcess::api`,
//! src/resource_provider/validation.cpp).

use proto::mesos;
use proto::mesos::resource_provider::Call;
use proto::mesos::resource_provider::call::Type;

use crate::agent::Agent;
use crate::effect::{Effect, Response};
use crate::ids::{RequestId, ResourceProviderId, Uuid};

fn refused(text: impl Into<String>) -> Response {
    Response::BadRequest(text.into())
}

impl Agent {
    pub(in crate::agent) fn resource_provider_call(&mut self, request: RequestId, call: Call, stream_id: Option<&str>) {
        if let Err(response) = self.answer_provider(request, call, stream_id) {
            self.effects.push(Effect::Respond { request, response });
        }
    }

    /// `Ok` if the answer follows.
    fn answer_provider(&mut self, request: RequestId, call: Call, stream_id: Option<&str>) -> Result<(), Response> {
        if self.id.is_none() {
            return Err(Response::ServiceUnavailable("503 Service Unavailable.".to_owned()));
        }
        validate(&call).map_err(|error| refused(format!("Failed to validate resource_provider::Call: {error}")))?;
        let kind = call.r#type();
        if let (Type::Subscribe, Some(subscribe)) = (kind, call.subscribe) {
            if stream_id.is_some() {
                return Err(refused("Subscribe calls should not include the 'Mesos-Stream-Id' header"));
            }
            self.subscribe_provider(request, subscribe.resource_provider_info);
            return Ok(());
        }
        let id = ResourceProviderId::from(&call.resource_provider_id.unwrap_or_default());
        let Some(provider) = self.providers.subscribed.get(&id) else {
            return Err(refused("Resource provider is not subscribed"));
        };
        let foreign = |other: &Option<mesos::ResourceProviderId>| other.as_ref().is_none_or(|other| other.value != id.as_str());
        let state = call.update_state.filter(|_| kind == Type::UpdateState);
        if state.iter().flat_map(|state| &state.resources).any(|resource| foreign(&resource.provider_id)) {
            return Err(refused("Inconsistent call: Inconsistent resource provider ID in 'update_state'"));
        }
        let status = call.update_operation_status.filter(|_| kind == Type::UpdateOperationStatus);
        if status.as_ref().is_some_and(|update| foreign(&update.status.resource_provider_id)) {
            return Err(refused("Inconsistent call: Inconsistent resource provider ID in 'update_operation_status'"));
        }
        match stream_id {
            None => return Err(refused("All non-subscribe calls should include to 'Mesos-Stream-Id' header")),
            Some(stream_id) if stream_id != provider.stream_id.to_string() => {
                return Err(refused(format!(
                    "The stream ID '{stream_id}' included in this request didn't match the stream ID currently associated \
                     with  resource provider ID {id}"
                )));
            }
            Some(_) => {}
        }
        if let Some(state) = state {
            self.provider_state(&id, state);
        } else if let Some(update) = status {
            let uuid = Uuid::from_bytes(&update.operation_uuid.value).ok_or_else(|| refused("Not a valid UUID"))?;
            self.provider_operation_status(uuid, update);
        } else if let Some(published) = call.update_publish_resources_status {
            self.provider_published(&published);
        } else {
            return Err(Response::NotImplemented);
        }
        Err(Response::Accepted)
    }
}

fn validate(call: &Call) -> Result<(), String> {
    let present = |is: bool, what: &str| if is { Ok(()) } else { Err(format!("Expecting '{what}' to be present")) };
    present(call.r#type.is_some(), "type")?;
    let identified = || present(call.resource_provider_id.is_some(), "resource_provider_id");
    match call.r#type() {
        Type::Unknown => Ok(()),
        Type::Subscribe => present(call.subscribe.is_some(), "subscribe"),
        Type::UpdateOperationStatus => {
            identified().and_then(|()| present(call.update_operation_status.is_some(), "update_operation_status"))
        }
        Type::UpdateState => identified().and_then(|()| present(call.update_state.is_some(), "update_state")),
        Type::UpdatePublishResourcesStatus => {
            identified()?;
            present(call.update_publish_resources_status.is_some(), "update_publish_resources_status").map_err(|error| error + ".")
        }
    }
}

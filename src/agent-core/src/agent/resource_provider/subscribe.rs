//! A resource provider comes, comes back, or goes away (upstream: `ResourceProviderManagerProcess::subscribe`,
//! `_subscribe`).

use proto::mesos;
use proto::mesos::resource_provider::{Event, event};
use resources::Resources;

use super::of_type;
use crate::agent::{Agent, Continuation};
use crate::effect::{Effect, Response, Write};
use crate::ids::{RequestId, ResourceProviderId};
use crate::state::resource_provider::{ResourceProvider, entry};

/// Providers that have an ID and are not marked gone.
const MAX_PROVIDERS: usize = 10_000;

impl Agent {
    /// A provider without an id is given one, which must be durable before the provider hears of it.
    pub(super) fn subscribe_provider(&mut self, request: RequestId, mut info: mesos::ResourceProviderInfo) {
        self.note(format!("Subscribing resource provider '{}' of type {}", info.name, info.r#type));
        let registry = &self.providers.registry;
        if info.id.is_none() && registry.resource_providers.len() >= MAX_PROVIDERS {
            let response = Response::ServiceUnavailable("Too many resource providers were given an id".to_owned());
            self.effects.push(Effect::Respond { request, response });
        } else if info.id.is_none() {
            info.id = Some(mesos::ResourceProviderId { value: self.random.uuid().to_string() });
            self.providers.registry.resource_providers.push(entry(&info));
            self.store_providers(Continuation::ProviderAdmitted { request, info: Box::new(info) });
        } else if self.providers.registry.resource_providers.contains(&entry(&info)) {
            self.provider_subscribed(request, info);
        } else {
            // Its stream stays silent, as upstream's does.
            let stream_id = self.random.uuid();
            self.effects.push(Effect::OpenStream { request, stream_id: Some(stream_id) });
            self.warn(format!("Dropping the subscription of resource provider '{}': its id is not known to be its own", info.name));
        }
    }

    pub(super) fn store_providers(&mut self, then: Continuation) {
        let write = Write::ResourceProviders { slave: self.slave_id(), registry: Box::new(self.providers.registry.clone()) };
        self.store(vec![write], then);
    }

    /// `request` becomes the provider's stream, in place of one that it may still have.
    pub(in crate::agent) fn provider_subscribed(&mut self, request: RequestId, info: mesos::ResourceProviderInfo) {
        let id = ResourceProviderId::from(&info.id.clone().unwrap_or_default());
        if !self.providers.is_known(&id) {
            return; // marked gone meanwhile
        }
        self.remove_provider(&id);
        let stream_id = self.random.uuid();
        self.effects.push(Effect::OpenStream { request, stream_id: Some(stream_id) });
        let provider = ResourceProvider { info, stream: request, stream_id, total: Resources::new(), version: None };
        self.providers.subscribed.insert(id.clone(), provider);
        self.metrics.resource_provider_subscriptions += 1;
        self.share_resources();
        let subscribed = event::Subscribed { provider_id: id.to_proto() };
        self.send_to_provider(&id, Event { subscribed: Some(subscribed), ..of_type(event::Type::Subscribed) });
    }

    /// Ends a provider's stream, and what waits for it; its operations stay. Whether there was such a provider.
    pub(super) fn remove_provider(&mut self, id: &ResourceProviderId) -> bool {
        let Some(provider) = self.providers.subscribed.remove(id) else { return false };
        self.note(format!("Terminating resource provider {id}"));
        self.effects.push(Effect::StreamClose { stream: provider.stream });
        self.metrics.resource_provider_disconnections += 1;
        self.share_resources();
        self.publishing_ended(id);
        true
    }

    /// Whether the stream was a resource provider's, which is gone with it.
    pub(in crate::agent) fn provider_stream_closed(&mut self, stream: RequestId) -> bool {
        let owner = self.providers.subscribed.iter().find(|(_, provider)| provider.stream == stream);
        let Some(id) = owner.map(|(id, _)| id.clone()) else { return false };
        self.remove_provider(&id);
        self.report_providers();
        true
    }
}

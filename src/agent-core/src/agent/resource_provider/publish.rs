//! Resources of providers are made usable before a container gets them (upstream: `Slave::publishResources`).

use std::collections::BTreeMap;

use proto::mesos;
use proto::mesos::resource_provider::call::{UpdatePublishResourcesStatus, update_publish_resources_status::Status};
use proto::mesos::resource_provider::{Event, event};
use resources::{Resource, Resources};

use super::of_type;
use crate::agent::{Agent, DeliveryId};
use crate::ids::{ContainerId, ResourceProviderId, Uuid};
use crate::state::resource_provider::Publication;

/// What goes on when resources are usable.
#[derive(Debug)]
pub(crate) enum AfterPublishing {
    /// The container is launched.
    Launch(ContainerId),
    /// The container is told about its new tasks.
    Deliver(DeliveryId),
}

fn of_provider(resources: &Resources, id: &ResourceProviderId) -> Resources {
    resources.filter(|resource| resource.provider_id().is_some_and(|other| other.value == id.as_str()))
}

/// Upstream's text.
fn failure(publication: &Publication, id: &ResourceProviderId, error: &str) -> String {
    let resources = of_provider(&publication.resources, id);
    format!("Collect failed: Failed to publish resources '{resources}' for container {}: {error}", publication.container)
}

impl Agent {
    /// Asks the providers of a container's resources for these and for all that others use, and goes on when they are
    /// usable: at once if there are none.
    pub(in crate::agent) fn publish(&mut self, container: &ContainerId, resources: &Resources, then: AfterPublishing) {
        let mut providers: Vec<ResourceProviderId> =
            resources.iter().filter_map(Resource::provider_id).map(ResourceProviderId::from).collect();
        if providers.is_empty() {
            self.published(then, Ok(()));
            return;
        }
        providers.sort();
        providers.dedup();
        let mut publication = Publication { awaited: BTreeMap::new(), container: container.clone(), resources: resources.clone(), then };
        if let Some(away) = providers.iter().find(|id| !self.providers.subscribed.contains_key(*id)) {
            let error = failure(&publication, away, &format!("Resource provider {away} is not subscribed"));
            self.published(publication.then, Err(error));
            return;
        }
        let executors = self.frameworks.values().flat_map(|framework| framework.executors.values());
        let others = executors.filter(|executor| executor.container != *container).map(|executor| executor.allocated_resources());
        let all = resources.clone() + others.sum::<Resources>();
        for id in providers {
            let uuid = self.random.uuid();
            let publish = event::PublishResources {
                uuid: mesos::Uuid { value: uuid.to_bytes() },
                resources: of_provider(&all, &id).to_proto(),
            };
            self.send_to_provider(&id, Event { publish_resources: Some(publish), ..of_type(event::Type::PublishResources) });
            publication.awaited.insert(uuid, id);
        }
        self.providers.publications.push(publication);
    }

    pub(super) fn provider_published(&mut self, answer: &UpdatePublishResourcesStatus) {
        let uuid = Uuid::from_bytes(&answer.uuid.value);
        let waits = |publication: &Publication| uuid.is_some_and(|uuid| publication.awaited.contains_key(&uuid));
        let (Some(at), Some(uuid)) = (self.providers.publications.iter().position(waits), uuid) else {
            self.warn("Ignoring an answer of a resource provider to a question that was not asked");
            return;
        };
        if answer.status() != Status::Ok {
            self.publishing_failed(at, uuid, &format!("Received {} status", answer.status().as_str_name()));
            return;
        }
        let publication = &mut self.providers.publications[at];
        publication.awaited.remove(&uuid);
        if publication.awaited.is_empty() {
            let publication = self.providers.publications.remove(at);
            self.published(publication.then, Ok(()));
        }
    }

    fn publishing_failed(&mut self, at: usize, question: Uuid, error: &str) {
        let publication = self.providers.publications.remove(at);
        if let Some(id) = publication.awaited.get(&question) {
            let error = failure(&publication, id, &format!("Collect failed: {error}"));
            self.published(publication.then, Err(error));
        }
    }

    /// The provider is gone, and with it what it was asked for.
    pub(super) fn publishing_ended(&mut self, id: &ResourceProviderId) {
        let asked = |waiting: &Publication| waiting.awaited.iter().find(|(_, other)| *other == id).map(|(uuid, _)| *uuid);
        while let Some((at, uuid)) =
            self.providers.publications.iter().enumerate().find_map(|(at, waiting)| Some((at, asked(waiting)?)))
        {
            self.publishing_failed(at, uuid, &format!("Failed to publish resources from resource provider {id}: Connection closed"));
        }
    }

    fn published(&mut self, then: AfterPublishing, result: Result<(), String>) {
        match then {
            AfterPublishing::Launch(container) => self.start_container(&container, result),
            AfterPublishing::Deliver(delivery) => self.delivery_published(delivery, result),
        }
    }
}

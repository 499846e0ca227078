//! UpdateSlaveMessage: an agent's resources changed (upstream: src/master/master.cpp `updateSlave`).

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::mesos::internal as m;
use record::{info, warning};

use crate::Resources;
use crate::ids::{AgentId, OfferId};
use crate::master::Master;
use crate::operations::hold::taken;
use crate::records::ALLOCATOR;
use crate::state::Agent;

impl Master {
    pub(crate) fn update_agent(&mut self, mut message: m::UpdateSlaveMessage) {
        self.state.counters.messages_update_slave += 1;
        let id = AgentId::from(&message.slave_id);
        if self.agent(&id).is_none() {
            warning!(self, [id], "Ignoring update of agent {id}, which is not registered");
            return;
        }
        self.note_response(&id);
        self.agent_confirmed(&id);
        resources::upgrade_resources(&mut message.oversubscribed_resources);
        for provider in message.resource_providers.iter_mut().flat_map(|list| &mut list.providers) {
            resources::upgrade_resources(&mut provider.total_resources);
        }
        self.reconcile_agent_operations(&id, &message);
        let Some(agent) = self.agent(&id).cloned() else { return };
        let oversubscribed = message.update_oversubscribed_resources.unwrap_or(true);
        let providers = providers(&message);
        let total = new_total(&agent, &message, oversubscribed, providers.as_ref());
        let version = message.resource_version_uuid.clone().or_else(|| agent.resource_version.clone());
        let same_providers = providers.as_ref().is_none_or(|new| {
            new.len() == agent.resource_providers.len()
                && new.iter().all(|(id, provider)| agent.resource_providers.get(id) == Some(provider))
        });
        if total == agent.total_resources && version == agent.resource_version && same_providers {
            info!(self, [id], "Ignoring update on agent {agent} as it reports no changes");
            self.check_drained(&id);
            return;
        }
        if let Some(agent) = self.agent_mut(&id) {
            agent.total_resources = total.clone();
            agent.resource_version = version;
            if let Some(providers) = providers {
                agent.resource_providers = providers.into_iter().collect();
            }
        }
        info!(self, in ALLOCATOR, [id], "Agent {id} ({}) updated with total resources {total}", agent.info.hostname());
        self.allocator.update_agent_total(&id, total);
        self.rescind_outdated(&agent, oversubscribed, message.resource_providers.is_some());
        self.check_drained(&id);
    }

    /// Offers of what may not be there any more.
    fn rescind_outdated(&mut self, agent: &Agent, oversubscribed: bool, providers: bool) {
        let outdated = |id: &&OfferId| {
            self.state.offers.get(*id).is_some_and(|offer| {
                offer.resources.iter().any(|resource| {
                    (oversubscribed && resource.is_revocable()) || (providers && resource.provider_id().is_some())
                })
            })
        };
        for offer in agent.offers.iter().filter(outdated).cloned().collect::<Vec<_>>() {
            self.rescind_offer(&offer);
        }
    }
}

type Providers = BTreeMap<Arc<str>, Arc<m::update_slave_message::ResourceProvider>>;

/// The providers by id; one without an id cannot be told from others and is left out.
fn providers(message: &m::UpdateSlaveMessage) -> Option<Providers> {
    let list = &message.resource_providers.as_ref()?.providers;
    let entry = |provider: &m::update_slave_message::ResourceProvider| {
        let id = provider.info.as_ref()?.id.as_ref()?;
        Some((Arc::from(id.value.as_str()), Arc::new(provider.clone())))
    };
    Some(list.iter().filter_map(entry).collect())
}

/// The agent's own resources, those that it lends beyond them, and those of its providers. The latter
/// are taken at their word: an agent reports all of them or none.
fn new_total(
    agent: &Agent,
    message: &m::UpdateSlaveMessage,
    oversubscribed: bool,
    providers: Option<&Providers>,
) -> Resources {
    let own = |resources: &Resources| resources.filter(|resource| resource.provider_id().is_none());
    let mut total = own(&agent.total_resources.non_revocable());
    if oversubscribed {
        total += &Resources::from_proto(&message.oversubscribed_resources);
    } else {
        total += &own(&agent.total_resources.revocable());
    }
    let Some(providers) = providers else {
        total += &agent.total_resources.filter(|resource| resource.provider_id().is_some());
        return total;
    };
    for provider in providers.values() {
        total += &Resources::from_proto(&provider.total_resources);
    }
    total - &taken(agent)
}

//! From allocations to offers (upstream: src/master/master.cpp `offer`).

use std::sync::Arc;

use allocator::Allocation;
use imbl::OrdMap;
use proto::mesos::resource::AllocationInfo;
use proto::mesos::{Filters, internal as m};
use record::{info, trace, warning, words};

use crate::frameworks::FrameworkMessage;
use crate::ids::{ExecutorId, FrameworkId};
use crate::master::Master;
use crate::state::{Agent, Framework, Offer};
use crate::timers::Timer;

impl Master {
    /// Offers each allocation; those of one framework travel in one message.
    pub(super) fn make_offers(&mut self, allocations: Vec<Allocation>) {
        let mut allocations = allocations.into_iter().peekable();
        while let Some(first) = allocations.next() {
            let framework = first.framework.clone();
            let mut batch = vec![first];
            while let Some(next) = allocations.next_if(|next| next.framework == framework) {
                batch.push(next);
            }
            self.offer(&framework, batch);
        }
    }

    fn offer(&mut self, id: &FrameworkId, allocations: Vec<Allocation>) {
        let receiver = self.framework(id).filter(|framework| framework.connected() && framework.active).cloned();
        let mut message = m::ResourceOffersMessage::default();
        for allocation in allocations {
            let agent = self.agent(&allocation.agent).filter(|agent| agent.active && agent.connected).cloned();
            let (Some(framework), Some(agent)) = (&receiver, agent) else {
                warning!(self, [id], "Returning resources of agent {} offered to {id}", allocation.agent);
                self.recover_resources(id, &allocation.agent, &allocation.resources, None);
                continue;
            };
            let executors: usize = agent.executors.values().map(OrdMap::len).sum();
            if self.config.max_executors_per_agent.is_some_and(|limit| executors >= limit) {
                warning!(
                    self,
                    [id, agent.id],
                    "Master returning resources offered because agent {agent} has reached the maximum number of executors"
                );
                self.recover_resources(id, &agent.id, &allocation.resources, Some(&Filters::default()));
                continue;
            }
            let offer = self.add_offer(allocation);
            match offer_message(&offer, framework, &agent) {
                Ok(entry) => {
                    trace!(
                        self,
                        [id, agent.id],
                        "Sending offer {} containing resources {} on agent {agent} to framework {framework}",
                        offer.id,
                        offer.resources
                    );
                    message.pids.push(agent.pid.to_string());
                    message.offers.push(entry);
                }
                Err(text) => {
                    warning!(self, [id], "Returning resources of agent {} offered to {id}: {text}", agent.id);
                    self.discard_offer(&offer.id, None);
                }
            }
        }
        if !message.offers.is_empty() {
            self.state.counters.framework(id).offers_sent += message.offers.len() as u64;
            info!(
                self,
                [id],
                "Sending offers [ {} ] to framework {}",
                words::list(message.offers.iter().map(|offer| &offer.id.value)),
                self.framework_name(id)
            );
            self.notify(id, FrameworkMessage::Offers(message));
        }
    }

    fn add_offer(&mut self, allocation: Allocation) -> Arc<Offer> {
        let id = self.new_offer_id();
        let deadline = self.config.offer_timeout.map(|timeout| self.now.instant + timeout);
        if let Some(deadline) = deadline {
            self.timers.set(deadline, Timer::Offer(id.clone()));
        }
        let unavailability = self.agent(&allocation.agent).and_then(|agent| self.unavailability(agent));
        let offer = Arc::new(Offer {
            id: id.clone(),
            framework_id: allocation.framework,
            agent_id: allocation.agent,
            resources: allocation.resources,
            role: allocation.role.to_string(),
            unavailability,
            deadline,
        });
        if let Some(framework) = self.framework_mut(&offer.framework_id) {
            framework.offers.insert(id.clone());
            framework.total_offered_resources += &offer.resources;
        }
        if let Some(agent) = self.agent_mut(&offer.agent_id) {
            agent.offers.insert(id.clone());
            agent.offered_resources += &offer.resources;
        }
        self.state.offers.insert(id, offer.clone());
        offer
    }
}

/// The offer as the framework understands it. Fails if it holds reservations that the old form of
/// resources cannot express.
fn offer_message(offer: &Offer, framework: &Framework, agent: &Agent) -> Result<proto::mesos::Offer, String> {
    let shown = offer.resources.filter(|resource| *resource.name() != "ephemeral_ports");
    let multi_role = framework.capabilities.multi_role;
    let mut resources = if multi_role { shown.to_proto() } else { shown.unallocated().to_proto() };
    if !framework.capabilities.reservation_refinement {
        resources::downgrade_resources(&mut resources)?;
    }
    let executors = agent.executors.get(&framework.id);
    Ok(proto::mesos::Offer {
        id: offer.id.to_proto(),
        framework_id: framework.id.to_proto(),
        slave_id: agent.id.to_proto(),
        hostname: agent.info.hostname().into(),
        url: Some(agent.url()),
        domain: agent.info.domain(),
        resources,
        attributes: agent.info.attributes(),
        executor_ids: executors.into_iter().flat_map(|map| map.keys()).map(ExecutorId::to_proto).collect(),
        unavailability: offer.unavailability,
        allocation_info: multi_role.then(|| AllocationInfo { role: Some(offer.role.clone()) }),
    })
}

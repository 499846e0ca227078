//! From allocations to offers (upstream: src/master/master.cpp `offer`).

use std::sync::Arc;

use allocator::Allocation;
use proto::mesos::{Filters, Unavailability};
use record::{info, trace, warning, words};

use crate::frameworks::FrameworkMessage;
use crate::ids::FrameworkId;
use crate::master::Master;
use crate::state::Offer;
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
        let (mut message, mut sent) = (super::Offers::default(), Vec::new());
        for allocation in allocations {
            let agent = self.agent(&allocation.agent).filter(|agent| agent.active && agent.connected).cloned();
            let (Some(framework), Some(agent)) = (&receiver, agent) else {
                warning!(self, [id], "Returning resources of agent {} offered to {id}", allocation.agent);
                self.recover_resources(id, &allocation.agent, &allocation.resources, None);
                continue;
            };
            if super::has_most_executors(&agent, self.config.max_executors_per_agent) {
                warning!(
                    self,
                    [id, agent.id],
                    "Master returning resources offered because agent {agent} has reached the maximum number of executors"
                );
                self.recover_resources(id, &agent.id, &allocation.resources, Some(&Filters::default()));
                continue;
            }
            let offer = self.new_offer(allocation, self.unavailability(&agent));
            match message.push(&offer, framework, &agent) {
                Ok(()) => {
                    trace!(
                        self,
                        [id, agent.id],
                        "Sending offer {} containing resources {} on agent {agent} to framework {framework}",
                        offer.id,
                        offer.resources
                    );
                    // It would have to be copied to be changed.
                    drop(agent);
                    sent.push(offer.id.clone());
                    self.add_offer(offer);
                }
                Err(text) => {
                    warning!(self, [id], "Returning resources of agent {} offered to {id}: {text}", agent.id);
                    self.recover_resources(id, &agent.id, &offer.resources, None);
                }
            }
        }
        if !sent.is_empty() {
            self.state.counters.framework(id).offers_sent += sent.len() as u64;
            info!(
                self,
                [id],
                "Sending offers [ {} ] to framework {}",
                words::list(&sent),
                self.framework_name(id)
            );
            self.notify(id, FrameworkMessage::Offers(message));
        }
    }

    fn new_offer(&mut self, allocation: Allocation, unavailability: Option<Unavailability>) -> Offer {
        Offer {
            id: self.new_offer_id(),
            framework_id: allocation.framework,
            agent_id: allocation.agent,
            resources: allocation.resources,
            role: allocation.role.to_string(),
            made: self.now.wall,
            since: self.now.instant,
            unavailability,
            deadline: self.config.offer_timeout.map(|timeout| self.now.instant + timeout),
        }
    }

    fn add_offer(&mut self, offer: Offer) {
        let id = offer.id.clone();
        if let Some(deadline) = offer.deadline {
            self.timers.set(deadline, Timer::Offer(id.clone()));
        }
        if let Some(framework) = self.framework_mut(&offer.framework_id) {
            framework.end_wait(&offer);
            framework.offers.insert(id.clone());
            framework.total_offered_resources += &offer.resources;
        }
        if let Some(agent) = self.agent_offers_mut(&offer.agent_id) {
            agent.offers.insert(id.clone());
            agent.offered_resources += &offer.resources;
        }
        self.state.offers.insert(id, Arc::new(offer));
    }
}

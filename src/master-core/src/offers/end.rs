//! How offers end: taken back with or without a word, or used.

use proto::mesos::{Filters, internal as m};
use record::{debug, info};

use crate::Resources;
use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, FrameworkId, OfferId};
use crate::master::Master;
use crate::state::{Agent, Attempts};
use crate::timers::Timer;

impl Master {
    /// A timer: `--offer_timeout`. An offer that was accepted in time does not expire while the call waits for a plug-in.
    pub(crate) fn offer_timeout(&mut self, id: OfferId) {
        if self.is_being_accepted(&id) {
            return self.timers.set(self.now.instant + std::time::Duration::from_secs(1), Timer::Offer(id));
        }
        let holder = self.state.offers.get(&id).and_then(|offer| self.framework(&offer.framework_id));
        let expired = holder.map(|framework| (framework.id.clone(), Attempts::continued(framework.expired_offers, self.now.instant)));
        self.record_response(&id, false);
        if let Some((holder, expired)) = expired
            && let Some(framework) = self.framework_mut(&holder)
        {
            framework.expired_offers = Some(expired);
        }
        self.rescind_offer(&id);
    }

    /// Takes an offer back and tells the framework.
    pub(crate) fn rescind_offer(&mut self, id: &OfferId) {
        self.rescind_filtered(id, None);
    }

    /// Takes an offer back; with `filters`, the framework is not offered the same again for a while.
    pub(crate) fn rescind_filtered(&mut self, id: &OfferId, filters: Option<&Filters>) {
        let Some(offer) = self.state.offers.get(id).cloned() else { return };
        self.state.counters.framework(&offer.framework_id).offers_rescinded += 1;
        info!(
            self,
            [offer.framework_id, offer.agent_id],
            "Rescinding offer {id} with resources {} on agent {}",
            offer.resources,
            self.agent_name(&offer.agent_id)
        );
        let message = m::RescindResourceOfferMessage { offer_id: id.to_proto() };
        self.notify(&offer.framework_id, FrameworkMessage::Rescind(message));
        self.discard_offer(id, filters);
    }

    /// Takes an offer back without a word.
    pub(crate) fn discard_offer(&mut self, id: &OfferId, filters: Option<&Filters>) {
        if let Some((framework, agent, resources)) = self.remove_offer(id) {
            self.recover_resources(&framework, &agent, &resources, filters);
        }
    }

    /// Takes back what the framework was offered and asked, and tells it.
    pub(crate) fn rescind_offers_of_framework(&mut self, id: &FrameworkId) {
        let offers: Vec<OfferId> =
            self.framework(id).map(|framework| framework.offers.iter().cloned().collect()).unwrap_or_default();
        for offer in &offers {
            self.rescind_offer(offer);
        }
        for offer in self.framework(id).map(|framework| framework.inverse_offers.clone()).unwrap_or_default() {
            self.rescind_inverse_offer(&offer);
        }
    }

    /// Takes back what the framework was offered and asked, without a word.
    pub(crate) fn discard_offers_of_framework(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework(id).cloned() else { return };
        for offer in &framework.offers {
            self.discard_offer(offer, None);
        }
        for offer in &framework.inverse_offers {
            self.end_inverse_offer(offer, None);
        }
    }

    pub(crate) fn rescind_offers_of_agent(&mut self, id: &AgentId) {
        let offers: Vec<OfferId> =
            self.agent(id).map(|agent| agent.offers.iter().cloned().collect()).unwrap_or_default();
        for offer in &offers {
            self.rescind_offer(offer);
        }
    }

    /// Takes back the offers that hold what the agent does not have any more.
    pub(crate) fn rescind_offers_beyond(&mut self, agent: &Agent, total: &Resources) {
        for id in &agent.offers {
            if self.state.offers.get(id).is_some_and(|offer| !total.contains(&offer.resources.unallocated())) {
                self.rescind_offer(id);
            }
        }
    }

    /// Takes an offer out of the books. What it held still counts as used with the allocator.
    pub(crate) fn remove_offer(&mut self, id: &OfferId) -> Option<(FrameworkId, AgentId, Resources)> {
        let offer = self.state.offers.remove(id)?;
        debug!(self, [offer.framework_id, offer.agent_id], "Removing offer {id}");
        if let Some(framework) = self.framework_mut(&offer.framework_id) {
            framework.offers.remove(id);
            framework.total_offered_resources -= &offer.resources;
        }
        if let Some(agent) = self.agent_offers_mut(&offer.agent_id) {
            agent.offers.remove(id);
            agent.offered_resources -= &offer.resources;
        }
        if let Some(deadline) = offer.deadline {
            self.timers.clear(deadline, Timer::Offer(id.clone()));
        }
        Some((offer.framework_id.clone(), offer.agent_id.clone(), offer.resources.clone()))
    }
}

//! Inverse offers: frameworks are asked to leave agents whose machines will be unavailable (upstream:
//! src/master/master.cpp `inverseOffer`, `removeInverseOffer`).
//!
//! ```text
//! asked ──ACCEPT/DECLINE_INVERSE_OFFERS──▶ answered ──the answer's filter is over──▶ asked
//!   └──another schedule, timeout, somebody left──▶ rescinded ──▶ asked, if still due
//! ```

use std::sync::Arc;
use std::time::Duration;

use proto::mesos::internal as m;
use record::{info, words};

use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, FrameworkId, OfferId};
use crate::master::Master;
use crate::state::InverseOffer;
use crate::timers::Timer;

impl Master {
    /// Asks those whom the allocation just made found; one message to each framework.
    pub(super) fn make_inverse_offers(&mut self) {
        for (framework, agents) in self.allocator.inverse_offers(self.allocator_time()) {
            let mut message = m::InverseOffersMessage::default();
            for agent in agents {
                match self.add_inverse_offer(&framework, &agent) {
                    Some(offer) => {
                        message.pids.extend(self.agent(&agent).map(|agent| agent.pid.to_string()));
                        message.inverse_offers.push(offer.to_proto());
                    }
                    None => self.allocator.inverse_offer_ended(&framework, &agent, None, self.allocator_time()),
                }
            }
            if !message.inverse_offers.is_empty() {
                info!(
                    self,
                    [framework],
                    "Sending inverse offers [ {} ] to framework {}",
                    words::list(message.inverse_offers.iter().map(|offer| &offer.id.value)),
                    self.framework_name(&framework)
                );
                self.notify(&framework, FrameworkMessage::InverseOffers(message));
            }
        }
    }

    /// `None` if nobody can be asked, or there is no reason any more.
    fn add_inverse_offer(&mut self, framework: &FrameworkId, agent: &AgentId) -> Option<Arc<InverseOffer>> {
        self.framework(framework).filter(|framework| framework.connected() && framework.active)?;
        let entry = self.agent(agent).filter(|agent| agent.active)?;
        let (url, unavailability) = (entry.url(), self.unavailability(entry)?);
        let id = self.new_offer_id();
        let deadline = self.config.offer_timeout.map(|timeout| self.now.instant + timeout);
        if let Some(deadline) = deadline {
            self.timers.set(deadline, Timer::InverseOffer(id.clone()));
        }
        let (framework_id, agent_id) = (framework.clone(), agent.clone());
        let offer = Arc::new(InverseOffer { id: id.clone(), framework_id, agent_id, url, unavailability, deadline });
        self.framework_mut(framework)?.inverse_offers.insert(id.clone());
        self.agent_mut(agent)?.inverse_offers.insert(id.clone());
        self.state.inverse_offers.insert(id, offer.clone());
        Some(offer)
    }

    /// Takes an inverse offer out of the books; the framework is not asked again for as long as `refuse` says.
    pub(crate) fn end_inverse_offer(&mut self, id: &OfferId, refuse: Option<Duration>) -> Option<Arc<InverseOffer>> {
        let offer = self.state.inverse_offers.remove(id)?;
        if let Some(framework) = self.framework_mut(&offer.framework_id) {
            framework.inverse_offers.remove(id);
        }
        if let Some(agent) = self.agent_mut(&offer.agent_id) {
            agent.inverse_offers.remove(id);
        }
        if let Some(deadline) = offer.deadline {
            self.timers.clear(deadline, Timer::InverseOffer(id.clone()));
        }
        self.allocator.inverse_offer_ended(&offer.framework_id, &offer.agent_id, refuse, self.allocator_time());
        Some(offer)
    }

    /// Takes an inverse offer back and tells the framework.
    pub(crate) fn rescind_inverse_offer(&mut self, id: &OfferId) {
        if let Some(offer) = self.end_inverse_offer(id, None) {
            let message = m::RescindInverseOfferMessage { inverse_offer_id: id.to_proto() };
            self.notify(&offer.framework_id, FrameworkMessage::RescindInverse(message));
        }
    }

    pub(crate) fn rescind_inverse_offers_of_agent(&mut self, id: &AgentId) {
        for offer in self.agent(id).map(|agent| agent.inverse_offers.clone()).unwrap_or_default() {
            self.rescind_inverse_offer(&offer);
        }
    }
}

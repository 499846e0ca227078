//! ACCEPT_INVERSE_OFFERS and DECLINE_INVERSE_OFFERS: what a framework says to leaving agents. Operators see it; nothing
//! else follows (upstream: src/master/master.cpp `acceptInverseOffers`, `declineInverseOffers`).

use proto::mesos::allocator::{InverseOfferStatus, inverse_offer_status::Status};
use proto::mesos::{Filters, OfferId as Message};
use record::{info, warning, words};

use crate::ids::{FrameworkId, OfferId};
use crate::master::Master;

impl Master {
    /// Without filters the framework is asked again after the default time.
    pub(super) fn answer_inverse_offers(
        &mut self,
        id: &FrameworkId,
        offers: &[Message],
        answer: Status,
        filters: Option<Filters>,
    ) {
        info!(
            self,
            [id],
            "Processing {}_INVERSE_OFFERS call for inverse offers: [ {} ] for framework {}",
            answer.as_str_name(),
            words::list(offers.iter().map(|offer| &offer.value)),
            self.framework_name(id)
        );
        let refuse = allocator::refuse_timeout(Some(&filters.unwrap_or_default()));
        let timestamp = self.now.wall.to_time_info();
        for offer in offers.iter().map(OfferId::from) {
            // Only its own: upstream lets one framework answer for another.
            let own = self.state.inverse_offers.get(&offer).is_some_and(|offer| offer.framework_id == *id);
            let Some(ended) = own.then(|| self.end_inverse_offer(&offer, refuse)).flatten() else {
                warning!(self, [id], "Framework {id}: inverse offer {offer} is no longer valid");
                continue;
            };
            if let Some(agent) = self.agent_mut(&ended.agent_id) {
                let status = InverseOfferStatus { status: answer as i32, framework_id: id.to_proto(), timestamp };
                agent.answers.insert(id.clone(), status);
            }
        }
    }
}

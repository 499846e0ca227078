//! DECLINE (upstream: src/master/master.cpp `decline`).

use proto::mesos::scheduler::call;
use record::{info, warning, words};

use crate::ids::{FrameworkId, OfferId};
use crate::master::Master;

impl Master {
    pub(crate) fn decline(&mut self, id: &FrameworkId, call: &call::Decline) {
        self.state.counters.messages_decline_offers += 1;
        let filters = call.filters.unwrap_or_default();
        info!(
            self,
            [id],
            "Processing DECLINE call for offers: [ {} ] for framework {} with {} seconds filter",
            words::list(call.offer_ids.iter().map(|offer| &offer.value)),
            self.framework_name(id),
            filters.refuse_seconds()
        );
        let mut declined = 0;
        for offer in call.offer_ids.iter().map(OfferId::from) {
            // Only its own: upstream lets one framework decline for another.
            if self.state.offers.get(&offer).is_some_and(|offer| offer.framework_id == *id) {
                self.record_response(&offer, false);
                self.discard_offer(&offer, Some(&filters));
                declined += 1;
            } else {
                warning!(self, [id], "Ignoring decline of offer {offer} since it is no longer valid");
            }
        }
        self.state.counters.framework(id).offers_declined += declined;
    }
}

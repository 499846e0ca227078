//! What `--offer_policy=adaptive` needs of the master: how offers end, and the rescinds that the allocator chooses.

use allocator::{HeldOffer, Response};
use record::info;

use crate::ids::OfferId;
use crate::master::Master;

impl Master {
    /// To be called before the offer is removed.
    pub(crate) fn record_response(&mut self, id: &OfferId, is_used: bool) {
        let (Some(offer), now) = (self.state.offers.get(id).cloned(), self.now.instant) else {
            return;
        };
        if let Some(framework) = self.framework_mut(&offer.framework_id) {
            framework.record_response(&offer, is_used, now);
        }
        if self.config.adaptive_offers {
            let response = if is_used {
                Response::Used
            } else {
                Response::Unused(&offer.resources, self.time_to_respond(offer.since))
            };
            self.allocator.record_response(
                &offer.framework_id,
                &offer.role,
                &offer.agent_id,
                response,
                self.allocator_time(),
            );
        }
    }

    pub(super) fn rescind_for_waiting_framework(&mut self) {
        if !self.allocator.has_waiting_framework() {
            return;
        }
        let unanswered = self
            .state
            .offers
            .values()
            .filter(|offer| self.first_held_call_of(&offer.framework_id).is_none());
        let (ids, held): (Vec<_>, Vec<_>) = unanswered
            .map(|offer| {
                let held = HeldOffer {
                    framework: &offer.framework_id,
                    role: &offer.role,
                    agent: &offer.agent_id,
                    resources: &offer.resources,
                    age: self.time_to_respond(offer.since),
                };
                (&offer.id, held)
            })
            .unzip();
        let Some((waiting, positions)) = self
            .allocator
            .offers_to_rescind(&held, self.allocator_time())
        else {
            return;
        };
        let chosen: Vec<OfferId> = positions
            .into_iter()
            .map(|position| ids[position].clone())
            .filter(|id| !self.is_being_accepted(id))
            .collect();
        info!(
            self,
            [waiting],
            "Rescinding {} held offers because framework {} is waiting (--offer_policy=adaptive)",
            chosen.len(),
            self.framework_name(&waiting)
        );
        for id in &chosen {
            self.rescind_offer(id);
        }
    }
}

//! How long frameworks wait for offers, for metrics and `mesos doctor`. No decision depends on it.
//!
//! The master cannot see a framework's queue. A wait starts with a sign of demand (a subscription, a revive or a launch), and ends with an
//! offer of CPUs and memory.

use std::collections::BTreeSet;

use crate::Resources;
use crate::ids::FrameworkId;
use crate::master::Master;
use crate::state::{Framework, Offer, State};
use crate::time::Instant;

fn is_usable(resources: &Resources) -> bool {
    resources.cpus().is_some() && resources.mem().is_some()
}

impl Master {
    /// Starts a wait in each of these roles that has none. No roles means all. Waits end in the roles that want no offers.
    pub(crate) fn update_waits(&mut self, id: &FrameworkId, roles: &BTreeSet<String>) {
        let now = self.now.instant;
        let Some(framework) = self.framework_mut(id) else {
            return;
        };
        let all: BTreeSet<String>;
        let roles = if roles.is_empty() {
            all = framework
                .roles
                .iter()
                .chain(framework.waits.keys())
                .cloned()
                .collect();
            &all
        } else {
            roles
        };
        for role in roles {
            if framework.active
                && framework.roles.contains(role)
                && !framework.suppressed_roles.contains(role)
            {
                framework.waits.entry(role.clone()).or_insert(now);
            } else {
                framework.waits.remove(role);
            }
        }
    }
}

impl Framework {
    pub(super) fn end_wait(&mut self, offer: &Offer) {
        let is_news = self.last_served != offer.since || self.waits.contains_key(&offer.role);
        if is_news && is_usable(&offer.resources) {
            self.last_served = offer.since;
            self.waits.remove(&offer.role);
        }
    }

    pub(super) fn record_response(&mut self, offer: &Offer, is_used: bool, now: Instant) {
        self.expired_offers = None;
        if is_used {
            self.last_served = now;
            self.last_launch = Some(now);
            self.unused_revive = None;
        }
        if is_used && !self.suppressed_roles.contains(&offer.role) {
            self.waits.insert(offer.role.clone(), now);
        } else if !is_used && is_usable(&offer.resources) {
            self.last_served = now;
            self.last_decline = Some(now);
            // It has not waited while it held this offer.
            if let Some(since) = self.waits.get_mut(&offer.role) {
                *since = now;
            }
        }
    }
}

impl State {
    /// Each framework that waits for an offer, with the role and the start of the wait. One that holds a usable offer does not wait.
    pub fn offer_waits(&self) -> impl Iterator<Item = (&Framework, &str, Instant)> {
        let waiting = self
            .frameworks
            .values()
            .filter(|framework| framework.active && !framework.waits.is_empty());
        waiting.flat_map(|framework| {
            let offers = framework.offers.iter().filter_map(|id| self.offers.get(id));
            let served: BTreeSet<_> = offers
                .filter(|offer| is_usable(&offer.resources))
                .map(|offer| &offer.role)
                .collect();
            let waits = framework
                .waits
                .iter()
                .filter(move |(role, _)| !served.contains(role));
            waits.map(|(role, since)| (&**framework, role.as_str(), *since))
        })
    }
}

//! `--unique`: a replica is launched only at a site where no known replica is.
//!
//! A replica keeps its site until it has ended. An unreachable one is forgotten and replaced, so
//! its return can make a *duplicate*. That one does not count, and is the first surplus to go.

use std::collections::BTreeSet;

use proto::mesos::v1::Offer;

use super::{Effect, Scheduler, Task};
use crate::capacity::{Agents, Capacity};
use crate::sites::{Site, Sites};

#[derive(Default)]
pub struct Uniqueness {
    sites: Sites,
    /// What the offers that were declined since the last REVIVE had in common with replicas.
    declined: Site,
}

impl Scheduler {
    /// Whether [`Effect::ListAgents`] must also be answered with [`super::Input::Sites`].
    pub fn uses_sites(&self) -> bool {
        !self.definition().unique.is_empty() || !self.next_names().is_empty()
    }

    /// A restored replica follows the rule of its own version.
    fn next_names(&self) -> &BTreeSet<String> {
        &self.next_template().definition.unique
    }

    /// `/slaves` shows only the last value of a repeated attribute, so nothing is forgotten.
    pub(super) fn learn_site(&mut self, agent: String, site: &Site) {
        self.uniqueness.sites.entry(agent).or_default().add(site);
    }

    /// Until then, any offer may come from the site of that replica.
    pub(super) fn has_unknown_site(&self) -> bool {
        let is_unknown = |task: &Task| !self.uniqueness.sites.contains_key(&task.agent);
        self.uses_sites() && self.tasks.values().any(is_unknown)
    }

    /// Empty without `--unique`, so that it overlaps nothing.
    pub(super) fn site_of(&self, task: &Task) -> Site {
        let site = self.uniqueness.sites.get(&task.agent);
        site.map_or_default(|site| site.only(&self.definition().unique))
    }

    /// The sites of all replicas except `leaving`.
    fn occupied(&self, names: &BTreeSet<String>, leaving: Option<&Task>) -> Site {
        let mut occupied = Site::default();
        if names.is_empty() {
            return occupied;
        }

        let others = self.tasks.values();
        for task in others.filter(|task| leaving.is_none_or(|leaving| leaving.id != task.id)) {
            if let Some(site) = self.uniqueness.sites.get(&task.agent) {
                occupied.add(&site.only(names));
            }
        }
        occupied
    }

    /// How many replicas of the present version share their site with an earlier one.
    pub(super) fn duplicates(&self) -> usize {
        if self.definition().unique.is_empty() {
            return 0;
        }
        let mut taken = Site::default();
        let current = self.live().filter(|task| !self.is_old(&task.id));
        current
            .filter(|task| !taken.take(&self.site_of(task)))
            .count()
    }

    /// Declines the offers from occupied sites.
    pub(super) fn decline_occupied_sites(&mut self, offers: &mut Vec<Offer>) {
        let occupied = self.occupied(self.next_names(), None);
        let is_unknown = self.has_unknown_site();
        let declined = offers.extract_if(.., |offer| {
            let site = Site::offered(offer);
            self.uniqueness.declined.add(&site.common(&occupied));
            is_unknown || site.overlaps(&occupied)
        });

        let ids: Vec<_> = declined.map(|offer| offer.id).collect();
        match is_unknown {
            _ if ids.is_empty() => {}
            true => self.effects.push(Effect::Decline(ids)),
            false => self.effects.push(Effect::DeclineUnfit(ids)),
        }
    }

    /// Whether a site has become free since its offer was declined. The caller must then revive.
    pub(super) fn take_freed_site(&mut self) -> bool {
        let declined = &self.uniqueness.declined;
        let is_freed = *declined != Site::default()
            && !declined.is_within(&self.occupied(self.next_names(), None));
        if is_freed {
            self.uniqueness.declined = Site::default();
        }
        is_freed
    }

    /// The agents that could take a new replica once `leaving` has ended.
    pub(super) fn places<'a>(
        &'a self,
        agents: &'a Agents,
        leaving: Option<&'a Task>,
    ) -> impl Iterator<Item = (&'a String, &'a Capacity)> {
        let (definition, names) = (self.definition(), &self.definition().unique);
        let occupied = self.occupied(names, leaving);
        agents.iter().filter(move |(agent, room)| {
            let slots = match leaving.filter(|task| task.agent == **agent) {
                Some(task) => self.capacity_without(room, task).slots(definition),
                None => room.slots(definition),
            };
            let is_free = |site: &Site| site.has_all(names) && !site.overlaps(&occupied);
            slots > 0
                && (names.is_empty() || self.uniqueness.sites.get(*agent).is_some_and(is_free))
        })
    }
}

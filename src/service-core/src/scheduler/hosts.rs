//! The rules for a *pinned* service, whose replicas have persistent volumes.
//!
//! Each host of `--on` runs one replica. A host without a task is *vacant*, and only a vacant host
//! gets a launch. An update therefore stops the old replica first.
//!
//! These rules do not protect the data from a second writer. The master does, because it offers no
//! volume that a task holds, even if this scheduler has given that task up.

use std::collections::BTreeSet;

use proto::mesos::v1::Offer;

use super::{Effect, Goal, Scheduler, Task};
use crate::capacity::Agents;
use crate::placement::LIST_INTERVAL;

impl Scheduler {
    pub(super) fn is_pinned(&self) -> bool {
        self.definition().is_pinned()
    }

    /// Whether a replica can be launched only on a vacant host.
    pub(super) fn is_bound_to_hosts(&self) -> bool {
        self.is_pinned() || self.is_per_host()
    }

    /// Empty unless the service is bound to hosts and not stopped. A replica that is stopping
    /// still occupies its host.
    pub(super) fn vacant_hosts(&self) -> BTreeSet<&str> {
        if self.is_per_host() {
            return self.open_hosts().iter().map(String::as_str).collect();
        }
        if !self.is_pinned() || self.goal == Goal::Replicas(0) {
            return BTreeSet::new();
        }

        let mut hosts = self.definition().hosts();
        for hostname in self.tasks.values().flat_map(|task| &task.hostname) {
            hosts.remove(hostname.as_str());
        }
        hosts
    }

    /// Keeps one offer of each vacant host, and returns the others.
    pub(super) fn remove_offers_of_occupied_hosts(&self, offers: &mut Vec<Offer>) -> Vec<Offer> {
        let mut vacant = self.vacant_hosts();
        let occupied = offers.extract_if(.., |offer| !vacant.remove(offer.hostname.as_str()));
        occupied.collect()
    }

    /// A status has only the agent's ID.
    pub(super) fn learn_hostname(&mut self, agent: &str, hostname: &str) {
        if !self.is_pinned() {
            return;
        }

        for task in self.tasks.values_mut().filter(|task| task.agent == agent) {
            task.hostname.get_or_insert_with(|| hostname.to_owned());
        }
    }

    /// Until a replica's host is known, that host looks vacant. `--unique` needs the same list.
    pub(super) fn ask_for_hostnames(&mut self) {
        let is_unknown = self.tasks.values().any(|task| task.hostname.is_none());
        let looks_vacant = is_unknown && self.is_pinned() && !self.vacant_hosts().is_empty();
        let is_needed = looks_vacant || self.has_unknown_site();
        if is_needed && self.now >= self.next_hostname_list {
            self.next_hostname_list = self.now + LIST_INTERVAL;
            self.effects.push(Effect::ListAgents);
        }
    }

    /// False for a replica on a host that `--on` no longer names.
    pub(super) fn is_on_named_host(&self, task: &Task) -> bool {
        let hostname = task.hostname.as_deref();
        let mut named = self.definition().on.iter().map(|one| one.hostname());
        hostname.is_some() && named.any(|name| name == hostname)
    }

    /// Whether an update can stop this replica without leaving its host empty for good.
    pub(super) fn has_successor(&self, task: &Task, agents: &Agents) -> bool {
        let mut others = self.live().filter(|other| other.id != task.id);
        let is_last_on_host = !others.any(|other| other.hostname == task.hostname);

        !self.is_on_named_host(task) || !is_last_on_host || self.makes_room(task, agents)
    }
}

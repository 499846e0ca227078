//! Asks for offers while a task is missing, and answers them.

use outcomes::fit;
use proto::mesos::v1::Offer;

use super::{Effect, Goal, Phase, Report, Scheduler, SmallOffer, Task, Update};
use crate::capacity::{Agents, Capacity};
use crate::placement::{Counts, Demand, Launch};
use crate::sites::Site;
use crate::template::ports_of;

impl Scheduler {
    pub(super) fn answer_offers(&mut self, offers: Vec<Offer>) {
        let template = self.next_template().clone();
        let mut fitting = Vec::new();
        let mut unfit = Vec::new();
        for offer in offers {
            self.learn_hostname(&offer.agent_id.value, &offer.hostname);
            self.is_offered_gpus |= offer.resources.iter().any(|one| one.name == "gpus");
            let site = Site::offered(&offer);
            if self.uses_sites() {
                self.learn_site(offer.agent_id.value.clone(), &site);
            }
            if !fit::allow(&template.definition.on, &offer.hostname, &offer.attributes)
                || !site.has_all(&template.definition.unique)
            {
                self.allowed_agents.remove(&offer.agent_id.value);
                unfit.push(offer.id);
                continue;
            }

            self.allowed_agents.insert(offer.agent_id.value.clone());
            if template.fits(&offer) {
                fitting.push(offer);
            } else {
                unfit.push(offer.id.clone());
                self.too_small = Some(Box::new(SmallOffer {
                    missing_port: self.missing_port(&offer),
                    offer,
                }));
            }
        }

        if !template.definition.unique.is_empty() {
            self.decline_occupied_sites(&mut fitting);
        }
        self.take_census();
        let mut demand = self.demand();
        if self.is_bound_to_hosts() {
            let occupied = self.remove_offers_of_occupied_hosts(&mut fitting);
            let ids: Vec<_> = occupied.into_iter().map(|offer| offer.id).collect();
            if self.is_per_host() {
                // One full machine must not make the master offer all others again and again.
                unfit.extend(ids);
            } else if !ids.is_empty() {
                self.effects.push(Effect::Decline(ids));
            }
            // The other vacant hosts are no better place for these replicas.
            demand.missing = demand.missing.min(fitting.len());
        }
        let launches = match self.is_per_host() {
            true => (self.placement).place_on_each(&template, &mut fitting, demand.missing),
            false => (self.placement).place(self.now, &template, &mut fitting, demand),
        };
        for launch in launches {
            self.launch(launch);
        }
        // A launch may have taken the site of another offer.
        if !template.definition.unique.is_empty() {
            self.decline_occupied_sites(&mut fitting);
        }

        if !unfit.is_empty() {
            self.effects.push(Effect::DeclineUnfit(unfit));
        }
        if !fitting.is_empty() {
            let ids = fitting.into_iter().map(|offer| offer.id).collect();
            self.effects.push(Effect::DeclineUntilRevive(ids));
        }
    }

    fn missing_port(&self, offer: &Offer) -> Option<u16> {
        // In an update, the service's own replicas hold a port until they are replaced.
        let is_expected = |port: u64| {
            let mut own = self.tasks.values();
            self.update == Update::Rolling
                && own.any(|task| task.agent == offer.agent_id.value && task.ports.contains(&port))
        };

        let mut ports = self.next_template().definition.fixed_ports().into_iter();
        ports.find(|port| !is_expected((*port).into()) && !has_port(offer, (*port).into()))
    }

    fn launch(&mut self, launch: Launch) {
        for (info, source) in &launch.tasks {
            let mut task = Task::new(&info.task_id.value, &info.agent_id.value);
            task.hostname = Some(launch.hostname.clone());
            task.ports = ports_of(&info.resources);
            task.image_source = source.clone();
            task.known_since = self.now;
            self.note_restored(&task);
            self.report(Report::Changed(task.clone()));
            self.tasks.insert(task.id.clone(), task);
        }
        self.effects.push(Effect::Launch(launch));
    }

    pub(super) fn request_offers(&mut self) {
        let wants_offers = self.launchable() > 0 || self.is_probing();
        // An offer that was too small for one version may fit another, and REVIVE brings it back.
        let version = self.next_template().version.clone();
        let has_new_host = self.take_new_host();
        let seeks_other = wants_offers
            && (self.take_freed_site() || has_new_host || version != self.sought_version);
        if wants_offers != self.wants_offers || seeks_other {
            self.sought_version = version;
            self.wants_offers = wants_offers;
            self.too_small = None;
            self.placement.end_search();
            self.effects.push(if wants_offers {
                Effect::Revive
            } else {
                Effect::Suppress
            });
        }

        if self.placement.waits_for_better_agent()
            && self.placement.take_revival(self.now, &self.demand())
        {
            self.effects.push(Effect::Revive);
        }
        if self.placement.take_list_request(self.now) {
            self.effects.push(Effect::ListAgents);
        }
    }

    /// Whether it has several replicas, and one agent's failure would end all of them.
    pub fn has_all_on_one_agent(&self) -> bool {
        let mut agents = self.live().map(|task| &task.agent);
        let (first, second) = (agents.next(), agents.next());
        first.is_some() && first == second && agents.all(|agent| Some(agent) == first)
    }

    /// How many tasks should be launched now.
    fn launchable(&self) -> usize {
        match self.goal {
            _ if !self.placement.backoff.remaining(self.now).is_zero() => 0,
            Goal::Once => usize::from(self.tasks.is_empty()),
            Goal::Each => self.open_hosts().len(),
            Goal::Replicas(_) if self.is_pinned() => self.vacant_hosts().len(),
            Goal::Replicas(wanted) => {
                let present = self.live().count() + self.old_ones_to_await() - self.duplicates();
                self.extra_replicas(wanted)
                    .max(wanted.saturating_sub(present))
            }
            Goal::Stop => 0,
        }
    }

    fn demand(&self) -> Demand {
        Demand {
            missing: self
                .restorable()
                .map_or(self.launchable(), |lost| lost.min(self.launchable())),
            staying: count_by_agent(self.live().filter(|task| !self.will_replace(task))),
            leaving: count_by_agent(self.live().filter(|task| self.will_replace(task))),
        }
    }

    pub(super) fn set_agents(&mut self, mut agents: Agents) {
        for (id, room) in &agents {
            self.learn_hostname(id, &room.hostname);
        }

        // By default, the master offers an agent with GPUs only to frameworks that use them.
        if !self.is_offered_gpus {
            for room in agents.values_mut() {
                room.is_suitable &= !room.has_gpus;
            }
        }

        for (id, room) in &mut agents {
            room.is_excluded &= !self.allowed_agents.contains(id);
        }

        let mut soon = agents.clone();
        for task in self
            .tasks
            .values()
            .filter(|task| task.phase == Phase::Stopping)
        {
            if let Some(room) = soon.get_mut(&task.agent) {
                *room = self.capacity_without(room, task);
            }
        }
        let places = self.places(&soon, None);
        let slots = places.map(|(id, room)| (id.clone(), room.slots(self.definition())));
        let slots = slots.collect();

        self.placement.set_slots(self.now, slots);
        if self.is_per_host() {
            self.set_machines(agents.clone());
        }
        self.confirmation.set_agents(self.now, agents);
    }

    pub(super) fn capacity_without(&self, room: &Capacity, task: &Task) -> Capacity {
        let definition = self.definition();
        // Of a task that only a status has reported, assume that it has the present options.
        let ports = match task.size {
            Some(_) => task.ports.clone(),
            None => {
                let requests = definition.port_requests().into_iter();
                requests.map(|fixed| fixed.map_or(0, u64::from)).collect()
            }
        };
        let size = task.size.map(|listed| room.released(listed));
        room.without(size.unwrap_or(definition.size()), &ports)
    }
}

fn has_port(offer: &Offer, port: u64) -> bool {
    let ports = offer.resources.iter().filter(|one| one.name == "ports");
    ports
        .flat_map(|one| &one.ranges)
        .flat_map(|ranges| &ranges.range)
        .any(|range| (range.begin..=range.end).contains(&port))
}

pub(super) fn count_by_agent<'a>(tasks: impl Iterator<Item = &'a Task>) -> Counts {
    let mut counts = Counts::new();
    for task in tasks {
        *counts.entry(task.agent.clone()).or_default() += 1;
    }
    counts
}

//! Chooses among offers, so that replicas run on different agents where they can. Pure.
//!
//! An offer from an agent without a replica is used at once. Others are held for a moment, because the master sends
//! offers in several batches, and a better one may follow.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use mesos_sdk::v1::types::{Offer, OfferId, TaskInfo};

use super::backoff::Backoff;
use super::template::Template;

/// Several of the master's default allocation intervals.
const HOLD_FOR: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub struct Launch {
    pub offer: OfferId,
    pub hostname: String,
    pub tasks: Vec<TaskInfo>,
}

pub struct Placement {
    pub template: Template,
    pub backoff: Backoff,
    held: Vec<Offer>,
    hold_until: Duration,
    seed: u64,
    launches: u64,
}

impl Placement {
    /// `seed` must differ between processes, because it determines the task IDs.
    pub fn new(template: Template, seed: u64) -> Self {
        Self {
            template,
            backoff: Backoff::default(),
            held: Vec::new(),
            hold_until: Duration::ZERO,
            seed,
            launches: 0,
        }
    }

    pub fn hold(&mut self, now: Duration, offer: Offer) {
        if self.held.is_empty() {
            self.hold_until = now + HOLD_FOR;
        }
        self.held.push(offer);
    }

    pub fn has_offers(&self) -> bool {
        !self.held.is_empty()
    }

    pub fn rescind(&mut self, id: &OfferId) {
        self.held.retain(|offer| offer.id != *id);
    }

    pub fn release(&mut self) -> Vec<OfferId> {
        self.held.drain(..).map(|offer| offer.id).collect()
    }

    /// Places up to `missing` tasks. `load` has the number of replicas on each agent.
    pub fn place(
        &mut self,
        now: Duration,
        mut missing: usize,
        mut load: BTreeMap<String, usize>,
    ) -> Vec<Launch> {
        let mut candidates: Vec<_> = self.held.iter_mut().collect();
        let mut launches = BTreeMap::new();
        while missing > 0 {
            let ranked = candidates.iter().enumerate().map(|(index, offer)| {
                let agent = &offer.agent_id.value;
                let replicas = load.get(agent).copied().unwrap_or(0);
                (
                    self.backoff.avoids(now, agent),
                    replicas,
                    offer.unavailability.is_some(),
                    index,
                )
            });
            let Some((is_avoided, replicas, _, index)) = ranked.min() else {
                break;
            };
            if (is_avoided || replicas > 0) && now < self.hold_until {
                break;
            }
            let mut random = DefaultHasher::new();
            (self.seed, self.launches).hash(&mut random);
            let offer = &mut *candidates[index];
            let Some(task) = self.template.take_task(offer, random.finish()) else {
                candidates.remove(index);
                continue;
            };
            self.launches += 1;
            missing -= 1;
            *load.entry(offer.agent_id.value.clone()).or_default() += 1;
            let launch = launches
                .entry(offer.id.value.clone())
                .or_insert_with(|| Launch {
                    offer: offer.id.clone(),
                    hostname: offer.hostname.clone(),
                    tasks: Vec::new(),
                });
            launch.tasks.push(task);
        }
        self.held
            .retain(|offer| !launches.contains_key(&offer.id.value));
        launches.into_values().collect()
    }
}

//! Chooses among offers, so that replicas run on different agents where they can.
//!
//! Every offer is answered at once, because another scheduler may need it. An offer from an agent
//! without a replica is used. Another is declined while the master's list shows enough room on
//! better agents. That wait is bounded, because those agents may never be offered.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use prost::Message as _;
use proto::mesos::v1::{Offer, OfferId, TaskInfo};

use super::backoff::Backoff;
use super::pulls::{ImageSource, Pulls};
use super::sites::Site;
use super::template::Template;

/// The longest wait for an offer from a better agent. Doctor reports a missing replica after 30 s.
pub const SPREAD_TIMEOUT: Duration = Duration::from_secs(25);
pub const LIST_INTERVAL: Duration = Duration::from_secs(3);

/// An ACCEPT takes no further task once it has this size, which is far below the master's limit
/// for a request. The master offers the rest of the agent again.
const ACCEPT_BYTES: usize = 8 << 20;

/// A number of replicas for each agent.
pub type Counts = BTreeMap<String, usize>;

#[derive(Debug)]
pub struct Launch {
    pub offer: OfferId,
    pub hostname: String,
    pub tasks: Vec<(TaskInfo, ImageSource)>,
    bytes: usize,
}

/// What is to be placed, and beside what.
pub struct Demand {
    pub missing: usize,
    /// The replicas that will stay.
    pub staying: Counts,
    /// The replicas that an update will replace.
    pub leaving: Counts,
}

/// Lower is better.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_avoided: bool,
    replicas: usize,
}

/// A wait for better agents.
struct Search {
    until: Duration,
    next_list: Duration,
    /// How many more replicas fit. Unknown until the first list.
    slots: Option<Counts>,
    /// The best agent that was declined since the last REVIVE.
    declined: Option<String>,
}

pub struct Placement {
    pub backoff: Backoff,
    pub pulls: Pulls,
    search: Option<Search>,
    seed: u64,
    launches: u64,
}

impl Placement {
    /// `seed` must differ between processes, because it determines the task IDs.
    pub fn new(pulls: Pulls, seed: u64) -> Self {
        Self {
            backoff: Backoff::default(),
            pulls,
            search: None,
            seed,
            launches: 0,
        }
    }

    /// Places tasks on offers that fit. The offers that remain in `offers` must be declined.
    pub fn place(
        &mut self,
        now: Duration,
        template: &Template,
        offers: &mut Vec<Offer>,
        mut demand: Demand,
    ) -> Vec<Launch> {
        let mut candidates: Vec<_> = offers.iter_mut().collect();
        let mut launches = BTreeMap::new();
        while demand.missing > 0
            && let Some(index) = self.best(now, &candidates, &demand)
        {
            let offer = &mut *candidates[index];
            let agent = offer.agent_id.value.clone();
            if self.should_wait(now, &agent, &demand) {
                self.note_declined(now, agent, &demand);
                break;
            }
            let Some(task) = self.take_task(template, offer) else {
                candidates.remove(index);
                continue;
            };

            let site = Site::offered(offer).only(&template.definition.unique);
            demand.missing -= 1;
            *demand.staying.entry(agent).or_default() += 1;
            let launch = launches
                .entry(offer.id.value.clone())
                .or_insert_with(|| Launch {
                    offer: offer.id.clone(),
                    hostname: offer.hostname.clone(),
                    tasks: Vec::new(),
                    bytes: 0,
                });
            launch.bytes += task.0.encoded_len();
            launch.tasks.push(task);
            if launch.bytes >= ACCEPT_BYTES {
                candidates.remove(index);
            }
            if !template.definition.unique.is_empty() {
                candidates.retain(|other| !Site::offered(other).overlaps(&site));
            }
        }

        offers.retain(|offer| !launches.contains_key(&offer.id.value));
        launches.into_values().collect()
    }

    /// Launches one task on each of the first `count` offers, which fit and are from different
    /// hosts. With nothing to choose, thousands of offers need no comparison.
    pub fn place_on_each(
        &mut self,
        template: &Template,
        offers: &mut Vec<Offer>,
        count: usize,
    ) -> Vec<Launch> {
        let launches = offers.drain(..count).filter_map(|mut offer| {
            Some(Launch {
                tasks: vec![self.take_task(template, &mut offer)?],
                offer: offer.id,
                hostname: offer.hostname,
                bytes: 0,
            })
        });
        launches.collect()
    }

    fn best(&self, now: Duration, offers: &[&mut Offer], demand: &Demand) -> Option<usize> {
        (0..offers.len()).min_by_key(|index| {
            let offer = &offers[*index];
            let agent = &offer.agent_id.value;
            (
                self.rank(now, agent, demand),
                offer.unavailability.is_some(),
                self.backoff.last_failure(now, agent),
                demand.leaving.get(agent),
            )
        })
    }

    fn rank(&self, now: Duration, agent: &str, demand: &Demand) -> Rank {
        Rank {
            is_avoided: self.backoff.avoids(now, agent),
            replicas: demand.staying.get(agent).copied().unwrap_or(0),
        }
    }

    fn take_task(
        &mut self,
        template: &Template,
        offer: &mut Offer,
    ) -> Option<(TaskInfo, ImageSource)> {
        let mut random = DefaultHasher::new();
        (self.seed, self.launches).hash(&mut random);
        let resources = template.take_resources(&mut offer.resources, random.finish())?;
        self.launches += 1;

        if let Some(Search {
            slots: Some(slots), ..
        }) = &mut self.search
            && let Some(count) = slots.get_mut(&offer.agent_id.value)
        {
            *count = count.saturating_sub(1);
        }

        let source = self.pulls.take(&template.definition);
        let task = template.task(offer, resources, &source, random.finish());
        Some((task, source))
    }

    /// Whether all missing replicas may find a better place than this agent.
    fn should_wait(&self, now: Duration, agent: &str, demand: &Demand) -> bool {
        let rank = self.rank(now, agent, demand);
        let slots = match &self.search {
            _ if rank == Rank::default() => return false,
            Some(search) if now >= search.until => return false,
            Some(Search {
                slots: Some(slots), ..
            }) => slots,
            _ => return true,
        };

        let better = slots.iter().map(|(other, count)| {
            let other = self.rank(now, other, demand);
            match (other.is_avoided, rank.is_avoided) {
                (true, false) => 0,
                (false, true) => demand.missing.min(*count),
                _ => rank.replicas.saturating_sub(other.replicas).min(*count),
            }
        });
        better.sum::<usize>() >= demand.missing
    }

    fn note_declined(&mut self, now: Duration, agent: String, demand: &Demand) {
        let mut search = self.search.take().unwrap_or(Search {
            until: now + SPREAD_TIMEOUT,
            next_list: now,
            slots: None,
            declined: None,
        });
        let agents = search.declined.into_iter().chain([agent]);
        search.declined = agents.min_by_key(|agent| self.rank(now, agent, demand));
        self.search = Some(search);
    }

    /// Whether an agent that was declined would now be used. The caller must then send REVIVE.
    pub fn take_revival(&mut self, now: Duration, demand: &Demand) -> bool {
        let is_due = self
            .declined()
            .is_some_and(|agent| !self.should_wait(now, agent, demand));
        if is_due && let Some(search) = &mut self.search {
            search.declined = None;
        }
        is_due
    }

    /// Whether the caller must list the agents now, for [`Placement::set_slots`].
    pub fn take_list_request(&mut self, now: Duration) -> bool {
        match &mut self.search {
            Some(search) if (search.next_list..search.until).contains(&now) => {
                search.next_list = now + LIST_INTERVAL;
                true
            }
            _ => false,
        }
    }

    pub fn set_slots(&mut self, now: Duration, slots: Counts) {
        if let Some(search) = &mut self.search {
            search.slots = Some(slots);
            search.next_list = now + LIST_INTERVAL;
        }
    }

    fn declined(&self) -> Option<&str> {
        self.search.as_ref()?.declined.as_deref()
    }

    pub fn waits_for_better_agent(&self) -> bool {
        self.declined().is_some()
    }

    pub fn end_search(&mut self) {
        self.search = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Definition;

    #[test]
    fn large_replicas_are_launched_in_several_calls() {
        let line = format!(
            "--name web --replicas 1000 -e A={} -- serve",
            "x".repeat(70_000)
        );
        let template = Template::new(&Definition::of(&line));
        let resources = ["cpus", "mem"].map(|name| {
            let text =
                format!(r#"{{"name": "{name}", "type": "SCALAR", "scalar": {{"value": 1e6}}}}"#);
            proto::json::from_str(text.as_bytes()).unwrap()
        });
        let offer = Offer {
            resources: resources.into(),
            ..Offer::default()
        };

        let mut placement = Placement::new(Pulls::new(&template.definition, false), 1);
        let mut place = |now| {
            let demand = Demand {
                missing: 1000,
                staying: Counts::new(),
                leaving: Counts::new(),
            };
            placement.place(now, &template, &mut vec![offer.clone()], demand)
        };
        // The first call begins the search for other agents.
        place(Duration::ZERO);
        let launched = place(SPREAD_TIMEOUT).remove(0).tasks.len();
        assert!(
            (100..=ACCEPT_BYTES / 70_000 + 1).contains(&launched),
            "{launched}"
        );
    }
}

//! The allocator. It offers only what the master knows to be free.

use std::time::Duration;

use proto::mesos::v1::resource::disk_info::Persistence;
use proto::mesos::v1::resource::{DiskInfo, ReservationInfo};
use proto::mesos::v1::{AgentId, Attribute, Offer, OfferId, Resource, value};
use service_core::scheduler::Input;

use super::{CPUS, REPLICA_MEMORY, Replica};
use crate::files::hostname;
use crate::world::{TICK, World, seconds};

const ROUND_INTERVAL: Duration = seconds(2);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Allocation {
    /// Offers arrive in any order and grouping.
    Scattered,
    /// Each tick offers the next agent.
    OneByOne,
    /// An agent goes to one framework at a time. A REVIVE or a registration starts a round at once.
    InRounds,
}

/// The free slots, volumes and ports.
type Supply = [usize; 3];

pub struct Outstanding {
    id: u64,
    role: String,
    pub framework_id: String,
    pub agent: usize,
    supply: Supply,
}

/// It ends early if the agent has more to offer.
#[derive(Clone, Copy)]
pub struct Filter {
    until: Duration,
    supply: Supply,
}

pub fn scalar(name: &str, value: f64) -> Resource {
    Resource {
        name: name.to_owned(),
        scalar: Some(value::Scalar { value }),
        ..Resource::default()
    }
}

/// Each agent has the port 80.
pub fn unreserved(slots: usize, has_port: bool) -> Vec<Resource> {
    let mut resources = vec![
        scalar("cpus", CPUS),
        scalar("mem", REPLICA_MEMORY * slots as f64),
    ];
    resources.extend(has_port.then(|| Resource {
        name: "ports".to_owned(),
        ranges: Some(value::Ranges {
            range: vec![value::Range { begin: 80, end: 80 }],
        }),
        ..Resource::default()
    }));
    resources
}

fn reserved(mut resource: Resource, role: &str) -> Resource {
    resource.reservations.push(ReservationInfo {
        role: Some(role.to_owned()),
        ..ReservationInfo::default()
    });
    resource
}

fn volume(id: &str, role: &str) -> Resource {
    let mut volume = reserved(scalar("disk", 1024.0), role);
    volume.disk = Some(DiskInfo {
        persistence: Some(Persistence {
            id: id.to_owned(),
            principal: None,
        }),
        ..DiskInfo::default()
    });
    volume
}

impl World {
    /// The tasks that hold resources which the role could use.
    fn holders<'a>(&'a self, role: &'a str, agent: usize) -> impl Iterator<Item = &'a Replica> {
        let here = self.replicas.iter().filter(move |one| one.agent == agent);
        let holders = here.filter(|one| !one.listed_state.is_terminal());
        holders.filter(move |one| !self.has_reservations || one.framework.role == role)
    }

    pub fn free_slots(&self, role: &str, agent: usize) -> usize {
        self.capacity[agent].saturating_sub(self.holders(role, agent).map(Replica::slots).sum())
    }

    pub(super) fn is_port_free(&self, role: &str, agent: usize) -> bool {
        let mut used = self
            .holders(role, agent)
            .flat_map(|one| &one.task.resources);
        used.all(|resource| resource.name != "ports")
    }

    /// Each role except the default one has a volume with each of these IDs.
    pub(super) fn volumes_of(&self, role: &str, agent: usize) -> Vec<&'static str> {
        let here = self
            .volumes
            .iter()
            .filter(|(owner, _)| *owner == agent && role != "*");
        here.map(|(_, id)| *id).collect()
    }

    pub fn attributes(&self, agent: usize) -> Vec<Attribute> {
        vec![Attribute {
            name: "rack".to_owned(),
            r#type: value::Type::Text.into(),
            text: Some(value::Text {
                value: self.agents[agent].rack.clone(),
            }),
            ..Attribute::default()
        }]
    }

    pub(super) fn send_offers(&mut self) {
        if self.allocation == Allocation::InRounds && self.now < self.master.next_round {
            return;
        }
        self.master.next_round = self.now + ROUND_INTERVAL;

        let frameworks = self.master.frameworks.iter();
        let mut seeking: Vec<_> = frameworks
            .filter(|(_, one)| one.stream.is_some() && !one.is_suppressed)
            .map(|(id, _)| id.clone())
            .collect();
        while !seeking.is_empty() {
            let id = seeking.swap_remove(self.below(seeking.len()));
            let agents = 0..self.agents.len();
            let offers: Vec<_> = agents.filter_map(|one| self.offer(&id, one)).collect();
            if !offers.is_empty() {
                self.master.send(&id, Input::Offers(offers));
            }
        }
    }

    fn has_turn(&mut self, agent: usize) -> bool {
        let ticks = (self.now.as_millis() / TICK.as_millis()) as usize;
        match self.allocation {
            Allocation::Scattered => self.one_in(2),
            Allocation::OneByOne => ticks % self.agents.len() == agent,
            Allocation::InRounds => true,
        }
    }

    fn offer(&mut self, framework_id: &str, agent: usize) -> Option<Offer> {
        if !self.is_active(agent) || self.hoarded_agent == Some(agent) || !self.has_turn(agent) {
            return None;
        }
        let framework = &self.master.frameworks[framework_id];
        let role = &framework.info.role;
        let mut volumes = self.volumes_of(role, agent);
        volumes.retain(|id| {
            self.holders(role, agent)
                .all(|one| one.volume() != Some(id))
        });
        let (slots, has_port) = (self.free_slots(role, agent), self.is_port_free(role, agent));
        let supply = [slots, volumes.len(), has_port.into()];

        let is_filtered = |filter: &Filter| {
            self.now < filter.until
                && std::iter::zip(supply, filter.supply).all(|(now, then)| now <= then)
        };
        let is_shared = !self.has_reservations || self.allocation == Allocation::InRounds;
        let is_rival =
            |offer: &Outstanding| offer.agent == agent && (is_shared || offer.role == *role);
        if framework.filters.get(&agent).is_some_and(is_filtered)
            || self.master.offers.iter().any(is_rival)
        {
            return None;
        }

        let mut resources = unreserved(slots, has_port);
        if self.has_reservations {
            resources = resources
                .into_iter()
                .map(|one| reserved(one, role))
                .collect();
        }
        // The parent role has a namesake of each volume, which a scheduler must not take.
        if let Some((parent, _)) = role.split_once('/') {
            resources.extend(
                self.volumes_of(parent, agent)
                    .iter()
                    .map(|id| volume(id, parent)),
            );
        }
        resources.extend(volumes.iter().map(|id| volume(id, role)));

        let (role, id) = (role.clone(), self.serial());
        let framework_id = framework_id.to_owned();
        self.master.offers.push(Outstanding {
            id,
            role,
            framework_id,
            agent,
            supply,
        });
        Some(Offer {
            id: OfferId {
                value: id.to_string(),
            },
            agent_id: AgentId {
                value: agent.to_string(),
            },
            hostname: hostname(agent),
            attributes: self.attributes(agent),
            resources,
            ..Offer::default()
        })
    }

    /// `None` if the offer has been rescinded.
    pub(super) fn take_offer(&mut self, id: &OfferId) -> Option<Outstanding> {
        let id: u64 = id.value.parse().unwrap();
        let index = self.master.offers.iter().position(|one| one.id == id)?;
        Some(self.master.offers.remove(index))
    }

    pub fn decline(&mut self, ids: &[OfferId], refusal: Duration) {
        for id in ids {
            if let Some(offer) = self.take_offer(id) {
                let framework = self.master.frameworks.get_mut(&offer.framework_id).unwrap();
                let (until, supply) = (self.now + refusal, offer.supply);
                framework
                    .filters
                    .insert(offer.agent, Filter { until, supply });
            }
        }
    }

    pub fn set_suppressed(&mut self, framework_id: &str, is_suppressed: bool) {
        let framework = self.master.frameworks.get_mut(framework_id).unwrap();
        framework.is_suppressed = is_suppressed;
        if !is_suppressed {
            framework.filters.clear();
            self.master.next_round = self.now;
        }
    }

    pub fn holds_offer(&self, framework_id: &str) -> bool {
        let mut offers = self.master.offers.iter();
        offers.any(|offer| offer.framework_id == framework_id)
    }

    pub fn has_offers(&self) -> bool {
        !self.master.offers.is_empty()
    }
}

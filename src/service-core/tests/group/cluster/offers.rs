//! The allocator. It offers a volume only while the master knows of no task that holds it.

use std::time::Duration;

use proto::mesos::v1::resource::disk_info::Persistence;
use proto::mesos::v1::resource::{DiskInfo, ReservationInfo};
use proto::mesos::v1::{AgentId, Offer, OfferId, Resource, value};
use service_core::scheduler::Input;

use super::{AGENTS, REPLICA_MEMORY};
use crate::files::{DB, VOLUME, hostname};
use crate::world::World;

pub struct Outstanding {
    id: u64,
    role: &'static str,
    pub framework_id: String,
    pub agent: usize,
    /// How many tasks of the role the agent had.
    used: usize,
}

/// It ends early if the agent has more to offer.
#[derive(Clone, Copy)]
pub struct Filter {
    until: Duration,
    used: usize,
}

impl World {
    pub(super) fn used_slots(&self, role: &str, agent: usize) -> usize {
        let here = self.replicas.iter().filter(|one| one.agent == agent);
        let holders = here.filter(|one| !one.listed_state.is_terminal());
        holders.filter(|one| one.framework.name == role).count()
    }

    pub(super) fn send_offers(&mut self) {
        if self.now < self.master.next_round {
            return;
        }
        self.master.next_round = self.now + self.allocation_interval.unwrap_or_default();

        let frameworks = self.master.frameworks.iter();
        let mut seeking: Vec<_> = frameworks
            .filter(|(_, one)| one.stream.is_some() && !one.is_suppressed)
            .map(|(id, _)| id.clone())
            .collect();
        while !seeking.is_empty() {
            let id = seeking.swap_remove(self.below(seeking.len()));
            let offers: Vec<_> = (0..AGENTS).filter_map(|one| self.offer(&id, one)).collect();
            if !offers.is_empty() {
                self.master.send(&id, Input::Offers(offers));
            }
        }
    }

    fn offer(&mut self, framework_id: &str, agent: usize) -> Option<Offer> {
        // Without rounds, offers arrive in any order and grouping.
        let is_whole = self.allocation_interval.is_some();
        if !self.is_connected(agent) || self.is_drained(agent) || !is_whole && self.one_in(2) {
            return None;
        }
        let framework = &self.master.frameworks[framework_id];
        let role = framework.info.name;
        let used = self.used_slots(role, agent);
        let is_filtered = |filter: Filter| self.now < filter.until && used >= filter.used;
        let is_same =
            |offer: &Outstanding| offer.agent == agent && (is_whole || offer.role == role);
        if framework.filters[agent].is_some_and(is_filtered)
            || self.master.offers.iter().any(is_same)
        {
            return None;
        }

        let id = self.serial();
        self.master.offers.push(Outstanding {
            id,
            role,
            framework_id: framework_id.to_owned(),
            agent,
            used,
        });
        Some(Offer {
            id: OfferId {
                value: id.to_string(),
            },
            agent_id: AgentId {
                value: agent.to_string(),
            },
            hostname: hostname(agent),
            resources: self.free_resources(role, used),
            ..Offer::default()
        })
    }

    /// Every agent has the volume, also those that `db` does not name.
    fn free_resources(&self, role: &str, used: usize) -> Vec<Resource> {
        let reserved = |name: &str, value| Resource {
            name: name.to_owned(),
            scalar: Some(value::Scalar { value }),
            reservations: vec![ReservationInfo {
                role: Some(role.to_owned()),
                ..ReservationInfo::default()
            }],
            ..Resource::default()
        };
        let memory = REPLICA_MEMORY * (self.slots - used) as f64;
        let mut resources = vec![reserved("cpus", 1.0), reserved("mem", memory)];
        if role == DB && used == 0 {
            let persistence = Some(Persistence {
                id: VOLUME.to_owned(),
                principal: None,
            });
            resources.push(Resource {
                disk: Some(DiskInfo {
                    persistence,
                    ..DiskInfo::default()
                }),
                ..reserved("disk", 1024.0)
            });
        }
        resources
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
                framework.filters[offer.agent] = Some(Filter {
                    until: self.now + refusal,
                    used: offer.used,
                });
            }
        }
    }

    pub fn set_suppressed(&mut self, framework_id: &str, is_suppressed: bool) {
        let framework = self.master.frameworks.get_mut(framework_id).unwrap();
        framework.is_suppressed = is_suppressed;
        if !is_suppressed {
            framework.filters = [None; AGENTS];
            self.master.next_round = self.now;
        }
    }

    pub fn has_offers(&self) -> bool {
        !self.master.offers.is_empty()
    }
}

//! How agents leave the master and return to it.

use std::time::Duration;

use proto::mesos::v1::TaskState;
use proto::mesos::v1::task_status::{Reason, Source};

use super::master::Framework;
use crate::world::{FOR_EVER, Path, World, seconds};

/// Both are shorter than the defaults, to keep a seed short. As with the defaults, a scheduler
/// gives up a silent replica before a new master gives up its agent.
const PING_TIMEOUT: Duration = seconds(25);
const REREGISTER_TIMEOUT: Duration = seconds(130);

/// What the master thinks of an agent.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Standing {
    #[default]
    Connected,
    /// The master still reports its tasks as they were.
    Disconnected,
    /// A new master knows it from the registry, but none of its tasks.
    Recovering,
    Unreachable,
}

#[derive(Default)]
pub struct Agent {
    pub standing: Standing,
    pub away_until: Duration,
    pub drained_until: Duration,
    pub unreachable_at: Duration,
    pub rack: String,
    pub active_since: Option<Duration>,
}

impl World {
    pub fn add_agent(&mut self, slots: usize, rack: &str) {
        self.capacity.push(slots);
        let rack = rack.to_owned();
        self.agents.push(Agent {
            rack,
            ..Agent::default()
        });
    }

    /// Gives it this standing at once, and no timeout changes that.
    pub fn hold_agent(&mut self, agent: usize, standing: Standing) {
        let before = self.agents[agent].standing;
        match standing {
            _ if standing == before => {}
            Standing::Connected => self.reregister(agent),
            _ => self.disconnect_agent(agent, FOR_EVER),
        }
        self.agents[agent].unreachable_at = FOR_EVER;
        if standing == Standing::Unreachable && before != standing {
            self.mark_unreachable(agent);
        }
    }

    pub fn disconnect_agent(&mut self, agent: usize, until: Duration) {
        self.log(format_args!("node{agent} is away until {until:?}"));
        // Limit: a new service does not wait for the stopping replicas of an agent that is away.
        self.stopping.retain(|(replica, _)| replica.agent != agent);
        let state = &mut self.agents[agent];
        state.away_until = state.away_until.max(until);
        if state.standing == Standing::Connected {
            state.standing = Standing::Disconnected;
            state.unreachable_at = self.now + PING_TIMEOUT;
        }
        self.master.offers.retain(|offer| offer.agent != agent);
    }

    pub fn reboot(&mut self, agent: usize, until: Duration) {
        self.log(format_args!("node{agent} reboots"));
        self.disconnect_agent(agent, until);
        for replica in self.replicas.iter_mut().filter(|one| one.agent == agent) {
            if let Some(status) = replica.change(TaskState::TaskFailed, None) {
                status.set_source(Source::Agent);
                status.message = Some("Terminated; the agent's machine has rebooted".to_owned());
            }
        }
    }

    pub fn drain(&mut self, agent: usize, until: Duration) {
        self.log(format_args!("node{agent} is drained until {until:?}"));
        self.agents[agent].drained_until = until;
        self.master.offers.retain(|offer| offer.agent != agent);
    }

    pub(super) fn await_reregistration(&mut self, agent: usize) {
        let found_at = self.within(8) + (self.master.registry_read_at - self.now);
        let state = &mut self.agents[agent];
        state.away_until = state.away_until.max(found_at);
        if state.standing != Standing::Unreachable {
            state.standing = Standing::Recovering;
            state.unreachable_at = self.master.registry_read_at + REREGISTER_TIMEOUT;
        }
    }

    pub(super) fn advance_agent(&mut self, agent: usize) {
        let is_active = self.is_active(agent);
        let state = &mut self.agents[agent];
        state.active_since = is_active.then(|| state.active_since.unwrap_or(self.now));

        let state = &self.agents[agent];
        match state.standing {
            Standing::Connected => {}
            _ if !self.has_registry() => {}
            _ if self.now >= state.away_until => self.reregister(agent),
            Standing::Unreachable => {}
            _ if self.now >= state.unreachable_at => self.mark_unreachable(agent),
            _ => {}
        }
    }

    fn mark_unreachable(&mut self, agent: usize) {
        self.log(format_args!("node{agent} is unreachable"));
        self.job.has_lost_agent = true;
        let before = std::mem::replace(&mut self.agents[agent].standing, Standing::Unreachable);
        if before == Standing::Recovering {
            return;
        }
        for replica in self.replicas.iter_mut().filter(|one| one.agent == agent) {
            replica.is_listed_as_unreachable = true;
            replica.kill_at = None;
            let (id, status) = (
                &replica.framework.id,
                replica.status(TaskState::TaskUnreachable),
            );
            self.master.report(id, status, Reason::AgentRemoved);
        }
    }

    fn reregister(&mut self, agent: usize) {
        self.log(format_args!("node{agent} reregisters"));
        let before = std::mem::replace(&mut self.agents[agent].standing, Standing::Connected);
        self.master.next_round = self.now;
        let mut has_old_labels = false;
        for replica in self.replicas.iter_mut().filter(|one| one.agent == agent) {
            // The first agent to name a framework determines its labels.
            let entry = self.master.frameworks.entry(replica.framework.id.clone());
            let framework = entry.or_insert_with(|| {
                has_old_labels |= replica.framework.is_outdated.get();
                Framework::new(replica.framework.clone())
            });
            replica.framework = framework.info.clone();
            replica.is_listed_as_unreachable = false;
            replica.next_retry = self.now;
            replica.tell_master();

            if before == Standing::Unreachable {
                let (id, status) = (&replica.framework.id, replica.forwarded.clone());
                self.master.report(id, status, Reason::AgentReregistered);
            }
        }
        if has_old_labels {
            self.took(Path::OldLabelsRecovered);
        }
    }

    /// The IDs of those that have a container there.
    pub fn frameworks_on(&self, agent: usize) -> Vec<String> {
        let all = self
            .replicas
            .iter()
            .chain(self.stopping.iter().map(|(replica, _)| replica));
        let here = all.filter(|one| one.agent == agent && one.is_alive());
        here.map(|one| one.framework.id.clone()).collect()
    }

    /// Whether the master knows the agent's tasks.
    pub fn is_registered(&self, agent: usize) -> bool {
        let standing = self.agents[agent].standing;
        matches!(standing, Standing::Connected | Standing::Disconnected)
    }

    pub fn is_connected(&self, agent: usize) -> bool {
        self.agents[agent].standing == Standing::Connected
    }

    pub fn is_active(&self, agent: usize) -> bool {
        self.is_connected(agent) && !self.is_drained(agent) && !self.deactivated.contains(&agent)
    }

    pub fn is_drained(&self, agent: usize) -> bool {
        self.now < self.agents[agent].drained_until
    }
}

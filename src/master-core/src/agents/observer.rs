//! Pings (upstream: class `SlaveObserver` in src/master/master.cpp). Each agent has its observer, a
//! process `slave-observer(N)` of its own, to which it answers.

use std::collections::BTreeMap;

use proto::mesos::internal as m;
use record::info;

use super::RemovalRequest;
use super::successor::Succession;
use crate::effect::{Effect, Sender};
use crate::ids::{AgentId, ObserverId, OfferId};
use crate::master::Master;

/// What an observer remembers.
#[derive(Clone, Debug)]
pub(crate) struct Observer {
    agent: AgentId,
    /// Pings in a row that were not answered in time.
    timeouts: u32,
    /// Whether the last ping is unanswered.
    pinged: bool,
    /// The offers of the agent at the last ping, and at how many pings before they were out.
    offers: BTreeMap<OfferId, u8>,
    pub(super) succession: Succession,
}

impl Observer {
    pub(crate) fn new(agent: AgentId) -> Self {
        Self { agent, timeouts: 0, pinged: true, offers: BTreeMap::new(), succession: Succession::default() }
    }
}

impl Master {
    /// Sends the first ping. [`Keepalive`](crate::dispatch::Keepalive) sends the others.
    pub(super) fn start_pings(&mut self, agent: &AgentId) {
        self.update_pings(agent);
        let Some(agent) = self.agent(agent) else { return };
        let message = m::PingSlaveMessage { connected: agent.connected };
        self.emit(Effect::Send { from: Sender::Observer(agent.observer), to: agent.pid.clone(), message: message.into() });
    }

    /// An agent has reregistered. Its next regular ping may come too late, and the reregistration
    /// itself does not show that the master's messages reach it.
    pub(super) fn ping_if_overdue(&mut self, agent: &AgentId) {
        let observer = self.agent(agent).and_then(|agent| self.observers.get(&agent.observer));
        if observer.is_some_and(|observer| observer.timeouts > 0) {
            self.start_pings(agent);
        }
    }

    /// Must follow a change of the agent's address or connection state.
    pub(super) fn update_pings(&mut self, agent: &AgentId) {
        let Some(agent) = self.agent(agent) else { return };
        self.emit(Effect::Observe { observer: agent.observer, pid: agent.pid.clone(), connected: agent.connected });
    }

    /// The time for an answer is over.
    pub(crate) fn ping_round(&mut self, id: ObserverId, answered: bool) {
        if answered {
            self.pong(id);
        }
        let limit = self.config.max_agent_ping_timeouts;
        let Some(observer) = self.observers.get_mut(&id) else { return };
        if std::mem::replace(&mut observer.pinged, true) {
            observer.timeouts += 1;
            let request = RemovalRequest::Unhealthy(observer.agent.clone());
            let enough = observer.timeouts >= limit;
            let (silent, timeouts) = (observer.agent.clone(), observer.timeouts);
            if enough && !self.removals.is_waiting(&request) {
                self.state.counters.slave_unreachable_scheduled += 1;
                self.removals.ask(request);
                let agent = observer.agent.clone();
                info!(self, [agent], "Scheduling transition of agent {agent} to UNREACHABLE because of health check timeout");
            }
            self.note_missed_ping(&silent, timeouts);
        }
        self.record_held_offers(id);
    }

    /// Says once of each offer that it has been out from one ping to the next: nobody else gets its resources meanwhile.
    fn record_held_offers(&mut self, id: ObserverId) {
        let Some(observer) = self.observers.get_mut(&id) else { return };
        let Some(agent) = self.state.agents.get(&observer.agent).cloned() else { return };
        let age = |offer: &OfferId| observer.offers.get(offer).map_or(0, |pings| pings.saturating_add(1));
        observer.offers = agent.offers.iter().map(|offer| (offer.clone(), age(offer))).collect();
        let held = observer.offers.iter().filter(|(_, pings)| **pings == 1);
        let held: Vec<_> = held.filter_map(|(offer, _)| self.state.offers.get(offer).cloned()).collect();
        let interval = self.config.agent_ping_timeout;
        for offer in held {
            info!(
                self,
                [agent.id, offer.framework_id, interval],
                "Agent {agent} is held by offer {} with {}, which framework {} has not answered within {}",
                offer.id,
                offer.resources,
                self.framework_name(&offer.framework_id),
                crate::validation::text::duration(interval)
            );
            self.hint_on_held_offer(&offer);
        }
    }

    /// PongSlaveMessage: the agent is well, and not removed if that was pending.
    pub(crate) fn pong(&mut self, id: ObserverId) {
        if self.observers.get(&id).is_some_and(|observer| self.is_unused_id(&observer.agent)) {
            return;
        }
        let Some(observer) = self.observers.get_mut(&id) else { return };
        observer.timeouts = 0;
        observer.pinged = false;
        observer.succession.has_ponged = true;
        let agent = observer.agent.clone();
        self.note_response(&agent);
        self.reactivate_used_id(&agent);
        if self.removals.withdraw(&RemovalRequest::Unhealthy(agent.clone())) {
            info!(self, [agent], "Canceling transition of agent {agent} to UNREACHABLE because a pong was received!");
            self.state.counters.slave_unreachable_canceled += 1;
        }
    }
}

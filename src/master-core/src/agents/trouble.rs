//! Writes the record of [`Trouble`](crate::state::Trouble). For a healthy agent, each step is a failed lookup.

use std::net::SocketAddr;
use std::sync::Arc;

use proto::mesos::SlaveInfo;

use crate::ids::{AgentId, Pid};
use crate::master::Master;
use crate::state::trouble::shortened;
use crate::state::{Attempts, Link, RefusedAgent, Silence};

impl Master {
    /// Changes the entry of a registered agent, which is made the newest. It is silent from now on, if it was not before.
    fn note_silence(&mut self, id: &AgentId, change: impl FnOnce(&mut bool, &mut Silence)) {
        let Some(agent) = self.state.agents.get(id) else {
            return;
        };
        let trouble = Arc::make_mut(&mut self.state.trouble);
        let earlier = trouble.links.remove(&agent.pid.address);
        // The current round may already have its pong, so it is not counted.
        let rounds = self.config.max_agent_ping_timeouts.saturating_add(1);
        let deadline = self.now.instant + self.config.agent_ping_timeout * rounds;
        let mut link = earlier.unwrap_or_else(|| Link {
            agent: id.clone(),
            hostname: shortened(agent.info.hostname()),
            silence: None,
            returns: Vec::new(),
            lost: false,
        });
        let silence = link.silence.get_or_insert(Silence::until(deadline));
        change(&mut link.lost, silence);
        trouble.links.set(agent.pid.address, link);
    }

    /// `timeouts` counts the pings in a row that the agent's present observer has sent in vain.
    pub(super) fn note_missed_ping(&mut self, id: &AgentId, timeouts: u32) {
        let connected = self.agent(id).is_some_and(|agent| agent.connected);
        let left = self.config.max_agent_ping_timeouts.saturating_sub(timeouts);
        let now = self.now.instant;
        let deadline = now + self.config.agent_ping_timeout * left;
        self.note_silence(id, |_, silence| {
            let registers = silence
                .registrations
                .is_some_and(|all| all.continue_at(now));
            silence.missed_pings += u32::from(connected || registers);
            silence.ping_deadline = deadline;
            silence.in_first_round = false;
        });
    }

    /// The agent is disconnected, or is about to be removed as unreachable.
    pub(super) fn note_lost_contact(&mut self, id: &AgentId) {
        self.note_silence(id, |lost, _| *lost = true);
    }

    /// The agent has sent a pong, or the update with which it responds to being registered.
    pub(super) fn note_response(&mut self, id: &AgentId) {
        if self.state.trouble.links.is_empty() {
            return;
        }
        let Some(agent) = self.agent(id) else {
            return;
        };
        let (address, connected) = (agent.pid.address, agent.connected);
        let patience = self.config.agent_ping_timeout * self.config.max_agent_ping_timeouts;
        let deadline = self.now.instant + patience;
        let link = self.state.trouble.links.get(&address);
        if link.is_some_and(|link| link.silence.is_some())
            && let Some(link) = self.link_mut(&address)
        {
            // A pong from before a disconnection only restarts the count of missed pings.
            let continuing = link.silence.filter(|old| old.in_first_round && !connected);
            link.silence = continuing.map(|old| Silence {
                ping_deadline: deadline,
                in_first_round: false,
                ..old
            });
        }
    }

    fn link_mut(&mut self, address: &SocketAddr) -> Option<&mut Link> {
        Arc::make_mut(&mut self.state.trouble)
            .links
            .get_mut(address)
    }

    /// The master tells the agent that it is registered.
    pub(super) fn note_registration(&mut self, id: &AgentId, address: &SocketAddr) {
        if !self.state.trouble.mentions(address) {
            return;
        }
        Arc::make_mut(&mut self.state.trouble).forget_refusal(address);
        let (now, agent) = (self.now.instant, self.agent(id).cloned());
        let (Some(agent), Some(link)) = (agent, self.link_mut(address)) else {
            return;
        };
        (link.agent, link.hostname) = (id.clone(), shortened(agent.info.hostname()));
        if std::mem::take(&mut link.lost) {
            link.record_return(now);
        }
        if let Some(silence) = &mut link.silence {
            silence.registrations = Some(Attempts::add(silence.registrations, now));
        }
    }

    /// `info` is absent if the peer did not get as far as registering.
    pub(crate) fn note_refusal(&mut self, from: &Pid, info: Option<&SlaveInfo>, reason: &str) {
        let id = info.and_then(|info| info.id.as_ref());
        let id = id.map(|id| id.value.as_str());
        let hostname = info.map(|info| info.hostname.as_str());
        self.note_named_refusal(from, id, hostname, reason);
    }

    /// `id` and `hostname` are what the agent claims.
    pub(super) fn note_named_refusal(
        &mut self,
        from: &Pid,
        id: Option<&str>,
        hostname: Option<&str>,
        reason: &str,
    ) {
        let authenticated = matches!(self.caller, Some((Some(_), _)));
        let member = authenticated
            || self.agent_pids.contains_key(from)
            || self.state.trouble.links.contains(&from.address);
        let refusal = RefusedAgent {
            agent: id.map(|id| AgentId::from(&*shortened(id))),
            hostname: hostname.map(shortened),
            reason: shortened(reason),
            attempts: Attempts::add(None, self.now.instant),
        };
        Arc::make_mut(&mut self.state.trouble).refuse(from.address, member, refusal);
    }
}

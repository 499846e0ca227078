//! Agents that get no more work (upstream: src/master/http.cpp `_drainAgent`, `_deactivateAgent`, `_reactivateAgent`;
//! src/master/master.cpp `checkAndTransitionDrainingAgent`).
//!
//! ```text
//! active ──DEACTIVATE_AGENT──▶ deactivated ──REACTIVATE_AGENT──▶ active
//!   └──DRAIN_AGENT──▶ draining ──no task, no operation──▶ drained ──REACTIVATE_AGENT──▶ active
//!                        └───────────────mark_gone───────▶ gone
//! ```

use std::sync::Arc;

use proto::mesos::{DrainConfig, DrainInfo, DrainState, internal as m};
use record::info;

use super::permit::Permit;
use super::{Change, Checked, Refusal, bad};
use crate::agents::{Continuation, Decision};
use crate::ids::{AgentId, MachineId};
use crate::master::Master;
use crate::records::{ALLOCATOR, HTTP};
use crate::registry::RegistryOperation;
use crate::state::AgentCapability;

impl Master {
    fn is_admitted_or_unreachable(&self, id: &AgentId) -> Result<(), Refusal> {
        let state = &self.state;
        let known = state.agents.contains_key(id)
            || state.recovered_agents.contains_key(id)
            || state.unreachable_agents.contains_key(id);
        if known { Ok(()) } else { Err(bad("Unknown agent")) }
    }

    pub(super) fn drain(&mut self, id: AgentId, config: DrainConfig, permit: Permit) -> Checked {
        if let Some(agent) = self.agent(&id) {
            let machine = MachineId::of_agent(agent.info.hostname(), &agent.pid);
            if self.state.machines.contains_key(&machine) {
                let (host, ip) = (agent.info.hostname(), agent.pid.address.ip());
                let text = format!("Agent {id} is part of a maintenance schedule under Machine {host} ({ip})");
                return Err(bad(text));
            }
            if !agent.capabilities.has(AgentCapability::AgentDraining) {
                return Err(bad(format!("Agent {id} is not capable of draining")));
            }
        }
        permit.check()?;
        self.is_admitted_or_unreachable(&id)?;
        if self.pending.marking_gone.contains(&id) {
            return Err((409, "Agent is currently being marked gone".to_owned()));
        }
        Ok(Some((RegistryOperation::DrainAgent { id: id.clone(), config }, Change::Draining { id, config })))
    }

    pub(super) fn draining(&mut self, id: &AgentId, config: DrainConfig) -> Result<(), Refusal> {
        // The registry ignores the drain of an agent that it has removed since the call.
        self.is_admitted_or_unreachable(id)?;

        info!(self, in HTTP, [id], "Transitioning agent {id} to the DRAINING state");
        self.note_agent_event(id, "draining");
        if let Some(agent) = self.agent(id).cloned() {
            self.record_holders(&agent);
        }
        let info = DrainInfo { state: DrainState::Draining as i32, config };
        self.decide(id, Decision { drain_info: Some(info), deactivated: true });
        let now = self.now.wall;
        if let Some(agent) = self.agent_mut(id) {
            agent.estimated_drain_start = Some(now);
            let pid = agent.pid.clone();
            self.deactivate_agent(id);
            self.send(&pid, m::DrainSlaveMessage { config });
            self.check_drained(id);
        }
        Ok(())
    }

    pub(super) fn deactivate(&mut self, id: AgentId) -> Checked {
        self.is_admitted_or_unreachable(&id)?;
        Ok(Some((RegistryOperation::DeactivateAgent(id.clone()), Change::Deactivated(id))))
    }

    pub(super) fn deactivated(&mut self, id: &AgentId) -> Result<(), Refusal> {
        self.note_agent_event(id, "deactivated");
        let drain_info = self.decisions.get(id).and_then(|decision| decision.drain_info);
        self.decide(id, Decision { drain_info, deactivated: true });
        if self.agent(id).is_some() {
            self.deactivate_agent(id);
        }
        Ok(())
    }

    pub(super) fn reactivate(&mut self, id: AgentId) -> Checked {
        match self.decisions.get(&id) {
            Some(decision) if decision.deactivated => {
                if decision.drain_info.is_some_and(|info| info.state() == DrainState::Draining) || self.is_storing_drain(&id) {
                    return Err(bad("Agent is still in the DRAINING state"));
                }
            }
            Some(_) | None => return Err(bad("Agent is not deactivated")),
        }
        Ok(Some((RegistryOperation::ReactivateAgent(id.clone()), Change::Reactivated(id))))
    }

    /// The agent is never told of a reactivation, so one that followed this drain would offer an agent that refuses launches.
    fn is_storing_drain(&self, agent: &AgentId) -> bool {
        self.tickets.values().any(|waiting| {
            matches!(waiting, Continuation::Changed { change, .. } if matches!(&**change, Change::Draining { id, .. } if id == agent))
        })
    }

    pub(super) fn reactivated(&mut self, id: &AgentId) -> Result<(), Refusal> {
        self.note_agent_event(id, "reactivated");
        self.decide(id, Decision::default());
        let Some(agent) = self.agent_mut(id) else {
            return Err((409, "Agent removed while processing the call".to_owned()));
        };
        agent.estimated_drain_start = None;
        if agent.connected {
            agent.active = true;
            self.allocator.activate_agent(id);
            info!(self, in HTTP, [id], "Reactivating agent {}", self.agent_name(id));
            info!(self, in ALLOCATOR, [id], "Agent {id} reactivated");
        }
        Ok(())
    }

    /// Remembers what operators decided, wherever the agent is in the books.
    pub(crate) fn decide(&mut self, id: &AgentId, decision: Decision) {
        let Decision { drain_info, deactivated } = decision;
        if let Some(agent) = self.agent_mut(id) {
            (agent.drain_info, agent.deactivated) = (drain_info, deactivated);
        }
        if let Some(agent) = self.state.unreachable_agents.get_mut(id) {
            let agent = Arc::make_mut(agent);
            (agent.drain_info, agent.deactivated) = (drain_info, deactivated);
        }
        if deactivated || drain_info.is_some() {
            self.decisions.insert(id.clone(), decision);
        } else {
            self.decisions.remove(id);
        }
    }

    /// A draining agent on which nothing is left to do is drained, or gone if that was asked for.
    pub(crate) fn check_drained(&mut self, id: &AgentId) {
        let Some(agent) = self.agent(id) else { return };
        let Some(info) = agent.drain_info.filter(|info| info.state() == DrainState::Draining) else { return };
        let pending = &self.pending;
        let busy = !agent.tasks.is_empty() || !agent.operations.is_empty() || self.launches.strays(id).next().is_some();
        if busy || pending.marking_gone.contains(id) || pending.marking_drained.contains(id) {
            return;
        }
        if info.config.mark_gone() {
            info!(self, [id], "Marking agent {id} in the DRAINED state as gone");
            if let Ok(Some((operation, change))) = self.mark_gone(id.clone()) {
                self.apply(operation, Continuation::Changed { request: None, change: Box::new(change) });
            }
        } else {
            info!(self, [id], "Transitioning agent {id} to the DRAINED state");
            self.pending.marking_drained.insert(id.clone());
            self.apply(RegistryOperation::MarkAgentDrained(id.clone()), Continuation::Drained(id.clone()));
        }
    }

    /// The registry lists the agent as drained.
    pub(crate) fn drained(&mut self, id: &AgentId) {
        self.pending.marking_drained.remove(id);
        let Some(mut decision) = self.decisions.get(id).cloned() else { return };
        if let Some(info) = &mut decision.drain_info {
            info.state = DrainState::Drained as i32;
            info!(self, [id], "Agent {id} successfully marked as DRAINED");
            self.note_agent_event(id, "drained");
            self.decide(id, decision);
        }
    }
}

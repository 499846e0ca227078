//! An agent is lost to sight (upstream: src/master/master.cpp `markUnreachable`, `_markUnreachable`,
//! `__removeSlave`, `agentReregisterTimeout`, `recoveredSlavesTimeout`).

use std::sync::Arc;

use proto::mesos::{OperationState, SlaveInfo, TaskState, TimeInfo, task_status};
use record::{Field, info, warning};

use super::{Continuation, RemovalRequest};
use crate::ids::AgentId;
use crate::master::Master;
use crate::registry::RegistryOperation;
use crate::state::{LastContact, UnreachableAgent};
use crate::tasks::MasterUpdate;
use crate::validation::text;

impl Master {
    /// A timer: a disconnected agent did not come back in time.
    pub(crate) fn agent_reregister_timeout(&mut self, id: &AgentId) {
        let Some(agent) = self.agent(id) else { return };
        if agent.connected || agent.reregistration_deadline.is_none_or(|at| at > self.now.instant) {
            return;
        }
        self.state.counters.slave_unreachable_scheduled += 1;
        info!(
            self,
            [id],
            "Scheduling removal of agent {}; did not reregister within {} after disconnecting",
            self.agent_name(id),
            text::duration(self.config.agent_reregister_timeout)
        );
        self.removals.ask(RemovalRequest::Disconnected(id.clone()));
    }

    /// A timer: the agents of the registry had their time to come back.
    pub(crate) fn recovered_agents_timeout(&mut self) {
        let missing = self.state.recovered_agents.len();
        let share = missing as f64 / self.recovered_count as f64;
        let limit = self.config.recovery_agent_removal_limit;
        if share > limit {
            let timeout = text::duration(self.config.agent_reregister_timeout);
            self.abort(format!(
                "Post-recovery agent removal limit exceeded! After {timeout} there were {missing} ({}%) agents \
                 recovered from the registry that did not reregister. The configured removal limit is {}%. \
                 Please investigate or increase this limit to proceed further",
                text::double(share * 100.0),
                text::double(limit * 100.0)
            ));
            return;
        }
        for id in self.state.recovered_agents.keys().cloned().collect::<Vec<_>>() {
            if !self.pending.reregistering.contains_key(&id) {
                self.state.counters.slave_unreachable_scheduled += 1;
                self.removals.ask(RemovalRequest::Recovered(id));
            }
        }
    }

    /// The rate limiter lets an agent go, if there is still cause.
    pub(crate) fn removal_permitted(&mut self, request: RemovalRequest) {
        let timeout = text::duration(self.config.agent_reregister_timeout);
        let (info, during_failover, message) = match &request {
            RemovalRequest::Unhealthy(id) => {
                (self.registered_info(id, true), false, "health check timed out".to_owned())
            }
            RemovalRequest::Disconnected(id) => (
                self.registered_info(id, false),
                false,
                format!("agent did not reregister within {timeout} after disconnecting"),
            ),
            RemovalRequest::Recovered(id) => (
                self.state.recovered_agents.get(id).map(|info| info.to_proto()),
                true,
                format!("did not reregister within {timeout} after master failover"),
            ),
        };
        // Upstream counts agents that are registered before it looks closer.
        let registered = info.is_some() && !during_failover;
        let marked = info.is_some_and(|info| self.mark_unreachable(info, during_failover, message));
        if marked || registered {
            self.state.counters.slave_unreachable_completed += 1;
        } else {
            self.state.counters.slave_unreachable_canceled += 1;
        }
    }

    /// The info of a registered agent; with `connected` false only of one that is not connected.
    fn registered_info(&self, id: &AgentId, connected: bool) -> Option<SlaveInfo> {
        let agent = self.agent(id).filter(|agent| connected || !agent.connected)?;
        Some(agent.info.to_proto())
    }

    fn mark_unreachable(&mut self, info: SlaveInfo, during_failover: bool, message: String) -> bool {
        let Some(id) = info.id.as_ref().map(AgentId::from) else { return false };
        let pending = &self.pending;
        let busy = pending.reregistering.contains_key(&id)
            || pending.marking_unreachable.contains(&id)
            || pending.removing.contains(&id)
            || pending.marking_gone.contains(&id)
            || self.state.gone_agents.contains_key(&id);
        if busy {
            warning!(self, [id], "Skipping transition of agent {id} to unreachable: another is in progress");
            return false;
        }
        info!(self, [id, (Field::Reason, &message)], "Marking agent {id} ({}) unreachable: {message}", info.hostname);
        self.pending.marking_unreachable.insert(id);
        let since = self.now.wall.to_time_info();
        let info = Box::new(info);
        let operation = RegistryOperation::MarkSlaveUnreachable { info: info.clone(), since };
        self.apply(operation, Continuation::MarkedUnreachable { info, since, during_failover, message });
        true
    }

    /// The registry lists the agent as unreachable.
    pub(super) fn marked_unreachable(
        &mut self,
        info: &SlaveInfo,
        since: TimeInfo,
        during_failover: bool,
        message: &str,
    ) {
        let Some(id) = info.id.as_ref().map(AgentId::from) else { return };
        self.pending.marking_unreachable.remove(&id);
        self.note_agent_event(&id, "unreachable");
        self.note_lost_contact(&id);
        info!(self, [id, (Field::Reason, message)], "Marked agent {id} ({}) unreachable: {message}", info.hostname);
        self.state.counters.slave_removals += 1;
        self.state.counters.slave_removals_reason_unhealthy += 1;
        let decision = self.decisions.get(&id).cloned().unwrap_or_default();
        let last_contact = self.agent(&id).map(|agent| LastContact {
            address: agent.pid.address,
            was_idle: agent.tasks.values().all(|tasks| tasks.is_empty())
                && agent.total_resources.persistent_volumes().is_empty(),
        });
        let entry = UnreachableAgent {
            since,
            drain_info: decision.drain_info,
            deactivated: decision.deactivated,
            last_contact,
        };
        self.state.unreachable_agents.insert(id.clone(), Arc::new(entry));
        if during_failover {
            self.state.recovered_agents.remove(&id);
            self.state.counters.recovery_slave_removals += 1;
        } else {
            if let Some(agent) = self.agent(&id).cloned() {
                self.give_up_operations(&agent, OperationState::OperationUnreachable, "Agent was marked unreachable");
            }
            self.lose_agent(&id, |_, partition_aware| {
                let state = if partition_aware { TaskState::TaskUnreachable } else { TaskState::TaskLost };
                let mut update = MasterUpdate::new(state, task_status::Reason::SlaveRemoved, message);
                update.unreachable_time = Some(since);
                (update, true)
            });
        }
        self.tell_lost_agent(&id, &info.hostname, || info.clone());
    }
}

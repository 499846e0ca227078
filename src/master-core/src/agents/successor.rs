//! A new agent registers at the address of a connected one.
//!
//! Usually the link breaks first. But after a power cut, a stalled connection to Apache Mesos
//! can be replaced by one to the new process, which must not inherit the ID and the tasks of the old one.
//! Each process has its own resource version.

use std::time::Duration;

use proto::mesos::Uuid;
use record::info;

use crate::ids::{AgentId, Pid};
use crate::launches::is_launching;
use crate::master::Master;
use crate::state::Agent;
use crate::time::Instant;

/// Delayed registrations of an earlier process arrive together, while a live one keeps trying.
const PERSISTENCE: Duration = Duration::from_secs(2);

/// What is known about another process at an agent's address.
#[derive(Clone, Debug, Default)]
pub(super) struct Succession {
    /// Until then, the process that is registering may be about to receive this agent's ID.
    pub(super) has_ponged: bool,
    /// Its resource version, and when it first registered.
    candidate: Option<Box<(Uuid, Instant)>>,
}

/// Whether another process would inherit more than the ID.
fn is_in_use(agent: &Agent) -> bool {
    !agent.tasks.is_empty()
        || !agent.executors.is_empty()
        || !agent.operations.is_empty()
        || !agent.checkpointed_resources().is_empty()
}

impl Master {
    /// Whether a message to this agent would reach another that is registering or registered.
    pub(crate) fn has_successor(&self, agent: &Agent) -> bool {
        let mut returning = self.pending.reregistering.iter();
        let is_registering = self.pending.registering.contains(&agent.pid)
            || returning.any(|(id, report)| *id != agent.id && report.pid == agent.pid);

        // Of two connected agents at one address, the one that was added later runs.
        let same_address = self.agent_pids.get(&agent.pid).into_iter().flatten();
        let is_registered = same_address
            .filter_map(|other| self.agent(other))
            .any(|other| other.connected && (!agent.connected || other.observer > agent.observer));

        is_registering || is_registered
    }

    /// Whether a retried registration earned an agent this ID, and it then re-registered under its own. Such an agent
    /// answers the pings for both. An ID under which a task has been reported is never taken for unused.
    pub(super) fn is_unused_id(&self, id: &AgentId) -> bool {
        let Some(agent) = self
            .agent(id)
            .filter(|agent| agent.connected && agent.reregistered_time.is_none())
        else {
            return false;
        };
        // Observers are numbered in the order in which their agents were added.
        let same_address = self.agent_pids.get(&agent.pid).into_iter().flatten();
        let superseded = same_address
            .filter_map(|other| self.agent(other))
            .filter(|other| other.connected && other.reregistered_time.is_some())
            .any(|other| other.observer > agent.observer);
        superseded
            && agent.tasks.iter().all(|(framework, ids)| {
                self.framework(framework).is_some_and(|framework| {
                    ids.iter()
                        .filter_map(|id| framework.tasks.get(id))
                        .all(|task| is_launching(task))
                })
            })
    }

    /// Stops the offers of unused IDs until they become unreachable. The agent would ignore their
    /// launches, and report their operations under its own ID.
    pub(super) fn deactivate_unused_ids(&mut self, pid: &Pid) {
        for id in self.agent_pids.get(pid).cloned().unwrap_or_default() {
            if self.is_unused_id(&id) {
                self.deactivate_agent(&id);
            }
        }
    }

    /// Undoes that for an ID that is in use after all, because the reregistration was a late
    /// message of a predecessor.
    pub(super) fn reactivate_used_id(&mut self, id: &AgentId) {
        let seemed_unused = self
            .agent(id)
            .is_some_and(|agent| agent.connected && !agent.active && !agent.deactivated);

        if seemed_unused && let Some(agent) = self.agent_mut(id) {
            agent.active = true;
            self.allocator.activate_agent(id);
            info!(self, [id], "Reactivating agent {id}, whose ID is in use");
        }
    }

    /// Whether a registration comes from this agent's own process, which has been given tasks.
    /// It keeps its ID even if the link has broken meanwhile. The next ping makes it reregister.
    pub(super) fn is_retry_with_tasks(&self, id: &AgentId, version: Option<&Uuid>) -> bool {
        let Some(agent) = self.agent(id).filter(|_| !self.is_leaving(id)) else {
            return false;
        };

        let is_same_process = version.is_some() && agent.resource_version.as_ref() == version;
        is_same_process && !agent.tasks.is_empty()
    }

    /// Whether a registration at this agent's address must be ignored for now. Disconnects the agent once its successor is certain.
    pub(super) fn doubts_successor(&mut self, id: &AgentId, version: Option<&Uuid>) -> bool {
        let other = self
            .agent(id)
            .filter(|agent| agent.connected && agent.resource_version.as_ref() != version);
        // An agent that has reregistered already had its ID.
        let is_taken =
            other.is_some_and(|agent| agent.reregistered_time.is_some() || is_in_use(agent));
        let observer = other
            .map(|agent| agent.observer)
            .and_then(|observer| self.observers.get_mut(&observer));
        let succession = observer
            .map(|observer| &mut observer.succession)
            .filter(|succession| succession.has_ponged || is_taken);
        let (Some(succession), Some(version)) = (succession, version) else {
            return false;
        };
        let now = self.now.instant;
        succession
            .candidate
            .take_if(|candidate| candidate.0 != *version);
        let since = succession
            .candidate
            .get_or_insert_with(|| Box::new((version.clone(), now)))
            .1;
        if now - since >= PERSISTENCE {
            self.agent_exited(id);
            return false;
        }
        info!(
            self,
            [id],
            "Ignoring a registration of another process at the address of agent {id} until it is repeated"
        );
        // If the connection is still the old one, this breaks it.
        self.start_pings(id);
        true
    }
}

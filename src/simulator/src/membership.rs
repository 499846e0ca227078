//! The invariant that the leader stays and no agent becomes unreachable, unless [`crate::causes`] justifies it.

use master_core::registry::RegistryOperation;

use crate::causes::{Cause, NEWS, Subject};
use crate::network::agent_number;
use crate::world::{SECOND, World};

/// ZooKeeper's session timeout, the registry's recovery, and `--agent_reregister_timeout`.
const PROMPT_FAILOVER: u64 = 26 * SECOND;

impl World {
    /// Called when a master steps down.
    pub fn check_demotion(&mut self, master: usize, reason: &str) {
        let on_masters = |cause: &Cause| cause.subject == Subject::Masters;
        let term = self.masters[master].term.as_ref();
        let lost_log =
            term.is_some_and(|term| term.contested) && reason.ends_with("version mismatch");
        if !lost_log && !self.has_cause(self.now, self.now, on_masters) {
            let detail = format!("m{master} steps down: {reason}");
            self.violate("the leader stays unless a master has a fault", detail);
        }
    }

    /// Called for every change that a master asks of the registry.
    pub fn check_membership(&mut self, master: usize, operation: &RegistryOperation) {
        let (RegistryOperation::AdmitSlave(info)
        | RegistryOperation::MarkSlaveUnreachable { info, .. }) = operation
        else {
            return;
        };
        let agent = agent_number(&info.hostname);
        let id = &info.id.as_ref().expect("an agent ID").value;
        if matches!(operation, RegistryOperation::AdmitSlave(_)) {
            self.agents[agent].admissions.insert(id.clone(), self.now);
            return;
        }
        if self.zookeeper.leader() == Some(master) && !self.may_be_unreachable(agent, id) {
            let invariant = "no agent becomes unreachable without a cause";
            self.violate(invariant, format!("a{agent} as {id}"));
        }
        self.add_cause(Subject::Unreachable(id.clone()), self.now + NEWS);
    }

    fn may_be_unreachable(&self, agent: usize, id: &str) -> bool {
        let (now, host) = (self.now, &self.agents[agent]);
        let since =
            |from, subject: Subject| self.has_cause(from, now, |cause| cause.subject == subject);
        if since(now, Subject::Agent(agent)) || since(now, Subject::Evacuation(agent)) {
            return true;
        }
        let own = host.core.as_ref().and_then(|core| core.snapshot().slave_id);
        if own.is_none_or(|own| own.as_str() != id) {
            let (at, stored) = (host.admissions[id], host.disk.has_stored_id(id));
            // The agent was told to give the ID up, or a fault kept it from receiving and storing the ID.
            return since(at, Subject::Evacuation(agent))
                || (!stored && (since(at, Subject::Masters) || since(at, Subject::Agent(agent))));
        }
        // A new leader refuses the agent of a machine that was taken down before it reregistered.
        let refused = since(
            now.saturating_sub(PROMPT_FAILOVER),
            Subject::Evacuation(agent),
        );
        let state = self.leader_state();
        state.is_ok_and(|state| state.recovered_agents.contains_key(id))
            && (refused || self.failover_was_slow())
    }

    /// While masters cannot recover the registry, an agent's backoff can outgrow the simulator's short
    /// `--agent_reregister_timeout`. One prompt failover is not enough for that.
    fn failover_was_slow(&self) -> bool {
        self.has_cause(self.now, self.now, |cause| {
            cause.subject == Subject::Masters
                && self.now - cause.from > PROMPT_FAILOVER + cause.delayed
        })
    }
}

//! ReregisterSlaveMessage up to the registrar (upstream: src/master/master.cpp `reregisterSlave`,
//! `_reregisterSlave`).

use std::collections::BTreeSet;

use allocator::AgentOptions;
use proto::mesos::{ExecutorInfo, SlaveInfo, Uuid, internal as m};
use record::{info, warning};
use ::validation::numbered::ReportId;

use super::add::NewAgent;
use super::reregistration::{Digest, Report, upgrade};
use super::{Continuation, Reregistration, Returning};
use crate::ids::{AgentId, ExecutorId, FrameworkId, Pid, Principal};
use crate::launches::Generation;
use crate::master::Master;
use crate::permissions::Registration;
use crate::registry::RegistryOperation;
use crate::state::AgentCapabilities;
use crate::{Resources, validation};

/// What distinguishes a new re-registration from a retry.
#[derive(Debug)]
pub(crate) struct Summary {
    pub(super) pid: Pid,
    /// It changes when the agent restarts.
    resource_version: Option<Uuid>,
    digest: Digest,
    report: Option<ReportId>,
}

impl Summary {
    fn of(back: &Returning) -> Self {
        Self {
            pid: back.agent.pid.clone(),
            resource_version: back.agent.resource_version.clone(),
            digest: back.digest,
            report: back.report,
        }
    }
}

pub(super) fn executor_ids(executors: &[ExecutorInfo]) -> BTreeSet<(FrameworkId, ExecutorId)> {
    executors.iter().filter_map(|info| Some((info.framework_id.as_ref()?.into(), (&info.executor_id).into()))).collect()
}

impl Master {
    pub(crate) fn reregister_agent(&mut self, from: Pid, mut told: Reregistration, principal: Option<&Principal>) {
        let arrived = *told.arrived.get_or_insert_with(|| self.launches.next_generation());
        if self.agent_lacks_permissions(principal) {
            return self.await_permissions(Registration::ReturningAgent(from, Box::new(told), principal.cloned()));
        }
        self.state.counters.messages_reregister_slave += 1;
        if self.take_repetition(&from, &told, principal) {
            return;
        }
        let told = match Report::read(told) {
            Ok(told) => told,
            Err(error) => return warning!(self, [from], "Dropping re-registration of agent at {from}: {error}"),
        };
        let message = &told.message;
        if self.config.authenticate_agents && principal.is_none() {
            warning!(
                self,
                [message.slave.id, self.refusal("REGISTER_AGENT", "not authenticated")],
                "Refusing re-registration of agent at {from} because it is not authenticated"
            );
            self.note_refusal(&from, Some(&message.slave), "it is not authenticated");
            return;
        }
        let Some(id) = message.slave.id.as_ref().map(AgentId::from) else {
            warning!(self, [from], "Dropping re-registration of agent at {from}: it has no id");
            return;
        };
        // The agent tries again. (Upstream lets it in while it is being removed, only to remove it then.)
        if self.is_redundant(&id, &told) || self.is_leaving(&id) {
            info!(
                self,
                [id, from],
                "Ignoring reregister agent message from agent {id} at {from} ({}) as re-registration is already in progress, or its removal",
                message.slave.hostname
            );
            return;
        }
        let hostname = message.slave.hostname.clone();
        if self.refuse_gone(&from, &id, &hostname) {
            return;
        }
        match self.validated(told, arrived, &id, &from) {
            Err(text) => {
                let reason = "its registration is invalid";
                self.note_named_refusal(&from, Some(id.as_str()), Some(&hostname), reason);
                warning!(
                    self,
                    [id, self.refusal("REGISTER_AGENT", &text)],
                    "Dropping re-registration of agent at {from} because it sent an invalid re-registration: {text}"
                );
            }
            Ok((info, back)) if self.may_register(&from, &info, &back.agent.version, principal) => {
                info!(self, [id, self.accepted("REGISTER_AGENT")], "Received reregister agent message from agent {id} at {from} ({})", info.hostname);
                self.consult_registry(info, back);
            }
            Ok(_) => {}
        }
    }

    /// Whether the message adds nothing to the re-registrations that wait for the registry.
    fn is_redundant(&self, id: &AgentId, told: &Report) -> bool {
        let version = &told.message.resource_version_uuid;
        let Some(first) = self.pending.reregistering.get(id).filter(|first| first.resource_version == *version) else { return false };
        match self.pending.next_reports.get(id) {
            // A late message of the earlier process must not replace the report of the restarted agent.
            Some((_, next)) => next.agent.resource_version != *version,
            None => (first.digest, first.report) == (told.digest, told.report),
        }
    }

    pub(super) fn is_leaving(&self, id: &AgentId) -> bool {
        let pending = &self.pending;
        [&pending.marking_unreachable, &pending.marking_gone, &pending.removing].into_iter().any(|agents| agents.contains(id))
    }

    /// An agent that does not number its reports takes the response to an earlier one for that to its latest, and does not try again.
    pub(super) fn take_next_report(&mut self, id: &AgentId) {
        if let Some((info, back)) = self.pending.next_reports.remove(id)
            && !self.is_leaving(id)
            && !self.refuse_gone(&back.agent.pid, id, &info.hostname)
        {
            self.consult_registry(info, back);
        }
    }

    fn validated(&mut self, told: Report, arrived: Generation, id: &AgentId, from: &Pid) -> Result<(SlaveInfo, Returning), String> {
        let [tasks, completed_tasks] = self.read_tasks(&told, id)?;
        let mut message = told.message;
        validation::agent::validate_reregister(&message, &tasks)?;
        upgrade(&mut message);
        let checkpointed = Resources::from_proto(&message.checkpointed_resources);
        let info = (&message.slave).into();
        let agent = NewAgent {
            id: id.clone(),
            pid: from.clone(),
            total: self.total_resources(&info, &checkpointed)?,
            checkpointed,
            info,
            options: AgentOptions::from_info(&message.slave, &message.agent_capabilities),
            version: message.version.unwrap_or_default(),
            capabilities: AgentCapabilities::new(&message.agent_capabilities),
            resource_version: message.resource_version_uuid,
        };
        Ok((message.slave, Returning { agent, arrived, digest: told.digest, report: told.report, tasks, completed_tasks, executors: message.executor_infos, frameworks: message.frameworks }))
    }

    /// An agent that was marked gone must end.
    pub(super) fn refuse_gone(&mut self, from: &Pid, id: &AgentId, hostname: &str) -> bool {
        let gone = self.state.gone_agents.contains_key(id);
        if gone {
            warning!(
                self,
                [id, from, self.refusal("REGISTER_AGENT", "marked gone")],
                "Refusing re-registration of agent at {from} because it is already marked gone"
            );
            let reason = format!("agent {id} was marked gone");
            self.note_named_refusal(from, Some(id.as_str()), Some(hostname), &reason);
            self.send(from, m::ShutdownMessage { message: Some("Agent has been marked gone".into()) });
        }
        gone
    }

    fn consult_registry(&mut self, info: SlaveInfo, back: Returning) {
        let (id, from) = (back.agent.id.clone(), &back.agent.pid);
        if self.pending.reregistering.contains_key(&id) {
            self.pending.next_reports.insert(id, (info, back));
            return;
        }
        if let Some(agent) = self.agent(&id).cloned() {
            let same_place = agent.pid.address.ip() == from.address.ip() && agent.info.hostname() == info.hostname;
            if !same_place {
                warning!(
                    self,
                    [id, self.refusal("REGISTER_AGENT", "different IP / hostname")],
                    "Agent {id} at {from} ({}) attempted to reregister with different IP / hostname; expected {} ({}) shutting it down",
                    info.hostname,
                    agent.pid.address.ip(),
                    agent.info.hostname()
                );
                self.note_refusal(from, Some(&info), "its ID is registered with another IP address or host name");
                let text = "Agent attempted to reregister with different IP / hostname";
                self.send(from, m::ShutdownMessage { message: Some(text.into()) });
                return;
            }
            self.pending.reregistering.insert(id, Summary::of(&back));
            self.end_feedback(&agent, &back.agent.capabilities);
            if agent.info == back.agent.info {
                self.returned(back);
            } else {
                self.apply(RegistryOperation::UpdateSlave(Box::new(info)), Continuation::Updated(Box::new(back)));
            }
            return;
        }
        let operation = match self.state.recovered_agents.get(&id) {
            Some(recovered) if *recovered == back.agent.info => return self.readmitted(back),
            Some(_) => RegistryOperation::UpdateSlave(Box::new(info)),
            None => RegistryOperation::MarkSlaveReachable(back.agent.info.clone()),
        };
        self.pending.reregistering.insert(id, Summary::of(&back));
        self.apply(operation, Continuation::Readmitted(Box::new(back)));
    }
}

//! RegisterSlaveMessage (upstream: src/master/master.cpp `registerSlave` and its continuations).

use allocator::AgentOptions;
use proto::mesos::{SlaveInfo, internal as m};
use record::{info, warning};

use super::add::NewAgent;
use super::{Continuation, RemovalReason};
use crate::{Resources, authorization};
use crate::ids::{MachineId, AgentId, Pid, Principal};
use crate::master::Master;
use crate::permissions::Registration;
use crate::registry::RegistryOperation;
use crate::state::{AgentCapabilities, AgentInfo};
use crate::validation;

impl Master {
    /// Refusals are silent, the agent tries again; only a machine that is down is told.
    pub(crate) fn register_agent(
        &mut self,
        from: Pid,
        mut message: m::RegisterSlaveMessage,
        principal: Option<&Principal>,
    ) {
        if self.agent_lacks_permissions(principal) {
            return self.await_permissions(Registration::NewAgent(from, Box::new(message), principal.cloned()));
        }
        self.state.counters.messages_register_slave += 1;
        if self.config.authenticate_agents && principal.is_none() {
            warning!(
                self,
                [self.refusal("REGISTER_AGENT", "not authenticated")],
                "Refusing registration of agent at {from} because it is not authenticated"
            );
            self.note_refusal(&from, Some(&message.slave), "it is not authenticated");
            return;
        }
        let checkpointed = Resources::from_proto(&message.checkpointed_resources);
        let valid = validation::agent::validate_register(&message);
        let total = match valid.and_then(|()| self.total_resources(&(&message.slave).into(), &checkpointed)) {
            Ok(total) => total,
            Err(text) => {
                self.note_refusal(&from, Some(&message.slave), "its registration is invalid");
                return warning!(
                    self,
                    [self.refusal("REGISTER_AGENT", &text)],
                    "Dropping registration of agent at {from} because it sent an invalid registration: {text}"
                );
            }
        };
        if self.pending.registering.contains(&from) {
            info!(
                self,
                [from],
                "Ignoring register agent message from {from} ({}) as registration is already in progress",
                message.slave.hostname
            );
            return;
        }
        info!(self, [from], "Received register agent message from {from} ({})", message.slave.hostname);
        resources::upgrade_resources(&mut message.slave.resources);
        if !self.may_register(&from, &message.slave, message.version(), principal) {
            return;
        }
        let present = self.agent_pids.get(&from).cloned().unwrap_or_default();
        if present.iter().any(|id| self.doubts_successor(id, message.resource_version_uuid.as_ref())) {
            return;
        }
        let connected = present.iter().find(|id| self.agent(id).is_some_and(|agent| agent.connected));
        let version = message.resource_version_uuid.as_ref();
        let retried = present.iter().find(|id| self.is_retry_with_tasks(id, version));
        if let Some(id) = connected.or(retried) {
            info!(self, [id], "Agent {} already registered, resending acknowledgement", self.agent_name(id));
            self.send_registered_agent(id);
            return;
        }
        for old in present {
            let cause = "a new agent registered at the same address";
            self.remove_agent(&old, cause, RemovalReason::Registered);
        }
        let id = self.new_agent_id();
        info!(self, [id, self.accepted("REGISTER_AGENT")], "Registering agent at {from} ({}) with id {id}", message.slave.hostname);
        message.slave.id = Some(id.to_proto());
        self.pending.registering.insert(from.clone());
        let agent = NewAgent {
            id,
            pid: from,
            info: (&message.slave).into(),
            options: AgentOptions::from_info(&message.slave, &message.agent_capabilities),
            version: message.version.unwrap_or_default(),
            capabilities: AgentCapabilities::new(&message.agent_capabilities),
            total,
            checkpointed,
            resource_version: message.resource_version_uuid,
        };
        self.apply(RegistryOperation::AdmitSlave(Box::new(message.slave)), Continuation::Admitted(Box::new(agent)));
    }

    /// Principal, machine, version and domain.
    pub(super) fn may_register(&mut self, from: &Pid, info: &SlaveInfo, version: &str, principal: Option<&Principal>) -> bool {
        let again = if info.id.is_some() { "re-" } else { "" };
        if !authorization::agent(&self.config.authorizer, principal, info) {
            let name = principal.and_then(|principal| principal.value.as_deref()).unwrap_or("ANY");
            warning!(
                self,
                [info.id, self.refusal("REGISTER_AGENT", "not authorized")],
                "Refusing {again}registration of agent at {from} ({}): Not authorized to register with its resources as principal '{name}'",
                info.hostname
            );
            self.note_refusal(from, Some(info), "the ACLs do not allow its principal to register, or to reserve its resources");
            return false;
        }
        if !self.state.machines.is_empty() && self.is_down(&MachineId::of_agent(&info.hostname, from)) {
            warning!(
                self,
                [info.id, self.refusal("REGISTER_AGENT", "its machine is down")],
                "Refusing {again}registration of agent at {from} because the machine '{} ({})' that it is running on is `DOWN`",
                info.hostname,
                from.address.ip()
            );
            self.note_refusal(from, Some(info), "its machine is down for maintenance");
            self.send(from, m::ShutdownMessage { message: Some("Machine is `DOWN`".into()) });
            return false;
        }
        let refusal = match validation::agent::validate_version(version) {
            Err(text) => Some(text),
            Ok(()) if info.domain.is_some() && self.config.info.domain.is_none() => {
                Some("it has a domain and the master has none".into())
            }
            Ok(()) if info.domain.is_none() && self.config.require_agent_domain => {
                Some("it has no domain and the master requires one".into())
            }
            Ok(()) => None,
        };
        if let Some(text) = &refusal {
            warning!(
                self,
                [info.id, self.refusal("REGISTER_AGENT", text)],
                "Ignoring {again}registration attempt of agent at {from}: {text}"
            );
            self.note_refusal(from, Some(info), text);
        }
        refusal.is_none()
    }

    /// The registry holds the new agent.
    pub(super) fn admitted(&mut self, agent: NewAgent) {
        self.pending.registering.remove(&agent.pid);
        // The registration was an old retry. The agent has re-registered under its own ID, and would exit if given another.
        let present = self.agent_pids.get(&agent.pid);
        let mut present = present.into_iter().flatten().filter_map(|id| self.agent(id));
        let mut returning = self.pending.reregistering.values();
        if present.any(|other| other.connected) || returning.any(|report| report.pid == agent.pid) {
            warning!(self, [agent.id], "Discarding agent ID {} because the agent at {} has re-registered under another", agent.id, agent.pid);
            self.apply(RegistryOperation::RemoveSlave(Box::new(agent.info.to_proto())), Continuation::Discarded(agent.id));
            return;
        }
        let (agent, options) = self.new_agent(agent);
        let id = agent.id.clone();
        self.state.counters.slave_registrations += 1;
        info!(self, [id, agent.pid], "Registered agent {agent} with {}", agent.total_resources);
        self.add_agent(agent, options);
        self.send_registered_agent(&id);
        self.remove_if_down(&id);
    }

    fn send_registered_agent(&mut self, id: &AgentId) {
        let Some(pid) = self.agent(id).map(|agent| agent.pid.clone()) else { return };
        self.note_registration(id, &pid.address);
        let message =
            m::SlaveRegisteredMessage { slave_id: id.to_proto(), connection: Some(self.agent_connection()) };
        self.send(&pid, message);
    }

    /// How long an agent shall wait for pings.
    pub(super) fn agent_connection(&self) -> m::MasterSlaveConnection {
        let total = self.config.agent_ping_timeout * self.config.max_agent_ping_timeouts;
        m::MasterSlaveConnection { total_ping_timeout_seconds: Some(total.as_secs_f64()) }
    }

    /// What the agent has, its reservations and volumes included.
    pub(super) fn total_resources(&mut self, info: &AgentInfo, checkpointed: &Resources) -> Result<Resources, String> {
        let number = proto::numbers::mesos::slave_info::RESOURCES;
        let stated = info.fields().take_all(number, |cursor| self.pool.read(cursor, number))?;
        resources::apply_checkpointed_resources(&stated.resources, checkpointed)
    }
}

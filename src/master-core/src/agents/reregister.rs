//! ReregisterSlaveMessage up to the registrar (upstream: src/master/master.cpp `reregisterSlave`,
//! `_reregisterSlave`).

use std::collections::BTreeSet;

use proto::mesos::internal as m;
use record::{info, warning};

use super::Continuation;
use super::register::total_resources;
use crate::ids::{AgentId, FrameworkId, Pid, Principal};
use crate::master::Master;
use crate::registry::RegistryOperation;
use crate::state::{AgentCapabilities, Task};
use crate::validation;

impl Master {
    pub(crate) fn reregister_agent(
        &mut self,
        from: Pid,
        mut message: m::ReregisterSlaveMessage,
        principal: Option<&Principal>,
    ) {
        self.state.counters.messages_reregister_slave += 1;
        if self.config.authenticate_agents && principal.is_none() {
            warning!(
                self,
                [message.slave.id, self.refusal("REGISTER_AGENT", "not authenticated")],
                "Refusing re-registration of agent at {from} because it is not authenticated"
            );
            return;
        }
        let Some(id) = message.slave.id.as_ref().map(AgentId::from) else {
            warning!(self, [from], "Dropping re-registration of agent at {from}: it has no id");
            return;
        };
        // The agent tries again. (Upstream lets it in while it is being removed, only to remove it then.)
        let pending = &self.pending;
        let leaving = [&pending.marking_unreachable, &pending.marking_gone, &pending.removing];
        if pending.reregistering.contains(&id) || leaving.into_iter().any(|agents| agents.contains(&id)) {
            info!(
                self,
                [id, from],
                "Ignoring reregister agent message from agent {id} at {from} ({}) as re-registration is already in progress, or its removal",
                message.slave.hostname
            );
            return;
        }
        if self.refuse_gone(&from, &id) {
            return;
        }
        let valid = validation::agent::validate_reregister(&message)
            .and_then(|()| total_resources(&message.slave, &message.checkpointed_resources).map(|_| ()));
        if let Err(text) = valid {
            warning!(
                self,
                [id, self.refusal("REGISTER_AGENT", &text)],
                "Dropping re-registration of agent at {from} because it sent an invalid re-registration: {text}"
            );
            return;
        }
        upgrade(&mut message);
        if self.may_register(&from, &message.slave, message.version(), principal) {
            info!(
                self,
                [id, self.accepted("REGISTER_AGENT")],
                "Received reregister agent message from agent {id} at {from} ({})",
                message.slave.hostname
            );
            self.consult_registry(from, message, id);
        }
    }

    /// An agent that was marked gone must end.
    pub(super) fn refuse_gone(&mut self, from: &Pid, id: &AgentId) -> bool {
        let gone = self.state.gone_agents.contains_key(id);
        if gone {
            warning!(
                self,
                [id, from, self.refusal("REGISTER_AGENT", "marked gone")],
                "Refusing re-registration of agent at {from} because it is already marked gone"
            );
            self.send(from, m::ShutdownMessage { message: Some("Agent has been marked gone".into()) });
        }
        gone
    }

    fn consult_registry(&mut self, from: Pid, mut message: m::ReregisterSlaveMessage, id: AgentId) {
        let info = |message: &m::ReregisterSlaveMessage| Box::new(message.slave.clone());
        if let Some(agent) = self.agent(&id).cloned() {
            let same_place = agent.pid.address.ip() == from.address.ip() && agent.info.hostname == message.slave.hostname;
            if !same_place {
                warning!(
                    self,
                    [id, self.refusal("REGISTER_AGENT", "different IP / hostname")],
                    "Agent {id} at {from} ({}) attempted to reregister with different IP / hostname; expected {} ({}) shutting it down",
                    message.slave.hostname,
                    agent.pid.address.ip(),
                    agent.info.hostname
                );
                let text = "Agent attempted to reregister with different IP / hostname";
                self.send(&from, m::ShutdownMessage { message: Some(text.into()) });
                return;
            }
            self.pending.reregistering.insert(id.clone());
            self.end_feedback(&agent, &AgentCapabilities::new(&message.agent_capabilities));
            if *agent.info == message.slave {
                self.returned(from, message, id);
            } else {
                let operation = RegistryOperation::UpdateSlave(info(&message));
                self.apply(operation, Continuation::Updated { from, message: Box::new(message), id });
            }
            return;
        }
        self.pending.reregistering.insert(id.clone());
        let tasks = self.take_tasks(&mut message, &id);
        let operation = match self.state.recovered_agents.get(&id) {
            Some(recovered) if recovered.info == message.slave => {
                self.readmitted(from, message, tasks, id);
                return;
            }
            Some(_) => RegistryOperation::UpdateSlave(info(&message)),
            None => RegistryOperation::MarkSlaveReachable(info(&message)),
        };
        self.apply(operation, Continuation::Readmitted { from, message: Box::new(message), tasks, id });
    }

    /// Takes the tasks out of a message that has to wait, as they will be kept: thousands of them may wait at a time.
    fn take_tasks(&mut self, message: &mut m::ReregisterSlaveMessage, id: &AgentId) -> Vec<Task> {
        let mut frameworks: BTreeSet<FrameworkId> = BTreeSet::new();
        let tasks = std::mem::take(&mut message.tasks).into_iter().map(|task| {
            let framework = frameworks.get(task.framework_id.value.as_str()).cloned().unwrap_or_else(|| {
                let named = FrameworkId::from(&task.framework_id);
                let framework = self.framework(&named).map_or(named, |framework| framework.id.clone());
                frameworks.insert(framework.clone());
                framework
            });
            let mut task = Task::from_proto(task, framework, id.clone());
            self.pool.share(&mut task.resources);
            task
        });
        tasks.collect::<Box<[_]>>().into()
    }
}

/// Brings all resources into the format with reservation refinement, and says for each to which role
/// it is allocated: agents from before MULTI_ROLE leave that to the framework's only role.
fn upgrade(message: &mut m::ReregisterSlaveMessage) {
    resources::upgrade_resources(&mut message.slave.resources);
    resources::upgrade_resources(&mut message.checkpointed_resources);
    let role_of = |id: &str, frameworks: &[proto::mesos::FrameworkInfo]| {
        let info = frameworks.iter().find(|info| info.id.as_ref().is_some_and(|own| own.value == id));
        info.and_then(|info| crate::state::roles_of(info).into_iter().next()).unwrap_or_else(|| "*".into())
    };
    let allocate = |resources: &mut Vec<proto::mesos::Resource>, framework: &str, frameworks: &[proto::mesos::FrameworkInfo]| {
        resources::upgrade_resources(resources);
        let lacks_role = |resource: &&mut proto::mesos::Resource| resource.allocation_info.as_ref().is_none_or(|info| info.role.is_none());
        for resource in resources.iter_mut().filter(lacks_role) {
            let role = Some(role_of(framework, frameworks));
            resource.allocation_info = Some(proto::mesos::resource::AllocationInfo { role });
        }
    };
    for task in &mut message.tasks {
        allocate(&mut task.resources, &task.framework_id.value, &message.frameworks);
    }
    for executor in &mut message.executor_infos {
        let framework = executor.framework_id.as_ref().map_or("", |id| &id.value);
        allocate(&mut executor.resources, framework, &message.frameworks);
    }
    for archive in &mut message.completed_frameworks {
        for task in &mut archive.tasks {
            resources::upgrade_resources(&mut task.resources);
        }
    }
}

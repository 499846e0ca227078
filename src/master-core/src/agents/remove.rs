//! An agent leaves for good (upstream: src/master/master.cpp `unregisterSlave`, `removeSlave`,
//! `_removeSlave`).

use proto::mesos::{SlaveInfo, TaskState, internal as m, task_status};
use record::{Field, info, warning};

use super::{Continuation, RemovalReason};
use crate::effect::{Effect, OperatorEvent};
use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, FrameworkId, Pid};
use crate::master::Master;
use crate::records::ALLOCATOR;
use crate::registry::RegistryOperation;
use crate::tasks::MasterUpdate;

impl Master {
    /// UnregisterSlaveMessage.
    pub(crate) fn unregister_agent(&mut self, from: &Pid, message: &m::UnregisterSlaveMessage) {
        self.state.counters.messages_unregister_slave += 1;
        let id = AgentId::from(&message.slave_id);
        match self.agent(&id) {
            Some(agent) if agent.pid == *from => {
                self.remove_agent(&id, "the agent unregistered", RemovalReason::Unregistered);
            }
            Some(_) | None => warning!(self, [id, from], "Ignoring unregistration of agent {id} from {from}"),
        }
    }

    pub(crate) fn remove_agent(&mut self, id: &AgentId, cause: &str, reason: RemovalReason) {
        let Some(agent) = self.agent(id).cloned() else { return };
        let pending = &self.pending;
        if pending.marking_unreachable.contains(id) || pending.removing.contains(id) || pending.marking_gone.contains(id) {
            warning!(self, [id], "Ignoring removal of agent {id}: it is being removed already");
            return;
        }
        info!(
            self,
            [id, (Field::Reason, cause), self.caller.as_ref().map(|_| self.accepted("REMOVE_AGENT"))],
            "Removing agent {agent}: {cause}"
        );
        self.pending.removing.insert(id.clone());
        let operation = RegistryOperation::RemoveSlave(Box::new(agent.info.to_proto()));
        self.apply(operation, Continuation::Removed { id: id.clone(), cause: cause.to_owned(), reason });
    }

    /// The registry does not have the agent any more: its tasks are lost.
    pub(super) fn removed(&mut self, id: &AgentId, cause: &str, reason: RemovalReason) {
        self.pending.removing.remove(id);
        let Some(agent) = self.agent(id).cloned() else { return };
        info!(self, [id, (Field::Reason, cause)], "Removed agent {agent}: {cause}");
        self.state.counters.slave_removals += 1;
        match reason {
            RemovalReason::Registered => self.state.counters.slave_removals_reason_registered += 1,
            RemovalReason::Unregistered => self.state.counters.slave_removals_reason_unregistered += 1,
            RemovalReason::Maintenance => {}
        }
        let message = format!("Agent {} removed: {cause}", agent.info.hostname());
        let update = MasterUpdate::new(TaskState::TaskLost, task_status::Reason::SlaveRemoved, message);
        self.lose_agent(id, |_, _| (update.clone(), false));
        self.decisions.remove(id);
        self.tell_lost_agent(id, agent.info.hostname(), || agent.info.to_proto());
        self.publish(OperatorEvent::AgentRemoved(id.clone()));
    }

    /// Takes an agent out of the books. `fate` says what becomes of a framework's tasks (told whether
    /// the framework is partition-aware), and whether they stay on record as unreachable.
    pub(crate) fn lose_agent(&mut self, id: &AgentId, fate: impl Fn(&FrameworkId, bool) -> (MasterUpdate, bool)) {
        let Some(agent) = self.agent(id).cloned() else { return };
        self.allocator.remove_agent(id);
        info!(self, in ALLOCATOR, [id], "Removed agent {id}");
        for (framework_id, tasks) in &agent.tasks {
            let Some(framework) = self.framework(framework_id).cloned() else { continue };
            let (update, unreachable) = fate(framework_id, framework.capabilities.partition_aware);
            for task in tasks.iter().filter_map(|task| framework.tasks.get(task)) {
                let update = self.update_for_task(task, &update);
                self.update_task(framework_id, &task.id, &update);
                self.launches.give_up_task(task);
                self.remove_task(framework_id, &task.id, unreachable);
                if framework.connected() {
                    self.forward_own(framework_id, update);
                }
            }
        }
        for (framework, executors) in &agent.executors {
            for executor in executors.keys() {
                self.launches.give_up_run(id, (framework.clone(), executor.clone()));
                self.remove_executor(id, framework, executor);
            }
        }
        let decisions = self.launches.give_up_agent(id);
        self.apply_decisions(id, decisions);
        if self.state.gone_agents.contains_key(id) {
            self.launches.forget_agent(id);
        } else if !self.state.unreachable_agents.contains_key(id) {
            self.launches.keep_only_orders(id);
        }
        self.release_all(&agent);
        self.rescind_offers_of_agent(id);
        self.rescind_inverse_offers_of_agent(id);
        self.state.agents.remove(id);
        for (oldest, ()) in self.state.removed_agents.set(id.clone(), ()) {
            if !self.state.agents.contains_key(&oldest) && !self.state.unreachable_agents.contains_key(&oldest) {
                self.launches.forget_agent(&oldest);
            }
        }
        self.observers.remove(&agent.observer);
        self.emit(crate::effect::Effect::StopObserving(agent.observer));
        self.remove_agent_pid(&agent.pid, id);
        // Frameworks may now reuse the IDs of launches that are stuck in a partition.
        self.unlink(&agent.pid, self.state.unreachable_agents.contains_key(id));
    }

    /// Every connected framework is told, whether it had anything there or not. The hooks are called after that.
    pub(crate) fn tell_lost_agent(&mut self, id: &AgentId, hostname: &str, info: impl FnOnce() -> SlaveInfo) {
        let connected = self.state.frameworks.values().filter(|framework| framework.connected());
        for framework in connected.map(|framework| framework.id.clone()).collect::<Vec<_>>() {
            info!(self, [id, framework], "Notifying framework {} of lost agent {id} ({hostname})", self.framework_name(&framework));
            self.notify(&framework, FrameworkMessage::LostAgent(m::LostSlaveMessage { slave_id: id.to_proto() }));
        }
        if self.config.hook_modules > 0 {
            self.emit(Effect::AgentLost(Box::new(info())));
        }
    }
}

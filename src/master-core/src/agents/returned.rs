//! An agent is back (upstream: src/master/master.cpp `__reregisterSlave` for one that had left the
//! books, `___reregisterSlave` for one that had not).

use std::collections::BTreeSet;
use std::sync::Arc;

use allocator::AgentOptions;
use proto::mesos::internal as m;
use proto::mesos::{FrameworkInfo, TaskState, task_status};
use record::{info, warning};

use super::add::NewAgent;
use super::register::total_resources;
use crate::Resources;
use crate::effect::Effect;
use crate::frameworks::update_message;
use crate::ids::{AgentId, ExecutorId, FrameworkId, Pid};
use crate::master::Master;
use crate::records::ALLOCATOR;
use crate::state::{Agent, AgentCapabilities, AgentCapability, Task, add_to};
use crate::tasks::{MasterUpdate, is_over};
use crate::timers::Timer;

impl Master {
    /// The registry has the agent: it enters the books with its tasks and executors.
    pub(super) fn readmitted(&mut self, from: Pid, message: m::ReregisterSlaveMessage, tasks: Vec<Task>, id: AgentId) {
        self.pending.reregistering.remove(&id);
        if self.refuse_gone(&from, &id) || self.agent(&id).is_some() {
            return;
        }
        let Ok(total) = total_resources(&message.slave, &message.checkpointed_resources) else { return };
        let was_recovered = self.state.recovered_agents.contains_key(&id);
        let tasks = self.tasks_to_adopt(tasks);
        if !was_recovered {
            self.announce_tasks(&id, &tasks);
        }
        self.forget_unreachable_tasks(&id);
        let known: BTreeSet<FrameworkId> = self.known_frameworks(&message.frameworks);
        let unknown = |info: &&FrameworkInfo| info.id.as_ref().is_some_and(|id| !known.contains(&FrameworkId::from(id)));
        for info in message.frameworks.iter().filter(unknown) {
            if !self.is_completed(info) {
                self.recover_framework(info);
            }
        }
        self.state.recovered_agents.remove(&id);
        self.state.removed_agents.remove(&id);
        self.state.unreachable_agents.remove(&id);
        let mut agent = self.new_agent(NewAgent {
            id: id.clone(),
            pid: from,
            info: message.slave,
            version: message.version.unwrap_or_default(),
            capabilities: message.agent_capabilities,
            total,
            checkpointed: Resources::from_proto(&message.checkpointed_resources),
            resource_version: message.resource_version_uuid,
        });
        agent.reregistered_time = Some(self.now.wall);
        self.state.counters.slave_reregistrations += 1;
        adopt(&mut agent, &tasks, &message.executor_infos);
        let executors = agent.executors.clone();
        info!(self, [id, agent.pid], "Re-registered agent {agent} with {}", agent.total_resources);
        self.add_agent(agent);
        self.record_holders(&id);
        for (framework, executors) in executors {
            for info in executors.values() {
                self.add_executor_to_framework(&id, &framework, info.clone());
            }
        }
        for task in tasks {
            let used = if is_over(task.state) { Resources::default() } else { task.resources.clone() };
            self.add_task_to_framework(task, used);
        }
        self.adopt_completed(message.completed_frameworks);
        self.send_drain(&id);
        self.send_reregistered(&id);
        self.send_frameworks(&id, &message.frameworks, &known);
        self.check_drained_on_return(&id);
    }

    fn send_reregistered(&mut self, id: &AgentId) {
        let Some(pid) = self.agent(id).map(|agent| agent.pid.clone()) else { return };
        let reregistered = m::SlaveReregisteredMessage {
            slave_id: id.to_proto(),
            reconciliations: Vec::new(),
            connection: Some(self.agent_connection()),
        };
        self.send(&pid, reregistered);
    }

    /// Tasks that can be taken over: of live frameworks, once each, and not known from another agent.
    fn tasks_to_adopt(&mut self, mut reported: Vec<Task>) -> Vec<Task> {
        let mut seen = BTreeSet::new();
        reported.retain(|task| {
            if self.state.completed_frameworks.contains(&task.framework_id) {
                return false;
            }
            let present = self.framework(&task.framework_id).is_some_and(|framework| framework.tasks.contains_key(&task.id));
            let adopted = !present
                && task.state != TaskState::TaskUnreachable
                && seen.insert((task.framework_id.clone(), task.id.clone()));
            if !adopted {
                self.warn(format!("Ignoring task {} that an agent brings back: it cannot be there", task.id));
            }
            adopted
        });
        reported
    }

    /// Tasks that were given up are back: their frameworks are told.
    fn announce_tasks(&mut self, id: &AgentId, tasks: &[Task]) {
        let unreachable = self.state.unreachable_agents.contains_key(id);
        let message =
            if unreachable { "Unreachable agent re-reregistered" } else { "Unknown agent reregistered" };
        for task in tasks {
            let Some(framework) = self.framework_mut(&task.framework_id) else { continue };
            framework.unreachable_tasks.remove(&task.id);
            framework.completed_tasks.retain(|completed| completed.id != task.id);
            if framework.connected() {
                let update = MasterUpdate::new(task.state, task_status::Reason::SlaveReregistered, message);
                let update = self.latest_update(task, &update);
                self.forward_own(&task.framework_id, update);
            }
        }
    }

    /// What became unreachable with the agent and did not come back with it is forgotten.
    pub(super) fn forget_unreachable_tasks(&mut self, id: &AgentId) {
        for (framework, tasks) in self.unreachable_tasks.remove(id).unwrap_or_default() {
            let Some(framework) = self.framework_mut(&framework) else { continue };
            for task in tasks {
                framework.unreachable_tasks.remove(&task);
            }
        }
    }

    fn adopt_completed(&mut self, archives: Vec<m::archive::Framework>) {
        for archive in archives {
            let Some(id) = archive.framework_info.id.as_ref().map(FrameworkId::from) else { continue };
            let Some(framework) = self.framework_mut(&id) else { continue };
            for task in archive.tasks {
                let agent = AgentId::from(&task.slave_id);
                let task = Task::from_proto(task, id.clone(), agent);
                framework.completed_tasks.push(Arc::new(task));
            }
        }
    }

    fn is_completed(&self, info: &FrameworkInfo) -> bool {
        info.id.as_ref().is_some_and(|id| self.state.completed_frameworks.contains(&FrameworkId::from(id)))
    }

    fn known_frameworks(&self, infos: &[FrameworkInfo]) -> BTreeSet<FrameworkId> {
        let ids = infos.iter().filter_map(|info| info.id.as_ref().map(FrameworkId::from));
        ids.filter(|id| self.state.frameworks.contains_key(id)).collect()
    }

    /// Tells an agent which of its frameworks are completed, and where the others are.
    fn send_frameworks(&mut self, id: &AgentId, infos: &[FrameworkInfo], known: &BTreeSet<FrameworkId>) {
        let Some(pid) = self.agent(id).map(|agent| agent.pid.clone()) else { return };
        for info in infos.iter().filter(|info| self.is_completed(info)).cloned().collect::<Vec<_>>() {
            let Some(framework_id) = info.id else { continue };
            info!(
                self,
                [id, framework_id],
                "Shutting down framework {} at reregistered agent {} because the framework has been shutdown at the master",
                framework_id.value,
                self.agent_name(id)
            );
            self.send(&pid, m::ShutdownFrameworkMessage { framework_id });
        }
        self.update_frameworks_of_agent(&pid, infos, known);
    }

    fn update_frameworks_of_agent(&mut self, pid: &Pid, infos: &[FrameworkInfo], known: &BTreeSet<FrameworkId>) {
        for framework in infos.iter().filter_map(|info| info.id.as_ref().map(FrameworkId::from)) {
            if let Some(framework) = self.framework(&framework).filter(|_| known.contains(&framework)).cloned() {
                self.send(pid, update_message(&framework));
            }
        }
    }

    fn send_drain(&mut self, id: &AgentId) {
        let Some(agent) = self.agent(id) else { return };
        if let Some(drain) = &agent.drain_info {
            let (pid, config) = (agent.pid.clone(), drain.config);
            self.send(&pid, m::DrainSlaveMessage { config });
        }
    }

    /// An agent that knows operations has yet to say which are under way: UpdateSlaveMessage follows.
    fn check_drained_on_return(&mut self, id: &AgentId) {
        if self.agent(id).is_some_and(|agent| !agent.capabilities.has(AgentCapability::ResourceProvider)) {
            self.check_drained(id);
        }
    }

    /// The registry has what the agent, which never left the books, is now.
    pub(super) fn returned(&mut self, from: Pid, message: m::ReregisterSlaveMessage, id: AgentId) {
        self.pending.reregistering.remove(&id);
        if self.refuse_gone(&from, &id) {
            return;
        }
        let Some(agent) = self.agent(&id).cloned() else {
            warning!(self, [id], "Dropping re-registration of agent {id}: it was removed meanwhile");
            return;
        };
        let provides = agent.capabilities.has(AgentCapability::ResourceProvider);
        let checkpointed =
            if provides { message.checkpointed_resources.clone() } else { agent.checkpointed_resources.to_proto() };
        let total = match total_resources(&message.slave, &checkpointed) {
            Ok(total) => total,
            Err(text) => {
                warning!(self, [id], "Refusing re-registration of agent {id}: {text}");
                self.send(&from, m::ShutdownMessage { message: Some(text) });
                return;
            }
        };
        self.rescind_offers_beyond(&agent, &total);
        self.move_agent(&id, &agent.pid, &from);
        let wall = self.now.wall;
        if let Some(agent) = self.agent_mut(&id) {
            agent.info = Arc::new(message.slave.clone());
            agent.version = message.version().into();
            agent.capabilities = AgentCapabilities::new(&message.agent_capabilities);
            agent.checkpointed_resources = Resources::from_proto(&checkpointed);
            agent.resource_version = message.resource_version_uuid.clone();
            agent.total_resources = total.clone();
            agent.resource_providers.clear();
            agent.reregistered_time = Some(wall);
        }
        let options = AgentOptions::from_info(&message.slave, &message.agent_capabilities);
        self.allocator.update_agent(&id, options, Some(total));
        self.reconcile_known_agent(&id, &message);
        self.reconnect_agent(&id);
        self.record_holders(&id);
        self.send_drain(&id);
        let known = self.known_frameworks(&message.frameworks);
        self.update_frameworks_of_agent(&from, &message.frameworks, &known);
        for info in message.frameworks.iter().filter(|info| info.id.is_some()) {
            if !self.is_completed(info) {
                self.recover_framework(info);
            }
        }
        self.send_checkpointed_resources(&id);
        self.check_drained_on_return(&id);
    }

    fn move_agent(&mut self, id: &AgentId, old: &Pid, new: &Pid) {
        self.remove_agent_pid(old, id);
        self.add_agent_pid(new, id);
        if let Some(agent) = self.agent_mut(id) {
            agent.pid = new.clone();
        }
        self.emit(Effect::Link { pid: new.clone(), reconnect: false });
    }

    fn reconnect_agent(&mut self, id: &AgentId) {
        let Some(agent) = self.agent_mut(id).filter(|agent| !agent.connected) else { return };
        agent.connected = true;
        let deadline = agent.reregistration_deadline.take();
        if !agent.deactivated {
            agent.active = true;
            self.allocator.activate_agent(id);
            info!(self, [id], "Reactivating re-registered agent {}", self.agent_name(id));
            info!(self, in ALLOCATOR, [id], "Agent {id} reactivated");
        }
        if let Some(deadline) = deadline {
            self.timers.clear(deadline, Timer::AgentReregister(id.clone()));
        }
    }

    /// Agents that know no operations are told what they have to write down; the others know.
    pub(crate) fn send_checkpointed_resources(&mut self, id: &AgentId) {
        let Some(agent) = self.agent(id).cloned() else { return };
        if agent.capabilities.has(AgentCapability::ResourceProvider) {
            return;
        }
        let mut resources = agent.checkpointed_resources.to_proto();
        if !agent.capabilities.has(AgentCapability::ReservationRefinement)
            && let Err(text) = resources::downgrade_resources(&mut resources)
        {
            warning!(self, [id], "Not sending checkpointed resources to agent {id}: {text}");
            return;
        }
        self.send(&agent.pid, m::CheckpointResourcesMessage { resources });
    }
}

/// Enters tasks and executors in the agent's own books.
fn adopt(agent: &mut Agent, tasks: &[Task], executors: &[proto::mesos::ExecutorInfo]) {
    for info in executors {
        let Some(framework) = info.framework_id.as_ref().map(FrameworkId::from) else { continue };
        let id = ExecutorId::from(&info.executor_id);
        let resources = Resources::from_proto(&info.resources);
        agent.executors.entry(framework.clone()).or_default().insert(id, Arc::new(info.clone()));
        add_to(&mut agent.used_resources, &framework, &resources);
    }
    for task in tasks {
        agent.tasks.entry(task.framework_id.clone()).or_default().insert(task.id.clone());
        if !is_over(task.state) {
            add_to(&mut agent.used_resources, &task.framework_id, &task.resources);
        }
    }
}

//! An agent is back (upstream: src/master/master.cpp `__reregisterSlave` for one that had left the
//! books, `___reregisterSlave` for one that had not).

use std::collections::BTreeSet;
use std::sync::Arc;

use litemap::LiteMap;
use proto::mesos::internal as m;
use proto::mesos::{ExecutorInfo, FrameworkInfo, TaskState, task_status};
use record::{info, warning};
use validation::numbered::{Numbered, ReportId};

use super::reregister::executor_ids;
use super::{AppliedReport, Returning, conversions, repetitions};
use crate::Resources;
use crate::effect::Effect;
use crate::frameworks::update_message;
use crate::ids::{AgentId, ExecutorId, FrameworkId, Pid};
use crate::launches::{Report, share_status};
use crate::master::Master;
use crate::records::ALLOCATOR;
use crate::state::{Agent, AgentCapability, Framework, Origin, Task, add_to, is_terminal};
use crate::tasks::{MasterUpdate, is_over};
use crate::timers::Timer;

impl Master {
    /// The registry has the agent: it enters the books with its tasks and executors.
    pub(super) fn readmitted(&mut self, back: Returning) {
        let Returning { agent, digest, report, mut tasks, mut completed_tasks, executors, frameworks, .. } = back;
        let id = agent.id.clone();
        self.pending.reregistering.remove(&id);
        if self.refuse_gone(&agent.pid, &id, agent.info.hostname()) || self.agent(&id).is_some() {
            return;
        }
        let known = self.known_frameworks(&frameworks);
        self.recover_frameworks(&frameworks);
        let (mut agent, options) = self.new_agent(agent);
        let recovered = self.state.recovered_agents.remove(&id).is_some();
        if recovered {
            tasks.iter_mut().for_each(|task| Arc::make_mut(task).origin = Origin::Recovered);
        }
        let mut superseding = Vec::new();
        let mut refused = Vec::new();
        let reported = tasks.len();
        tasks.retain(|task| self.adopt_task(task, &mut superseding, &mut refused));
        agent.applied_report = (tasks.len() == reported).then(|| AppliedReport::new(digest, &frameworks));
        self.announce_tasks(&id, if recovered { &superseding } else { &tasks });
        self.forget_unreachable_tasks(&id);
        self.state.removed_agents.remove(&id);
        self.state.unreachable_agents.remove(&id);
        agent.reregistered_time = Some(self.now.wall);
        agent.report = report;
        self.state.counters.slave_reregistrations += 1;
        self.adopt(&mut agent, &tasks, executors);
        info!(self, [id, agent.pid], "Re-registered agent {agent} with {}", agent.total_resources);
        let agent = self.add_agent(agent, options);
        self.deactivate_unused_ids(&agent.pid);
        self.record_holders(&agent);
        tasks.iter().for_each(|task| self.task_added(task.clone()));
        completed_tasks.iter_mut().for_each(|task| Arc::make_mut(task).origin = Origin::Archived);
        self.add_completed_tasks(&id, &completed_tasks);
        self.send_drain(&agent);
        self.note_registration(&id, &agent.pid.address);
        self.send_reregistered(&agent, Vec::new());
        self.launches.expect_confirmation(&agent, recovered);
        self.send_frameworks(&agent, &frameworks, &known);
        let decisions = self.launches.readmit(&agent, &tasks, &refused);
        self.apply_decisions(&id, decisions);
        self.remove_if_down(&id);
        self.check_drained_on_return(&agent);
    }

    /// Adds the ended tasks of an agent's report, except for those that this master has completed.
    fn add_completed_tasks(&mut self, agent: &AgentId, tasks: &[Arc<Task>]) {
        for (id, tasks) in by_framework(tasks) {
            let Some(framework) = self.framework_mut(id) else { continue };
            let known = framework.completed_tasks.iter().filter(|task| task.agent_id == *agent);
            let known: BTreeSet<_> = known.map(|task| task.id.clone()).collect();
            for task in tasks.iter().filter(|task| !known.contains(&task.id)) {
                framework.completed_tasks.push(task.clone());
            }
        }
    }

    fn recover_frameworks(&mut self, infos: &[FrameworkInfo]) {
        for info in infos {
            if !self.is_completed(info) {
                self.recover_framework(info);
            }
        }
    }

    /// The number tells the agent whether the master has its latest report, and that the master kills the tasks that it
    /// has given up.
    pub(super) fn send_reregistered(&mut self, agent: &Agent, reconciliations: Vec<m::ReconcileTasksMessage>) {
        let message = m::SlaveReregisteredMessage {
            slave_id: agent.id.to_proto(),
            reconciliations,
            connection: Some(self.agent_connection()),
        };
        self.send(&agent.pid, Numbered { message, report: agent.report });
    }

    /// Enters a task with its framework if it can be taken over: that lives, and has no other task with a better claim to the ID.
    /// If a task on another agent has its ID, it is also added to one of the two lists. A task
    /// whose end the framework has acknowledged is refused.
    fn adopt_task(&mut self, task: &Arc<Task>, superseding: &mut Vec<Arc<Task>>, refused: &mut Vec<Arc<Task>>) -> bool {
        if self.launches.returns_after_end(&self.state, task) {
            refused.push(task.clone());
            return false;
        }
        let Some(framework) = self.framework_mut(&task.framework_id) else { return false };
        if task.state != TaskState::TaskUnreachable {
            let Some(present) = framework.tasks.insert(task.id.clone(), task.clone()) else { return true };
            framework.tasks.insert(present.id.clone(), present.clone());
            if present.agent_id != task.agent_id {
                if !self.launches.supersedes(task, &present) {
                    refused.push(task.clone());
                    return false;
                }
                self.replace_task(&present, task);
                superseding.push(task.clone());
                return true;
            }
        }
        self.warn(format!("Ignoring task {} that an agent brings back: it cannot be there", task.id));
        false
    }

    fn replace_task(&mut self, present: &Task, returning: &Arc<Task>) {
        let decisions = self.launches.supersede(&self.state, present);
        self.unlist_task(present);
        if let Some(framework) = self.framework_mut(&returning.framework_id) {
            framework.tasks.insert(returning.id.clone(), returning.clone());
        }
        self.apply_decisions(&present.agent_id, decisions);
    }

    /// Enters tasks and executors in the agent's own books, and what they use in those of their frameworks.
    fn adopt(&mut self, agent: &mut Agent, tasks: &[Arc<Task>], executors: Vec<ExecutorInfo>) {
        let frameworks = by_framework(tasks).count();
        (agent.tasks, agent.used_resources) = (LiteMap::with_capacity(frameworks), LiteMap::with_capacity(frameworks));
        for mut info in executors {
            // The decoder leaves room for four, and each takes hundreds of bytes.
            info.resources = info.resources.to_vec();
            let info = Arc::new(info);
            let Some(framework) = info.framework_id.as_ref().map(FrameworkId::from) else { continue };
            let id = ExecutorId::from(&info.executor_id);
            agent.executors.entry(framework.clone()).or_default().insert(id.clone(), info.clone());
            let resources = Resources::from_proto(&info.resources);
            add_to(&mut agent.used_resources, &framework, &resources);
            self.add_executor_to_framework(&agent.id, &framework, id, info, &resources);
        }
        for (id, tasks) in by_framework(tasks) {
            agent.tasks.entry(id.clone()).or_default().extend(tasks.iter().map(|task| task.id.clone()));
            let used: Resources = tasks.iter().filter(|task| !is_over(task.state)).map(|task| &task.resources).sum();
            add_to(&mut agent.used_resources, id, &used);
            if let Some(framework) = self.framework_mut(id) {
                framework.total_used_resources += &used;
            }
            self.track_allocation(id, &used);
        }
    }

    /// Adopts one more task of an agent that has been readmitted.
    pub(super) fn adopt_recovered_task(&mut self, mut task: Arc<Task>) {
        Arc::make_mut(&mut task).origin = Origin::Recovered;
        let (agent, framework) = (task.agent_id.clone(), task.framework_id.clone());
        info!(self, [task.id, framework, agent], "Adding task {}, which agent {agent} reports only now", task.id);

        // Its resources may be in an offer.
        self.rescind_offers_of_agent(&agent);
        self.add_used_resources(&framework, &agent, &task.resources);
        self.allocator.note_used(&framework, &agent, &task.resources);

        if let Some(entry) = self.agent_mut(&agent) {
            entry.tasks.entry(framework.clone()).or_default().insert(task.id.clone());
        }
        if let Some(entry) = self.framework_mut(&framework) {
            entry.tasks.insert(task.id.clone(), task.clone());
        }
        self.task_added(task);
    }

    /// Tasks that were given up are back: their frameworks are told.
    fn announce_tasks(&mut self, id: &AgentId, tasks: &[Arc<Task>]) {
        let unreachable = self.state.unreachable_agents.contains_key(id);
        let message =
            if unreachable { "Unreachable agent re-reregistered" } else { "Unknown agent reregistered" };
        for (id, tasks) in by_framework(tasks) {
            let Some(framework) = self.framework_mut(id) else { continue };
            let announced: Vec<_> = tasks.iter().filter(|task| is_announced(framework, task)).collect();
            if !framework.unreachable_tasks.is_empty() || !framework.completed_tasks.is_empty() {
                let back: BTreeSet<_> = tasks.iter().map(|task| &task.id).collect();
                back.iter().for_each(|task| drop(framework.unreachable_tasks.remove(task)));
                framework.completed_tasks.retain(|completed| !back.contains(&completed.id));
            }
            if !framework.connected() {
                continue;
            }
            for task in announced {
                let update = MasterUpdate::new(task.state, task_status::Reason::SlaveReregistered, message);
                let update = self.latest_update(task, &update);
                self.forward_own(id, update);
            }
        }
    }

    /// What became unreachable with the agent and did not come back with it is forgotten.
    pub(super) fn forget_unreachable_tasks(&mut self, id: &AgentId) {
        for (framework, tasks) in self.unreachable_tasks.take_agent(id) {
            let Some(framework) = self.framework_mut(&framework) else { continue };
            for task in tasks {
                framework.unreachable_tasks.remove(&task);
            }
        }
    }

    fn is_completed(&self, info: &FrameworkInfo) -> bool {
        info.id.as_ref().is_some_and(|id| self.launches.is_removed(&self.state, &FrameworkId::from(id)))
    }

    fn known_frameworks(&self, infos: &[FrameworkInfo]) -> BTreeSet<FrameworkId> {
        let ids = infos.iter().filter_map(|info| info.id.as_ref().map(FrameworkId::from));
        ids.filter(|id| self.state.frameworks.contains_key(id)).collect()
    }

    /// Tells an agent which of its frameworks are completed, and where the others are.
    fn send_frameworks(&mut self, agent: &Agent, infos: &[FrameworkInfo], known: &BTreeSet<FrameworkId>) {
        let (id, pid) = (&agent.id, &agent.pid);
        for info in infos.iter().filter(|info| self.is_completed(info)).cloned().collect::<Vec<_>>() {
            let Some(framework_id) = info.id else { continue };
            info!(
                self,
                [id, framework_id],
                "Shutting down framework {} at reregistered agent {} because the framework has been shutdown at the master",
                framework_id.value,
                self.agent_name(id)
            );
            self.send(pid, m::ShutdownFrameworkMessage { framework_id });
        }
        self.update_frameworks_of_agent(pid, infos, known);
    }

    fn update_frameworks_of_agent(&mut self, pid: &Pid, infos: &[FrameworkInfo], known: &BTreeSet<FrameworkId>) {
        for framework in infos.iter().filter_map(|info| info.id.as_ref().map(FrameworkId::from)) {
            if let Some(framework) = self.framework(&framework).filter(|_| known.contains(&framework)).cloned() {
                self.send(pid, update_message(&framework));
            }
        }
    }

    pub(super) fn send_drain(&mut self, agent: &Agent) {
        if let Some(drain) = &agent.drain_info {
            self.send(&agent.pid, m::DrainSlaveMessage { config: drain.config });
        }
    }

    /// An agent that knows operations has yet to say which are under way: UpdateSlaveMessage follows.
    fn check_drained_on_return(&mut self, agent: &Agent) {
        if !agent.capabilities.has(AgentCapability::ResourceProvider) {
            self.check_drained(&agent.id);
        }
    }

    /// The registry has what the agent, which never left the books, is now.
    pub(super) fn returned(&mut self, back: Returning) {
        let told = back.agent;
        let (id, from) = (told.id.clone(), told.pid.clone());
        self.pending.reregistering.remove(&id);
        if self.refuse_gone(&from, &id, told.info.hostname()) {
            return;
        }
        let Some(agent) = self.agent(&id).cloned() else {
            warning!(self, [id], "Dropping re-registration of agent {id}: it was removed meanwhile");
            return;
        };
        let was_connected = agent.connected;
        let provides = agent.capabilities.has(AgentCapability::ResourceProvider);
        let same_version = conversions::has_same_version(&agent, &told);
        let uninterrupted = was_connected && same_version;
        let provides = provides && !(uninterrupted && conversions::awaits_conversion(&agent));
        let recorded = agent.checkpointed_resources();
        let checkpointed = if provides { told.checkpointed } else { recorded.clone() };
        let total = match self.total_resources(&told.info, &checkpointed) {
            Ok(total) => total,
            Err(text) => {
                warning!(self, [id], "Refusing re-registration of agent {id}: {text}");
                self.note_refusal(&from, Some(&told.info.to_proto()), "its resources do not fit its reservations and volumes");
                self.send(&from, m::ShutdownMessage { message: Some(text) });
                return;
            }
        };
        let allocated = || (agent.total_used_resources() + agent.offered_resources.clone()).unallocated();
        if agent.info != told.info || (checkpointed != recorded && !total.contains(&allocated())) {
            // It restarted unnoticed, or applied a forgotten operation. Each offer may fit its new resources while their sum does not.
            agent.offers.iter().for_each(|offer| self.rescind_offer(offer));
        }
        self.rescind_offers_beyond(&agent, &total);
        if checkpointed != recorded {
            self.drop_launches_beyond(&agent, &total);
        }
        self.move_agent(&id, &agent.pid, &from);
        let wall = self.now.wall;
        if let Some(agent) = self.agent_mut(&id) {
            agent.info = told.info;
            agent.version = told.version.into();
            agent.capabilities = told.capabilities;
            agent.resource_version = told.resource_version;
            agent.total_resources = total.clone();
            agent.resource_providers.clear();
            agent.reregistered_time = Some(wall);
            agent.report = back.report;
        }
        self.allocator.update_agent(&id, told.options, Some(total));
        let launches_may_arrive = same_version && agent.pid == from;
        let numbers = back.report.zip(agent.report);
        let may_be_newer = numbers.is_none_or(|(new, old)| may_follow(new, old));
        let report = Report {
            agent: &agent,
            tasks: &back.tasks,
            executors: &back.executors,
            arrived: back.arrived,
            was_connected,
            launches_may_arrive,
            may_be_newer,
        };
        self.reconcile_known_agent(&report);
        self.reconnect_agent(&id);
        self.ping_if_overdue(&id);
        self.note_registration(&id, &from.address);
        let Some(agent) = self.agent(&id).cloned() else { return };
        if !was_connected {
            self.launches.expect_confirmation(&agent, false);
        }
        self.record_holders(&agent);
        self.send_drain(&agent);
        let known = self.known_frameworks(&back.frameworks);
        self.update_frameworks_of_agent(&from, &back.frameworks, &known);
        self.recover_frameworks(&back.frameworks);
        let decisions = self.launches.reconcile_unlisted(&self.state, &report);
        self.apply_decisions(&id, decisions);
        self.send_checkpointed_resources(&id);
        self.check_drained_on_return(&agent);
        if repetitions::agrees(&agent, &back.tasks, &executor_ids(&back.executors))
            && let Some(agent) = self.agent_mut(&id)
        {
            agent.applied_report = Some(AppliedReport::new(back.digest, &back.frameworks));
        }
    }

    fn move_agent(&mut self, id: &AgentId, old: &Pid, new: &Pid) {
        self.remove_agent_pid(old, id);
        self.add_agent_pid(new, id);
        self.unlink(old, true);
        if let Some(agent) = self.agent_mut(id) {
            agent.pid = new.clone();
        }
        self.emit(Effect::Link { pid: new.clone(), reconnect: false });
        self.update_pings(id);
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
        self.update_pings(id);
    }

    /// Agents that know no operations are told what they have to write down; the others know.
    pub(crate) fn send_checkpointed_resources(&mut self, id: &AgentId) {
        let Some(agent) = self.agent(id).cloned() else { return };
        if agent.capabilities.has(AgentCapability::ResourceProvider) {
            return;
        }
        let mut resources = agent.checkpointed_resources().to_proto();
        if !agent.capabilities.has(AgentCapability::ReservationRefinement)
            && let Err(text) = resources::downgrade_resources(&mut resources)
        {
            warning!(self, [id], "Not sending checkpointed resources to agent {id}: {text}");
            return;
        }
        self.send(&agent.pid, m::CheckpointResourcesMessage { resources });
    }
}

/// Numbers give no order between processes, but links deliver a successor's messages last.
fn may_follow(new: ReportId, old: ReportId) -> bool {
    new.process != old.process || new.number > old.number
}

/// The runs of tasks that have one framework; agents list them so.
fn by_framework(tasks: &[Arc<Task>]) -> impl Iterator<Item = (&FrameworkId, &[Arc<Task>])> {
    tasks.chunk_by(|a, b| a.framework_id == b.framework_id).filter_map(|run| Some((&run.first()?.framework_id, run)))
}

/// Whether the master reports a returning task's state itself. The agent sends every end anyway.
///
/// An end must not overtake the earlier updates. It must also be of the last launch with that ID that
/// this leader has given up: only the agent's copy has the UUID that marks it as a retry.
fn is_announced(framework: &Framework, task: &Task) -> bool {
    let was_given_up = || {
        let completed = || framework.completed_tasks.iter().filter(|known| known.id == task.id).last();
        let last = framework.unreachable_tasks.get(&task.id).or_else(completed);
        last.is_some_and(|last| share_status(last, task))
    };
    !is_terminal(task.state) || task.status_update_state().is_some_and(is_terminal) && was_given_up()
}

//! RECONCILE: what the master knows of tasks (upstream: src/master/master.cpp `reconcile`).

use proto::mesos::scheduler::{call::reconcile, event};
use proto::mesos::{TaskState, task_status};
use record::{Level, debug, info, warning, words};

use crate::effect::Effect;
use crate::ids::{AgentId, FrameworkId, TaskId};
use crate::master::Master;
use crate::reconciliation::{Destination, Finding, Reconciliation, Update};
use crate::state::Framework;
use crate::tasks::MasterUpdate;

impl Master {
    /// No tasks: all that the framework has. Each answer is one update without uuid.
    pub(crate) fn reconcile(&mut self, id: &FrameworkId, tasks: &[reconcile::Task]) {
        self.state.counters.messages_reconcile_tasks += 1;
        let Some(framework) = self.framework(id).cloned() else { return };
        let updates = if tasks.is_empty() {
            info!(self, [id], "Performing implicit task state reconciliation for framework {framework}");
            Reconciliation::implicit(framework.tasks.clone(), self.now.wall)
        } else {
            info!(self, [id], "Performing explicit task state reconciliation for {} tasks of framework {framework}", tasks.len());
            Reconciliation::explicit(tasks.iter().filter_map(|asked| self.finding(&framework, asked)).collect(), self.now.wall)
        };
        if updates.remaining() > 0 {
            self.send_reconciliation(&framework, updates);
        }
    }

    fn finding(&self, framework: &Framework, asked: &reconcile::Task) -> Option<Finding> {
        let task_id = TaskId::from(&asked.task_id);
        if let Some(task) = framework.tasks.get(&task_id) {
            return Some(Finding::Known(task.clone()));
        }
        let agent = asked.slave_id.as_ref().map(AgentId::from);
        let verdict = self.verdict(agent.as_ref(), framework.capabilities.partition_aware)?;
        Some(Finding::Unknown { framework: framework.id.clone(), agent, task: task_id, verdict: Box::new(verdict) })
    }

    /// What can be said of a task that is not known. `None` while its agent may still bring it back.
    fn verdict(&self, agent: Option<&AgentId>, partition_aware: bool) -> Option<MasterUpdate> {
        let recovering = match agent {
            Some(agent) => self.state.recovered_agents.contains_key(agent),
            None => !self.state.recovered_agents.is_empty(),
        };
        if recovering || self.launches.awaits_report(&self.state, agent) {
            return None;
        }
        let unreachable = agent.and_then(|agent| self.state.unreachable_agents.get(agent));
        let (state, what) = if agent.is_some_and(|agent| self.state.agents.contains_key(agent)) {
            (TaskState::TaskGone, "Task is unknown to the agent")
        } else if unreachable.is_some() {
            (TaskState::TaskUnreachable, "Task is unreachable")
        } else if agent.is_some_and(|agent| self.state.gone_agents.contains_key(agent)) {
            (TaskState::TaskGoneByOperator, "Task is gone")
        } else {
            (TaskState::TaskUnknown, "Task is unknown")
        };
        let state = if partition_aware { state } else { TaskState::TaskLost };
        let reason = task_status::Reason::Reconciliation;
        let mut update = MasterUpdate::new(state, reason, format!("Reconciliation: {what}"));
        update.unreachable_time = unreachable.map(|agent| agent.since);
        Some(update)
    }

    fn send_reconciliation(&mut self, framework: &Framework, updates: Reconciliation) {
        *self.state.counters.framework(&framework.id).events.entry(event::Type::Update as i32).or_insert(0) += updates.remaining() as u64;
        if self.detail.least <= Level::Debug {
            for update in updates.clone().map(Update::into_status_update) {
                debug!(self, [update], "Sending reconciliation state {}", words::update(&update));
            }
        }
        if !framework.connected() {
            warning!(self, [framework.id], "Master attempting to send message to disconnected framework {framework}");
        }
        let stream = framework.http().map(|http| Destination::Stream(http.connection));
        if let Some(to) = stream.or_else(|| framework.pid().cloned().map(Destination::Driver)) {
            self.emit(Effect::Reconcile { to, updates: Box::new(updates) });
        }
    }
}

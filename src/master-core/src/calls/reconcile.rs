//! RECONCILE: what the master knows of tasks (upstream: src/master/master.cpp `reconcile`).

use std::sync::Arc;

use proto::mesos::internal as m;
use proto::mesos::scheduler::{call::reconcile, event};
use proto::mesos::{TaskState, task_status};
use record::{Level, debug, info, words};

use crate::effect::Effect;
use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, FrameworkId, TaskId};
use crate::master::Master;
use crate::state::{Framework, Task};
use crate::tasks::{LATEST_STATE, MasterUpdate, preload, reconciliation_event};

impl Master {
    /// No tasks: all that the framework has. Each answer is one update without uuid.
    pub(crate) fn reconcile(&mut self, id: &FrameworkId, tasks: &[reconcile::Task]) {
        self.state.counters.messages_reconcile_tasks += 1;
        let Some(framework) = self.framework(id).cloned() else { return };
        if tasks.is_empty() {
            info!(self, [id], "Performing implicit task state reconciliation for framework {framework}");
            return self.send_latest_states(&framework, &framework.tasks.values().collect::<Vec<_>>());
        }
        info!(self, [id], "Performing explicit task state reconciliation for {} tasks of framework {framework}", tasks.len());
        for asked in tasks {
            let task_id = TaskId::from(&asked.task_id);
            if let Some(task) = framework.tasks.get(&task_id) {
                self.send_latest_states(&framework, &[task]);
                continue;
            }
            let agent = asked.slave_id.as_ref().map(AgentId::from);
            if let Some(verdict) = self.verdict(agent.as_ref(), framework.capabilities.partition_aware) {
                let update = self.make_update(id, agent.as_ref(), &task_id, None, &verdict);
                self.send_reconciliation(id, update);
            }
        }
    }

    fn send_latest_states(&mut self, framework: &Framework, tasks: &[&Arc<Task>]) {
        // Drivers and the verbose log need the update as a message.
        let stream = framework.http().filter(|_| framework.connected() && self.detail.least > Level::Debug);
        let Some(connection) = stream.map(|http| http.connection).filter(|_| !tasks.is_empty()) else {
            return tasks.iter().for_each(|task| self.send_reconciliation(&framework.id, self.latest_state(task)));
        };
        *self.state.counters.framework(&framework.id).events.entry(event::Type::Update as i32).or_insert(0) += tasks.len() as u64;
        for group in tasks.chunks(16) {
            preload(group);
            for task in group {
                self.emit(Effect::StreamEvent { connection, event: reconciliation_event(task, self.now.wall) });
            }
        }
    }

    pub(crate) fn latest_state(&self, task: &Task) -> m::StatusUpdate {
        let state = task.status_update_state().unwrap_or(task.state);
        let reason = task_status::Reason::Reconciliation;
        self.latest_update(task, &MasterUpdate::new(state, reason, LATEST_STATE))
    }

    /// What can be said of a task that is not known. `None` while its agent may still bring it back.
    fn verdict(&self, agent: Option<&AgentId>, partition_aware: bool) -> Option<MasterUpdate> {
        let recovering = match agent {
            Some(agent) => self.state.recovered_agents.contains_key(agent),
            None => !self.state.recovered_agents.is_empty(),
        };
        if recovering {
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

    fn send_reconciliation(&mut self, id: &FrameworkId, update: m::StatusUpdate) {
        debug!(self, [update], "Sending reconciliation state {}", words::update(&update));
        let message = m::StatusUpdateMessage { update, pid: None };
        self.notify(id, FrameworkMessage::Update(Box::new(message)));
    }
}

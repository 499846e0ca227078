//! MARK_AGENT_GONE: an agent never comes back, and its tasks are over (upstream: src/master/http.cpp `_markAgentGone`;
//! src/master/master.cpp `markGone`).

use proto::mesos::{OperationState, TaskState, TimeInfo, internal as m, task_status};
use record::info;

use super::{Change, Checked, Refusal};
use crate::ids::AgentId;
use crate::master::Master;
use crate::records::HTTP;
use crate::registry::RegistryOperation;
use crate::tasks::MasterUpdate;

const MESSAGE: &str = "Agent has been marked gone";

fn last_update(partition_aware: bool) -> MasterUpdate {
    if partition_aware {
        MasterUpdate::new(TaskState::TaskGoneByOperator, task_status::Reason::SlaveRemovedByOperator, MESSAGE)
    } else {
        MasterUpdate::new(TaskState::TaskLost, task_status::Reason::SlaveRemoved, MESSAGE)
    }
}

impl Master {
    pub(super) fn mark_gone(&mut self, id: AgentId) -> Checked {
        let (state, pending) = (&self.state, &self.pending);
        if state.gone_agents.contains_key(&id) {
            return Ok(None);
        }
        let busy = if pending.marking_gone.contains(&id) {
            Some("already being transitioned to gone")
        } else if pending.removing.contains(&id) {
            Some("being transitioned to removed")
        } else if pending.marking_unreachable.contains(&id) {
            Some("being transitioned to unreachable")
        } else {
            None
        };
        if let Some(busy) = busy {
            return Err((503, format!("Agent '{id}' is {busy}")));
        }
        let known = state.agents.contains_key(&id)
            || state.recovered_agents.contains_key(&id)
            || state.unreachable_agents.contains_key(&id);
        if !known {
            return Err((404, format!("Agent '{id}' not found")));
        }
        info!(self, in HTTP, [id], "Marking agent '{id}' as gone");
        self.pending.marking_gone.insert(id.clone());
        let since = self.now.wall.to_time_info();
        Ok(Some((RegistryOperation::MarkSlaveGone { id: id.clone(), since }, Change::Gone { id, since })))
    }

    pub(super) fn gone(&mut self, id: &AgentId, since: TimeInfo) -> Result<(), Refusal> {
        self.pending.marking_gone.remove(id);
        self.note_agent_event(id, "gone");
        self.state.gone_agents.insert(id.clone(), since);
        self.decisions.remove(id);
        self.state.recovered_agents.remove(id);
        if self.state.unreachable_agents.remove(id).is_some() {
            self.end_unreachable_tasks(id);
            self.launches.forget_agent(id);
        }
        if let Some(agent) = self.agent(id).cloned() {
            if !self.has_successor(&agent) {
                self.send(&agent.pid, m::ShutdownMessage { message: Some(MESSAGE.to_owned()) });
            }
            self.give_up_operations(&agent, OperationState::OperationGoneByOperator, MESSAGE);
            // As upstream, tasks of frameworks that know no partitions stay among the unreachable ones.
            self.lose_agent(id, |_, partition_aware| (last_update(partition_aware), !partition_aware));
            self.state.removed_agents.remove(id);
            self.tell_lost_agent(id, agent.info.hostname(), || agent.info.to_proto());
        }
        Ok(())
    }

    fn end_unreachable_tasks(&mut self, id: &AgentId) {
        for (framework_id, tasks) in self.unreachable_tasks.take_agent(id) {
            let Some(framework) = self.framework(&framework_id).cloned() else { continue };
            let update = last_update(framework.capabilities.partition_aware);
            for task in tasks.iter().filter_map(|task| framework.unreachable_tasks.get(task)) {
                let update = self.update_for_task(task, &update);
                self.update_unreachable_task(&framework_id, &task.id, &update);
                if framework.connected() {
                    self.forward_own(&framework_id, update);
                }
                if let Some(entry) = self.framework_mut(&framework_id)
                    && let Some(task) = entry.unreachable_tasks.remove(&task.id)
                {
                    entry.completed_tasks.push(task);
                }
            }
        }
    }
}

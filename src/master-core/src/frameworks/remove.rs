//! The end of a framework (upstream: src/master/master.cpp `teardown`, `removeFramework`,
//! `unregisterFramework`; src/master/http.cpp `teardown`).

use std::sync::Arc;

use proto::mesos::{TaskState, internal as m, task_status};
use record::{info, warning};

use crate::effect::OperatorEvent;
use crate::ids::{FrameworkId, Pid};
use crate::master::Master;
use crate::records::ALLOCATOR;
use crate::state::{Connection, FrameworkState};
use crate::tasks::MasterUpdate;

/// Principals whose frameworks are gone are remembered up to this number of all.
const MAX_PRINCIPALS: usize = 10_000;

impl Master {
    /// TEARDOWN by a driver: counted, unlike that over HTTP.
    pub(crate) fn teardown(&mut self, id: &FrameworkId) {
        self.state.counters.messages_unregister_framework += 1;
        self.remove_on_request(id);
    }

    /// What drivers and HTTP share of that: only the former are counted.
    pub(crate) fn remove_on_request(&mut self, id: &FrameworkId) {
        info!(self, [id, self.accepted("TEARDOWN")], "Processing TEARDOWN call for framework {}", self.framework_name(id));
        self.remove_framework(id);
    }

    pub(crate) fn unregister_framework(&mut self, from: &Pid, message: &m::UnregisterFrameworkMessage) {
        let id = FrameworkId::from(&message.framework_id);
        match self.framework(&id) {
            Some(framework) if framework.pid() == Some(from) => self.teardown(&id),
            Some(_) => warning!(
                self,
                [id, self.refusal("TEARDOWN", "not from the framework")],
                "Ignoring unregister framework message for framework {} because it is not expected from {from}",
                self.framework_name(&id)
            ),
            None => {}
        }
    }

    pub(crate) fn remove_framework(&mut self, id: &FrameworkId) {
        info!(self, [id], "Removing framework {}", self.framework_name(id));
        self.deactivate_framework(id, false);
        let shutdown = m::ShutdownFrameworkMessage { framework_id: id.to_proto() };
        let agents: Vec<Pid> = self.state.agents.values().map(|agent| agent.pid.clone()).collect();
        for pid in agents {
            self.send(&pid, shutdown.clone());
        }
        self.end_tasks(id);
        for (agent, decisions) in self.launches.remove_framework(&self.state, id) {
            self.apply_decisions(&agent, decisions);
        }
        let Some(framework) = self.framework_mut(id) else { return };
        let (executors, roles) = (std::mem::take(&mut framework.executors), framework.roles.clone());
        for (agent, executors) in &executors {
            for executor in executors.keys() {
                self.remove_executor(agent, id, executor);
            }
        }
        self.forget_connection(id);
        let wall = self.now.wall;
        if let Some(framework) = self.framework_mut(id) {
            framework.state = FrameworkState::Disconnected;
            framework.unregistered_time = Some(wall);
            framework.failover_deadline = None;
        }
        for role in &roles {
            self.untrack_role(id, role);
        }
        self.allocator.remove_framework(id);
        info!(self, in ALLOCATOR, [id], "Removed framework {id}");
        self.adopt_operations(id);
        if let Some(framework) = self.state.frameworks.remove(id) {
            self.complete(framework);
        }
    }

    fn complete(&mut self, framework: Arc<crate::state::Framework>) {
        let id = framework.id.clone();
        self.unreachable_tasks.remove_framework(&id);
        if let Some(principal) = &framework.info.principal {
            // As upstream: what was counted for frameworks of the HTTP API stays, as long as there are not too many.
            let counted = matches!(framework.connection, Connection::Pid(_)) || self.state.counters.principals.len() > MAX_PRINCIPALS;
            let others = self.state.frameworks.values();
            if counted && !others.into_iter().any(|other| other.info.principal.as_ref() == Some(principal)) {
                self.state.counters.principals.remove(principal.as_str());
            }
        }
        self.publish(OperatorEvent::FrameworkRemoved(framework.clone()));
        for (evicted, _) in self.state.completed_frameworks.set(id, framework) {
            self.state.counters.frameworks.remove(&evicted);
        }
    }

    /// All tasks are killed, as far as this master is concerned; nobody is told.
    fn end_tasks(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework(id) else { return };
        // Only the IDs: a task that is held here would have to be copied to be changed.
        let (live, unreachable) = (framework.tasks.keys().cloned().collect::<Vec<_>>(), framework.unreachable_tasks.clone());
        let update = MasterUpdate {
            state: TaskState::TaskKilled,
            reason: task_status::Reason::FrameworkRemoved,
            message: format!("Framework {id} removed"),
            unreachable_time: None,
        };
        for task_id in &live {
            let Some(task) = self.framework(id).and_then(|framework| framework.tasks.get(task_id)) else { continue };
            let (update, agent) = (self.update_for_task(task, &update), task.agent_id.clone());
            self.update_task(id, task_id, &update);
            self.remove_task(id, task_id, false);
            self.check_drained(&agent);
        }
        for (_, task) in unreachable.iter() {
            let update = self.update_for_task(task, &update);
            self.update_unreachable_task(id, &task.id, &update);
            if let Some(framework) = self.framework_mut(id)
                && let Some(task) = framework.unreachable_tasks.remove(&task.id)
            {
                framework.completed_tasks.push(task);
            }
        }
    }
}

//! The link to an agent broke (upstream: src/master/master.cpp `exited(UPID)`, `removeFramework(Slave*,
//! Framework*)`).

use proto::mesos::{TaskState, task_status};
use record::{info, warning};

use crate::ids::{AgentId, FrameworkId};
use crate::master::Master;
use crate::state::Agent;
use crate::tasks::MasterUpdate;
use crate::timers::Timer;

impl Master {
    /// The agent has `--agent_reregister_timeout` to come back. What frameworks without checkpointing
    /// have there would not survive that.
    pub(crate) fn agent_exited(&mut self, id: &AgentId) {
        let Some(agent) = self.agent(id).cloned() else { return };
        if !agent.connected {
            warning!(self, [id], "Ignoring duplicate disconnection of agent {id}");
            return;
        }
        info!(self, [id], "Agent {agent} disconnected");
        info!(self, [id], "Disconnecting agent {agent}");
        let deadline = self.now.instant + self.config.agent_reregister_timeout;
        if let Some(agent) = self.agent_mut(id) {
            agent.connected = false;
            agent.reregistration_deadline = Some(deadline);
        }
        self.note_lost_contact(id);
        self.update_pings(id);
        self.deactivate_agent(id);
        for framework in agent.framework_ids() {
            if self.framework(&framework).is_some_and(|framework| !framework.info.checkpoint()) {
                self.lose_framework_on_agent(&agent, &framework);
            }
        }
        self.timers.set(deadline, Timer::AgentReregister(id.clone()));
    }

    fn lose_framework_on_agent(&mut self, agent: &Agent, id: &FrameworkId) {
        let Some(framework) = self.framework(id).cloned() else { return };
        info!(
            self,
            [id, agent.id],
            "Removing framework {framework} from disconnected agent {agent} because the framework is not checkpointing"
        );
        let message = format!("Agent {} disconnected", agent.info.hostname());
        let update = MasterUpdate::new(TaskState::TaskLost, task_status::Reason::SlaveDisconnected, message);
        let tasks = agent.tasks.get(id).into_iter().flatten();
        for task in tasks.filter_map(|task| framework.tasks.get(task)) {
            let update = self.update_for_task(task, &update);
            self.update_task(id, &task.id, &update);
            self.launches.give_up_task(task);
            self.remove_task(id, &task.id, false);
            if framework.connected() {
                self.forward_own(id, update);
            }
        }
        for executor in agent.executors.get(id).into_iter().flat_map(|executors| executors.keys()) {
            self.launches.give_up_run(&agent.id, (id.clone(), executor.clone()));
            self.remove_executor(&agent.id, id, executor);
        }
    }
}

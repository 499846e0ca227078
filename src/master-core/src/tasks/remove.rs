//! A task leaves the live ones (upstream: src/master/master.cpp `removeTask`).

use record::{info, warning};

use crate::ids::{FrameworkId, TaskId};
use crate::master::Master;
use crate::state::Task;
use crate::tasks::update::is_over;

impl Master {
    /// Moves a task to the unreachable or the completed ones. Its agent must still be registered.
    pub(crate) fn remove_task(&mut self, framework: &FrameworkId, id: &TaskId, unreachable: bool) {
        let Some(task) = self.framework(framework).and_then(|framework| framework.tasks.get(id)).cloned() else {
            return;
        };
        if is_over(task.state) {
            info!(
                self,
                [id, framework, task.agent_id],
                "Removing task {id} with resources {} of framework {framework} on agent {}",
                task.resources,
                self.agent_name(&task.agent_id)
            );
        } else {
            warning!(
                self,
                [id, framework, task.agent_id],
                "Removing task {id} with resources {} of framework {framework} on agent {} in non-terminal state {}",
                task.resources,
                self.agent_name(&task.agent_id),
                task.state.as_str_name()
            );
            self.free_task_resources(framework, &task.agent_id, &task.resources);
        }
        self.unlist_task(&task);
        if let Some(entry) = self.framework_mut(framework) {
            if unreachable {
                entry.unreachable_tasks.set(id.clone(), task.clone());
            } else {
                entry.completed_tasks.push(task.clone());
            }
        }
        if unreachable {
            self.unreachable_tasks.insert(&task.agent_id, framework, id.clone());
        }
    }

    /// Removes a task from the lists of its framework and its agent. Its resources stay as they are.
    pub(crate) fn unlist_task(&mut self, task: &Task) {
        let (framework, id) = (&task.framework_id, &task.id);
        if let Some(entry) = self.framework_mut(framework) {
            entry.tasks.remove(id);
            entry.unacknowledged.remove(id);
        }
        self.launches.task_unlisted(task);
        if let Some(agent) = self.agent_mut(&task.agent_id)
            && let Some(tasks) = agent.tasks.get_mut(framework)
        {
            tasks.remove(id);
            if tasks.is_empty() {
                agent.tasks.remove(framework);
            }
        }
    }
}

//! An executor has reported a task's end, but a process in its container still uses the task's
//! exclusive volume. The volume stays held, and the container ends if that harms no task.

use proto::mesos::Resource;
use record::warning;
use resources::Resources;

use super::Agent;
use super::force::is_built_in;
use super::held_launches::hold_of;
use crate::ids::ContainerId;
use crate::state::{Executor, ExecutorState};

impl Agent {
    pub(super) fn volume_busy(&mut self, container: &ContainerId, volume: Resource, busy: bool) {
        let executor = self.executor_of_container(container);
        if executor.is_some_and(|executor| executor.state != ExecutorState::Terminated) {
            let volume = Resources::from_proto(&[volume]);
            self.holders.set_busy(container, &volume, busy);
            self.holdings_changed(container);
        }
    }

    pub(super) fn destroy_if_idle_on_busy_volume(&mut self, container: &ContainerId) {
        if self.holders.has_busy_volume(container)
            && let Some(executor) = self.executor_of_container(container)
            && self.stays_idle(&executor)
        {
            warning!(
                self,
                [executor],
                "Destroying the container of executor {executor} because it has no task, and \
                 still uses the persistent volume of an ended task"
            );
            self.destroy_executor(container, None);
        }
    }

    fn stays_idle(&self, executor: &Executor) -> bool {
        let Some(framework) = self.frameworks.get(&executor.framework) else {
            return false;
        };

        // A launch that waits for this very container gives it no task.
        let expects_task = framework.pending_for(&executor.id).any(|launch| {
            hold_of(launch).is_none_or(|hold| hold.holder.as_ref() != Some(&executor.container))
        });

        // Built-in executors exit after their last task.
        executor.state == ExecutorState::Running
            && !is_built_in(executor)
            && !executor.has_live_tasks()
            && !expects_task
    }
}

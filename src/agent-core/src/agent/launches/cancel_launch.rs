//! The one way to end an executor run without its cooperation, and the one rule for a launch that
//! has lost its last task.
//!
//! A command or Docker task's container is destroyed at once. A custom or default executor is
//! destroyed if it is queued, is pulling an image, or holds an exclusive volume or a mapped port,
//! unless the agent has another launch for it. Any other executor, and one from before the agent's
//! last restart, stays until it registers or times out. A stopped download counts in
//! `containerizer/fetcher/task_fetches_failed`.

use std::sync::Arc;

use record::info;
use resources::Resources;

use crate::agent::Agent;
use crate::effect::Effect;
use crate::event::Termination;
use crate::holdings::{exclusive_volumes, mapped_ports};
use crate::ids::ContainerId;
use crate::state::{Download, Executor, ExecutorState, LaunchState};

impl Agent {
    pub(in crate::agent) fn cancel_launch_if_unwanted(&mut self, container: &ContainerId) {
        if let Some(executor) = self.executor_of_container(container)
            && self.is_unwanted(&executor)
        {
            info!(
                self,
                [executor],
                "Destroying the container of executor {executor} because its tasks were killed"
            );
            self.destroy_executor(container, None);
        }
    }

    fn is_unwanted(&self, executor: &Executor) -> bool {
        // A recovered executor may run tasks whose checkpoints are lost.
        let is_new = executor.state == ExecutorState::Registering && !executor.recovered;
        if !is_new || executor.has_live_tasks() {
            return false;
        }

        if executor.generated_for_command_task {
            return true;
        }

        let framework = self.frameworks.get(&executor.framework);
        if framework.is_some_and(|owner| owner.pending_for(&executor.id).next().is_some()) {
            return false;
        }

        // The master may have sent another task already, which would be dropped. An executor that
        // is in nobody's way therefore stays until it registers or times out.
        executor.launch.is_queued()
            || executor.launch.download() == Some(Download::Image)
            || self.holds_exclusive_volume(executor)
            || self.maps_ports(executor)
    }

    fn holds_exclusive_volume(&self, executor: &Executor) -> bool {
        let own = Resources::from_proto(&executor.info.resources);
        !exclusive_volumes(&own).is_empty()
            || !self.holders.ended_volumes(&executor.container).is_empty()
    }

    fn maps_ports(&self, executor: &Executor) -> bool {
        let default = self.config.default_container_info.as_ref();
        let info = executor.info.container.as_ref().or(default);
        let docker = info.and_then(|info| info.docker.as_ref());

        !mapped_ports(info).is_empty()
            || docker.is_some_and(|docker| !docker.port_mappings.is_empty())
    }

    /// Its tasks end with `cause`, unless it has an earlier one.
    pub(in crate::agent) fn destroy_executor(
        &mut self,
        container: &ContainerId,
        cause: Option<Termination>,
    ) {
        let Some(executor) = self.executor_of_container_mut(container) else {
            return;
        };
        if executor.state == ExecutorState::Terminated {
            return;
        }

        executor.state = ExecutorState::Terminating;
        if executor.pending_termination.is_none() {
            executor.pending_termination = cause.map(Arc::new);
        }

        if executor.launch.has_container() {
            let container = container.clone();
            self.effects.push(Effect::Destroy { container });
        } else {
            self.container_exited(container, Some(Termination::default()));
        }
    }

    /// The container has ended, or will never exist. Late answers to its launch are ignored.
    pub(in crate::agent) fn close_launch(&mut self, container: &ContainerId) {
        if let Some(executor) = self.executor_of_container_mut(container) {
            executor.launch = LaunchState::Over;
            executor.deliveries.clear();
        }

        // Only a running timer is discarded as obsolete.
        self.timers.resume_registration(self.now, container);
        self.end_turn(container);
    }
}

//! A new executor waits for its turn, so that no more are started at once than the machine can start.
//!
//! ```text
//! waiting --turn--> sandbox, checkpoints --> container --registered, ended, or LONGEST_TURN--> the next one's turn
//!    `--killed or shut down--> ended, without a process or a file
//! ```
//!
//! To everybody else a waiting executor is one that has not registered. It is not checkpointed: after a restart of the
//! agent its tasks are reconciled as dropped.

use proto::mesos;
use record::info;
use stout::Duration;

use super::launch_container::not_launched;
use super::launch_executor::task_writes;
use super::{Agent, Continuation};
use crate::effect::{Launch, Write};
use crate::ids::ContainerId;
use crate::state::{Executor, ExecutorState};

/// An executor that is slow to register, or never does, holds up the next one no longer than this.
pub(super) const LONGEST_TURN: Duration = Duration::from_secs(1);

/// Whether it needs files or an image first. Such launches have turns of their own.
fn downloads(launch: &Launch) -> bool {
    let has_image = |info: &mesos::ContainerInfo| {
        info.docker.is_some()
            || info
                .mesos
                .as_ref()
                .is_some_and(|mesos| mesos.image.is_some())
    };
    !launch.config.command_info.uris.is_empty()
        || launch.config.container_info.as_ref().is_some_and(has_image)
}

impl Agent {
    /// `expected`: whether the master counts on a new executor.
    pub(super) fn wait_for_turn(&mut self, launch: Box<Launch>, expected: Option<bool>) {
        let container = launch.container.clone();
        self.turns[usize::from(downloads(&launch))].wait(&launch.framework, container.clone());
        self.waiting_launches.insert(container.clone(), expected);
        self.prepared_launches.insert(container.clone(), launch);
        self.grant_turns();
        if self.waiting_launches.contains_key(&container) {
            let others = self.waiting_launches.len() - 1;
            info!(
                self,
                [container],
                "Container {container} waits for its turn with {others} others (see --max_concurrent_launches)"
            );
        }
    }

    /// Time in the containerizer's queues does not count against the registration timeout either.
    pub(super) fn container_queued(&mut self, container: &ContainerId, queued: bool) {
        if queued {
            info!(
                self,
                [container],
                "Container {container} is queued; its registration timeout is paused"
            );
            self.timers.pause_registration(self.now, container);
            self.destroy_if_queued_without_tasks(container);
        } else {
            self.timers.resume_registration(self.now, container);
        }
    }

    /// No timeout would end such a container, and its queue may be stuck. An image is not pulled for nothing either.
    pub(super) fn destroy_if_queued_without_tasks(&mut self, container: &ContainerId) {
        let idle = self.executor_of_container(container).filter(|executor| {
            let info = executor.info.container.as_ref();
            let image = info.and_then(|info| info.mesos.as_ref()?.image.as_ref());
            let may_be_pulling = image.is_some() && !executor.recovered;
            executor.state == ExecutorState::Registering
                && executor.queued_tasks.is_empty()
                && (may_be_pulling || self.timers.is_registration_paused(container))
        });
        if let Some(executor) = idle {
            self.destroy_without_tasks(&executor);
        }
    }

    /// Ends the launch of an executor that has not registered.
    pub(super) fn destroy_without_tasks(&mut self, executor: &Executor) {
        let container = &executor.container;
        info!(
            self,
            [executor],
            "Destroying the container of executor {executor} because its tasks were killed"
        );
        if let Some(executor) = self.executor_mut(&executor.framework, &executor.id) {
            executor.state = ExecutorState::Terminating;
        }
        self.timers.resume_registration(self.now, container);
        self.destroy_executor_container(container);
    }

    pub(super) fn end_turn(&mut self, container: &ContainerId) {
        self.turns.iter_mut().for_each(|turns| turns.end(container));
    }

    pub(super) fn grant_turns(&mut self) {
        for lane in 0..self.turns.len() {
            while let Some(container) = self.turns[lane].grant(self.config.max_concurrent_launches)
            {
                match (
                    self.waiting_launches.remove(&container),
                    self.executor_of_container(&container),
                ) {
                    (Some(expected), Some(executor)) => self.begin_launch(&executor, expected),
                    _ => self.end_turn(&container),
                }
            }
        }
    }

    /// Ends an executor that still waits; says whether it did.
    pub(super) fn withdraw_launch(&mut self, executor: &Executor) -> bool {
        let waiting = self.waiting_launches.contains_key(&executor.container);
        if waiting {
            let termination = not_launched("Executor terminating".to_owned());
            self.executor_terminated(&executor.framework, &executor.id, Some(&termination));
        }
        waiting
    }

    fn begin_launch(&mut self, executor: &Executor, launch_executor: Option<bool>) {
        let (framework, run) = (&executor.framework, &executor.run);
        let checkpoint = self
            .frameworks
            .get(framework)
            .is_some_and(|framework| framework.checkpoint());
        let mut writes = vec![Write::Sandbox {
            run: run.clone(),
            user: executor.user.clone(),
        }];
        if checkpoint {
            writes.push(Write::Executor {
                run: run.clone(),
                info: Box::new((*executor.info).clone()),
                generated_for_command_task: executor.generated_for_command_task,
            });
            writes.extend(task_writes(
                run,
                executor.queued_tasks.iter().map(|task| &**task),
            ));
        }
        if let Some(executor) = self.executor_mut(framework, &executor.id) {
            executor.checkpoint = checkpoint;
        }
        let stored = Continuation::ExecutorStored {
            framework: framework.clone(),
            executor: executor.id.clone(),
            container: executor.container.clone(),
            launch_executor,
        };
        self.store(writes, stored);
        self.attach_sandbox(executor);
    }
}

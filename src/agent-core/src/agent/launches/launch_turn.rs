//! A new executor waits for its turn, so that no more are started at once than the machine can start.
//!
//! ```text
//! waiting --turn--> sandbox, checkpoints --> container --registered, ended, or LONGEST_TURN--> the next one's turn
//!    `--killed or shut down--> ended, without a process or a file
//! ```
//!
//! To everybody else a waiting executor is one that has not registered. It is not checkpointed: after a restart of the
//! agent its tasks are reconciled as dropped.

use std::sync::Arc;

use proto::mesos;
use record::info;
use stout::Duration;

use super::launch_executor::task_writes;
use crate::agent::{Agent, Continuation};
use crate::effect::{Launch, Write};
use crate::ids::ContainerId;
use crate::state::{Executor, LaunchRequest, LaunchState};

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
    pub(super) fn wait_for_turn(&mut self, launch: &Launch) {
        let container = &launch.container;
        self.turns[usize::from(downloads(launch))].wait(&launch.framework, container.clone());
        self.grant_turns();

        let executor = self.executor_of_container(container);
        if executor.is_some_and(|executor| executor.launch.is_queued()) {
            info!(
                self,
                [container],
                "Container {container} waits for its turn (see --max_concurrent_launches)"
            );
        }
    }

    pub(in crate::agent) fn end_turn(&mut self, container: &ContainerId) {
        self.turns.iter_mut().for_each(|turns| turns.end(container));
    }

    pub(in crate::agent) fn grant_turns(&mut self) {
        // These launches are about to be dropped, and their writes would only pile up.
        if self.stall.is_reached() {
            return;
        }

        for lane in 0..self.turns.len() {
            while let Some(container) = self.turns[lane].grant(self.config.max_concurrent_launches)
            {
                if let Some(executor) = self.executor_of_container(&container)
                    && let LaunchState::Queued(request) = &executor.launch
                {
                    self.begin_launch(&executor, Arc::clone(request));
                } else {
                    self.end_turn(&container);
                }
            }
        }
    }

    fn begin_launch(&mut self, executor: &Executor, request: Arc<LaunchRequest>) {
        let (framework, run) = (&executor.framework, &executor.run);
        let checkpoint = self
            .frameworks
            .get(framework)
            .is_some_and(|framework| framework.checkpoint());
        let mut writes = vec![Write::Sandbox {
            run: run.clone(),
            user: request.launch.user.clone(),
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
            executor.launch = LaunchState::Preparing(request);
        }
        let stored = Continuation::ExecutorStored(executor.container.clone());
        self.store(writes, stored);
        self.attach_sandbox(executor);
    }
}

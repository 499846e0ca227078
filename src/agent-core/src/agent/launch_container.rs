//! An executor's container is prepared, and started when its checkpoints are stored (upstream:
//! `Slave::launchExecutor`).

use proto::mesos;
use proto::mesos::TaskState;
use proto::mesos::task_status::Reason;
use record::{error, info, warning};
use resources::Resources;

use super::launch_turn::LONGEST_TURN;
use super::{AfterPublishing, Agent, Continuation};
use crate::effect::{Effect, Launch, Write};
use crate::event::Termination;
use crate::ids::{ContainerId, ExecutorId, FrameworkId};
use crate::limits::{Share, executor_limits};
use crate::paths;
use crate::state::{Executor, ExecutorState, Framework, PendingLaunch};
use crate::timers::Timer;

pub(super) fn not_launched(message: String) -> Termination {
    Termination {
        state: Some(TaskState::TaskFailed as i32),
        reason: Some(Reason::ContainerLaunchFailed as i32),
        message: Some(message),
        ..Termination::default()
    }
}

impl Agent {
    pub(super) fn prepare_launch(&self, framework: &Framework, executor: &Executor, pending: &PendingLaunch) -> Box<Launch> {
        let mut info = (*executor.info).clone();
        if info.r#type == Some(mesos::executor_info::Type::Default as i32) {
            info.command = Some(self.default_executor_command(executor.user.as_deref()));
        }
        let tasks: Resources = pending.tasks.iter().map(|task| Resources::from_proto(&task.resources)).sum();
        info.resources = (Resources::from_proto(&executor.info.resources) + tasks).to_proto();
        if info.container.is_none() {
            info.container.clone_from(&self.config.default_container_info);
        }
        let limits = executor_limits(
            &executor.info.resources,
            pending.tasks.iter().map(Share::from),
            self.config.cgroups_enable_cfs,
        );
        let config = mesos::slave::ContainerConfig {
            command_info: info.command.clone().unwrap_or_default(),
            container_info: info.container.clone(),
            resources: info.resources.clone(),
            limits,
            directory: executor.directory.clone(),
            user: executor.user.clone(),
            task_info: pending.generated.then(|| pending.tasks.first().cloned()).flatten(),
            executor_info: Some(info),
            ..mesos::slave::ContainerConfig::default()
        };
        Box::new(Launch {
            container: executor.container.clone(),
            framework: framework.id.clone(),
            executor: executor.id.clone(),
            environment: self.executor_environment(framework, executor),
            forked_pid_path: executor.checkpoint.then(|| paths::forked_pid(&self.meta_dir, &executor.run)),
            config: Box::new(config),
        })
    }

    /// All is durable: start the container when its resources are usable.
    pub(super) fn launch_executor(&mut self, framework: &FrameworkId, id: &ExecutorId, container: &ContainerId) {
        let Some(launch) = self.prepared_launches.get(container) else { return };
        let resources = Resources::from_proto(&launch.config.resources);
        let then = AfterPublishing::Launch { framework: framework.clone(), executor: id.clone(), container: container.clone() };
        self.timers.set(self.now + LONGEST_TURN, Timer::LaunchTurn(container.clone()));
        self.publish(container, &resources, then);
    }

    /// `published`: whether the resources are usable.
    pub(super) fn start_container(
        &mut self,
        framework: &FrameworkId,
        id: &ExecutorId,
        container: &ContainerId,
        published: Result<(), String>,
    ) {
        let Some(launch) = self.prepared_launches.remove(container) else { return };
        let Some(executor) = self.executor(framework, id).filter(|e| e.container == *container) else {
            warning!(self, [id], "Ignoring launching executor '{id}' because the executor does not exist");
            return;
        };
        match executor.state {
            ExecutorState::Registering | ExecutorState::Running => {}
            ExecutorState::Terminating | ExecutorState::Terminated => {
                let state = if executor.state == ExecutorState::Terminating { "terminating" } else { "terminated" };
                warning!(self, [executor], "Ignoring launching executor {executor} because the executor is {state}");
                self.executor_terminated(framework, id, Some(&not_launched(format!("Executor {state}"))));
                return;
            }
        }
        if let Err(error) = published {
            // Upstream makes the executor's token after this, and blames it for all that went wrong before.
            let error = format!("Secret generation failed: {error}");
            error!(self, [executor], "Failed to launch executor {executor} in container {container}: {error}");
            self.executor_terminated(framework, id, Some(&not_launched(error)));
            return;
        }
        info!(self, [container, id, framework], "Launching container {container} for executor '{id}' of framework {framework}");
        self.effects.push(Effect::Launch(launch));
        let timer = Timer::ExecutorRegistration {
            framework: framework.clone(),
            executor: id.clone(),
            container: container.clone(),
        };
        self.timers.count_down(self.now, self.config.executor_registration_timeout, timer);
    }

    /// The sandbox or the checkpoints could not be made, so the executor never was.
    pub(super) fn sandbox_failed(
        &mut self,
        id: &FrameworkId,
        executor: &ExecutorId,
        container: &ContainerId,
        launch_executor: Option<bool>,
        error: &str,
    ) {
        self.prepared_launches.remove(container);
        self.abandoned.container_exited(container);
        self.end_turn(container);
        let Some(framework) = self.framework(id) else { return };
        let Some(failed) = framework.executors.get(executor).filter(|e| e.container == *container) else { return };
        let tasks: Vec<mesos::TaskInfo> = failed.queued_tasks.iter().map(|task| (**task).clone()).collect();
        if let Some(framework) = self.framework_mut(id) {
            framework.executors.remove(executor);
        }
        self.homes.remove(failed);
        self.holder_exited(container);
        self.collect_later(paths::executor(&self.config.work_dir, &failed.run.slave, id, executor), Vec::new());
        if failed.checkpoint {
            // What was checkpointed after the sandbox must not come back after a restart.
            let write = Write::Sentinel { run: failed.run.clone() };
            self.store(vec![write], Continuation::Written("executor sentinel"));
            self.touch_and_collect(paths::run(&self.meta_dir, &failed.run), Vec::new());
            self.collect_later(paths::executor(&self.meta_dir, &failed.run.slave, id, executor), Vec::new());
        }
        let latest = paths::latest_run(&self.config.work_dir, &failed.run);
        let virtual_path = paths::virtual_sandbox(id, executor);
        self.detach_files(vec![latest, virtual_path, failed.directory.clone()]);
        self.drop_tasks(id, &framework.info, &tasks, Some(executor), Reason::ExecutorTerminated, error);
        self.remove_framework_if_idle(id);
        self.executor_not_launched(id, executor, launch_executor);
    }
}

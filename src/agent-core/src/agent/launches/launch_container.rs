//! An executor's container is prepared, and started when its checkpoints are stored (upstream:
//! `Slave::launchExecutor`).

use proto::mesos;
use proto::mesos::TaskState;
use proto::mesos::task_status::Reason;
use record::{error, info};
use resources::Resources;

use super::launch_turn::LONGEST_TURN;
use crate::agent::{AfterPublishing, Agent, Continuation};
use crate::effect::{Effect, Launch, Write};
use crate::event::Termination;
use crate::ids::ContainerId;
use crate::limits::{Share, executor_limits};
use crate::paths;
use crate::state::{Download, Executor, Framework, LaunchState, PendingLaunch};
use crate::timers::Timer;

pub(in crate::agent) fn not_launched(message: String) -> Termination {
    Termination {
        state: Some(TaskState::TaskFailed as i32),
        reason: Some(Reason::ContainerLaunchFailed as i32),
        message: Some(message),
        ..Termination::default()
    }
}

/// The volumes and GPUs of a task that was killed meanwhile may belong to another task by now.
fn give_up_unwanted(config: &mut mesos::slave::ContainerConfig, executor: &Executor) {
    let prepared = Resources::from_proto(&config.resources);
    let unwanted = &prepared - &executor.allocated_resources();
    let exclusive = unwanted.filter(|one| one.is_persistent_volume() || one.name() == "gpus");

    config.resources = (&prepared - &exclusive).to_proto();
    if let Some(info) = &mut config.executor_info {
        info.resources.clone_from(&config.resources);
    }
}

impl Agent {
    pub(super) fn prepare_launch(&self, framework: &Framework, executor: &Executor, pending: &PendingLaunch) -> Box<Launch> {
        let mut info = (*executor.info).clone();
        if info.r#type == Some(mesos::executor_info::Type::Default as i32) {
            info.command = Some(self.default_executor_command(executor.user.as_deref()));
        }
        let tasks: Resources = pending.tasks.iter().map(|task| Resources::from_proto(&task.resources)).sum();
        let own = Resources::from_proto(&executor.info.resources);
        let task_volumes = tasks.filter(|one| {
            one.is_persistent_volume() && !pending.generated && !own.contains_resource(one)
        });
        info.resources = (own + tasks).to_proto();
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
            user: None,
            task_volumes: task_volumes.to_proto(),
        })
    }

    /// If all is durable, the container starts when its resources are usable.
    pub(in crate::agent) fn executor_stored(&mut self, container: &ContainerId, result: Result<(), String>) {
        let Some(executor) = self.executor_of_container(container) else { return };
        let LaunchState::Preparing(request) = &executor.launch else { return };
        if let Err(error) = result {
            return self.sandbox_failed(&executor, request.launch_executor, &error);
        }

        let resources = Resources::from_proto(&request.launch.config.resources);
        self.timers.set(self.now + LONGEST_TURN, Timer::LaunchTurn(container.clone()));
        self.publish(container, &resources, AfterPublishing::Launch(container.clone()));
    }

    /// `published`: whether the resources are usable.
    pub(in crate::agent) fn start_container(
        &mut self,
        container: &ContainerId,
        published: Result<(), String>,
    ) {
        let Some(executor) = self.executor_of_container(container) else { return };
        let LaunchState::Preparing(request) = &executor.launch else { return };
        let framework = &executor.framework;
        let id = &executor.id;

        if let Err(error) = published {
            // Upstream makes the executor's token after this, and blames it for all that went wrong before.
            let error = format!("Secret generation failed: {error}");
            error!(self, [executor], "Failed to launch executor {executor} in container {container}: {error}");
            self.executor_terminated(framework, id, Some(&not_launched(error)));
            return;
        }
        info!(self, [container, id, framework], "Launching container {container} for executor '{id}' of framework {framework}");
        let mut launch = request.launch.clone();
        give_up_unwanted(&mut launch.config, &executor);
        self.effects.push(Effect::Launch(launch));
        if let Some(executor) = self.executor_mut(framework, id) {
            executor.launch = LaunchState::Starting { queued: false, download: None };
        }

        let timer = Timer::ExecutorRegistration {
            framework: framework.clone(),
            executor: id.clone(),
            container: container.clone(),
        };
        self.timers.count_down(self.now, self.config.executor_registration_timeout, timer);
    }

    /// Time in the containerizer's queues does not count against the registration timeout.
    pub(in crate::agent) fn container_queued(&mut self, container: &ContainerId, is_queued: bool) {
        let Some(executor) = self.executor_of_container_mut(container) else { return };
        let LaunchState::Starting { queued, .. } = &mut executor.launch else { return };
        *queued = is_queued;
        self.changed_containers.insert(container.clone());

        if is_queued {
            info!(
                self,
                [container],
                "Container {container} is queued; its registration timeout is paused"
            );
            self.timers.pause_registration(self.now, container);
        } else {
            self.timers.resume_registration(self.now, container);
        }
    }

    pub(in crate::agent) fn container_downloads(&mut self, container: &ContainerId, now: Option<Download>) {
        let Some(executor) = self.executor_of_container_mut(container) else { return };
        let LaunchState::Starting { download, .. } = &mut executor.launch else { return };
        *download = now;

        self.holders.download_ended(container);
        self.holdings_changed(container);
    }

    /// The sandbox or the checkpoints could not be made, so the executor never was.
    pub(super) fn sandbox_failed(
        &mut self,
        failed: &Executor,
        launch_executor: Option<bool>,
        error: &str,
    ) {
        let Executor { framework: id, id: executor, container, .. } = failed;
        self.close_launch(container);
        self.abandoned.container_exited(container);
        let Some(framework) = self.framework(id) else { return };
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
            self.store(vec![write], Continuation::FrameworkStored(id.clone()));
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

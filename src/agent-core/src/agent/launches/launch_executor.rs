//! Tasks meet their executor, which is launched if need be (upstream: `Slave::__run`, `Slave::launchExecutor`,
//! `Framework::addExecutor`).

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, Vector};
use proto::mesos;
use proto::mesos::TaskState;
use proto::mesos::internal::ExitedExecutorMessage;
use proto::mesos::task_status::Reason;
use record::{info, warning, words};
use resources::{Resources, needs_checkpointing};

use super::run_task::describe;
use crate::agent::{Agent, Continuation};
use crate::effect::{Effect, RunPath, Write};
use crate::ids::{ContainerId, ExecutorId, FrameworkId, ResourceProviderId, TaskId};
use crate::limits::{Share, executor_limits};
use crate::paths;
use crate::state::{
    AgentState, Connection, Executor, ExecutorState, Framework, FrameworkState, LaunchRequest,
    LaunchState, PendingLaunch,
};
use crate::task::create_task;

/// Why tasks do not run.
struct Refusal {
    reason: Reason,
    message: String,
}

fn refusal<T>(reason: Reason, message: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal { reason, message: message.into() })
}

impl Agent {
    pub(super) fn launch_pending(&mut self, id: &FrameworkId, pending: &PendingLaunch) {
        let Some(framework) = self.framework(id) else { return };
        let executor = ExecutorId::from(&pending.executor.executor_id);
        self.executor_changed(id, &executor);
        let what = describe(&pending.tasks, pending.group);
        if framework.state == FrameworkState::Terminating {
            warning!(self, [id], "Ignoring running {what} of framework {id} because the framework is terminating");
            self.remove_framework_if_idle(id);
            self.executor_not_launched(id, &executor, pending.launch_executor);
            return;
        }
        if let Err(refusal) = self.acceptable(pending) {
            self.drop_tasks(
                id,
                &pending.framework,
                &pending.tasks,
                Some(&executor),
                refusal.reason,
                &refusal.message,
            );
            self.remove_framework_if_idle(id);
            self.executor_not_launched(id, &executor, pending.launch_executor);
            return;
        }
        if self.state == AgentState::Terminating {
            warning!(self, [id], "Ignoring running {what} of framework {id} because the agent is terminating");
            self.remove_framework_if_idle(id);
            return;
        }
        info!(self, [id, executor, pending.tasks.first().map(|task| &task.task_id)], "Launching {what} for framework {id}");
        let existing = framework.executors.get(&executor).cloned();
        if !self.launch_expected(id, &executor, existing.as_deref(), pending) {
            return;
        }
        match existing {
            None => self.add_executor(&framework, &executor, pending),
            Some(existing) => self.run_on(id, &existing, pending),
        }
    }

    /// The executor may have nothing left to run, which is examined after the current event.
    pub(in crate::agent) fn executor_changed(&mut self, framework: &FrameworkId, id: &ExecutorId) {
        if let Some(executor) = self.executor(framework, id) {
            self.changed_containers.insert(executor.container.clone());
        }
    }

    /// Whether the resources of the tasks are what the agent has.
    fn acceptable(&self, pending: &PendingLaunch) -> Result<(), Refusal> {
        if self.drain_config.is_some() {
            return refusal(Reason::SlaveDraining, "Task was received while agent was already draining");
        }
        if !pending.resource_version_uuids.is_empty() {
            let own = mesos::Uuid { value: self.resource_version.to_bytes() };
            let fresh = |resource: &mesos::Resource| {
                let provider = resource.provider_id.as_ref();
                let current = match provider {
                    Some(id) => self.providers.subscribed.get(&ResourceProviderId::from(id)).and_then(|provider| provider.version.as_ref()),
                    None => Some(&own),
                };
                let versions = &pending.resource_version_uuids;
                versions.iter().any(|v| v.resource_provider_id.as_ref() == provider && Some(&v.uuid) == current)
            };
            if !pending.tasks.iter().flat_map(|task| &task.resources).all(fresh) {
                return refusal(Reason::InvalidOffers, "Task assumes outdated resource state");
            }
        }
        let unknown = |list: &[mesos::Resource]| {
            let checkpointed = Resources::from_proto(list).unallocated().filter(needs_checkpointing);
            checkpointed.iter().any(|resource| !self.checkpointed_resources.contains_resource(resource))
        };
        if pending.tasks.iter().any(|task| unknown(&task.resources)) {
            return refusal(
                Reason::ResourcesUnknown,
                "The checkpointed resources being used by the task or task group are unknown to the agent",
            );
        }
        if unknown(&pending.executor.resources) {
            return refusal(
                Reason::ResourcesUnknown,
                "The checkpointed resources being used by the executor are unknown to the agent",
            );
        }
        Ok(())
    }

    /// Whether the launch can go on, given what the master assumes about the executor's existence.
    fn launch_expected(
        &mut self,
        framework: &FrameworkId,
        executor: &ExecutorId,
        existing: Option<&Executor>,
        pending: &PendingLaunch,
    ) -> bool {
        match (pending.launch_executor, existing) {
            (Some(true), Some(existing)) => self.adopt_or_drop(existing, pending),
            (Some(false), Some(existing)) => self.join_or_drop(existing, pending),
            (Some(false), None) if !pending.generated => {
                self.drop_tasks(
                    framework,
                    &pending.framework,
                    &pending.tasks,
                    Some(executor),
                    Reason::ExecutorTerminated,
                    "No executor is expected to launch and there is none running",
                );
                // The framework stays until the update is acknowledged.
                false
            }
            (None, _) | (Some(_), None) => true,
        }
    }

    /// Tells a master that counts on a new executor that there is none, unless another launch has started it or still will.
    pub(in crate::agent) fn executor_not_launched(&mut self, framework: &FrameworkId, executor: &ExecutorId, launch_executor: Option<bool>) {
        let runs = self.executor(framework, executor).is_some_and(|e| !e.generated_for_command_task && e.state != ExecutorState::Terminated);
        let pending = self.frameworks.get(framework).is_some_and(|framework| {
            let mut starting = framework.pending.iter().filter(|launch| !launch.generated && launch.launch_executor != Some(false));
            starting.any(|launch| launch.executor.executor_id.value == executor.as_str())
        });
        if launch_executor == Some(true) && !runs && !pending {
            self.send_exited_executor(framework, executor, -1);
        }
    }

    pub(in crate::agent) fn send_exited_executor(&mut self, framework: &FrameworkId, executor: &ExecutorId, status: i32) {
        let message = ExitedExecutorMessage {
            slave_id: self.slave_id().to_proto(),
            framework_id: framework.to_proto(),
            executor_id: executor.to_proto(),
            status,
        };
        self.send_to_master(message);
        self.report_changed();
    }

    fn add_executor(&mut self, framework: &Framework, id: &ExecutorId, pending: &PendingLaunch) {
        let container = ContainerId::new(self.random.uuid().to_string());
        let run = RunPath {
            slave: self.slave_id(),
            framework: framework.id.clone(),
            executor: id.clone(),
            container: container.clone(),
        };
        let command_user = pending.executor.command.as_ref().and_then(|c| c.user.clone());
        let user = self.config.switch_user.then(|| command_user.unwrap_or_else(|| framework.info.user.clone()));
        let groups = if pending.group {
            Vector::unit(Arc::new(mesos::TaskGroupInfo { tasks: pending.tasks.clone() }))
        } else {
            Vector::new()
        };
        let mut executor = Executor {
            id: id.clone(),
            framework: framework.id.clone(),
            info: pending.executor.clone(),
            container,
            directory: paths::run(&self.config.work_dir, &run),
            run,
            user,
            checkpoint: framework.checkpoint(),
            generated_for_command_task: pending.generated,
            state: ExecutorState::Registering,
            connection: Connection::Unknown,
            launch: LaunchState::Over,
            deliveries: BTreeMap::new(),
            tasks_from: crate::time::Time::default(),
            queued_tasks: pending.tasks.iter().cloned().map(Arc::new).collect(),
            queued_groups: groups,
            launched_tasks: OrdMap::new(),
            terminated_tasks: OrdMap::new(),
            completed_tasks: Vector::new(),
            pending_termination: None,
            recovered: false,
            pending_statuses: OrdMap::new(),
            kills: OrdMap::new(),
            reconnection: Default::default(),
            refused_info: None,
        };
        info!(
            self,
            [executor],
            "Launching executor '{id}' of framework {} with resources {} in work directory '{}'",
            framework.id,
            words::resources(&executor.info.resources),
            executor.directory
        );
        let launch = self.prepare_launch(framework, &executor, pending);
        let request = Arc::new(LaunchRequest { launch, launch_executor: pending.launch_executor });
        let user = executor.user.clone();
        let state = if user.is_some() { LaunchState::LookingUp } else { LaunchState::Queued };
        executor.launch = state(Arc::clone(&request));
        // Nothing of it is written before its turn.
        executor.checkpoint = false;
        self.homes.add(&executor);
        if !pending.generated {
            self.report_changed();
        }
        if let Some(framework) = self.framework_mut(&framework.id) {
            framework.executors.insert(id.clone(), Arc::new(executor));
        }
        match user {
            Some(name) => self.look_up_user(&request.launch, name),
            None => self.wait_for_turn(&request.launch),
        }
    }

    pub(in crate::agent) fn attach_sandbox(&mut self, executor: &Executor) {
        let latest = paths::latest_run(&self.config.work_dir, &executor.run);
        let virtual_path = paths::virtual_sandbox(&executor.framework, &executor.id);
        let own = executor.info.command.as_ref().and_then(|command| command.user.clone());
        let user = own.or_else(|| self.framework(&executor.framework).map(|framework| framework.info.user.clone()));
        for virtual_path in [latest, virtual_path, executor.directory.clone()] {
            let path = executor.directory.clone();
            self.effects.push(Effect::AttachFile { path, virtual_path, user: user.clone() });
        }
    }

    fn run_on(&mut self, id: &FrameworkId, executor: &Executor, pending: &PendingLaunch) {
        match executor.state {
            ExecutorState::Terminating | ExecutorState::Terminated => {
                let state = if executor.state == ExecutorState::Terminating { "terminating" } else { "terminated" };
                warning!(self, [executor], "Asked to run tasks with executor {executor} which is {state}");
                self.drop_tasks(
                    id,
                    &pending.framework,
                    &pending.tasks,
                    None,
                    Reason::ExecutorTerminated,
                    &format!("Executor {state}"),
                );
            }
            ExecutorState::Registering => {
                self.enqueue(id, executor, pending);
                if executor.checkpoint {
                    let writes = task_writes(&executor.run, &pending.tasks);
                    let tasks = pending.tasks.iter().map(|task| TaskId::from(&task.task_id)).collect();
                    self.store(writes, Continuation::TasksStored { container: executor.container.clone(), tasks });
                }
            }
            ExecutorState::Running => {
                self.enqueue(id, executor, pending);
                let tasks: Vec<TaskId> =
                    if pending.group { Vec::new() } else { pending.tasks.iter().map(|t| (&t.task_id).into()).collect() };
                let groups = if pending.group {
                    vec![Arc::new(mesos::TaskGroupInfo { tasks: pending.tasks.clone() })]
                } else {
                    Vec::new()
                };
                let writes =
                    if executor.checkpoint { task_writes(&executor.run, &pending.tasks) } else { Vec::new() };
                self.start_delivery(executor, tasks, groups, writes);
            }
        }
    }

    fn enqueue(&mut self, framework: &FrameworkId, executor: &Executor, pending: &PendingLaunch) {
        let what = describe(&pending.tasks, pending.group);
        info!(self, [executor], "Queued {what} for executor {executor}");
        self.keep_task_checkpoints(framework, pending);
        pending.tasks.iter().for_each(|task| self.homes.add_task(executor, TaskId::from(&task.task_id)));
        let Some(executor) = self.executor_mut(framework, &executor.id) else { return };
        for task in &pending.tasks {
            executor.queued_tasks.retain(|queued| queued.task_id != task.task_id);
            executor.queued_tasks.push_back(Arc::new(task.clone()));
        }
        if pending.group {
            executor.queued_groups.push_back(Arc::new(mesos::TaskGroupInfo { tasks: pending.tasks.clone() }));
        }
    }

    /// Queued tasks could not be checkpointed. They do not run; the executor's other tasks go on.
    pub(in crate::agent) fn tasks_not_stored(&mut self, container: &ContainerId, tasks: &[TaskId], error: &str) {
        let Some(executor) = self.executor_of_container(container) else { return };
        let Some(framework) = self.framework(&executor.framework) else { return };
        let tasks: Vec<mesos::TaskInfo> = tasks.iter().filter_map(|task| executor.queued(task)).map(|task| (**task).clone()).collect();
        let message = format!("Failed to checkpoint task: {error}");
        self.drop_tasks(&framework.id, &framework.info, &tasks, Some(&executor.id), Reason::ContainerLaunchFailed, &message);
    }

    /// What the executor's container may use at most.
    pub(super) fn limits_of(&self, executor: &Executor) -> BTreeMap<String, mesos::value::Scalar> {
        let queued = executor.queued_tasks.iter().map(|task| Share::from(&**task));
        let launched = executor.launched_tasks.values().map(|task| Share::from(&**task));
        executor_limits(&executor.info.resources, queued.chain(launched), self.config.cgroups_enable_cfs)
    }
}

pub(super) fn task_writes<'a>(run: &RunPath, tasks: impl IntoIterator<Item = &'a mesos::TaskInfo>) -> Vec<Write> {
    let task = |task: &mesos::TaskInfo| Write::Task {
        run: run.clone(),
        task: Box::new(create_task(task, TaskState::TaskStaging, &run.framework)),
    };
    tasks.into_iter().map(task).collect()
}

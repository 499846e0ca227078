//! Tasks arrive from the master (upstream: `Slave::runTask`, `runTaskGroup`, `run`, `_run`).
//!
//! They wait as *pending* only while an old directory of the same framework or executor is being removed, or their
//! reservations are being stored; then [`super::launch_executor`] takes them on.

use std::collections::BTreeSet;
use std::sync::Arc;

use authorizer::{Action, Subject};
use proto::mesos;
use proto::mesos::TaskState;
use proto::mesos::internal::{ResourceVersionUuid, RunTaskGroupMessage, RunTaskMessage};
use proto::mesos::task_status::Reason;
use record::{info, warning};
use resources::{Resources, needs_checkpointing, upgrade_resources};
use validation::numbered::ReportId;

use super::held_launches::may_be_overtaken;
use crate::agent::registration::registered::is_path_component;
use crate::agent::{Agent, Continuation};
use crate::effect::{Effect, Write};
use crate::gc::Unscheduled;
use crate::ids::{ExecutorId, FrameworkId, Pid, TaskId};
use crate::paths;
use crate::state::framework::partition_aware;
use crate::state::{AgentState, Awaited, Framework, PendingLaunch};
use crate::task::NewUpdate;

/// What the master wants to run.
struct Assignment {
    framework: mesos::FrameworkInfo,
    pid: Option<Pid>,
    executor: mesos::ExecutorInfo,
    generated: bool,
    tasks: Vec<mesos::TaskInfo>,
    group: bool,
    resource_version_uuids: Vec<ResourceVersionUuid>,
    launch_executor: Option<bool>,
    /// The report that the master had applied, if it says so.
    report: Option<ReportId>,
}

impl Assignment {
    fn checkpointed_resources(&self) -> Resources {
        let lists = self.tasks.iter().map(|task| &task.resources).chain([&self.executor.resources]);
        lists.map(|list| Resources::from_proto(list).filter(needs_checkpointing).unallocated()).sum()
    }

    /// For log lines.
    fn describe(&self) -> String {
        describe(&self.tasks, self.group)
    }
}

/// `task 'x'` or `task group containing tasks [ x, y ]`.
pub(in crate::agent) fn describe(tasks: &[mesos::TaskInfo], group: bool) -> String {
    let ids: Vec<&str> = tasks.iter().map(|t| t.task_id.value.as_str()).collect();
    if group { format!("task group containing tasks [ {} ]", ids.join(", ")) } else { format!("task '{}'", ids.concat()) }
}

impl Agent {
    pub(in crate::agent) fn run_task(&mut self, from: &Pid, message: RunTaskMessage, report: Option<ReportId>) {
        if !self.takes_tasks_from(from, "run task", &message.framework) {
            return;
        }
        let task = message.task;
        if task.executor.is_some() == task.command.is_some() {
            let id = &task.task_id.value;
            warning!(self, [task.task_id], "Ignoring task '{id}': it should have either CommandInfo or ExecutorInfo set but not both");
            return;
        }
        let generated = task.executor.is_none();
        let executor =
            task.executor.clone().unwrap_or_else(|| self.generate_executor_info(&message.framework, &task));
        let pid = message.pid.as_deref().map(Pid::new).filter(|pid| !pid.is_empty());
        self.run(Assignment {
            framework: message.framework,
            pid,
            executor,
            generated,
            tasks: vec![task],
            group: false,
            report,
            resource_version_uuids: message.resource_version_uuids,
            launch_executor: message.launch_executor,
        });
    }

    pub(in crate::agent) fn run_task_group(&mut self, from: &Pid, message: RunTaskGroupMessage, report: Option<ReportId>) {
        if !self.takes_tasks_from(from, "run task group", &message.framework) {
            return;
        }
        if message.task_group.tasks.is_empty() {
            warning!(self, [from], "Ignoring run task group message from {from} because it has no tasks");
            return;
        }
        self.run(Assignment {
            framework: message.framework,
            pid: None,
            executor: message.executor,
            generated: false,
            tasks: message.task_group.tasks,
            group: true,
            report,
            resource_version_uuids: message.resource_version_uuids,
            launch_executor: message.launch_executor,
        });
    }

    fn takes_tasks_from(&mut self, from: &Pid, what: &str, framework: &mesos::FrameworkInfo) -> bool {
        if !self.is_master(from) {
            let expected = self.master_text();
            warning!(self, [from], "Ignoring {what} message from {from} because it is not the expected master: {expected}");
            return false;
        }
        if self.awaits_new_leader() {
            warning!(self, [from], "Ignoring {what} message from {from} because that master has not registered this agent since its election");
            return false;
        }
        if framework.id.is_none() {
            warning!(self, [from], "Ignoring {what} message from {from} because it does not have a framework ID");
            return false;
        }
        true
    }

    fn run(&mut self, mut assignment: Assignment) {
        let what = assignment.describe();
        if let Err(error) = self.normalize(&mut assignment) {
            self.warn(format!("Ignoring running {what}: {error}"));
            return;
        }
        let Some(framework) = assignment.framework.id.as_ref().map(FrameworkId::from) else { return };
        info!(self, [framework, assignment.tasks.first().map(|task| &task.task_id)], "Got assigned {what} for framework {framework}");
        let id = self.slave_id();
        if let Some(task) = assignment.tasks.iter().find(|task| task.slave_id.value != id.as_str()) {
            let old = task.slave_id.value.clone();
            warning!(self, [id], "Agent {id} ignoring running {what} because it was intended for old agent {old}");
            return;
        }
        match self.state {
            AgentState::Disconnected | AgentState::Running => {}
            AgentState::Recovering | AgentState::Terminating => {
                let state = self.state.as_str();
                self.warn(format!("Ignoring running {what} because the agent is {state}"));
                return;
            }
        }
        if !self.admit_by_report(&framework, &assignment.tasks, assignment.report) {
            self.warn(format!("Ignoring running {what} because the master sent it before this agent reregistered"));
            return;
        }
        let acknowledgements = self.awaited_acknowledgements(&framework, &assignment);
        // Masters see to it that this does not happen; an update could be of either.
        let twice = assignment.tasks.iter().map(|task| TaskId::from(&task.task_id)).find(|task| {
            let over = acknowledgements.contains(&Awaited::Acknowledgement(task.clone()));
            self.has_pending(&framework, task) || (!over && self.has_task(&framework, task))
        });
        if let Some(twice) = twice {
            self.warn(format!("Ignoring running {what} because the task '{twice}' is already here"));
            // The updates of the task that is here end only its namesake on the master, not the rest of the group.
            assignment.tasks.retain(|task| !self.has_task(&framework, &TaskId::from(&task.task_id)));
            let message = format!("The agent still has an earlier task with the ID '{twice}' of this group");
            self.drop_tasks(&framework, &assignment.framework, &assignment.tasks, None, Reason::TaskGroupInvalid, &message);
            self.release_new_executor(&framework, &assignment);
            return;
        }
        for task in &assignment.tasks {
            self.launches.begin(&framework, TaskId::from(&task.task_id), self.wall);
        }
        for task in assignment.tasks.iter().map(|task| TaskId::from(&task.task_id)) {
            // An unacknowledged update of an earlier, refused task with this ID would end the new task's stream.
            if !self.has_task(&framework, &task) {
                self.updates.discard(&framework, &task);
            }
            // A new leader does not know such a task, and would take its end for the new task's.
            self.updates.discard_held(&framework, &task);
        }
        let mut awaited = self.ensure_framework(&framework, &assignment);
        if let Err(error) = crate::limits::validate(&assignment.tasks, &self.config.isolators) {
            self.drop_tasks(&framework, &assignment.framework, &assignment.tasks, None, Reason::GcError, &error);
            self.remove_framework_if_idle(&framework);
            self.release_new_executor(&framework, &assignment);
            return;
        }
        let executor = ExecutorId::from(&assignment.executor.executor_id);
        if let Some(permissions) = self.fetch_permissions(&framework, &assignment.framework) {
            awaited.push(permissions);
        } else {
            let approver = self.config.authorizer.approver(Subject::new(assignment.framework.principal.as_deref()), Action::RunTask);
            if self.refuse_unauthorized(&framework, &approver, &assignment.framework, &assignment.tasks, assignment.group) {
                self.remove_framework_if_idle(&framework);
                self.release_new_executor(&framework, &assignment);
                return;
            }
        }
        if self.executor(&framework, &executor).is_none() {
            for root in [self.config.work_dir.clone(), self.meta_dir.clone()] {
                let path = paths::executor(&root, &id, &framework, &executor);
                awaited.extend(self.unschedule(path).map(Awaited::Removal));
            }
        }
        awaited.extend(acknowledgements);
        awaited.extend(self.awaited_resources(|| assignment.checkpointed_resources()).map(Awaited::Resources));
        self.last_launch += 1;
        let mut pending = PendingLaunch {
            number: self.last_launch,
            executor: Arc::new(assignment.executor),
            generated: assignment.generated,
            tasks: assignment.tasks,
            group: assignment.group,
            framework: Arc::new(assignment.framework),
            resource_version_uuids: assignment.resource_version_uuids,
            launch_executor: assignment.launch_executor,
            awaited,
        };
        self.ask_for_labels(&framework, &mut pending);
        self.limit_pending_launch(&framework, &pending);
        if !pending.awaited.is_empty() && !pending.generated && pending.launch_executor == Some(true) {
            self.report_changed();
        }
        if let Some(framework) = self.framework_mut(&framework) {
            framework.pending.push_back(Arc::new(pending));
        }
        self.launch_ready(&framework);
    }

    /// Lets the master free the executor of a refused launch. It does not track the executors of command tasks.
    fn release_new_executor(&mut self, framework: &FrameworkId, refused: &Assignment) {
        if !refused.generated {
            self.executor_not_launched(framework, &ExecutorId::from(&refused.executor.executor_id), refused.launch_executor);
        }
    }

    /// Brings resources into the form that the agent works with, and refuses ids that cannot be directories.
    fn normalize(&self, assignment: &mut Assignment) -> Result<(), String> {
        let roles = roles(&assignment.framework);
        let framework = assignment.framework.id.as_ref().map(|id| id.value.as_str()).unwrap_or_default();
        let executor = assignment.executor.executor_id.value.as_str();
        let tasks = assignment.tasks.iter().map(|task| task.task_id.value.as_str());
        if let Some(id) = [framework, executor].into_iter().chain(tasks).find(|id| !is_path_component(id)) {
            return Err(format!("'{id}' names no directory"));
        }
        let distinct: BTreeSet<&str> = assignment.tasks.iter().map(|task| task.task_id.value.as_str()).collect();
        if distinct.len() != assignment.tasks.len() {
            return Err("two tasks of the group have the same id".to_owned());
        }
        let framework = assignment.framework.id.clone();
        assignment.executor.framework_id.get_or_insert_with(|| framework.unwrap_or_default());
        normalize_resources(&mut assignment.executor.resources, &roles)?;
        for task in &mut assignment.tasks {
            normalize_resources(&mut task.resources, &roles)?;
            if let Some(executor) = &mut task.executor {
                normalize_resources(&mut executor.resources, &roles)?;
            }
        }
        Ok(())
    }

    /// Makes the framework if it is new; returns the directories whose removal must be awaited.
    fn ensure_framework(&mut self, id: &FrameworkId, assignment: &Assignment) -> Vec<Awaited> {
        let slave = self.slave_id();
        let mut awaited = Vec::new();
        for root in [self.config.work_dir.clone(), self.meta_dir.clone()] {
            awaited.extend(self.unschedule(paths::framework(&root, &slave, id)).map(Awaited::Removal));
        }
        if self.frameworks.contains_key(id) {
            return awaited;
        }
        let info = Arc::new(assignment.framework.clone());
        let mut framework = Framework::new(id.clone(), info, assignment.pid.clone());
        if let Some(at) = self.completed_frameworks.iter().position(|f| f.id == *id) {
            framework.completed_executors = self.completed_frameworks.remove(at).completed_executors.clone();
        }
        let checkpoint = framework.checkpoint();
        self.frameworks.insert(id.clone(), Arc::new(framework));
        if checkpoint {
            self.checkpoint_framework(id);
        }
        awaited
    }

    pub(in crate::agent) fn checkpoint_framework(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework(id) else { return };
        let write = Write::Framework {
            slave: self.slave_id(),
            framework: id.clone(),
            info: Box::new((*framework.info).clone()),
            pid: framework.pid.clone().unwrap_or_else(|| Pid::new("")),
        };
        self.store(vec![write], Continuation::FrameworkStored(id.clone()));
    }

    /// Keeps a directory; returns it if it is already being removed.
    pub(in crate::agent) fn unschedule(&mut self, path: String) -> Option<String> {
        match self.gc.unschedule(&path) {
            Unscheduled::No => None,
            Unscheduled::Removing => Some(path),
            Unscheduled::Yes { detach } => {
                self.detach_files(detach);
                None
            }
        }
    }

    pub(in crate::agent) fn detach_files(&mut self, names: Vec<String>) {
        self.effects.extend(names.into_iter().map(|virtual_path| Effect::DetachFile { virtual_path }));
    }

    /// Terminal updates whose acknowledgement is being stored, of tasks with the same ids or on the same executor.
    /// For the master they are over, so it may use their names again.
    fn awaited_acknowledgements(&self, id: &FrameworkId, assignment: &Assignment) -> Vec<Awaited> {
        let Some(framework) = self.frameworks.get(id) else { return Vec::new() };
        let same_executor = framework.executors.get(&ExecutorId::from(&assignment.executor.executor_id));
        let same_tasks = assignment.tasks.iter().filter_map(|task| {
            let task = TaskId::from(&task.task_id);
            self.executor_of_task(id, &task).is_some_and(|e| e.terminated_tasks.contains_key(&task)).then_some(task)
        });
        let ended = same_executor.into_iter().flat_map(|executor| executor.terminated_tasks.keys().cloned());
        let mut tasks: Vec<TaskId> = same_tasks.chain(ended).collect();
        tasks.sort();
        tasks.dedup();
        tasks.retain(|task| self.updates.is_ending(id, task));
        tasks.into_iter().map(Awaited::Acknowledgement).collect()
    }

    /// Something that pending tasks may have waited for is done.
    pub(in crate::agent) fn no_longer_awaited(&mut self, id: &FrameworkId, awaited: &Awaited) {
        let Some(framework) = self.framework_mut(id) else { return };
        if framework.pending.is_empty() {
            return;
        }
        for pending in framework.pending.iter_mut() {
            if pending.awaited.contains(awaited) {
                Arc::make_mut(pending).awaited.retain(|other| other != awaited);
            }
        }
        self.launch_ready(id);
    }

    /// Takes on pending tasks that wait for nothing, in order for each executor.
    pub(in crate::agent) fn launch_ready(&mut self, id: &FrameworkId) {
        loop {
            let Some(framework) = self.framework_mut(id) else { return };
            let mut blocked = BTreeSet::new();
            let ready = framework.pending.iter().position(|pending| {
                let first = !may_be_overtaken(pending) && blocked.insert(pending.executor.executor_id.value.clone());
                first && pending.awaited.is_empty()
            });
            let Some(at) = ready else { return };
            let mut pending = framework.pending.remove(at);
            if let Some(earlier) = self.earlier_run(id, &pending) {
                self.wait_for_earlier_run(&earlier, pending, at);
                continue;
            }
            let Some(awaited) = self.awaited_release(id, &pending).or_else(|| self.task_checkpoint_removal(id, &pending)) else {
                self.launch_pending(id, &pending);
                continue;
            };
            Arc::make_mut(&mut pending).awaited.push(awaited);
            if let Some(framework) = self.framework_mut(id) {
                framework.pending.insert(at, pending);
            }
        }
    }

    /// Answers tasks that will not run with TASK_DROPPED, or TASK_LOST if the framework does not know that.
    pub(in crate::agent) fn drop_tasks(
        &mut self,
        framework: &FrameworkId,
        info: &mesos::FrameworkInfo,
        tasks: &[mesos::TaskInfo],
        executor: Option<&ExecutorId>,
        reason: Reason,
        message: &str,
    ) {
        let state = if partition_aware(info) { TaskState::TaskDropped } else { TaskState::TaskLost };
        for task in tasks {
            self.agent_update(framework, &TaskId::from(&task.task_id), executor, state, reason, message);
        }
    }

    /// Makes an update of the agent's own and processes it.
    pub(in crate::agent) fn agent_update(
        &mut self,
        framework: &FrameworkId,
        task: &TaskId,
        executor: Option<&ExecutorId>,
        state: TaskState,
        reason: Reason,
        message: &str,
    ) {
        let uuid = self.random.uuid();
        let slave = self.slave_id();
        let update = NewUpdate { framework, slave: &slave, task, executor, state, message, reason };
        let update = update.build(self.wall, uuid);
        self.status_update(update, crate::agent::UpdateSource::Agent);
    }
}

/// The roles of a framework, old style or new.
fn roles(framework: &mesos::FrameworkInfo) -> BTreeSet<String> {
    let multi = mesos::framework_info::capability::Type::MultiRole as i32;
    if framework.capabilities.iter().any(|c| c.r#type == Some(multi)) {
        framework.roles.iter().cloned().collect()
    } else {
        #[allow(deprecated)]
        BTreeSet::from([framework.role.clone().unwrap_or_else(|| "*".to_owned())])
    }
}

fn normalize_resources(list: &mut [mesos::Resource], roles: &BTreeSet<String>) -> Result<(), String> {
    for resource in list.iter_mut().filter(|resource| resource.allocation_info.is_none()) {
        let (Some(role), 1) = (roles.first(), roles.len()) else {
            return Err("missing 'Resource.AllocationInfo' for resources allocated to MULTI_ROLE framework".to_owned());
        };
        resource.allocation_info = Some(mesos::resource::AllocationInfo { role: Some(role.clone()) });
    }
    upgrade_resources(list);
    Ok(())
}

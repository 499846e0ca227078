//! A task changes its state (upstream: src/master/master.cpp `updateTask`, `addTask`).

use std::sync::Arc;

use prost::Message as _;
use proto::mesos::internal as m;
use proto::mesos::{self, TaskInfo, TaskState, TaskStatus, task_status};
use proto::numbers::mesos::task as number;
use proto::Writer;
use record::{error, info};

use crate::Fields;
use crate::Resources;
use crate::effect::OperatorEvent;
use crate::ids::{AgentId, FrameworkId, TaskId};
use crate::master::Master;
use crate::state::{Origin, Task, add_to, is_terminal, subtract_from};

/// Whether a task in this state uses no resources any more.
pub(crate) fn is_over(state: TaskState) -> bool {
    is_terminal(state) || state == TaskState::TaskUnreachable
}

/// The encoded `mesos.Task` of a task that is being launched.
fn staging_task(info: &TaskInfo, framework: &FrameworkId) -> Vec<u8> {
    let own_user = info.command.as_ref().and_then(|command| command.user.as_ref());
    let user = own_user.or_else(|| info.executor.as_ref()?.command.as_ref()?.user.as_ref());
    let mut writer = Writer::with_capacity(2048);
    writer.string(number::NAME, &info.name);
    writer.made(number::TASK_ID, &info.task_id);
    framework.encode(&mut writer, number::FRAMEWORK_ID);
    info.executor.iter().for_each(|executor| writer.made(number::EXECUTOR_ID, &executor.executor_id));
    writer.made(number::SLAVE_ID, &info.slave_id);
    writer.enumeration(number::STATE, TaskState::TaskStaging as i32);
    info.resources.iter().for_each(|resource| writer.made(number::RESOURCES, resource));
    info.labels.iter().for_each(|labels| writer.made(number::LABELS, labels));
    info.discovery.iter().for_each(|discovery| writer.made(number::DISCOVERY, discovery));
    info.container.iter().for_each(|container| writer.made(number::CONTAINER, container));
    user.iter().for_each(|user| writer.string(number::USER, user));
    info.health_check.iter().for_each(|check| writer.made(number::HEALTH_CHECK, check));
    info.kill_policy.iter().for_each(|policy| writer.made(number::KILL_POLICY, policy));
    if !info.limits.is_empty() {
        let limits = mesos::Task { limits: info.limits.clone(), ..Default::default() }.encode_to_vec();
        writer.fields(Fields::new(&limits).all(number::LIMITS));
    }
    writer.finish()
}

/// The start of the task's own command, for `mesos task show`.
fn command_line(info: &TaskInfo) -> Option<String> {
    const LONGEST: usize = 300;
    let command = info.command.as_ref()?;
    let mut line = command.value().to_owned();
    if !command.shell() {
        let mut arguments = Vec::from_iter(&command.arguments);
        // Docker passes the command's value to the entrypoint too.
        if let Some(program) = docker_entrypoint(info) {
            arguments.splice(..0, &command.value);
            line = program.to_owned();
        }
        line += &format!(" {arguments:?}");
    }
    Some(if line.chars().nth(LONGEST).is_some() { format!("{line:.LONGEST$}...") } else { line })
}

/// The program that a Docker task names in its parameters. As for Docker, the last one counts.
fn docker_entrypoint(info: &TaskInfo) -> Option<&str> {
    let container = info.container.as_ref()?;
    let is_docker = container.r#type() == mesos::container_info::Type::Docker;
    let docker = container.docker.as_ref().filter(|_| is_docker)?;
    let parameter = docker.parameters.iter().rfind(|one| one.key == "entrypoint")?;
    Some(parameter.value.as_str()).filter(|program| !program.is_empty())
}

impl Master {
    /// Enters a valid task with its framework and its agent.
    pub(crate) fn add_task(&mut self, info: &TaskInfo, framework: &FrameworkId, agent: &AgentId) {
        self.note_acceptance(framework, &info.name);
        let message = staging_task(info, framework);
        let task = match Task::read(Fields::new(&message), &mut self.pool, Some(framework), agent, self.config.secrets) {
            Ok(mut task) => {
                task.origin = Origin::Launched;
                task.generation = self.launches.next_generation();
                task.launched = self.now.wall;
                task.reported = self.now.instant;
                task.command = command_line(info).map(Arc::new);
                Arc::new(task)
            }
            Err(text) => return error!(self, [info.task_id, framework, agent], "Failed to add task {}: {text}", info.task_id.value),
        };
        info!(
            self,
            [task.id, framework, agent],
            "Adding task {} with resources {} of framework {} on agent {}",
            task.id,
            task.resources,
            self.framework_name(framework),
            self.agent_name(agent)
        );
        if let Some(entry) = self.agent_mut(agent) {
            entry.tasks.entry(framework.clone()).or_default().insert(task.id.clone());
            add_to(&mut entry.used_resources, framework, &task.resources);
        }
        let Some(entry) = self.framework_mut(framework) else { return };
        entry.tasks.insert(task.id.clone(), task.clone());
        entry.total_used_resources += &task.resources;
        self.track_allocation(framework, &task.resources);
        self.task_added(task);
    }

    /// Counts a task that its framework now has, and tells operators.
    pub(crate) fn task_added(&mut self, task: Arc<Task>) {
        self.count_task_state(&task.framework_id, task.state);
        if let Some(framework) = self.framework(&task.framework_id).map(|framework| framework.info.clone()) {
            self.publish(OperatorEvent::TaskAdded { task, framework });
        }
    }

    /// Takes an update into a task that its framework holds live.
    pub(crate) fn update_task(&mut self, framework: &FrameworkId, id: &TaskId, update: &m::StatusUpdate) {
        let now = self.now.instant;
        let Some(entry) = self.framework_mut(framework) else { return };
        let Some(shared) = entry.tasks.get_mut(id) else { return };
        let (task, status) = (Arc::make_mut(shared), update.status.encode_to_vec());
        let before = task.state;
        let news = record(task, update, &status, false, now);
        let (after, agent) = (task.state, task.agent_id.clone());
        let resources = task.resources.clone();
        let is_final_status = update.status.state() == after;
        let count_reason = task.reason_uncounted && is_final_status;
        task.reason_uncounted = !is_final_status && is_terminal(after) && (task.reason_uncounted || !is_over(before));
        let event = news.then(|| OperatorEvent::TaskUpdated { task: shared.clone(), framework: entry.info.clone(), status });
        info!(
            self,
            [update],
            "Updating the state of task {id} of framework {framework} (latest state: {}, status update state: {})",
            after.as_str_name(),
            update.status.state().as_str_name()
        );
        self.record_task_end(update);
        if before != after {
            self.count_task_state(framework, after);
        }
        if let Some(event) = event {
            self.publish(event);
        }
        if !is_over(before) && is_over(after) {
            self.free_task_resources(framework, &agent, &resources);
            if is_final_status {
                self.count_end(&update.status);
            } else {
                // The terminal status, which has the reason, is still queued on the agent.
                self.state.counters.task_ended(after, update.status.source(), None);
            }
        } else if count_reason && update.status.reason.is_some() {
            let key = (before as i32, update.status.source() as i32, update.status.reason() as i32);
            *self.state.counters.reasons.entry(key).or_insert(0) += 1;
        }
    }

    /// The same for a task that is unreachable: it has no resources any more.
    pub(crate) fn update_unreachable_task(&mut self, framework: &FrameworkId, id: &TaskId, update: &m::StatusUpdate) {
        let now = self.now.instant;
        let Some(entry) = self.framework_mut(framework) else { return };
        let Some(task) = entry.unreachable_tasks.get_mut(id) else { return };
        let before = task.state;
        let status = update.status.encode_to_vec();
        record(Arc::make_mut(task), update, &status, true, now);
        let task = task.clone();
        self.record_task_end(update);
        if task.state != before {
            self.count_task_state(framework, task.state);
        }
        if let Some(framework) = self.framework(framework).map(|framework| framework.info.clone()) {
            self.publish(OperatorEvent::TaskUpdated { task, framework, status });
        }
    }

    /// Takes a task's resources out of all books.
    pub(crate) fn free_task_resources(&mut self, framework: &FrameworkId, agent: &AgentId, resources: &Resources) {
        self.recover_resources(framework, agent, resources, None);
        self.allocator.record_freed(agent);
        if let Some(entry) = self.agent_mut(agent) {
            subtract_from(&mut entry.used_resources, framework, resources);
        }
        if let Some(entry) = self.framework_mut(framework) {
            entry.total_used_resources -= resources;
        }
        self.untrack_allocation(framework, resources);
    }

    /// Counts the end of a task. A source that upstream does not know is its default, the master.
    pub(crate) fn count_end(&mut self, status: &TaskStatus) {
        let reason = status.reason.filter(|reason| task_status::Reason::try_from(*reason).is_ok());
        self.state.counters.task_ended(status.state(), status.source(), reason);
    }

    fn count_task_state(&mut self, framework: &FrameworkId, state: TaskState) {
        if is_terminal(state) {
            *self.state.counters.framework(framework).tasks.entry(state as i32).or_insert(0) += 1;
        }
    }
}

/// Writes an update into a task. Returns whether operators are told. An agent cannot bring back a task
/// that it called unreachable itself, only end it: its resources are free.
fn record(task: &mut Task, update: &m::StatusUpdate, encoded_status: &[u8], unreachable: bool, now: crate::Instant) -> bool {
    use task_status::Reason;
    task.reported = now;
    let latest = update.latest_state.and_then(|state| TaskState::try_from(state).ok());
    let state = latest.unwrap_or_else(|| update.status.state());
    let stuck = task.state == TaskState::TaskUnreachable && !unreachable && !is_terminal(state);
    if !is_terminal(task.state) && !stuck {
        task.set_state(state);
    }
    if let Some(healthy) = update.status.healthy {
        let since = task.unhealthy_since.or(std::num::NonZero::new(update.status.timestamp() as u32));
        task.unhealthy_since = since.filter(|_| !healthy);
    }
    let checked = [Reason::TaskCheckStatusUpdated as i32, Reason::TaskHealthCheckStatusUpdated as i32];
    let is_new_state = task.push_status(encoded_status);
    is_new_state || update.status.reason.is_some_and(|reason| checked.contains(&reason))
}

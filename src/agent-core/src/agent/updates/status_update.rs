//! A task's state changed: from the executor's word to the status update manager (upstream:
//! `Slave::statusUpdate`, `_statusUpdate`, `__statusUpdate`, `___statusUpdate`).
//!
//! ```text
//! arrives -> (container status) -> task state -> (container resources, if terminal) -> (stored) -> forwarded,
//!                                                                                       executor told
//! ```
//!
//! Updates of one task pass the container status in the order of arrival.

use std::sync::Arc;

use proto::mesos::internal::{StatusUpdate, StatusUpdateMessage};
use proto::mesos::task_status::{Reason, Source};
use proto::mesos::{self, TaskState};
use record::{info, warning, words};

use crate::agent::hooks::Hooked;
use crate::agent::executors::send::ToExecutor;
use crate::agent::{Agent, Continuation};
use crate::agent::records::STREAMS;
use crate::effect::{Effect, RunPath, Write};
use crate::ids::{ContainerId, ExecutorId, FrameworkId, Pid, SlaveId, TaskId, Ticket, Uuid};
use crate::state::{AgentState, Executor, ExecutorState, FrameworkState, PendingStatus};
use crate::status_updates::Accepted;
use crate::task::is_terminal;

/// Updates of one executor that may be on their way at once; more are refused.
const MAX_IN_PROGRESS: usize = 10_000;

/// Who says so.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum UpdateSource {
    /// The agent itself; nobody is told.
    Agent,
    /// A v0 executor at this address.
    Libprocess(Pid),
    /// The v1 executor that has the task.
    Http,
}

/// An update that waits for its container's status.
#[derive(Debug)]
pub(crate) struct StatusQuery {
    ticket: Ticket,
    /// The call of the hooks that it waits for, too.
    pub(in crate::agent) hook: Option<Ticket>,
    /// The answer lacks what an isolator plug-in knows.
    incomplete: bool,
    pub(in crate::agent) update: StatusUpdate,
    source: UpdateSource,
    executor: ExecutorId,
    answer: Option<Option<mesos::ContainerStatus>>,
    /// Its task was completed meanwhile, so a task that has the ID now is another one.
    pub(in crate::agent) outdated: bool,
}

/// A status has no field for the exit status, so this reads the messages of the built-in executors. A shell exits with 137.
fn failed_by_sigkill(status: &mesos::TaskStatus) -> bool {
    let names_sigkill = ["terminated with signal Killed", "exited with status 137"].iter().any(|text| status.message().contains(text));
    names_sigkill && status.state == TaskState::TaskFailed as i32 && status.reason.is_none()
}

pub(in crate::agent) fn is_pending(executor: &Executor, update: &StatusUpdate) -> bool {
    let uuid = update.uuid.as_deref().and_then(Uuid::from_bytes);
    let statuses = executor.pending_statuses.get(&TaskId::from(&update.status.task_id));
    statuses.into_iter().flatten().any(|pending| Some(pending.uuid) == uuid)
}

impl Agent {
    pub(in crate::agent) fn status_update_message(&mut self, message: StatusUpdateMessage) {
        // Without a pid the sender counts as the agent and is not told, as in upstream.
        let pid = message.pid.as_deref().map(Pid::new).filter(|pid| !pid.is_empty());
        if let Some(executor) = pid.as_ref().and_then(|pid| self.abandoned_executor_at(pid)) {
            return self.discard_update(&executor, message.update);
        }
        if pid.is_some() && self.precedes_reregistration(&message.update) {
            info!(self, [message.update], "Ignoring status update {} until its executor has reregistered", words::update(&message.update));
            return;
        }
        let source = pid.map_or(UpdateSource::Agent, UpdateSource::Libprocess);
        self.status_update(message.update, source);
    }

    /// Such an update could overtake one that was lost in the restart, and the reregistration repeats both in order.
    /// A terminal update cannot wait, because its executor may exit.
    fn precedes_reregistration(&self, update: &StatusUpdate) -> bool {
        if self.state != AgentState::Recovering || is_terminal(update.status.state) {
            return false;
        }
        let executor = self.executor_of_task(&FrameworkId::from(&update.framework_id), &TaskId::from(&update.status.task_id));
        executor.is_some_and(|executor| executor.state == ExecutorState::Registering)
    }

    pub(in crate::agent) fn status_update(&mut self, mut update: StatusUpdate, source: UpdateSource) {
        let from = match &source {
            UpdateSource::Libprocess(pid) => format!(" from {pid}"),
            UpdateSource::Agent => " from @0.0.0.0:0".to_owned(),
            UpdateSource::Http => String::new(),
        };
        info!(self, [update], "Handling status update {}{from}", words::update(&update));
        let framework_id = FrameworkId::from(&update.framework_id);
        let task = TaskId::from(&update.status.task_id);
        if let Err(why) = self.admit(&mut update, &framework_id, &source) {
            warning!(self, [task, framework_id], "Ignoring status update for task '{task}' of framework {framework_id}: {why}");
            self.metrics.invalid_status_updates += 1;
            return;
        }
        if self.discard_update_of_earlier_task(&update, &source) {
            self.metrics.invalid_status_updates += 1;
            return;
        }
        if self.remove_pending(&framework_id, &task) {
            self.metrics.valid_status_updates += 1;
            if source == UpdateSource::Agent && self.updates.is_ending(&framework_id, &task) {
                return self.hold_for_later_task(update);
            }
            self.hand_to_manager(update, source, self.config.hooks);
            self.remove_framework_if_idle(&framework_id);
            return;
        }
        let Some(executor) = self.executor_of_task(&framework_id, &task) else {
            warning!(self, [task], "Could not find the executor for status update of task '{task}'");
            self.metrics.valid_status_updates += 1;
            self.hand_to_manager(update, source, self.config.hooks);
            return;
        };
        let from_executor = source != UpdateSource::Agent;
        if from_executor && update.status.state == TaskState::TaskStaging as i32 {
            warning!(self, [executor], "Received TASK_STAGING from executor {executor} which is not allowed. Shutting down the executor");
            self.shut_executor_down(&framework_id, &executor.id);
            return;
        }
        let in_progress: usize = executor.pending_statuses.values().map(imbl::Vector::len).sum();
        if from_executor && in_progress >= MAX_IN_PROGRESS {
            warning!(self, [executor], "Ignoring status update: executor {executor} sends more than can be handled");
            self.metrics.invalid_status_updates += 1;
            return;
        }
        self.metrics.valid_status_updates += 1;
        // A copy would be acknowledged before the original is stored, and the executor would exit.
        if is_terminal(update.status.state) && is_pending(&executor, &update) {
            return;
        }
        self.add_pending_status(&framework_id, &executor.id, &task, &update);
        let state = update.status.state;
        let lost = state == TaskState::TaskDropped as i32 || state == TaskState::TaskLost as i32;
        let no_container = executor.queued(&task).is_some()
            || (!from_executor && lost && executor.launched_tasks.contains_key(&task));
        if no_container {
            self.with_container_status(update, source, &executor.id, None, self.config.hooks);
        } else {
            self.query_container_status(update, source, &executor.id, &executor.container);
        }
    }

    /// An earlier task with this ID still has the stream.
    pub(in crate::agent) fn hold_for_later_task(&mut self, update: StatusUpdate) {
        if let Some(update) = self.updates.hold_for_later_task(self.now, update) {
            self.forward(update);
        }
    }

    /// Checks an update and completes it.
    fn admit(
        &mut self,
        update: &mut StatusUpdate,
        framework: &FrameworkId,
        source: &UpdateSource,
    ) -> Result<(), String> {
        let uuid = update.uuid.clone().ok_or("without 'uuid'")?;
        validation::uuid::validate(&uuid)?;
        let own = self.slave_id();
        let mismatch = |id: &Option<mesos::SlaveId>| {
            let id = id.as_ref().map(SlaveId::from).unwrap_or_else(|| SlaveId::new(""));
            (id != own).then(|| format!("Slave ID mismatch; expected '{own}', received '{id}'"))
        };
        if let Some(error) = mismatch(&update.slave_id).or_else(|| mismatch(&update.status.slave_id)) {
            return Err(error);
        }
        update.status.uuid = Some(uuid);
        let said_by = if *source == UpdateSource::Agent { Source::Slave } else { Source::Executor };
        update.status.source = Some(said_by as i32);
        if let Some(executor) = &update.executor_id {
            update.status.executor_id = Some(executor.clone());
        }
        if *source != UpdateSource::Agent {
            self.executor_reported(framework, &mut update.status);
        }
        let framework = self.frameworks.get(framework).ok_or("unknown framework")?;
        if framework.state == FrameworkState::Terminating {
            return Err("terminating framework".to_owned());
        }
        let state = update.status.state;
        let killed = state == TaskState::TaskKilling as i32 || state == TaskState::TaskKilled as i32;
        if let Some(drain) = self.drain_config.as_ref().filter(|_| killed) {
            update.status.reason = Some(Reason::SlaveDraining as i32);
            if drain.mark_gone.unwrap_or(false) && framework.partition_aware() {
                update.status.state = TaskState::TaskGoneByOperator as i32;
            }
        }
        Ok(())
    }

    /// Takes a task out of those that have no executor; says whether it was there.
    fn remove_pending(&mut self, id: &FrameworkId, task: &TaskId) -> bool {
        let Some(framework) = self.framework_mut(id) else { return false };
        let is_it = |t: &mesos::TaskInfo| t.task_id.value == task.as_str();
        let Some(at) = framework.pending.iter().position(|p| p.tasks.iter().any(is_it)) else { return false };
        let Some(entry) = framework.pending.get_mut(at) else { return false };
        let pending = Arc::make_mut(entry);
        pending.tasks.retain(|t| !is_it(t));
        if pending.tasks.is_empty() {
            let pending = framework.pending.remove(at);
            let executor = ExecutorId::from(&pending.executor.executor_id);
            self.executor_changed(id, &executor);
            self.executor_not_launched(id, &executor, pending.launch_executor);
        }
        true
    }

    fn add_pending_status(
        &mut self,
        framework: &FrameworkId,
        executor: &ExecutorId,
        task: &TaskId,
        update: &StatusUpdate,
    ) {
        let uuid = update.uuid.as_deref().and_then(Uuid::from_bytes);
        let (Some(uuid), Some(executor)) = (uuid, self.executor_mut(framework, executor)) else { return };
        let status = PendingStatus { uuid, state: update.status.state };
        let statuses = executor.pending_statuses.entry(task.clone()).or_default();
        statuses.retain(|pending| pending.uuid != uuid);
        statuses.push_back(status);
    }

    fn query_container_status(
        &mut self,
        update: StatusUpdate,
        source: UpdateSource,
        executor: &ExecutorId,
        container: &ContainerId,
    ) {
        let framework = FrameworkId::from(&update.framework_id);
        let task = TaskId::from(&update.status.task_id);
        let ticket = self.ticket(Continuation::ContainerStatus { framework: framework.clone(), task: task.clone() });
        // An executor says so if the task has a container of its own.
        let own = update.status.container_status.as_ref().and_then(|status| status.container_id.as_ref());
        let container = own.map_or_else(|| container.clone(), ContainerId::with_parents);
        let hook = self.config.hooks.then(|| self.ask_for_status(&update, Hooked::Query(framework.clone(), task.clone())));
        let task_failed = update.status.state == TaskState::TaskFailed as i32 || update.status.healthy == Some(false);
        let failed_by_sigkill = failed_by_sigkill(&update.status);
        let has_volumes = |executor: Arc<Executor>| {
            let of_task = executor.launched_tasks.get(&task).into_iter().flat_map(|task| &task.resources);
            of_task.chain(&executor.info.resources).any(|one| one.disk.as_ref().is_some_and(|disk| disk.persistence.is_some()))
        };
        let ends_with_volumes = is_terminal(update.status.state) && self.executor(&framework, executor).is_some_and(has_volumes);
        let query = StatusQuery { ticket, hook, update, source, executor: executor.clone(), answer: None, outdated: false, incomplete: false };
        self.status_queries.entry((framework, task)).or_default().push_back(query);
        self.effects.push(Effect::QueryContainerStatus { ticket, container, task_failed, failed_by_sigkill, ends_with_volumes });
    }

    /// The task's state stays, and its message keeps its start. Clients read the exit status up to the semicolon.
    pub(in crate::agent) fn stray_data(&mut self, ticket: Ticket, notes: Vec<String>) {
        let Some(Continuation::ContainerStatus { framework, task }) = self.continuations.get(&ticket) else { return };
        let queries = self.status_queries.get_mut(&(framework.clone(), task.clone()));
        if let Some(query) = queries.into_iter().flatten().find(|query| query.ticket == ticket) {
            let message = &mut query.update.status.message;
            *message = Some(Vec::from_iter(message.take().into_iter().chain(notes)).join("; "));
        }
    }

    /// An executor can report a task's end before the kernel reports the cause. The task then ends as it would have
    /// in the other order.
    pub(in crate::agent) fn limit_exceeded(&mut self, ticket: Ticket, limitation: mesos::slave::ContainerLimitation) {
        let Some(Continuation::ContainerStatus { framework, task }) = self.continuations.get(&ticket) else { return };
        let queries = self.status_queries.get_mut(&(framework.clone(), task.clone()));
        let Some(query) = queries.into_iter().flatten().find(|query| query.ticket == ticket) else { return };
        let status = &mut query.update.status;
        if query.source == UpdateSource::Agent || !is_terminal(status.state) || status.reason == limitation.reason {
            return;
        }
        status.state = TaskState::TaskFailed as i32;
        status.source = Some(Source::Slave as i32);
        status.reason = limitation.reason;
        status.message = limitation.message;
        status.limitation = Some(mesos::TaskResourceLimitation { resources: limitation.resources });
    }

    pub(in crate::agent) fn container_status_incomplete(&mut self, ticket: Ticket) {
        let Some(Continuation::ContainerStatus { framework, task }) = self.continuations.get(&ticket) else { return };
        let queries = self.status_queries.get_mut(&(framework.clone(), task.clone()));
        if let Some(query) = queries.into_iter().flatten().find(|query| query.ticket == ticket) {
            query.incomplete = true;
        }
    }

    /// Gives an update the networks of its container's last status, which the checkpoints of updates keep across a restart.
    fn repeat_networks(&self, framework: &FrameworkId, task: &TaskId, query: &mut StatusQuery) {
        let (Some(executor), Some(Some(answer))) = (self.executor(framework, &query.executor), &mut query.answer) else { return };
        let tasks = executor.launched_tasks.get(task).into_iter().chain(executor.launched_tasks.values());
        let mut earlier = tasks.flat_map(|task| task.statuses.iter().rev()).filter_map(|status| status.container_status.as_ref());
        let Some(last) = earlier.find(|status| status.container_id == answer.container_id) else { return };
        // They include those that the executor and the hooks add.
        answer.network_infos.clone_from(&last.network_infos);
        if let Some(own) = &mut query.update.status.container_status {
            own.network_infos.clear();
        }
    }

    pub(in crate::agent) fn container_status(&mut self, ticket: Ticket, status: Option<mesos::ContainerStatus>) {
        let (framework, task) = match self.continuations.get(&ticket) {
            Some(Continuation::ContainerStatus { framework, task }) => (framework.clone(), task.clone()),
            _ => return,
        };
        self.continuations.remove(&ticket);
        if let Some(queries) = self.status_queries.get_mut(&(framework.clone(), task.clone()))
            && let Some(query) = queries.iter_mut().find(|query| query.ticket == ticket)
        {
            query.answer = Some(status);
        }
        self.answered_queries(framework, task);
    }

    /// Goes on with the updates of a task whose turn it is.
    pub(in crate::agent) fn answered_queries(&mut self, framework: FrameworkId, task: TaskId) {
        let key = (framework, task);
        while let Some(queries) = self.status_queries.get_mut(&key)
            && queries.front().is_some_and(|query| query.answer.is_some() && query.hook.is_none())
            && let Some(mut query) = queries.pop_front()
        {
            let empty = queries.is_empty();
            if empty {
                self.status_queries.remove(&key);
            }
            if query.outdated && self.has_task(&key.0, &key.1) {
                self.tell_executor(&query.update, &query.source);
                continue;
            }
            if query.incomplete {
                self.repeat_networks(&key.0, &key.1, &mut query);
            }
            self.with_container_status(query.update, query.source, &query.executor, query.answer.flatten(), false);
        }
    }

    fn with_container_status(
        &mut self,
        mut update: StatusUpdate,
        source: UpdateSource,
        executor: &ExecutorId,
        status: Option<mesos::ContainerStatus>,
        ask_hooks: bool,
    ) {
        if let Some(status) = status {
            self.merge_container_status(&mut update, status);
        }
        let framework = FrameworkId::from(&update.framework_id);
        if self.executor(&framework, executor).is_none() {
            warning!(self, [framework], "Ignoring container status update for framework {framework} for a non-existent executor");
            return;
        }
        // A repeated update would set the task back, and the master would not hear of the later one again.
        let is_repeated = !is_terminal(update.status.state) && self.updates.has_received(&update);
        if !is_repeated && let Err(error) = self.update_task_state(&framework, executor, &update.status) {
            let task = &update.status.task_id.value;
            warning!(self, [update], "Failed to update state of task '{task}': {error}");
            self.tell_executor(&update, &source);
            return;
        }
        if is_terminal(update.status.state) {
            self.executor_changed(&framework, executor);
            self.release_task_resources(update, source, executor, ask_hooks);
        } else {
            self.hand_to_manager(update, source, ask_hooks);
        }
    }

    /// Adds what the containerizer knows; without any network the agent's own address.
    fn merge_container_status(&self, update: &mut StatusUpdate, status: mesos::ContainerStatus) {
        let merged = update.status.container_status.get_or_insert_default();
        if status.container_id.is_some() {
            merged.container_id = status.container_id;
        }
        merged.network_infos.extend(status.network_infos);
        if status.cgroup_info.is_some() {
            merged.cgroup_info = status.cgroup_info;
        }
        if status.executor_pid.is_some() {
            merged.executor_pid = status.executor_pid;
        }
        if merged.network_infos.is_empty() {
            let address = mesos::network_info::IpAddress {
                ip_address: Some(self.config.pid.ip().to_owned()),
                ..Default::default()
            };
            let second = self.config.ip6.clone().map(|ip| mesos::network_info::IpAddress {
                ip_address: Some(ip),
                protocol: Some(mesos::network_info::Protocol::IPv6 as i32),
            });
            let ip_addresses = [address].into_iter().chain(second).collect();
            merged.network_infos.push(mesos::NetworkInfo { ip_addresses, ..Default::default() });
        }
    }

    /// The update goes into its stream, and to disk if its executor is checkpointed. `ask_hooks`: they see it first.
    pub(in crate::agent) fn hand_to_manager(&mut self, update: StatusUpdate, source: UpdateSource, ask_hooks: bool) {
        let (framework, task) = (FrameworkId::from(&update.framework_id), TaskId::from(&update.status.task_id));
        let run = self.executor_of_task(&framework, &task).filter(|e| e.checkpoint).map(|e| e.run.clone());
        self.enter_stream(update, source, run, ask_hooks);
    }

    /// `run` says where the update is checkpointed.
    pub(super) fn enter_stream(&mut self, update: StatusUpdate, source: UpdateSource, run: Option<RunPath>, ask_hooks: bool) {
        info!(self, in STREAMS, [update], "Received task status update {}", words::update(&update));
        if is_terminal(update.status.state) {
            info!(self, [update], "{}", words::task_end(&update));
        }
        let task = TaskId::from(&update.status.task_id);
        let Some(uuid) = update.uuid.as_deref().and_then(Uuid::from_bytes) else { return };
        let write = match self.updates.update(&update, run) {
            Ok(Accepted::Store(write)) => Some(write),
            Ok(Accepted::Durable) => None,
            Ok(Accepted::Duplicate) => return self.tell_executor(&update, &source),
            Ok(Accepted::DuplicateInFlight) => return,
            Err(error) => {
                warning!(self, [task], "Failed to handle status update for task '{task}': {error}");
                self.metrics.invalid_status_updates += 1;
                return self.remove_pending_status(&update);
            }
        };
        if ask_hooks {
            self.ask_for_status(&update, Hooked::Streamed { update: Box::new(update.clone()), uuid, source, write });
        } else {
            self.store_update(update, uuid, source, write);
        }
    }

    pub(in crate::agent) fn store_update(&mut self, update: StatusUpdate, uuid: Uuid, source: UpdateSource, write: Option<Box<Write>>) {
        match write {
            Some(write) => self.store(vec![*write], Continuation::UpdateStored { update: Box::new(update), uuid, source }),
            None => self.update_durable(&update, uuid, &source),
        }
    }

    pub(in crate::agent) fn update_durable(&mut self, update: &StatusUpdate, uuid: Uuid, source: &UpdateSource) {
        let framework = FrameworkId::from(&update.framework_id);
        let task = TaskId::from(&update.status.task_id);
        if let Some(head) = self.updates.stored(self.now, &framework, &task, uuid) {
            self.forward(head);
        }
        self.tell_executor(update, source);
    }

    fn remove_pending_status(&mut self, update: &StatusUpdate) {
        let framework = FrameworkId::from(&update.framework_id);
        let task = TaskId::from(&update.status.task_id);
        let uuid = update.uuid.as_deref().and_then(Uuid::from_bytes);
        let holds_it = |executor: &Arc<Executor>| is_pending(executor, update);
        // The task may have been completed meanwhile. A status that stayed would block the end of the next task with its ID.
        let any_holder = || self.frameworks.get(&framework)?.executors.values().find(|executor| holds_it(executor)).cloned();
        let holder = self.executor_of_task(&framework, &task).filter(holds_it).or_else(any_holder);
        let Some(id) = holder.map(|executor| executor.id.clone()) else { return };
        let Some(executor) = self.executor_mut(&framework, &id) else { return };
        if let Some(statuses) = executor.pending_statuses.get_mut(&task) {
            statuses.retain(|pending| Some(pending.uuid) != uuid);
            if statuses.is_empty() {
                executor.pending_statuses.remove(&task);
            }
        }
    }

    /// Acknowledges an update to the executor that sent it: the agent keeps it now.
    pub(in crate::agent) fn tell_executor(&mut self, update: &StatusUpdate, source: &UpdateSource) {
        self.remove_pending_status(update);
        let framework = FrameworkId::from(&update.framework_id);
        let task = TaskId::from(&update.status.task_id);
        let uuid = update.uuid.clone().unwrap_or_default();
        match source {
            UpdateSource::Agent => {}
            UpdateSource::Libprocess(pid) => {
                info!(self, [update], "Sending acknowledgement for status update {} to {pid}", words::update(update));
                let message = mesos::internal::StatusUpdateAcknowledgementMessage {
                    slave_id: self.slave_id().to_proto(),
                    framework_id: framework.to_proto(),
                    task_id: task.to_proto(),
                    uuid,
                };
                self.send(pid, message);
            }
            UpdateSource::Http => match self.sender_of(update) {
                Some(executor) => {
                    self.send_to_executor(&executor, ToExecutor::Acknowledged { task: task.to_proto(), uuid });
                }
                None => self.warn("Ignoring sending acknowledgement for status update of unknown executor"),
            },
        }
    }

    /// The executor that an update names, or else the one that has its task.
    pub(in crate::agent) fn sender_of(&self, update: &StatusUpdate) -> Option<Arc<Executor>> {
        let framework = FrameworkId::from(&update.framework_id);
        let named = update.executor_id.as_ref().map(ExecutorId::from);

        named
            .and_then(|id| self.executor(&framework, &id))
            .or_else(|| self.executor_of_task(&framework, &TaskId::from(&update.status.task_id)))
    }

    /// Sends an update to the master, with what the task has become meanwhile.
    pub(in crate::agent) fn forward(&mut self, mut update: StatusUpdate) {
        if self.state != AgentState::Running {
            let state = self.state.as_str();
            self.warn(format!("Dropping status update because the agent is in {state} state"));
            return;
        }
        update.status.uuid.clone_from(&update.uuid);
        let framework = FrameworkId::from(&update.framework_id);
        let task_id = TaskId::from(&update.status.task_id);
        // A stream that is ending sends only the update of a later task with this ID.
        let is_own = !self.updates.is_ending(&framework, &task_id);
        let owner = self.executor_of_task(&framework, &task_id).filter(|_| is_own).map(|e| e.id.clone());
        if let Some(executor) = owner.and_then(|id| self.executor_mut(&framework, &id)) {
            let launched = executor.launched_tasks.get_mut(&task_id);
            if let Some(task) = launched.or_else(|| executor.terminated_tasks.get_mut(&task_id)) {
                let task = Arc::make_mut(task);
                task.status_update_state = Some(update.status.state);
                task.status_update_uuid.clone_from(&update.uuid);
                update.latest_state = Some(task.state);
            }
        }
        let pid = Some(self.config.pid.to_string());
        info!(self, [update], "Forwarding the update {} to {}", words::update(&update), self.master_text());
        self.send_to_master(StatusUpdateMessage { update, pid });
    }
}

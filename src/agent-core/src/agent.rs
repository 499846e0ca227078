//! The agent itself: its state, and the way from an event to its handler. One event, one file below.
//!
//! Upstream: src/slave/slave.cpp.

mod continuation;
mod drain;
mod executors;
mod garbage;
mod hooks;
pub(crate) mod launches;
mod records;
mod recovery;
pub(crate) mod registration;
mod resource_provider;
mod resources;
mod senders;
mod shutdown;
mod update_framework;
mod updates;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use imbl::{OrdMap, Vector};
use proto::mesos;
use proto::mesos::agent::response::get_resource_providers;
use ::resources::Resources;

use crate::config::Config;
use crate::effect::{Effect, Write};
use crate::event::{DetectedMaster, Event, Signal};
use crate::gc::GarbageCollector;
use crate::homes::Homes;
use crate::ids::{ContainerId, ExecutorId, FrameworkId, Pid, SlaveId, TaskId, Ticket, Uuid};
use crate::message::{IncomingMessage, OutgoingMessage};
use crate::open_writes::OpenWrites;
use crate::random::Random;
use crate::resource_changes::ResourceChanges;
use crate::snapshot::{Metrics, Snapshot};
use crate::state::resource_provider::ResourceProviders;
use crate::state::{AgentState, Executor, Framework};
use crate::status_updates::TaskStatusUpdateManager;
use crate::time::Time;
use crate::timers::{Timer, TimerId, Timers};
use crate::turns::Turns;
pub(crate) use continuation::Continuation;
pub(crate) use resource_provider::AfterPublishing;
pub(crate) use launches::deliver::DeliveryId;
use resources::operation_status::KeptOperation;
use updates::status_update::{StatusQuery, UpdateSource};

/// Most frameworks that are remembered after they ended.
pub const MAX_COMPLETED_FRAMEWORKS: usize = 50;

/// The agent's resources as readers get them.
#[derive(Debug)]
struct SharedResources {
    total: Arc<[mesos::Resource]>,
    checkpointed: Arc<[mesos::Resource]>,
    /// Of resource providers, too.
    operations: Arc<[mesos::Operation]>,
    providers: Arc<[get_resource_providers::ResourceProvider]>,
}

impl SharedResources {
    fn of(
        total: &Resources,
        checkpointed: &Resources,
        operations: &BTreeMap<Uuid, KeptOperation>,
        providers: &ResourceProviders,
    ) -> Self {
        let own = operations.values().map(|kept| &kept.operation);
        let shown = providers.subscribed.values().map(|provider| get_resource_providers::ResourceProvider {
            resource_provider_info: provider.info.clone(),
            total_resources: provider.total.to_proto(),
        });
        Self {
            total: Arc::from((total.clone() + providers.total()).to_proto()),
            checkpointed: Arc::from(checkpointed.to_proto()),
            operations: own.chain(providers.operations.values()).cloned().collect(),
            providers: shown.collect(),
        }
    }
}

/// One agent. See the crate's documentation.
#[derive(Debug)]
pub struct Agent {
    pub(crate) config: Config,
    meta_dir: String,
    random: Random,
    now: Time,
    /// The wall clock, for timestamps. Unlike `now` it can jump.
    wall: Time,
    effects: Vec<Effect>,
    detail: record::Detail,

    pub(crate) state: AgentState,
    pub(crate) info: Arc<mesos::SlaveInfo>,
    pub(crate) id: Option<SlaveId>,
    capabilities: Arc<[mesos::slave_info::Capability]>,
    pub(crate) master: Option<Arc<DetectedMaster>>,
    /// `slave.info` is being written.
    pub(crate) storing_agent_info: bool,
    /// The agent's info changed, so the master must be able to take changes.
    requires_agent_update: bool,
    /// The containerizer has recovered; executors may come back.
    containers_recovered: bool,
    /// The machine was rebooted before this start.
    rebooted: bool,
    /// Processes of recovered containers.
    recovered_pids: BTreeMap<ContainerId, u32>,
    pub(crate) history: Option<recovery::history::PendingHistory>,
    recovered_old_slaves: Vec<crate::recovered::RecoveredPath>,
    /// Tasks whose checkpoint is lost and that may still run.
    forgotten_tasks: Vec<(ContainerId, TaskId)>,

    pub(crate) frameworks: OrdMap<FrameworkId, Arc<Framework>>,
    pub(crate) homes: Homes,
    pub(crate) completed_frameworks: Vector<Arc<Framework>>,

    pub(crate) checkpointed_resources: Resources,
    /// Without those of resource providers.
    pub(crate) total_resources: Resources,
    /// All revocable resources, allocated or not; `None` until an estimator gives a value.
    oversubscribed: Option<Arc<[mesos::Resource]>>,
    /// Whether recovered tasks may use more revocable resources than the fixed estimator is configured with.
    exceeds_fixed_estimate: bool,
    /// Operations on these whose status the master has not acknowledged.
    pub(crate) operations: BTreeMap<Uuid, KeptOperation>,
    pub(crate) providers: ResourceProviders,
    /// All of these as messages, for readers.
    shared_resources: SharedResources,
    resource_version: Uuid,
    resource_changes: ResourceChanges,
    held_resources: Option<resources::held_resources::HeldResources>,
    holders: resources::holders::Holders,
    /// The containers that lost a task, a pending launch or a holding during the current event,
    /// or whose launch advanced. Empty between events.
    changed_containers: std::collections::BTreeSet<ContainerId>,

    drain_config: Option<Arc<mesos::DrainConfig>>,
    /// Ended tasks that a drain does not wait for, because the master may not list them.
    possibly_forgotten: std::collections::BTreeSet<(ContainerId, TaskId)>,
    drain_start: Option<Time>,
    /// The drain kills the replicas that each machine has only when the other tasks have ended.
    drain_spares_per_host: bool,
    drain_deadline: Option<executors::force::DrainDeadline>,

    pub(crate) updates: TaskStatusUpdateManager,
    pub(crate) gc: GarbageCollector,
    max_allowed_age: stout::Duration,

    timers: Timers,
    registration_timer: Option<TimerId>,
    report: registration::report::Report,
    report_numbers: registration::report::Numbers,
    late_launches: launches::late_launches::LateLaunches,
    /// A re-registration was sent since the last answer.
    report_unanswered: bool,
    /// The ID of the master that last answered a registration. A master has a new ID in each term.
    answered_by: Option<String>,
    /// The master with [`disputed_resources`].
    disputing_master: Option<Arc<DetectedMaster>>,
    /// No report is repeated before this time.
    next_repeat: Time,
    proof: registration::authenticate::Proof,
    ping_timer: Option<TimerId>,
    ping_timeout: stout::Duration,
    abandoned: registration::abandon::Abandoned,

    next_ticket: u64,
    pub(crate) continuations: BTreeMap<Ticket, Continuation>,
    open_writes: OpenWrites,
    stall: launches::stalled_launches::Stall,
    lookups: launches::user_lookup::Lookups,
    /// The number of the last pending launch.
    last_launch: u64,
    hooked: BTreeMap<Ticket, hooks::Hooked>,
    /// Of launches that download nothing, and of the others.
    pub(crate) turns: [Turns; 2],
    pub(crate) status_queries: BTreeMap<(FrameworkId, TaskId), VecDeque<StatusQuery>>,

    launches: crate::launches::Launches,
    metrics: Metrics,
    /// Why the agent terminates, if a master has shut it down.
    exit_reason: Option<String>,
    exited: bool,
}

impl Agent {
    /// An agent that waits for [`Event::Recovered`].
    pub fn new(config: Config) -> Self {
        let mut random = Random::new(config.seed);
        let resource_version = random.uuid();
        let total_resources = Resources::from_proto(&config.info.resources);
        Self {
            meta_dir: crate::paths::meta(&config.work_dir),
            random,
            now: Time::default(),
            wall: Time::default(),
            effects: Vec::new(),
            detail: record::Detail::default(),
            state: AgentState::Recovering,
            info: Arc::new(mesos::SlaveInfo { id: None, ..config.info.clone() }),
            id: None,
            capabilities: Arc::from(config.capabilities.clone()),
            master: None,
            requires_agent_update: false,
            storing_agent_info: false,
            containers_recovered: false,
            rebooted: false,
            recovered_pids: BTreeMap::new(),
            history: None,
            recovered_old_slaves: Vec::new(),
            forgotten_tasks: Vec::new(),
            frameworks: OrdMap::new(),
            homes: Homes::default(),
            completed_frameworks: Vector::new(),
            checkpointed_resources: Resources::new(),
            oversubscribed: (!config.oversubscribed_resources.is_empty()).then(|| config.oversubscribed_resources.as_slice().into()),
            exceeds_fixed_estimate: !config.oversubscribed_resources.is_empty(),
            shared_resources: SharedResources::of(&total_resources, &Resources::new(), &BTreeMap::new(), &ResourceProviders::default()),
            operations: BTreeMap::new(),
            providers: ResourceProviders::default(),
            total_resources,
            resource_version,
            resource_changes: ResourceChanges::default(),
            held_resources: None,
            holders: Default::default(),
            changed_containers: Default::default(),
            drain_config: None,
            possibly_forgotten: Default::default(),
            drain_start: None,
            drain_spares_per_host: false,
            drain_deadline: None,
            updates: TaskStatusUpdateManager::paused_from_the_start(),
            gc: GarbageCollector::default(),
            max_allowed_age: crate::gc::max_allowed_age(config.gc_delay, config.gc_disk_headroom, 0.0),
            timers: Timers::default(),
            registration_timer: None,
            report: registration::report::Report::Due,
            report_numbers: registration::report::Numbers::new(resource_version),
            late_launches: Default::default(),
            report_unanswered: false,
            answered_by: None,
            disputing_master: None,
            next_repeat: Time::default(),
            proof: registration::authenticate::Proof::default(),
            ping_timer: None,
            ping_timeout: registration::ping::DEFAULT_MASTER_PING_TIMEOUT,
            abandoned: registration::abandon::Abandoned::default(),
            next_ticket: 0,
            continuations: BTreeMap::new(),
            open_writes: OpenWrites::default(),
            stall: Default::default(),
            lookups: Default::default(),
            last_launch: 0,
            hooked: BTreeMap::new(),
            turns: Default::default(),
            status_queries: BTreeMap::new(),
            launches: Default::default(),
            metrics: Metrics::default(),
            exit_reason: None,
            exited: false,
            config,
        }
    }

    /// Applies one event and returns what the outside world must now do, in order. After an `Exit` nothing
    /// happens any more.
    pub fn handle(&mut self, now: Time, event: Event) -> Vec<Effect> {
        self.handle_at(now, self.now.max(now), event)
    }

    /// As [`Self::handle`], with a wall clock that may have been set since the start.
    pub fn handle_at(&mut self, now: Time, wall: Time, event: Event) -> Vec<Effect> {
        self.wall = wall;
        if self.exited {
            return Vec::new();
        }
        self.now = self.now.max(now);
        self.dispatch(event);
        self.end_reregistration_if_complete();
        self.review_changed_containers();
        self.cover_revocable_use();
        self.grant_turns();
        self.kill_spared_tasks();
        self.update_drain_status();
        std::mem::take(&mut self.effects)
    }

    /// Runs after the event's handler, when the agent's state is consistent.
    fn review_changed_containers(&mut self) {
        while !self.changed_containers.is_empty() {
            let changed = std::mem::take(&mut self.changed_containers);
            self.resume_held_launches(&changed);

            for container in &changed {
                self.cancel_launch_if_unwanted(container);
            }
        }
    }

    /// The next time at which [`Event::Timeout`] is due.
    pub fn next_timeout(&self) -> Option<Time> {
        if self.exited {
            return None;
        }
        [self.timers.next(), self.updates.next_timeout(), self.gc.next()].into_iter().flatten().min()
    }

    /// A cheap copy for readers.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot {
            state: self.state,
            slave_id: self.id.clone(),
            info: self.info.clone(),
            capabilities: self.capabilities.clone(),
            total_resources: self.shared_resources.total.clone(),
            oversubscribed_resources: self.oversubscribed.clone(),
            checkpointed_resources: self.shared_resources.checkpointed.clone(),
            operations: self.shared_resources.operations.clone(),
            resource_providers: self.shared_resources.providers.clone(),
            master: self.master.clone(),
            drain_config: self.drain_config.clone(),
            drain_start: self.drain_start,
            frameworks: self.frameworks.clone(),
            completed_frameworks: self.completed_frameworks.clone(),
            launches: self.launches.clone(),
            blocking_writers: self.holders.blocking_writers(),
            metrics: Metrics { gc_path_removals_pending: self.gc.pending(), ..self.metrics },
            containers_recovered: self.containers_recovered,
            executor_directory_max_allowed_age: self.max_allowed_age,
        }
    }

    fn dispatch(&mut self, event: Event) {
        match event {
            Event::Recovered(state) => self.recovered(*state),
            Event::RecoveryFailed { message } => self.recovery_failed(&message),
            Event::HistoryRecovered(result) => self.history_recovered(result),
            Event::ContainersRecovered { result } => self.containers_recovered(result),
            Event::Authenticated { attempt, result } => self.authenticated(attempt, result),
            Event::MasterDetected(master) => self.detected(master.map(|m| *m)),
            Event::Message { from, message } => self.message(&from, message),
            Event::Exited { pid } => self.linked_process_exited(&pid),
            Event::ExecutorClosed { pid } => self.executor_disconnected(&pid),
            Event::ExecutorUnreached { pid, reason } => self.executor_unreached(&pid, &reason),
            Event::ExecutorCall { request, call, principal } => self.executor_call(request, &call, principal.as_ref()),
            Event::ResourceProviderCall { request, call, stream_id } => {
                self.resource_provider_call(request, *call, stream_id.as_deref());
            }
            Event::MarkResourceProviderGone { request, provider } => self.mark_provider_gone(request, provider),
            Event::StreamClosed { stream } => self.stream_closed(stream),
            Event::Stored { ticket, result } => self.store_finished(ticket, result),
            Event::StoreHeld { ticket, error } => self.store_held(ticket, error),
            Event::UserLookedUp { ticket, result } => self.user_looked_up(ticket, result),
            Event::ContainerQueued { container, queued } => self.container_queued(&container, queued),
            Event::ContainerDownloads { container, download } => {
                self.container_downloads(&container, download);
            }
            Event::VolumeBusy { container, volume, writer } => {
                self.volume_busy(&container, *volume, writer);
            }
            Event::ContainerLaunched { container, result } => self.executor_launched(&container, result),
            Event::ResourcesUpdated { ticket, result } => self.resources_updated(ticket, result),
            Event::VolumesChecked { ticket, container, refused } => {
                self.volumes_checked(ticket, container, &refused);
            }
            Event::LimitExceeded { ticket, limitation } => self.limit_exceeded(ticket, *limitation),
            Event::StrayData { ticket, notes } => self.stray_data(ticket, notes),
            Event::ContainerStatus { ticket, status } => self.container_status(ticket, status.map(|s| *s)),
            Event::ContainerStatusIncomplete { ticket } => self.container_status_incomplete(ticket),
            Event::TaskLabelsFailed { ticket, message } => self.task_labels_failed(ticket, &message),
            Event::TaskLabels { ticket, labels } => self.task_labels(ticket, labels),
            Event::StatusDecorated { ticket, status } => self.status_decorated(ticket, &status),
            Event::ContainerExited { container, termination } => {
                self.container_exited(&container, termination.map(|t| *t));
            }
            Event::ContainerLingers { container, remains } => self.container_lingers(container, *remains),
            Event::ContainerCleanedUp { container, keeps_ports } => self.container_cleaned_up(&container, keeps_ports),
            Event::Overloaded => self.preempt(|_| true),
            Event::Evict(containers) => self.evict(&containers),
            Event::Oversubscribable(estimate) => self.oversubscribable(&estimate),
            Event::SandboxLeft { path } => self.collect_old(path, Vec::new()),
            Event::SandboxTaken { path } => drop(self.unschedule(path)),
            Event::PathInspected { path, modified } => self.path_inspected(&path, modified),
            Event::PathRemoved { path, result } => self.path_removed(&path, result),
            Event::DiskUsage { used } => self.disk_usage(used),
            Event::PermissionsFetched { framework, principal, permissions } => self.permissions_fetched(&framework, principal, permissions.as_ref()),
            Event::Acls(authorizer) => self.config.authorizer = authorizer,
            Event::Signal(Signal::Usr1) => self.shutdown(None, "Received SIGUSR1 signal"),
            Event::Timeout => self.timeout(),
        }
    }

    fn message(&mut self, from: &Pid, message: IncomingMessage) {
        match message {
            IncomingMessage::SlaveRegistered(m) => self.registered(from, &m),
            IncomingMessage::SlaveReregistered(m) => self.reregistered(from, &m.message, m.report),
            IncomingMessage::RunTask(m) => self.run_task(from, m.message, m.report),
            IncomingMessage::RunTaskGroup(m) => self.run_task_group(from, m.message, m.report),
            IncomingMessage::KillTask(m) => self.kill_task(from, &m),
            IncomingMessage::ShutdownExecutor(m) => self.shutdown_executor(from, &m),
            IncomingMessage::ShutdownFramework(m) => {
                self.shutdown_framework(Some(from), &FrameworkId::from(&m.framework_id));
            }
            IncomingMessage::FrameworkToExecutor(m) => self.framework_to_executor(&m),
            IncomingMessage::UpdateFramework(m) => self.update_framework(*m),
            IncomingMessage::CheckpointResources(m) => self.checkpoint_resources(m.resources),
            IncomingMessage::ApplyOperation(m) => self.apply_operation(from, *m),
            IncomingMessage::ReconcileOperations(m) => self.reconcile_operations(from, &m),
            IncomingMessage::StatusUpdateAcknowledgement(m) => self.status_update_acknowledgement(from, &m),
            IncomingMessage::AcknowledgeOperationStatus(m) => self.operation_status_acknowledgement(from, &m),
            IncomingMessage::RegisterExecutor(m) => self.register_executor(from, &m),
            IncomingMessage::ReregisterExecutor(m) => self.reregister_executor(from, *m),
            IncomingMessage::StatusUpdate(m) => self.status_update_message(*m),
            IncomingMessage::ExecutorToFramework(m) => self.executor_to_framework(&m),
            IncomingMessage::Shutdown(m) => self.shutdown(Some(from), m.message.as_deref().unwrap_or_default()),
            IncomingMessage::DestroyExecutor(m) => self.destroy_requested(from, &m.0),
            IncomingMessage::DrainSlave(m) => self.drain_requested(m.config),
            IncomingMessage::PingSlave(m) => self.ping(from, m.connected),
        }
    }

    /// Fires what is due. A timer that sets itself again for the same time (an interval of zero) waits for the next
    /// event, so that this always ends.
    fn timeout(&mut self) {
        for _ in 0..self.timers.len() {
            let Some(timer) = self.timers.pop(self.now, |timer| timer.is_obsolete(&self.frameworks)) else { break };
            match timer {
                Timer::Register { backoff } => self.do_reliable_registration(backoff),
                Timer::Authenticate { failed } => self.authenticate_again(failed),
                Timer::PingTimeout => self.ping_timed_out(),
                Timer::ExecutorRegistration { framework, executor, container } => {
                    self.executor_registration_timed_out(&framework, &executor, &container);
                }
                Timer::EarlierRun { framework, container } => self.earlier_run_timed_out(&framework, container),
                Timer::TerminalUpdate(ticket) => self.terminal_update_timed_out(ticket),
                Timer::HeldLaunch(id, ticket) => self.held_launch_timed_out(&id, ticket),
                Timer::HeldDeletion => self.held_deletion_timed_out(),
                Timer::OverdueWrite(ticket) => self.write_is_overdue(ticket),
                Timer::Stall(round) => self.lane_stalls(round),
                Timer::ResourcesStall(round) => self.resources_stall(round),
                Timer::UserLookup(ticket) => self.user_lookup_timed_out(ticket),
                Timer::HeldDelivery(ticket) => self.held_delivery_timed_out(ticket),
                Timer::PendingLaunch(id, number) => self.pending_launch_timed_out(&id, number),
                Timer::LaunchTurn(container) => self.end_turn(&container),
                Timer::Deliver(id) => self.delivery_progressed(&id),
                Timer::ExecutorShutdown { framework, executor, container } => {
                    self.executor_shutdown_timed_out(&framework, &executor, &container);
                }
                Timer::ExecutorReregistration => self.end_reregistration(),
                Timer::Reconnect { framework, executor } => self.reconnect_again(&framework, &executor),
                Timer::RequestReconnection(container) => self.reconnection_interval_elapsed(&container),
                Timer::OperationStatus { operation, next } => self.report_operation(operation, next),
                Timer::DrainDeadline => self.drain_deadline_passed(),
                Timer::CheckDiskUsage => self.effects.push(Effect::QueryDiskUsage),
            }
        }
        for update in self.updates.timeout(self.now) {
            self.forward(update);
        }
        self.remove_due_paths();
    }

    // What the handlers share.

    fn ticket(&mut self, continuation: Continuation) -> Ticket {
        self.next_ticket += 1;
        let ticket = Ticket(self.next_ticket);
        self.continuations.insert(ticket, continuation);
        ticket
    }

    fn store(&mut self, writes: Vec<Write>, continuation: Continuation) {
        let ticket = self.ticket(continuation);
        self.submit(ticket, writes);
    }

    /// For what is about nothing with an id; the macros of `record` are for the rest.
    #[track_caller]
    fn note(&mut self, text: impl Into<String>) {
        self.effects.push(Effect::Log(record::Record::new(record::Level::Info, text.into())));
    }

    #[track_caller]
    fn warn(&mut self, text: impl Into<String>) {
        self.effects.push(Effect::Log(record::Record::new(record::Level::Warning, text.into())));
    }

    fn exit(&mut self, code: i32, text: impl Into<String>) {
        if !self.exited {
            self.exited = true;
            self.effects.push(Effect::Exit { code, text: text.into() });
        }
    }

    fn send(&mut self, to: &Pid, message: impl Into<OutgoingMessage>) {
        self.effects.push(Effect::Send { to: to.clone(), message: message.into() });
    }

    fn send_to_master(&mut self, message: impl Into<OutgoingMessage>) {
        if let Some(master) = self.master.clone() {
            self.send(&master.pid, message);
        }
    }

    fn is_master(&self, from: &Pid) -> bool {
        self.master.as_ref().is_some_and(|master| master.pid == *from)
    }

    fn master_text(&self) -> String {
        self.master.as_ref().map_or_else(|| "None".to_owned(), |master| master.pid.to_string())
    }

    fn framework(&self, framework: &FrameworkId) -> Option<Arc<Framework>> {
        self.frameworks.get(framework).cloned()
    }

    fn framework_mut(&mut self, framework: &FrameworkId) -> Option<&mut Framework> {
        self.frameworks.get_mut(framework).map(Arc::make_mut)
    }

    fn executor(&self, framework: &FrameworkId, executor: &ExecutorId) -> Option<Arc<Executor>> {
        self.frameworks.get(framework)?.executors.get(executor).cloned()
    }

    fn executor_mut(&mut self, framework: &FrameworkId, executor: &ExecutorId) -> Option<&mut Executor> {
        self.framework_mut(framework)?.executors.get_mut(executor).map(Arc::make_mut)
    }

    /// The executor that has this task.
    fn executor_of_task(&self, framework: &FrameworkId, task: &TaskId) -> Option<Arc<Executor>> {
        self.executor(framework, self.homes.of_task(framework, task)?)
    }

    /// The executor that runs in this container.
    fn executor_of_container(&self, container: &ContainerId) -> Option<Arc<Executor>> {
        let (framework, executor) = self.homes.of_container(container)?;
        self.executor(framework, executor)
    }

    fn executor_of_container_mut(&mut self, container: &ContainerId) -> Option<&mut Executor> {
        let (framework, executor) = self.homes.of_container(container)?.clone();
        self.executor_mut(&framework, &executor)
    }

    /// After resources or operations changed.
    fn share_resources(&mut self) {
        self.shared_resources =
            SharedResources::of(&self.total_resources, &self.checkpointed_resources, &self.operations, &self.providers);
    }

    fn slave_id(&self) -> SlaveId {
        self.id.clone().unwrap_or_else(|| SlaveId::new(""))
    }
}

//! The state machine itself: what it holds, how an event finds its handler, and the small steps that
//! all handlers share (upstream: src/master/master.cpp `Master`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allocator::Allocator;
use proto::mesos::internal as m;
use record::{debug, info, warning};

use crate::agents::observer::Observer;
use crate::agents::{PendingAgents, RemovalRequest};
use crate::config::Config;
use crate::delays::Delays;
use crate::effect::{Effect, OperatorEvent, Response, Sender};
use crate::event::Event;
use crate::frameworks::FrameworkMessage;
use crate::ids::{AgentId, ConnectionId, FrameworkId, ObserverId, OfferId, Pid, Principal, RequestId, Ticket};
use crate::launches::Launches;
use crate::limiter::Limiter;
use crate::offers::HoldOffers;
use crate::message::{IncomingMessage, OutgoingMessage};
use crate::records::ALLOCATOR;
use crate::registry::RegistryOperation;
use crate::state::{Agent, Framework, Leadership, State};
use crate::time::{Instant, Now, WallTime};
use crate::throttle::Throttle;
use crate::timers::{Timer, Timers};
use crate::waiting::{Held, HttpCall, Waiting};

/// The master. See the crate's documentation for the contract.
#[derive(Debug)]
pub struct Master {
    pub(crate) config: Config,
    pub(crate) state: State,
    pub(crate) allocator: Allocator,
    pub(crate) pacing: crate::dispatch::Pacing,
    pub(crate) pool: resources::Pool,
    pub(crate) timers: Timers,
    pub(crate) delays: Delays,
    /// See `Inbox::held_back`. Only with `--offer_timeout` or the adaptive policy.
    pub(crate) held_back: BTreeMap<crate::dispatch::Source, Instant>,
    /// The frameworks for which a SUBSCRIBE waits behind the calls of its predecessor.
    pub(crate) taken_over: BTreeSet<FrameworkId>,
    pub(crate) now: Now,
    effects: Vec<Effect>,
    /// The number of `effects`, where a reconciliation counts as its updates.
    pub(crate) output: usize,
    pub(crate) detail: record::Detail,
    /// Principal and address of the call or message that is being handled.
    pub(crate) caller: Option<(Option<Principal>, std::net::SocketAddr)>,

    /// What waits for the registrar.
    pub(crate) tickets: BTreeMap<Ticket, crate::agents::Continuation>,
    next_ticket: u64,
    next_agent: u64,
    next_framework: u64,
    next_offer: u64,
    pub(crate) next_operation: u64,
    /// Set while a new leader waits for agents.
    pub(crate) hold_offers: Option<HoldOffers>,
    pub(crate) next_observer: u64,

    /// Agents between two states; see [`PendingAgents`].
    pub(crate) pending: PendingAgents,
    pub(crate) launches: Launches,
    pub(crate) observers: BTreeMap<ObserverId, Observer>,
    /// Registered agents by the process they are reached at: one, unless an agent lost its identity and
    /// its old one is not yet removed.
    pub(crate) agent_pids: BTreeMap<Pid, Vec<AgentId>>,
    /// Frameworks by the process they were last reached at.
    pub(crate) framework_pids: BTreeMap<Pid, FrameworkId>,
    pub(crate) connections: BTreeMap<ConnectionId, FrameworkId>,
    /// Tasks that became unreachable with an agent, to be forgotten when it returns or is pruned.
    pub(crate) unreachable_tasks: crate::tasks::UnreachableTasks,
    /// What operators decided about agents that are not registered now.
    pub(crate) decisions: BTreeMap<AgentId, crate::agents::Decision>,
    pub(crate) permission_requests: crate::permissions::PermissionRequests,
    pub(crate) removals: Limiter<RemovalRequest>,
    pub(crate) throttle: Throttle,
    pub(crate) waiting: Waiting,
    pub(crate) hooks: crate::hooks::Hooks,
    /// By framework and topic.
    pub(crate) hints: crate::Allowance<(FrameworkId, &'static str)>,
    /// How many agents the registry held at recovery.
    pub(crate) recovered_count: usize,
}

impl Master {
    /// A master that has not been elected.
    pub fn new(config: Config, start: WallTime) -> Self {
        let state = State::new(config.info.clone(), &config, start);
        Self {
            allocator: Allocator::new(crate::offers::options(&config)),
            removals: Limiter::new(config.agent_removal_rate_limit),
            throttle: Throttle::new(&config.rate_limits),
            config,
            state,
            pacing: Default::default(),
            pool: resources::Pool::default(),
            timers: Timers::default(),
            delays: Delays::default(),
            held_back: BTreeMap::new(),
            taken_over: BTreeSet::new(),
            now: Now::default(),
            effects: Vec::new(),
            output: 0,
            detail: record::Detail::default(),
            caller: None,
            tickets: BTreeMap::new(),
            next_ticket: 0,
            next_agent: 0,
            next_framework: 0,
            next_offer: 0,
            next_operation: 0,
            hold_offers: None,
            next_observer: 1,
            pending: PendingAgents::default(),
            launches: Launches::default(),
            observers: BTreeMap::new(),
            permission_requests: Default::default(),
            agent_pids: BTreeMap::new(),
            framework_pids: BTreeMap::new(),
            connections: BTreeMap::new(),
            unreachable_tasks: Default::default(),
            decisions: BTreeMap::new(),
            waiting: Waiting::default(),
            hooks: Default::default(),
            hints: crate::Allowance::default(),
            recovered_count: 0,
        }
    }

    /// The ACLs in force, which a reload may have changed since the start.
    pub fn authorizer(&self) -> &authorizer::Authorizer {
        &self.config.authorizer
    }

    /// Applies one event. Nothing happens outside before [`Master::settle`].
    pub fn take(&mut self, now: Now, event: Event) {
        self.now = now;
        match event {
            Event::Elected => self.elected(),
            Event::RegistryRecovered(registry) => self.recover(*registry),
            Event::RegistryApplied { ticket, result } => self.applied(ticket, result),
            Event::Message { from, message, principal } => self.receive(from, message, principal.as_ref()),
            Event::PingRound { observer, answered } => self.ping_round(observer, answered),
            Event::Pong(observer) => self.pong(observer),
            Event::AgentNotAuthenticated { pid, reason } => self.note_refusal(&pid, None, &reason),
            Event::SchedulerRefused { ip, what, message } => self.note_refused_client(ip, &what, &message),
            Event::HeartbeatSent(connection) => self.count_heartbeat(connection),
            Event::Exited { pid } => self.exited(&pid),
            Event::SchedulerCall { client, request, call, stream_id, stream, principal } => {
                let http = HttpCall { client, request, call, stream_id, stream, principal };
                if self.config.holds_calls() { self.handle_in_order(Held::Http(http)) } else { self.http_call(http) }
            }
            Event::StreamClosed { connection } if self.config.holds_calls() => self.handle_in_order(Held::StreamClosed(connection)),
            Event::StreamClosed { connection } => self.stream_closed(connection),
            Event::OperatorCall { request, call, principal, permissions } => self.operator_call(request, *call, principal.as_ref(), permissions.as_ref()),
            Event::PermissionsFetched { principal, grant } => self.permissions_fetched(principal, grant),
            Event::SubscriptionDelayed { failed } => self.subscription_delayed(failed),
            Event::Whitelist(hosts) => self.update_whitelist(hosts),
            Event::Acls(authorizer) => self.config.authorizer = authorizer,
            Event::CredentialChanged { scheduler, valid } => self.credential_changed(&scheduler, valid),
            Event::RateLimits(limits) => self.update_rate_limits(*limits),
            Event::Decorated(hooks) => self.decorated(*hooks),
            Event::AllocationOrder(order) => self.allocator.set_order(&order),
            Event::Timeout => {}
        }
    }

    /// Runs the timers that are due and one slice of allocation, and returns what the outside world
    /// must now do, in order.
    pub fn settle(&mut self, now: Now) -> Vec<Effect> {
        self.now = now;
        self.run_timers();
        if self.is_allocation_due() {
            self.allocate_slice();
        }
        self.take_effects()
    }

    pub(crate) fn take_effects(&mut self) -> Vec<Effect> {
        self.state.offer_filters = self.allocator.active_filters().clone();
        self.output = 0;
        let next = Vec::with_capacity(self.effects.len());
        std::mem::replace(&mut self.effects, next)
    }

    /// The next time at which [`Master::settle`] is due.
    pub fn next_timeout(&self) -> Option<Instant> {
        let slice = self.is_allocation_due().then(|| self.pacing.next_slice().max(self.now.instant));
        slice.into_iter().chain(self.next_timer()).min()
    }

    pub(crate) fn next_timer(&self) -> Option<Instant> {
        let times = [self.timers.next(), self.removals.next(), self.throttle.next()];
        times.into_iter().flatten().min()
    }

    /// The hosts whose agents may be offered, if not all.
    pub fn whitelist(&self) -> Option<&BTreeSet<String>> {
        self.allocator.whitelist()
    }

    fn update_whitelist(&mut self, hosts: Option<BTreeSet<String>>) {
        if let Some(hosts) = &hosts {
            let list = hosts.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            info!(self, in ALLOCATOR, [], "Updated agent whitelist: {{ {list} }}");
            if hosts.is_empty() {
                self.warn("Whitelist is empty, no offers will be made!".to_owned());
            }
        }
        std::sync::Arc::make_mut(&mut self.state.trouble).whitelist = hosts.clone().map(Into::into);
        self.allocator.update_whitelist(hosts);
    }

    /// What views on other threads read.
    pub fn snapshot(&self) -> State {
        self.state.clone()
    }

    /// The state, for readers on the same thread.
    pub fn state(&self) -> &State {
        &self.state
    }

    fn receive(&mut self, from: Pid, message: IncomingMessage, principal: Option<&Principal>) {
        if !self.state.is_leading() {
            debug!(self, [from], "Dropping a message from {from} since not elected or not recovered yet");
            self.state.counters.dropped_messages += 1;
            return;
        }
        match self.framework_pids.get(&from).and_then(|id| self.state.frameworks.get(id)) {
            Some(sender) => self.receive_from_framework(&sender.info.clone(), from, message, principal),
            None => self.process(from, message, principal),
        }
    }

    pub(crate) fn process(&mut self, from: Pid, message: IncomingMessage, principal: Option<&Principal>) {
        if self.config.holds_calls() {
            return self.handle_in_order(Held::Message { from, message, principal: principal.cloned() });
        }
        self.dispatch(from, message, principal);
    }

    /// Hands a message to its handler.
    pub(crate) fn dispatch(&mut self, from: Pid, message: IncomingMessage, principal: Option<&Principal>) {
        self.caller = Some((principal.cloned(), from.address));
        match message {
            IncomingMessage::RegisterSlave(message) => self.register_agent(from, *message, principal),
            IncomingMessage::ReregisterSlave(message) => self.reregister_agent(from, *message, principal),
            IncomingMessage::UnregisterSlave(message) => self.unregister_agent(&from, &message),
            IncomingMessage::UpdateSlave(message) => self.update_agent(*message),
            IncomingMessage::StatusUpdate(message) => self.status_update(*message),
            IncomingMessage::UpdateOperationStatus(message) => self.update_operation_status(&message),
            IncomingMessage::ExitedExecutor(message) => self.exited_executor(*message),
            IncomingMessage::ExecutorToFramework(message) => self.executor_message(*message),
            IncomingMessage::Call(call) => self.driver_call(&from, *call, principal),
            IncomingMessage::SubmitScheduler(_) => {
                self.send(&from, m::SubmitSchedulerResponse { okay: false });
            }
            IncomingMessage::RegisterFramework(message) => self.register_framework(&from, *message, principal),
            IncomingMessage::ReregisterFramework(message) => self.reregister_framework(&from, *message, principal),
            IncomingMessage::UnregisterFramework(message) => self.unregister_framework(&from, &message),
            IncomingMessage::DeactivateFramework(message) => self.deactivate_framework_message(&from, &message),
            IncomingMessage::ResourceRequest(message) => self.legacy_request(&from, *message),
            IncomingMessage::LaunchTasks(message) => self.legacy_launch_tasks(&from, *message),
            IncomingMessage::ReviveOffers(message) => self.legacy_revive(&from, *message),
            IncomingMessage::KillTask(message) => self.legacy_kill(&from, *message),
            IncomingMessage::StatusUpdateAcknowledgement(message) => self.legacy_acknowledge(&from, *message),
            IncomingMessage::FrameworkToExecutor(message) => self.legacy_message(&from, *message),
            IncomingMessage::ReconcileTasks(message) => self.legacy_reconcile(&from, *message),
            IncomingMessage::Authenticate(message) => self.authenticate(&from, &message),
            IncomingMessage::PongSlave(_) => {}
        }
        self.caller = None;
    }

    fn authenticate(&mut self, from: &Pid, message: &m::AuthenticateMessage) {
        self.state.counters.messages_authenticate += 1;
        info!(self, [from], "Authenticating {}", message.pid);
        self.emit(Effect::Authenticate { client: from.clone(), pid: message.pid.clone() });
    }

    fn elected(&mut self) {
        if self.state.leadership == Leadership::Follower {
            info!(self, [], "Recovering from registrar");
            self.state.leadership = Leadership::Recovering;
            self.state.elected_time = Some(self.now.wall);
        }
    }

    fn exited(&mut self, pid: &Pid) {
        if !self.state.is_leading() {
            return;
        }
        if self.framework_pids.contains_key(pid) {
            self.exited_from_framework(pid);
            return;
        }
        for id in self.agent_pids.get(pid).cloned().unwrap_or_default() {
            self.agent_exited(&id);
        }
    }

    pub(crate) fn stream_closed(&mut self, connection: ConnectionId) {
        if let Some(id) = self.connections.get(&connection).cloned() {
            self.framework_disconnected(&id);
        }
    }

    /// Fires what is due. A timer that sets itself again for the same time (an interval of zero) waits for the next
    /// event, so that this always ends.
    pub(crate) fn run_timers(&mut self) {
        for _ in 0..self.timers.len() {
            let Some(timer) = self.timers.pop(self.now.instant) else { break };
            if let Some(later) = self.postponed(&timer).or_else(|| self.extended(&timer)) {
                self.timers.set(later, timer);
                continue;
            }
            match timer {
                Timer::Permissions(principal) => self.renew_permissions(principal),
                Timer::Allocation => self.allocation_interval_elapsed(),
                Timer::Failover(framework) => self.failover_timeout(&framework),
                Timer::AgentReregister(agent) => self.agent_reregister_timeout(&agent),
                Timer::RecoveredAgents(_) => self.recovered_agents_timeout(),
                Timer::Offer(offer) => self.offer_timeout(offer),
                Timer::InverseOffer(offer) => self.rescind_inverse_offer(&offer),
                Timer::Question(launch) => self.question_launch(*launch),
                Timer::RegistryGc => self.collect_registry_garbage(),
            }
        }
        self.run_throttle();
        while let Some(request) = self.removals.grant(self.now.instant) {
            self.removal_permitted(request);
        }
    }

    /// Handles the messages that `--rate_limits` lets through now.
    pub(crate) fn run_throttle(&mut self) {
        while let Some(arrival) = self.throttle.grant(self.now.instant) {
            self.arrived(arrival);
        }
    }

    // The steps that handlers share.

    pub(crate) fn emit(&mut self, effect: Effect) {
        self.output += if let Effect::Reconcile { updates, .. } = &effect { updates.remaining() } else { 1 };
        self.effects.push(effect);
    }

    pub(crate) fn send(&mut self, to: &Pid, message: impl Into<OutgoingMessage>) {
        self.emit(Effect::Send { from: Sender::Master, to: to.clone(), message: message.into() });
    }

    pub(crate) fn respond(&mut self, request: RequestId, status: u16, body: impl Into<String>) {
        self.emit(Effect::Respond { request, response: Response { status, body: body.into() } });
    }

    pub(crate) fn publish(&mut self, event: OperatorEvent) {
        self.emit(Effect::Publish(event));
    }

    /// A warning that is about nothing with an id.
    #[track_caller]
    pub(crate) fn warn(&mut self, text: String) {
        self.emit(Effect::Log(record::Record::new(record::Level::Warning, text)));
    }

    pub(crate) fn abort(&mut self, reason: String) {
        self.emit(Effect::Abort { reason });
    }

    pub(crate) fn apply(&mut self, operation: RegistryOperation, then: crate::agents::Continuation) {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        self.tickets.insert(ticket, then);
        self.emit(Effect::ApplyRegistry { ticket, operation });
    }

    pub(crate) fn agent(&self, id: &AgentId) -> Option<&Arc<Agent>> {
        self.state.agents.get(id)
    }

    pub(crate) fn agent_mut(&mut self, id: &AgentId) -> Option<&mut Agent> {
        let agent = self.agent_offers_mut(id)?;
        agent.applied_report = None;
        Some(agent)
    }

    /// Only for changing the agent's offers, of which the agent knows nothing.
    pub(crate) fn agent_offers_mut(&mut self, id: &AgentId) -> Option<&mut Agent> {
        self.state.agents.get_mut(id).map(Arc::make_mut)
    }

    pub(crate) fn framework(&self, id: &FrameworkId) -> Option<&Arc<Framework>> {
        self.state.frameworks.get(id)
    }

    pub(crate) fn framework_mut(&mut self, id: &FrameworkId) -> Option<&mut Framework> {
        self.state.frameworks.get_mut(id).map(Arc::make_mut)
    }

    /// Sends to a framework over its transport and counts the event.
    pub(crate) fn notify(&mut self, id: &FrameworkId, message: FrameworkMessage) {
        let Some(framework) = self.state.frameworks.get(id).cloned() else { return };
        self.state.counters.framework(id).event(message.event_type());
        if !framework.connected() {
            warning!(self, [id], "Master attempting to send message to disconnected framework {framework}");
        }
        if let Some(http) = framework.http() {
            let heartbeat = self.config.heartbeat_interval.as_secs_f64();
            let event = message.into_event(heartbeat);
            self.emit(Effect::StreamEvent { connection: http.connection, event });
        } else if let Some(pid) = framework.pid() {
            self.send(pid, message.into_legacy());
        }
    }

    pub(crate) fn add_agent_pid(&mut self, pid: &Pid, id: &AgentId) {
        let agents = self.agent_pids.entry(pid.clone()).or_insert_with(|| Vec::with_capacity(1));
        if let Err(place) = agents.binary_search(id) {
            agents.insert(place, id.clone());
        }
    }

    pub(crate) fn remove_agent_pid(&mut self, pid: &Pid, id: &AgentId) {
        if let Some(agents) = self.agent_pids.get_mut(pid) {
            agents.retain(|agent| agent != id);
            if agents.is_empty() {
                self.agent_pids.remove(pid);
            }
        }
    }

    /// Ends the link to a process, unless an agent or a framework is still registered there.
    pub(crate) fn unlink(&mut self, pid: &Pid, reset: bool) {
        if !self.agent_pids.contains_key(pid) && !self.framework_pids.contains_key(pid) {
            self.emit(Effect::Unlink { pid: pid.clone(), reset });
        }
    }

    pub(crate) fn new_agent_id(&mut self) -> AgentId {
        let id = format!("{}-S{}", self.config.info.id, self.next_agent);
        self.next_agent += 1;
        id.into()
    }

    pub(crate) fn new_framework_id(&mut self) -> FrameworkId {
        let id = format!("{}-{:04}", self.config.info.id, self.next_framework);
        self.next_framework += 1;
        id.into()
    }

    pub(crate) fn new_offer_id(&mut self) -> OfferId {
        let id = format!("{}-O{}", self.config.info.id, self.next_offer);
        self.next_offer += 1;
        id.into()
    }
}

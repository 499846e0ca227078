//! A world for one agent: a virtual clock, a disk in memory, containers that do as they are told.

#![allow(dead_code)] // each test uses its part

pub mod disk;
mod hooks;
pub mod trace;

use std::collections::{BTreeMap, VecDeque};

use agent_core::effect::{Effect, User};
use agent_core::event::{DetectedMaster, Termination};
use agent_core::ids::{ContainerId, ExecutorId, FrameworkId, Pid, RequestId, Ticket};
use agent_core::message::{IncomingMessage, OutgoingMessage};
use agent_core::{Agent, Config, Event, Time};
use disk::Disk;
use proto::mesos;
use stout::Duration;
use trace::Names;

pub const MASTER: &str = "master@10.0.0.9:5050";

pub struct World {
    pub agent: Agent,
    pub config: Config,
    pub now: Time,
    pub disk: Disk,
    /// Running containers and whose they are.
    pub containers: BTreeMap<ContainerId, (FrameworkId, ExecutorId)>,
    pub master: Option<Pid>,
    pub trace: Vec<String>,
    pub names: Names,
    /// While set, stores are written and not reported.
    pub hold_stores: bool,
    pub held: Vec<Ticket>,
    /// Since when some store has been unfinished.
    held_since: Time,
    /// While set, the held stores are reported as failing with this text.
    pub store_error: Option<String>,
    /// The lookups of this user are answered by the test.
    pub slow_user: Option<String>,
    /// Its unanswered lookups, oldest first.
    pub held_lookups: Vec<Ticket>,
    /// While set, launches fail with this text.
    pub fail_launches: Option<String>,
    /// While set, sandboxes and checkpoints of launches cannot be made.
    pub fail_sandboxes: Option<String>,
    /// While set, changes of containers' resources fail.
    pub fail_updates: Option<String>,
    /// While set, all containers have exceeded their memory limit, with this text.
    pub out_of_memory: Option<String>,
    /// What an isolator plug-in reports for all containers: an address, or `pending`.
    pub isolator_address: Option<String>,
    /// The latest one that the agent asked for.
    pub authentication_attempt: u64,
    /// While set, path removals are not reported.
    pub hold_removals: bool,
    /// A destroyed container stays until the script lets it exit.
    pub hold_destroys: bool,
    /// Changes of containers' resources never return.
    pub hold_updates: bool,
    /// Checks of volumes are answered by the test.
    pub hold_volume_checks: bool,
    /// Containers never finish starting.
    pub hold_launches: bool,
    pub held_removals: Vec<String>,
    /// Answers of hooks that the agent has not got yet, oldest first.
    pub hook_answers: Vec<Event>,
    pub disk_used: f64,
    pub requests: u64,
    pub exited: Option<(i32, String)>,
    pub sent: Vec<(Pid, OutgoingMessage)>,
    /// All that the agent ever asked for.
    pub effects: Vec<Effect>,
    pub show_log: bool,
    /// Updates whose record is being written.
    storing: BTreeMap<Ticket, Vec<UpdateName>>,
}

pub fn config() -> Config {
    let resources = resources::Resources::parse("cpus:4;mem:4096;disk:1024;ports:[31000-32000]", "*");
    let info = mesos::SlaveInfo {
        hostname: "agent.example".to_owned(),
        port: Some(5051),
        resources: resources.unwrap(),
        checkpoint: Some(true),
        ..mesos::SlaveInfo::default()
    };
    Config::new(Pid::new("slave(1)@10.0.0.1:5051"), info, "/w", [3; 32])
}

impl World {
    pub fn new(config: Config) -> Self {
        Self {
            agent: Agent::new(config.clone()),
            config,
            now: Time(1_700_000_000_000_000_000),
            disk: Disk::default(),
            containers: BTreeMap::new(),
            master: None,
            trace: Vec::new(),
            names: Names::default(),
            hold_stores: false,
            held: Vec::new(),
            held_since: Time::default(),
            store_error: None,
            slow_user: None,
            held_lookups: Vec::new(),
            fail_launches: None,
            fail_sandboxes: None,
            fail_updates: None,
            out_of_memory: None,
            isolator_address: None,
            authentication_attempt: 0,
            hold_removals: false,
            hold_destroys: false,
            hold_updates: false,
            hold_volume_checks: false,
            hold_launches: false,
            held_removals: Vec::new(),
            hook_answers: Vec::new(),
            disk_used: 0.0,
            requests: 0,
            exited: None,
            sent: Vec::new(),
            effects: Vec::new(),
            show_log: false,
            storing: BTreeMap::new(),
        }
    }

    /// A registered agent `S0`.
    pub fn registered(config: Config) -> Self {
        let mut world = Self::new(config);
        world.recover(false);
        world.detect(Some(MASTER));
        world.advance(Duration::from_secs(1));
        let id = mesos::SlaveId { value: "S0".to_owned() };
        let message = mesos::internal::SlaveRegisteredMessage { slave_id: id, connection: None };
        world.master_says(IncomingMessage::from(message));
        world.trace.clear();
        world.sent.clear();
        world
    }

    pub fn recover(&mut self, rebooted: bool) {
        if rebooted {
            self.containers.clear();
        }
        let state = self.disk.recover(rebooted);
        self.event(Event::Recovered(Box::new(state)));
    }

    /// The agent process dies and comes back; containers live on.
    pub fn restart(&mut self) {
        let mut config = self.config.clone();
        config.seed[0] = config.seed[0].wrapping_add(1);
        self.config = config.clone();
        self.agent = Agent::new(config);
        self.held.clear();
        self.held_lookups.clear();
        self.storing.clear();
        self.held_removals.clear();
        self.hook_answers.clear();
        self.exited = None;
    }

    pub fn detect(&mut self, master: Option<&str>) {
        self.master = master.map(Pid::new);
        self.event(detected(self.master.as_ref()));
    }

    pub fn master_says(&mut self, message: impl Into<IncomingMessage>) {
        let from = self.master.clone().unwrap_or_else(|| Pid::new(MASTER));
        self.event(Event::Message { from, message: message.into() });
    }

    pub fn advance(&mut self, span: Duration) {
        let end = self.now + span;
        let mut before = self.now;
        while let Some(at) = self.agent.next_timeout().filter(|at| *at <= end) {
            self.now = at.max(self.now);
            let line = format!("at +{}", self.now.since(before));
            let mark = self.trace.len();
            self.event(Event::Timeout);
            if self.trace.len() > mark {
                self.trace.insert(mark, line);
                before = self.now;
            }
        }
        self.now = end;
    }

    /// Hands in one event and all that follows from it.
    pub fn event(&mut self, event: Event) {
        let mut queue = VecDeque::from([event]);
        while let Some(event) = queue.pop_front() {
            if let Event::Stored { ticket, .. } = &event {
                self.storing.remove(ticket);
            }
            let effects = self.agent.handle(self.now, event.clone());
            if let Err(error) = agent_core::invariants::check(&self.agent) {
                let event: String = format!("{event:?}").chars().take(300).collect();
                panic!("{error}\nafter {event}\ntrace:\n{}", self.trace.join("\n"));
            }
            self.effects.extend(effects.iter().cloned());
            for effect in effects {
                if let Some(line) = trace::line(&effect, &mut self.names, self.show_log) {
                    self.trace.push(line);
                }
                queue.extend(self.execute(effect));
            }
        }
    }

    pub fn release_stores(&mut self) {
        self.hold_stores = false;
        self.store_error = None;
        for ticket in std::mem::take(&mut self.held) {
            self.event(Event::Stored { ticket, result: Ok(()) });
        }
    }

    pub fn release_removals(&mut self) {
        self.hold_removals = false;
        self.finish_removal();
    }

    pub fn finish_removal(&mut self) {
        for path in std::mem::take(&mut self.held_removals) {
            self.event(Event::PathRemoved { path, result: Ok(()) });
        }
    }

    /// A container ends with this wait status.
    pub fn exit_container(&mut self, container: &ContainerId, status: i32) {
        self.containers.remove(container);
        let termination = Termination { status: Some(status), ..Termination::default() };
        self.event(Event::ContainerExited {
            container: container.clone(),
            termination: Some(Box::new(termination)),
        });
    }

    pub fn container_of(&self, framework: &str, executor: &str) -> Option<ContainerId> {
        let wanted = (FrameworkId::new(framework), ExecutorId::new(executor));
        self.containers.iter().find(|(_, owner)| **owner == wanted).map(|(container, _)| container.clone())
    }

    pub fn request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId(self.requests)
    }

    /// An update is not acknowledged while it is being written, and is forwarded only if a write is
    /// overdue.
    fn must_be_durable(&self, message: &OutgoingMessage) {
        let name = match message {
            OutgoingMessage::StatusUpdate(_)
                if self.now.since(self.held_since) >= Duration::from_secs(30) => return,
            OutgoingMessage::StatusUpdate(m) => update_name(&m.update),
            OutgoingMessage::StatusUpdateAcknowledgement(m) => {
                (m.framework_id.value.clone(), m.task_id.value.clone(), m.uuid.to_vec())
            }
            _ => return,
        };
        let early = self.storing.values().flatten().any(|storing| *storing == name);
        assert!(!early, "told before it was durable: {message:?}");
    }

    fn execute(&mut self, effect: Effect) -> Vec<Event> {
        match effect {
            Effect::Send { to, message } => {
                self.must_be_durable(&message);
                self.sent.push((to, message));
                Vec::new()
            }
            Effect::Store { ticket, writes } => {
                let sandbox = writes.iter().any(|w| w.belongs_to_launch());
                if let (true, Some(error)) = (sandbox, &self.fail_sandboxes) {
                    return vec![Event::Stored { ticket, result: Err(error.clone()) }];
                }
                if self.storing.is_empty() {
                    self.held_since = self.now;
                }
                self.storing.insert(ticket, writes.iter().filter_map(written_update).collect());
                writes.into_iter().for_each(|write| self.disk.write(write));
                if self.hold_stores {
                    self.held.push(ticket);
                    return self
                        .store_error
                        .clone()
                        .map(|error| Event::StoreHeld { ticket, error })
                        .into_iter()
                        .collect();
                }
                vec![Event::Stored { ticket, result: Ok(()) }]
            }
            Effect::LookUpUser { ticket, name, .. } if self.slow_user.as_ref() == Some(&name) => {
                self.held_lookups.push(ticket);
                Vec::new()
            }
            Effect::LookUpUser { ticket, name, .. } => {
                let user = User { name, uid: 1000, gid: 1000, groups: None };
                vec![Event::UserLookedUp { ticket, result: Ok(user) }]
            }
            Effect::RecoverContainers { containers, .. } => {
                let mut events = vec![Event::ContainersRecovered { result: Ok(()) }];
                let dead = containers.into_iter().filter(|c| !self.containers.contains_key(&c.container));
                events.extend(dead.map(|c| Event::ContainerExited { container: c.container, termination: None }));
                events
            }
            Effect::Launch(launch) => {
                if let Some(error) = &self.fail_launches {
                    return vec![Event::ContainerLaunched {
                        container: launch.container,
                        result: Err(error.clone()),
                    }];
                }
                if launch.forked_pid_path.is_some() {
                    self.disk.forked(&launch.framework, &launch.executor, &launch.container);
                }
                self.containers.insert(launch.container.clone(), (launch.framework, launch.executor));
                if self.hold_launches {
                    return Vec::new();
                }
                vec![Event::ContainerLaunched { container: launch.container, result: Ok(()) }]
            }
            Effect::Destroy { .. } if self.hold_destroys => Vec::new(),
            Effect::Destroy { container } => {
                let known = self.containers.remove(&container).is_some();
                let termination =
                    known.then(|| Box::new(Termination { status: Some(9), ..Termination::default() }));
                vec![Event::ContainerExited { container, termination }]
            }
            Effect::UpdateResources { .. } if self.hold_updates => Vec::new(),
            Effect::UpdateResources { ticket, .. } => {
                let result = self.fail_updates.clone().map_or(Ok(()), Err);
                vec![Event::ResourcesUpdated { ticket, result }]
            }
            Effect::CheckVolumes { .. } if self.hold_volume_checks => Vec::new(),
            Effect::CheckVolumes { ticket, container, .. } => {
                vec![Event::VolumesChecked { ticket, container, refused: Vec::new() }]
            }
            Effect::QueryContainerStatus { ticket, container, .. } => {
                let pending = self.isolator_address.as_deref() == Some("pending");
                let network = self.isolator_address.clone().filter(|_| !pending).map(|ip| mesos::NetworkInfo {
                    ip_addresses: vec![mesos::network_info::IpAddress { ip_address: Some(ip), ..Default::default() }],
                    ..Default::default()
                });
                let status = self.containers.contains_key(&container).then(|| {
                    Box::new(mesos::ContainerStatus {
                        container_id: Some(container.to_proto()),
                        executor_pid: Some(42),
                        network_infos: network.into_iter().collect(),
                        ..mesos::ContainerStatus::default()
                    })
                });
                let exceeded = self.out_of_memory.clone().map(|text| {
                    let reason = Some(mesos::task_status::Reason::ContainerLimitationMemory as i32);
                    let limitation = mesos::slave::ContainerLimitation { message: Some(text), reason, resources: Vec::new() };
                    Event::LimitExceeded { ticket, limitation: Box::new(limitation) }
                });
                let incomplete = pending.then_some(Event::ContainerStatusIncomplete { ticket });
                exceeded.into_iter().chain(incomplete).chain([Event::ContainerStatus { ticket, status }]).collect()
            }
            Effect::Hook(call) => {
                self.hook_answers.extend(hooks::answer(call));
                Vec::new()
            }
            Effect::InspectPath { path } => {
                vec![Event::PathInspected { path, modified: Some(self.now) }]
            }
            Effect::RemovePath { path } => {
                if self.hold_removals {
                    self.held_removals.push(path);
                    return Vec::new();
                }
                vec![Event::PathRemoved { path, result: Ok(()) }]
            }
            Effect::RetireContainer { .. } => Vec::new(),
            Effect::QueryDiskUsage => vec![Event::DiskUsage { used: Some(self.disk_used) }],
            Effect::Authenticate { attempt, .. } => {
                self.authentication_attempt = attempt;
                Vec::new()
            }
            Effect::Detect => match &self.master {
                Some(master) => vec![detected(Some(master))],
                None => Vec::new(),
            },
            Effect::Exit { code, text } => {
                self.exited = Some((code, text));
                Vec::new()
            }
            Effect::Link { .. }
            | Effect::CloseAccepted { .. }
            | Effect::Respond { .. }
            | Effect::OpenStream { .. }
            | Effect::StreamEvent { .. }
            | Effect::StreamClose { .. }
            | Effect::RecoverHistory { .. }
            | Effect::AttachFile { .. }
            | Effect::DetachFile { .. }
            | Effect::FetchPermissions { .. }
            | Effect::Log { .. } => Vec::new(),
        }
    }
}

/// Framework, task and uuid.
type UpdateName = (String, String, Vec<u8>);

fn update_name(update: &mesos::internal::StatusUpdate) -> UpdateName {
    let uuid = update.uuid.as_deref().unwrap_or_default().to_vec();
    (update.framework_id.value.clone(), update.status.task_id.value.clone(), uuid)
}

/// The update that a write is about.
fn written_update(write: &agent_core::effect::Write) -> Option<UpdateName> {
    match write {
        agent_core::effect::Write::AppendUpdate { record, .. } => record.update.as_ref().map(update_name),
        _ => None,
    }
}

fn detected(master: Option<&Pid>) -> Event {
    Event::MasterDetected(master.map(|pid| {
        let info = mesos::MasterInfo { pid: Some(pid.to_string()), ..mesos::MasterInfo::default() };
        Box::new(DetectedMaster { pid: pid.clone(), info })
    }))
}

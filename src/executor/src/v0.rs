//! The v0 protocol: an executor as a libprocess process `executor(1)` that exchanges messages with its agent.
//!
//! ```text
//!            registered                       exited, checkpointing
//! Registering ---------> Connected ----------------------------------> Waiting
//!      | exited              ^  | exited, not checkpointing               | recovery timeout
//!      v                     |  v                                         v
//!  Shutdown <----------------|--+-----------------------------------> Shutdown
//!                            +------- reregistered ----------------------+
//! ```
//!
//! Status updates are kept with their UUIDs until the agent acknowledges them and sent again when it asks the
//! executor to reconnect, after its restart or after the end of a connection. After a shutdown the executor has its grace period, then the process group is killed.
//!
//! Upstream: `src/exec/exec.cpp` and, for the order of notices, `src/executor/v0_v1executor.cpp`.

mod mailbox;
mod messages;

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use launch::{error, info, warning};
use prost::Name;
use proto::mesos::executor::{Call, Event, call, event};
use proto::mesos::internal as msg;
use proto::mesos::{ExecutorId, ExecutorInfo, FrameworkId, FrameworkInfo, SlaveId, SlaveInfo, TaskId, TaskInfo};

use crate::environment::{AgentPid, Environment};
use crate::net::{Connection, Interest, Part, Ready};
use crate::transport::{Failed, Notice, Transport};
use crate::uuid::{UuidSource, show};
use mailbox::{Mailbox, Message};

/// The id of the process, as the driver has it.
const PROCESS_ID: &str = "executor(1)";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Registration was sent.
    Registering,
    /// The agent knows this executor.
    Connected,
    /// The agent is gone and may come back.
    Waiting { until: Instant },
    /// Nothing from the agent counts any more.
    Shutdown { kill: Instant },
}

/// What the agent said when it registered this executor.
#[derive(Debug, Clone)]
struct Registration {
    executor_info: ExecutorInfo,
    framework_info: FrameworkInfo,
}

/// An executor driver.
pub struct Driver {
    environment: Environment,
    agent: AgentPid,
    agent_id: SlaveId,
    own_pid: String,
    mailbox: Mailbox,
    link: Option<Connection>,
    /// The link before a reconnection, until the agent has answered. A failed TLS handshake shows
    /// only as the end of the new link.
    previous_link: Option<Connection>,
    state: State,
    registration: Option<Registration>,
    uuids: UuidSource,
    updates: Vec<(Bytes, msg::StatusUpdate)>,
    tasks: Vec<TaskInfo>,
    notices: VecDeque<Notice>,
}

impl Driver {
    /// Listens, links to the agent and registers.
    pub fn start(environment: Environment, now: Instant) -> Result<Driver, Failed> {
        let missing = || Failed("Expecting 'MESOS_SLAVE_ID' to be set in the environment".to_owned());
        let agent_id = SlaveId { value: environment.agent_id.clone().ok_or_else(missing)? };
        let listen = environment.listen_address();
        let mailbox = Mailbox::bind(listen)
            .map_err(|error| Failed(format!("Failed to listen on {listen}: {}", stout::strerror(&error))))?;
        let uuids = UuidSource::random().map_err(|e| Failed(format!("Failed to read random numbers: {e}")))?;
        info!("Version: {}", stout::MESOS_VERSION);
        let mut driver = Driver {
            agent: environment.agent.clone(),
            environment,
            agent_id,
            own_pid: String::new(),
            mailbox,
            link: None,
            previous_link: None,
            state: State::Registering,
            registration: None,
            uuids,
            updates: Vec::new(),
            tasks: Vec::new(),
            notices: VecDeque::new(),
        };
        driver.register(now);
        Ok(driver)
    }

    fn register(&mut self, now: Instant) {
        if let Err(error) = self.link() {
            error!("Failed to connect to agent {}: {}", self.agent, stout::strerror(&error));
            return self.exited(now);
        }
        let message = msg::RegisterExecutorMessage { framework_id: self.framework_id(), executor_id: self.executor_id() };
        self.send_message(now, &message);
    }

    /// Connects to the agent; what it says over the connection of its own comes to the address told here.
    fn link(&mut self) -> std::io::Result<()> {
        let link = Connection::connect(self.agent.address)?;
        let (ip, port) = self.environment.advertise;
        let local = link.local_address().map(|address| address.ip()).and_then(|ip| match ip {
            IpAddr::V4(ip) => Some(ip),
            IpAddr::V6(_) => None,
        });
        // In a network of its own the container is told to listen on any address.
        let listening = self.environment.listen.0.filter(|ip| !ip.is_unspecified());
        let ip = ip.or(listening).or(local).unwrap_or(Ipv4Addr::LOCALHOST);
        self.own_pid = format!("{PROCESS_ID}@{ip}:{}", port.unwrap_or(self.mailbox.port()));
        let replaced = self.link.replace(link);
        self.previous_link = self.previous_link.take().or(replaced);
        Ok(())
    }

    fn framework_id(&self) -> FrameworkId {
        FrameworkId { value: self.environment.framework_id.clone() }
    }

    fn executor_id(&self) -> ExecutorId {
        ExecutorId { value: self.environment.executor_id.clone() }
    }

    fn send_message<M: prost::Message + Name>(&mut self, now: Instant, message: &M) {
        let bytes = messages::encode(&self.own_pid, &self.agent.id, message);
        let Some(link) = &mut self.link else { return };
        if let Err(closed) = link.send(&bytes) {
            warning!("Failed to send {} to {}: {closed}", M::NAME, self.agent);
            self.link_ended(now);
        }
    }

    fn notify(&mut self, event: Event) {
        self.notices.push_back(Notice::Event(Box::new(event)));
    }

    fn link_ended(&mut self, now: Instant) {
        let Some(previous) = self.previous_link.take() else { return self.exited(now) };
        warning!("The new connection to agent {} has ended; keeping the previous one", self.agent);
        self.link = Some(previous);
        self.reregister(now);
    }

    /// The connection to the agent is gone.
    fn exited(&mut self, now: Instant) {
        self.link = None;
        match (self.state, self.environment.recovery_timeout) {
            (State::Shutdown { .. } | State::Waiting { .. }, _) => {}
            (State::Connected, Some(timeout)) => {
                info!(
                    "Agent exited, but framework has checkpointing enabled. Waiting {timeout} to reconnect with agent {}",
                    self.agent_id.value
                );
                // A gateway may have reset only this end. The agent asks for a reconnection when its link ends.
                self.mailbox.close_used_connections();
                self.state = State::Waiting { until: now + timeout.to_std() };
                self.notices.push_back(Notice::Disconnected);
            }
            _ => {
                info!("Agent exited ... shutting down");
                self.shut_down(now);
            }
        }
    }

    fn shut_down(&mut self, now: Instant) {
        if matches!(self.state, State::Shutdown { .. }) {
            return;
        }
        self.state = State::Shutdown { kill: now + self.environment.shutdown_grace_period.to_std() };
        self.notify(messages::event(event::Type::Shutdown));
    }

    fn receive(&mut self, now: Instant, message: &Message) {
        let acknowledgement = message.name == "mesos.internal.StatusUpdateAcknowledgementMessage";
        if matches!(self.state, State::Shutdown { .. }) && !acknowledgement {
            return;
        }
        let received = match message.name.as_str() {
            "mesos.internal.ExecutorRegisteredMessage" => message.decode().map(|m| self.registered(m)),
            "mesos.internal.ExecutorReregisteredMessage" => message.decode().map(|m| self.reregistered(now, m)),
            "mesos.internal.ReconnectExecutorMessage" => message.decode().map(|m| self.reconnect(now, &message.from, m)),
            "mesos.internal.RunTaskMessage" => message.decode().map(|m| self.run_task(m)),
            "mesos.internal.KillTaskMessage" => message.decode().map(|m| self.kill_task(m)),
            "mesos.internal.StatusUpdateAcknowledgementMessage" => message.decode().map(|m| self.acknowledged(m)),
            "mesos.internal.FrameworkToExecutorMessage" => message.decode().map(|m| self.framework_message(m)),
            "mesos.internal.ShutdownExecutorMessage" => {
                info!("Executor asked to shutdown");
                self.shut_down(now);
                Ok(())
            }
            _ => Ok(()),
        };
        if let Err(error) = received {
            error!("Failed to deserialize '{}' from {}: {error}", message.name, message.from);
        }
    }

    fn subscribed(&mut self, agent: SlaveInfo) {
        let Some(Registration { executor_info, framework_info }) = self.registration.clone() else { return };
        let subscribed = event::Subscribed { executor_info, framework_info, slave_info: agent, container_id: None };
        self.notices.push_back(Notice::Connected);
        self.notify(Event { subscribed: Some(subscribed), ..messages::event(event::Type::Subscribed) });
    }

    fn registered(&mut self, message: msg::ExecutorRegisteredMessage) {
        info!("Executor registered on agent {}", message.slave_id.value);
        let msg::ExecutorRegisteredMessage { executor_info, framework_info, slave_info, .. } = message;
        self.registration = Some(Registration { executor_info, framework_info });
        self.state = State::Connected;
        self.subscribed(slave_info);
    }

    fn reregistered(&mut self, now: Instant, message: msg::ExecutorReregisteredMessage) {
        if self.registration.is_none() {
            error!("Shutting down: the agent's answer to the registration was lost");
            return self.shut_down(now);
        }
        info!("Executor reregistered on agent {}", message.slave_id.value);
        self.previous_link = None;
        if self.state == State::Connected {
            self.notices.push_back(Notice::Disconnected);
        }
        self.state = State::Connected;
        self.subscribed(message.slave_info);
    }

    fn reconnect(&mut self, now: Instant, from: &str, message: msg::ReconnectExecutorMessage) {
        info!("Received reconnect request from agent {}", message.slave_id.value);
        let Some(agent) = AgentPid::parse(from) else {
            warning!("Ignoring reconnect request from '{from}'");
            return;
        };
        if agent.address != self.agent.address {
            (self.link, self.previous_link) = (None, None);
        }
        self.agent = agent;

        // A firewall may refuse only new connections. The answer then takes the one that is open.
        if let Err(error) = self.link() {
            error!("Failed to connect to agent {}: {}", self.agent, stout::strerror(&error));
            if self.link.is_none() {
                return self.exited(now);
            }
        }
        self.reregister(now);
    }

    fn reregister(&mut self, now: Instant) {
        let message = msg::ReregisterExecutorMessage {
            executor_id: self.executor_id(),
            framework_id: self.framework_id(),
            tasks: self.tasks.clone(),
            updates: self.updates.iter().map(|(_, update)| update.clone()).collect(),
        };
        self.send_message(now, &message);
    }

    fn run_task(&mut self, message: msg::RunTaskMessage) {
        let task = message.task;
        if self.state != State::Connected {
            warning!("Ignoring run task message for task {} because the driver is disconnected!", task.task_id.value);
            return;
        }
        if self.tasks.iter().any(|other| other.task_id == task.task_id) {
            warning!("Ignoring run task message for task {}: it is running already", task.task_id.value);
            return;
        }
        self.tasks.push(task.clone());
        self.notify(Event { launch: Some(event::Launch { task }), ..messages::event(event::Type::Launch) });
    }

    fn kill_task(&mut self, message: msg::KillTaskMessage) {
        if self.state != State::Connected {
            let task = &message.task_id.value;
            warning!("Executor received kill task message for task {task} while disconnected from the agent!");
        }
        let kill = event::Kill { task_id: message.task_id, kill_policy: message.kill_policy };
        self.notify(Event { kill: Some(kill), ..messages::event(event::Type::Kill) });
    }

    fn acknowledged(&mut self, message: msg::StatusUpdateAcknowledgementMessage) {
        let uuid = show(&message.uuid);
        if !matches!(self.state, State::Connected | State::Shutdown { .. }) {
            warning!("Ignoring status update acknowledgement {uuid} because the driver is disconnected!");
            return;
        }
        if !self.updates.iter().any(|(known, _)| *known == message.uuid) {
            warning!("Ignoring unknown status update acknowledgement {uuid} for task {}", message.task_id.value);
            return;
        }
        self.updates.retain(|(known, _)| *known != message.uuid);
        self.tasks.retain(|task| task.task_id != message.task_id);
        let acknowledged = event::Acknowledged { task_id: message.task_id, uuid: message.uuid };
        self.notify(Event { acknowledged: Some(acknowledged), ..messages::event(event::Type::Acknowledged) });
    }

    fn framework_message(&mut self, message: msg::FrameworkToExecutorMessage) {
        if self.state != State::Connected {
            warning!("Ignoring framework message because the driver is disconnected!");
            return;
        }
        let message = event::Message { data: message.data };
        self.notify(Event { message: Some(message), ..messages::event(event::Type::Message) });
    }

    fn send_update(&mut self, now: Instant, update: &call::Update) {
        let mut status = update.status.clone();
        let timestamp = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        let uuid = status.uuid.clone().filter(|uuid| uuid.len() == 16).unwrap_or_else(|| self.uuids.next_uuid());
        status.timestamp = Some(timestamp);
        status.uuid = Some(uuid.clone());
        status.slave_id = Some(self.agent_id.clone());
        let update = msg::StatusUpdate {
            framework_id: self.framework_id(),
            executor_id: Some(self.executor_id()),
            slave_id: Some(self.agent_id.clone()),
            status,
            timestamp,
            uuid: Some(uuid.clone()),
            latest_state: None,
        };
        self.updates.push((uuid, update.clone()));
        let message = msg::StatusUpdateMessage { update, pid: Some(self.own_pid.clone()) };
        self.send_message(now, &message);
    }

    /// The tasks whose first update was not acknowledged yet.
    pub fn unacknowledged_tasks(&self) -> impl Iterator<Item = &TaskId> {
        self.tasks.iter().map(|task| &task.task_id)
    }
}

impl Transport for Driver {
    fn interests(&self, interests: &mut Vec<Interest>) {
        self.mailbox.interests(interests);
        interests.extend(self.link.iter().chain(&self.previous_link).map(Connection::interest));
    }

    fn deadline(&self) -> Option<Instant> {
        match self.state {
            State::Registering | State::Connected => None,
            State::Waiting { until } => Some(until),
            State::Shutdown { kill } => Some(kill),
        }
    }

    fn progress(&mut self, now: Instant, ready: &Ready) {
        let mut messages = Vec::new();
        self.mailbox.progress(ready, &mut messages);
        for message in &messages {
            self.receive(now, message);
        }
        // The agent's answers to messages say nothing.
        let mut answers: Vec<Part> = Vec::new();
        self.previous_link.take_if(|link| link.progress(ready, &mut answers).is_err());
        if let Some(Err(_)) = self.link.as_mut().map(|link| link.progress(ready, &mut answers)) {
            self.link_ended(now);
        }
        match self.state {
            State::Waiting { until } if until <= now => {
                let timeout = self.environment.recovery_timeout.unwrap_or(stout::Duration::ZERO);
                info!("Recovery timeout of {timeout} exceeded; Shutting down");
                self.shut_down(now);
            }
            State::Shutdown { kill } if kill <= now => crate::client::kill_process_group(),
            _ => {}
        }
    }

    fn next_notice(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }

    fn send(&mut self, now: Instant, call: &Call) {
        match call.r#type() {
            call::Type::Update => {
                if let Some(update) = &call.update {
                    self.send_update(now, update);
                }
            }
            call::Type::Message => {
                let Some(message) = &call.message else { return };
                let message = msg::ExecutorToFrameworkMessage {
                    slave_id: self.agent_id.clone(),
                    framework_id: self.framework_id(),
                    executor_id: self.executor_id(),
                    data: message.data.clone(),
                };
                self.send_message(now, &message);
            }
            // The driver registered already; it has the updates and tasks that the call repeats.
            call::Type::Subscribe | call::Type::Heartbeat | call::Type::Unknown => {}
        }
    }

    fn reconnecting(&self) -> bool {
        matches!(self.state, State::Waiting { .. })
    }
}

//! The v1 protocol: the executor API over HTTP, with one connection for the stream of events and one for calls.
//!
//! ```text
//! Connecting --> Connected --SUBSCRIBE--> Subscribing --200--> Subscribed
//!     ^              ^----------503, 404-------|                   |
//!     |                                                            | either connection ends
//!     +--- again after a random while, if checkpointing -----------+
//! ```
//!
//! Without checkpointing, or when the agent stays away or does not know this executor for the recovery timeout, a SHUTDOWN event is made up.
//! After a SHUTDOWN the executor has its grace period, then the process group is killed.
//!
//! Upstream: `src/executor/executor.cpp`.

use std::collections::VecDeque;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use launch::net::{MAX_RECORD, describe_record_error};
use launch::{error, info, warning};
use prost::Message as _;
use proto::mesos::executor::{Call, Event, call, event};
use proto::mesos::{ExecutorId, FrameworkId};
use proto::recordio::Decoder;
use stout::Duration;

use crate::environment::Environment;
use crate::net::{Head, Interest, Part, Ready, Start};
use crate::transport::{Failed, Notice, Transport};

/// How often the agent hears that this executor is there.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30);
const MEDIA_TYPE: &str = "application/x-protobuf";
/// Bytes of an error text that are kept.
const MAX_ERROR_BODY: usize = 64 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Disconnected,
    Connected,
    Subscribing,
    Subscribed,
}

/// A response that is being read.
#[derive(Debug, Default)]
struct Response {
    code: u16,
    reason: String,
    body: Vec<u8>,
}

struct Links {
    events: crate::net::Connection,
    records: Decoder,
    event_response: Response,
    calls: crate::net::Connection,
    /// Calls whose responses are still to come, in order.
    pending: VecDeque<call::Type>,
    call_response: Response,
    /// Updates that came too late for the SUBSCRIBE in progress. They are sent when it succeeds.
    held: Vec<Call>,
}

/// A client of the executor API.
pub struct Connection {
    environment: Environment,
    path: String,
    state: State,
    links: Option<Links>,
    retry: Option<Instant>,
    recovery: Option<(Instant, String)>,
    /// Since when every response to SUBSCRIBE has said that this executor is unknown.
    unknown_since: Option<Instant>,
    heartbeat: Instant,
    kill: Option<Instant>,
    notices: VecDeque<Notice>,
}

impl Connection {
    /// Connects to the agent.
    pub fn start(environment: Environment, now: Instant) -> Result<Connection, Failed> {
        info!("Version: {}", stout::MESOS_VERSION);
        let path = format!("/{}/api/v1/executor", environment.agent.id);
        let authority = match &environment.domain_socket {
            Some(socket) => format!("http+unix://{}", socket.replace('/', "%2F")),
            None => format!("http://{}", environment.agent.address),
        };
        info!("Using URL {authority}{path} for the executor API endpoint");
        let mut connection = Connection {
            environment,
            path,
            state: State::Disconnected,
            links: None,
            retry: None,
            recovery: None,
            unknown_since: None,
            heartbeat: now + HEARTBEAT_INTERVAL.to_std(),
            kill: None,
            notices: VecDeque::new(),
        };
        connection.connect(now);
        Ok(connection)
    }

    fn open(&self) -> std::io::Result<crate::net::Connection> {
        match &self.environment.domain_socket {
            Some(path) => crate::net::Connection::connect_path(path),
            None => crate::net::Connection::connect(self.environment.agent.address),
        }
    }

    fn connect(&mut self, now: Instant) {
        let links = self.open().and_then(|events| Ok((events, self.open()?)));
        match links {
            Ok((events, calls)) => {
                self.links = Some(Links {
                    events,
                    records: Decoder::new(MAX_RECORD),
                    event_response: Response::default(),
                    calls,
                    pending: VecDeque::new(),
                    call_response: Response::default(),
                    held: Vec::new(),
                });
                self.state = State::Connected;
                self.retry = None;
                self.recovery = None;
                self.notices.push_back(Notice::Connected);
            }
            Err(error) => self.disconnected(now, &format!("Failed to connect: {}", stout::strerror(&error))),
        }
    }

    fn disconnected(&mut self, now: Instant, failure: &str) {
        let connected = self.state != State::Disconnected;
        self.state = State::Disconnected;
        self.links = None;
        if self.kill.is_some() {
            return;
        }
        if connected {
            self.notices.push_back(Notice::Disconnected);
        }
        match self.environment.recovery_timeout {
            _ if self.recovery.is_some() => self.retry = Some(now + self.backoff()),
            Some(timeout) if connected => {
                self.recovery = Some((now + timeout.to_std(), failure.to_owned()));
                self.retry = Some(now + self.backoff());
            }
            _ => {
                info!("Disconnected from agent: {failure}; Shutting down");
                self.shut_down(now);
            }
        }
    }

    /// A random wait, so that not all executors of an agent come at once. The limit can equal the time that a restarted agent
    /// waits for its executors, so half of it is left for the subscription.
    fn backoff(&self) -> std::time::Duration {
        let longest = self.environment.subscription_backoff_max.to_std() / 2;
        let nanos = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().subsec_nanos();
        let spread = (u64::from(nanos) ^ u64::from(std::process::id())).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        longest.mul_f64((spread >> 40) as f64 / (1u64 << 24) as f64)
    }

    fn notify(&mut self, event: Event) {
        self.notices.push_back(Notice::Event(Box::new(event)));
    }

    fn shut_down(&mut self, now: Instant) {
        if self.kill.is_none() {
            self.kill = Some(now + self.environment.shutdown_grace_period.to_std());
            self.retry = None;
            self.recovery = None;
            self.notify(Event { r#type: Some(event::Type::Shutdown as i32), ..Event::default() });
        }
    }

    fn error(&mut self, message: String) {
        let error = event::Error { message };
        self.notify(Event { r#type: Some(event::Type::Error as i32), error: Some(error), ..Event::default() });
    }

    fn request(&self, call: &Call) -> Vec<u8> {
        let body = call.encode_to_vec();
        let host = if self.environment.domain_socket.is_some() { String::new() } else { self.environment.agent.address.to_string() };
        let authorization = match &self.environment.authentication_token {
            Some(token) => format!("Authorization: Bearer {token}\r\n"),
            None => String::new(),
        };
        let mut bytes = format!(
            "POST {} HTTP/1.1\r\nAccept: {MEDIA_TYPE}\r\nContent-Type: {MEDIA_TYPE}\r\n{authorization}\
             Connection: Keep-Alive\r\nHost: {host}\r\nContent-Length: {}\r\n\r\n",
            self.path,
            body.len()
        )
        .into_bytes();
        bytes.extend_from_slice(&body);
        bytes
    }

    fn read(&mut self, now: Instant, ready: &Ready) {
        let Some(links) = &mut self.links else { return };
        let (mut events, mut calls) = (Vec::new(), Vec::new());
        let closed = match links.events.progress(ready, &mut events) {
            Err(closed) => Some(format!("Subscribe connection interrupted: {closed}")),
            Ok(()) => None,
        };
        let closed = match links.calls.progress(ready, &mut calls) {
            Err(closed_too) => closed.or(Some(format!("Non-subscribe connection interrupted: {closed_too}"))),
            Ok(()) => closed,
        };
        let mut failure = None;
        for part in events {
            failure = failure.or(self.event_part(now, part).err());
        }
        calls.into_iter().for_each(|part| self.call_part(part));
        if let Some(failure) = failure.or(closed) {
            self.disconnected(now, &failure);
        }
        if let (State::Subscribed, Some(links)) = (self.state, &mut self.links) {
            std::mem::take(&mut links.held).iter().for_each(|call| self.send(now, call));
        }
    }

    /// A piece of the response to SUBSCRIBE. An error ends the connection.
    fn event_part(&mut self, now: Instant, part: Part) -> Result<(), String> {
        let Some(links) = &mut self.links else { return Ok(()) };
        match part {
            Part::Head(head) => {
                links.event_response.start(&head);
                if links.event_response.code == 200 {
                    self.state = State::Subscribed;
                    self.unknown_since = None;
                }
            }
            Part::Body(bytes) if links.event_response.code == 200 => {
                links.records.push(&bytes);
                while let Some(links) = &mut self.links {
                    let record = links.records.next_record().map_err(|error| describe_record_error(&error));
                    match record.map_err(|error| format!("Failed to decode the stream of events: {error}"))? {
                        Some(record) => self.receive(now, record),
                        None => break,
                    }
                }
            }
            Part::Body(bytes) => links.event_response.add(&bytes),
            Part::End if links.event_response.code == 200 => {
                let text = "End-Of-File received from agent. The agent closed the event stream";
                error!("{text}");
                return Err(text.to_owned());
            }
            Part::End => {
                let response = std::mem::take(&mut links.event_response);
                links.held.clear();
                self.state = State::Connected;
                self.refused(call::Type::Subscribe, &response);
                self.track_rejections(now, &response);
            }
        }
        Ok(())
    }

    /// Another agent may have this address only briefly, so it is treated like an absent one.
    fn track_rejections(&mut self, now: Instant, response: &Response) {
        self.unknown_since = response.calls_executor_unknown().then(|| self.unknown_since.unwrap_or(now));
        if let (Some(since), Some(timeout)) = (self.unknown_since, self.environment.recovery_timeout)
            && now - since >= timeout.to_std()
        {
            info!("The agent has not known this executor for the recovery timeout of {timeout}; Shutting down");
            self.shut_down(now);
        }
    }

    /// Whether the executor is shutting down, and the agent will not clean up after it.
    pub(crate) fn is_disowned(&self) -> bool {
        self.kill.is_some() && self.unknown_since.is_some()
    }

    fn call_part(&mut self, part: Part) {
        let Some(links) = &mut self.links else { return };
        match part {
            Part::Head(head) => links.call_response.start(&head),
            Part::Body(bytes) => links.call_response.add(&bytes),
            Part::End => {
                let response = std::mem::take(&mut links.call_response);
                let call = links.pending.pop_front().unwrap_or(call::Type::Unknown);
                // Agents before 1.8 do not know heartbeats.
                if response.code != 202 && (call, response.code) != (call::Type::Heartbeat, 400) {
                    self.refused(call, &response);
                }
            }
        }
    }

    fn refused(&mut self, call: call::Type, response: &Response) {
        let Response { code, reason, body } = response;
        let body = String::from_utf8_lossy(body);
        let call = call.as_str_name();
        match code {
            503 | 404 => warning!("Received '{code} {reason}' ({body}) for {call}"),
            _ => self.error(format!("Received unexpected '{code} {reason}' ({body}) for {call}")),
        }
    }

    fn receive(&mut self, now: Instant, record: Bytes) {
        // The two versions of the schema have the same bytes.
        match proto::decode::<Event>(record) {
            Ok(event) if event.r#type() == event::Type::Shutdown => self.shut_down(now),
            Ok(event) => self.notify(event),
            Err(error) => self.error(format!("Failed to de-serialize event: {error}")),
        }
    }

    fn beat(&mut self, now: Instant) {
        self.heartbeat = now + HEARTBEAT_INTERVAL.to_std();
        let call = Call {
            r#type: Some(call::Type::Heartbeat as i32),
            framework_id: FrameworkId { value: "unused".to_owned() },
            executor_id: ExecutorId { value: "unused".to_owned() },
            ..Call::default()
        };
        if self.state == State::Subscribed {
            self.send(now, &call);
        }
    }
}

impl Response {
    /// By the texts of 1.11.0. The last means that another executor has this one's ID.
    fn calls_executor_unknown(&self) -> bool {
        let texts = [(400, "Framework cannot be found"), (400, "Executor cannot be found"), (403, "the correct active ContainerID")];
        texts.iter().any(|(code, text)| self.code == *code && self.body.ends_with(text.as_bytes()))
    }

    fn start(&mut self, head: &Head) {
        if let Start::Response { code, reason } = &head.start {
            *self = Response { code: *code, reason: reason.clone(), body: Vec::new() };
        }
    }

    fn add(&mut self, bytes: &[u8]) {
        let room = MAX_ERROR_BODY.saturating_sub(self.body.len());
        self.body.extend_from_slice(bytes.get(..room).unwrap_or(bytes));
    }
}

impl Transport for Connection {
    fn interests(&self, interests: &mut Vec<Interest>) {
        if let Some(links) = &self.links {
            interests.extend([links.events.interest(), links.calls.interest()]);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let recovery = self.recovery.as_ref().map(|(until, _)| *until);
        let heartbeat = (self.state == State::Subscribed).then_some(self.heartbeat);
        [self.retry, recovery, heartbeat, self.kill].into_iter().flatten().min()
    }

    fn progress(&mut self, now: Instant, ready: &Ready) {
        self.read(now, ready);
        if self.kill.is_some_and(|kill| kill <= now) {
            crate::client::kill_process_group();
        }
        if let Some((_, failure)) = self.recovery.take_if(|(until, _)| *until <= now) {
            let timeout = self.environment.recovery_timeout.unwrap_or(Duration::ZERO);
            info!("Recovery timeout of {timeout} exceeded following the first connection failure: {failure}; Shutting down");
            self.shut_down(now);
        }
        if self.retry.take_if(|retry| *retry <= now).is_some() {
            self.connect(now);
        }
        if self.heartbeat <= now {
            self.beat(now);
        }
    }

    fn next_notice(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }

    fn send(&mut self, now: Instant, call: &Call) {
        if let (State::Subscribing, call::Type::Update, Some(links)) = (self.state, call.r#type(), &mut self.links) {
            return links.held.push(call.clone());
        }
        let subscribe = call.r#type() == call::Type::Subscribe;
        let allowed = if subscribe { State::Connected } else { State::Subscribed };
        if self.state != allowed {
            let kind = call.r#type().as_str_name();
            warning!("Dropping {kind}: Executor is in state {}", format!("{:?}", self.state).to_uppercase());
            return;
        }
        let request = self.request(call);
        let Some(links) = &mut self.links else { return };
        let sent = if subscribe {
            self.state = State::Subscribing;
            links.events.send(&request)
        } else {
            links.pending.push_back(call.r#type());
            links.calls.send(&request)
        };
        if let Err(closed) = sent {
            self.disconnected(now, &format!("connection interrupted: {closed}"));
        }
    }

    fn reconnecting(&self) -> bool {
        self.recovery.is_some()
    }
}

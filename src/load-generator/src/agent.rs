//! One agent's registration, authentication and pings, with the default timeouts of 1.11.0.
//!
//! ```text
//! Detected --(up to 1 s)--> [Authenticating -->] Registering --> Registered
//! ```

use std::cmp::Reverse;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hmac::{Hmac, KeyInit as _, Mac as _};
use md5::Md5;
use prost::{DecodeError, Message as _};
use proto::mesos::internal as msg;

use crate::bodies::{self, Catalog};
use crate::control::Security;
use crate::fleet::{Context, Process};
use crate::network::Message;
use crate::random::Random;
use crate::tasks::Tasks;

/// `--registration_backoff_factor` and `--authentication_backoff_factor`.
const BACKOFF_FACTOR: Duration = Duration::from_secs(1);
const AUTHENTICATION_TIMEOUT_MIN: Duration = Duration::from_secs(5);
/// Of both the registration backoff and the authentication timeout.
const LONGEST_WAIT: Duration = Duration::from_secs(60);
const DEFAULT_PING_TIMEOUT: Duration = Duration::from_secs(75);

enum Phase {
    Detected,
    /// The attempt times out after the minimum plus a random part of `spread`.
    Authenticating {
        spread: Duration,
        process: Process,
    },
    Registering {
        backoff: Duration,
    },
    Registered,
}

pub struct Agent {
    number: usize,
    process: Process,
    address: SocketAddr,
    registration: Bytes,
    update: Bytes,
    tasks: Tasks,
    phase: Phase,
    /// Timers for any other time are obsolete.
    due: Option<Instant>,
    registrations: u64,
    authentications: u64,
    /// The number of its latest authenticatee process.
    authenticatee: usize,
    last_ping: Option<Instant>,
    ping_timeout: Duration,
    ping_deadline: Option<Instant>,
}

impl Agent {
    pub fn new(
        number: usize,
        sharing: usize,
        address: SocketAddr,
        catalog: &Catalog,
        random: &mut Random,
    ) -> Self {
        let position = number % sharing + 1;
        let process = || Process {
            host: number / sharing,
            pid: format!("slave({position})@{address}"),
        };
        let (registration, update) = bodies::registration(number, address.port(), random);
        Self {
            number,
            process: process(),
            address,
            registration,
            update,
            tasks: Tasks::new(
                process(),
                bodies::agent_id(number),
                &catalog.running_tasks(number, random),
            ),
            phase: Phase::Detected,
            due: None,
            registrations: 0,
            authentications: 0,
            authenticatee: position,
            last_ping: None,
            ping_timeout: DEFAULT_PING_TIMEOUT,
            ping_deadline: None,
        }
    }

    pub fn follow(&mut self, is_new_master: bool, context: &mut Context) {
        (self.registrations, self.authentications) = (0, 0);
        self.last_ping.take_if(|_| is_new_master);
        self.detect(context);
    }

    pub fn statistics(&self) -> String {
        self.tasks.statistics()
    }

    /// Cancels the registration that [`Agent::follow`] has planned.
    pub fn stay_away(&mut self) {
        (self.due, self.ping_deadline) = (None, None);
    }

    fn detect(&mut self, context: &mut Context) {
        if matches!(self.phase, Phase::Registered) {
            context.counters.since_follow.registered -= 1;
        }
        self.phase = Phase::Detected;
        self.tasks.pause();
        self.wake_within(Duration::ZERO, BACKOFF_FACTOR, context);
    }

    fn redetect(&mut self, context: &mut Context) {
        context.counters.redetections += 1;
        self.detect(context);
    }

    fn wake_within(&mut self, least: Duration, spread: Duration, context: &mut Context) {
        let due = context.now + least + context.random.up_to(spread);
        self.due = Some(due);
        context.timers.push(Reverse((due, self.number)));
    }

    pub fn wake(&mut self, due: Instant, context: &mut Context) {
        if self.due.take_if(|expected| *expected == due).is_none() {
            return;
        }
        match self.phase {
            Phase::Detected if context.security.is_some() => {
                self.authenticate(BACKOFF_FACTOR * 2, context)
            }
            Phase::Detected => self.register(BACKOFF_FACTOR * 2, context),
            Phase::Authenticating { spread, .. } => self.authenticate(spread * 2, context),
            Phase::Registering { backoff } if context.leader.is_some_and(|leader| leader.retry) => {
                self.register(backoff * 2, context)
            }
            Phase::Registering { .. } | Phase::Registered => {}
        }
    }

    pub fn sweep(&mut self, context: &mut Context) {
        if self
            .ping_deadline
            .take_if(|deadline| *deadline <= context.now)
            .is_some()
        {
            self.redetect(context);
        }
        self.tasks.repeat_overdue_updates(context);
    }

    fn authenticate(&mut self, spread: Duration, context: &mut Context) {
        let spread = spread.min(LONGEST_WAIT - AUTHENTICATION_TIMEOUT_MIN);
        self.authenticatee += context.agents_per_address;
        let pid = format!(
            "crammd5-authenticatee({})@{}",
            self.authenticatee, self.address
        );
        let process = Process {
            host: self.process.host,
            pid,
        };
        context.send(
            &process,
            "master",
            &msg::AuthenticateMessage {
                pid: self.process.pid.clone(),
            },
        );
        context
            .counters
            .since_follow
            .authentications
            .count(&mut self.authentications);
        self.phase = Phase::Authenticating { spread, process };
        self.wake_within(AUTHENTICATION_TIMEOUT_MIN, spread, context);
    }

    fn register(&mut self, backoff: Duration, context: &mut Context) {
        let backoff = backoff.min(LONGEST_WAIT);
        let mut parts = vec![self.registration.clone()];
        if context.leader.is_some_and(|leader| leader.tasks) {
            parts.extend(self.tasks.inventory());
        }
        let body = bodies::merge(&parts);
        context.send_encoded(&self.process, "master", "ReregisterSlaveMessage", &body);
        context
            .counters
            .since_follow
            .registrations
            .count(&mut self.registrations);
        self.phase = Phase::Registering { backoff };
        self.wake_within(Duration::ZERO, backoff, context);
    }

    pub fn receive(
        &mut self,
        message: &Message<'_>,
        context: &mut Context,
    ) -> Result<(), DecodeError> {
        match message.name {
            "PingSlaveMessage" => self.ping(
                message.from,
                msg::PingSlaveMessage::decode(message.body)?.connected,
                context,
            ),
            "SlaveReregisteredMessage" => self.reregistered(
                &msg::SlaveReregisteredMessage::decode(message.body)?,
                context,
            ),
            "ShutdownMessage" => {
                let reason = msg::ShutdownMessage::decode(message.body)?;
                self.fail(reason.message(), context);
            }
            name if name.starts_with("Authentication") => {
                self.continue_authentication(message, context)?
            }
            _ => self.tasks.receive(message, context)?,
        }
        Ok(())
    }

    fn fail(&self, reason: &str, context: &mut Context) {
        context
            .counters
            .error
            .get_or_insert_with(|| format!("Agent {} would exit: {reason}", self.process.pid));
    }

    fn ping(&mut self, from: &str, connected: bool, context: &mut Context) {
        if let Some(previous) = self.last_ping.replace(context.now) {
            let longest = &mut context.counters.longest_ping_interval;
            *longest = longest.max((context.now - previous).as_secs_f64());
        }
        if !connected && matches!(self.phase, Phase::Registered) {
            self.redetect(context);
        }
        self.ping_deadline = Some(context.now + self.ping_timeout);
        context.send_encoded(&self.process, from, "PongSlaveMessage", &[]);
    }

    fn reregistered(&mut self, message: &msg::SlaveReregisteredMessage, context: &mut Context) {
        let seconds = message
            .connection
            .as_ref()
            .and_then(|connection| connection.total_ping_timeout_seconds);
        self.ping_timeout = seconds.map_or(DEFAULT_PING_TIMEOUT, Duration::from_secs_f64);
        if !matches!(self.phase, Phase::Registered) {
            self.phase = Phase::Registered;
            self.ping_deadline = Some(context.now + self.ping_timeout);
            context.counters.since_follow.registered += 1;
            context.counters.since_follow.last_registered =
                (context.now - context.followed_at).as_secs_f64();
            self.tasks.resume(context);
        }
        context.send_encoded(
            &self.process,
            "master",
            "UpdateSlaveMessage",
            std::slice::from_ref(&self.update),
        );
        for reconciliation in &message.reconciliations {
            self.tasks.reconcile(reconciliation, context);
        }
    }

    /// Ignores messages to an attempt that has timed out.
    fn continue_authentication(
        &mut self,
        message: &Message<'_>,
        context: &mut Context,
    ) -> Result<(), DecodeError> {
        let (Phase::Authenticating { process, .. }, Some(security)) =
            (&self.phase, &context.security)
        else {
            return Ok(());
        };
        if !process.pid.starts_with(message.to) {
            return Ok(());
        }
        match message.name {
            "AuthenticationMechanismsMessage" => {
                let start = msg::AuthenticationStartMessage {
                    mechanism: "CRAM-MD5".into(),
                    data: None,
                };
                context.send(process, message.from, &start);
            }
            "AuthenticationStepMessage" => {
                let data = cram_md5(
                    security,
                    &msg::AuthenticationStepMessage::decode(message.body)?.data,
                )
                .into();
                context.send(
                    process,
                    message.from,
                    &msg::AuthenticationStepMessage { data },
                );
            }
            "AuthenticationCompletedMessage" => self.register(BACKOFF_FACTOR * 2, context),
            "AuthenticationErrorMessage" => {
                // 1.11.0 does not wait for the timeout.
                self.wake_within(Duration::ZERO, Duration::ZERO, context);
            }
            _ => self.fail("the master refused authentication", context),
        }
        Ok(())
    }
}

fn cram_md5(security: &Security, challenge: &[u8]) -> String {
    let mac =
        Hmac::<Md5>::new_from_slice(security.secret.as_bytes()).expect("HMAC accepts any key");
    let digest = mac.chain_update(challenge).finalize().into_bytes();
    format!(
        "{} {:032x}",
        security.principal,
        u128::from_be_bytes(digest.into())
    )
}

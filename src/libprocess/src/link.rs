//! The decisions of a link, without I/O or a clock. `outbound` and the simulator both drive them.
//!
//! ```text
//!  slow dial --> identifying --+            +--(acknowledged, or replaced)--+
//!                    |         v            v                               |
//!  prompt dial ------|-------> open --(the kernel retransmits in vain)--> stalled
//!                    |                                                      |
//!                    +-----------(another process answers)--> broken <------+
//! ```
//!
//! A receiver answers every message, in order. Ours put a [`Greeting`] into the first answer on a connection, which names
//! their process and a session. Both ends number a session's messages by counting, so messages carry nothing extra.
//!
//! A stalled link holds further messages back, and probes new connections. A probe names the [`Position`] of the first
//! unanswered message. If the receiver has that session, the link sends all unanswered messages again, and the receiver's
//! [`Session`] skips those that it has delivered. A probe changes no session, so the old connection may still recover.
//!
//! After a reset or a close, the link [probes](Link::interrupt) in the same way. It breaks
//! unless the session continues.
//!
//! Apache Mesos sends no greeting. The [`Resend`] rules of the messages in doubt then decide.
//!
//! If a replacement stalls before any answer, the wait for the next one doubles.
//!
//! Messages to a peer without a link use a temporary connection. If that is still opening when a
//! new link starts, the link sends them first. If it has been opening for a second or more, they
//! are dropped, and the peer's registration reconciles its state.
//!
//! docs/reference/connections.md says what operators see of all this.
//!
//! # Limits
//!
//! * The kernel ends a stalled connection after about 16 minutes, by default.
//! * A link also breaks if a connection takes more than a second to open, and the peer has started
//!   meanwhile. So does one whose peer is suspended while it opens, for longer than the peer has
//!   run, unless the peer's clock is corrected.
//! * If a proxy accepts connections for a process that has exited, and leaves them open, the exit
//!   is noticed up to 10 s later.
//! * After a reboot, an Apache peer can get messages that were queued for its predecessor. If it
//!   cannot register, its dead tasks stay TASK_RUNNING until its machine resets the old connection,
//!   which a firewall can prevent. They also stay if its predecessor reregistered during the stall.
//! * A message that a master sends after its link has broken goes to whichever process then has the
//!   address, as in Apache Mesos. An agent ignores such a shutdown until it has an ID.
//! * If a temporary connection stalls after it has opened, its messages can arrive after those of a
//!   new link.
//! * The master discards its messages for an unreachable agent, so that an old launch cannot arrive
//!   later.
//! * A master that is elected again within 20 minutes can take that long to notice that a driver
//!   exited during its SUBSCRIBE.
//! * A connection that the master resets during a partition leaks one file descriptor in the agent
//!   or driver. A timeout would look like their exit to the master.

mod registration;
mod resend;
mod resume;
mod session;
#[cfg(test)]
mod tests;
mod unanswered;
mod uptime;

use std::time::Duration;

pub use self::registration::is_registration;
pub use self::resend::Resend;
use self::resume::Resumptions;
pub use self::resume::{
    CONNECT_TIMEOUT, Failure, NotResumed, PROBE_TIMEOUT, REDIAL_TIMEOUT, Receiver, Retry,
};
pub(crate) use self::session::parse_numbers;
pub use self::session::{Greeting, Position, Session};
pub use self::unanswered::Sent;
use self::unanswered::Unanswered;
pub(crate) use self::uptime::{metrics_are_locked, metrics_show_successor};

/// How often [`Link::check`] is called while messages are unanswered.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The shortest time between the starts of two connection attempts.
pub const ATTEMPT_INTERVAL: Duration = Duration::from_secs(1);

/// The longest wait for a stall's first probe.
const MAX_PROBE_DELAY: Duration = Duration::from_secs(30);

/// After a dial of this length, the address may belong to another process than the one that the messages are for.
pub const SLOW_DIAL: Duration = Duration::from_secs(1);

/// How long messages wait for a peer to identify itself. Some third-party drivers never answer.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(3);

/// A connection is dead if it stays stalled for this long, and for two retransmissions, while every new one works.
const DEAD: Duration = Duration::from_secs(10);

/// The kernel's view of the connection.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tcp {
    /// Consecutive retransmissions without an acknowledgement.
    pub timeouts: u8,
    /// Whether it has data that it will try to deliver.
    pub is_pending: bool,
}

/// What [`Link::check`] asks for.
#[derive(Debug, PartialEq, Eq)]
pub enum Check {
    /// No further check until the next write.
    Idle,
    Again,
    /// Also probe a new connection with this position, and call [`Link::probed`].
    Probe(Option<Position>),
}

/// The answers to the probes on a new connection.
#[derive(Clone, Copy, Debug)]
pub struct Reply {
    pub sent_at: Duration,
    /// The position that the probes named.
    pub position: Option<Position>,
    pub greeting: Option<Greeting>,
    /// Whether all linked processes accepted theirs.
    pub accepted: bool,
}

impl Reply {
    fn continues_session(&self) -> bool {
        self.position
            .zip(self.greeting)
            .is_some_and(|(position, greeting)| position.session == greeting.session)
    }
}

/// The link is broken, and all its messages must be dropped.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("another process has the peer's address")]
pub struct OtherProcess;

/// How to switch to the probed connection.
#[derive(Debug, PartialEq, Eq)]
pub struct Replacement {
    /// The size of each kept message, in order, and whether to write it again.
    pub messages: Vec<(usize, bool)>,
    /// The peer could be a successor. Keep the old socket until it is answered, times out or the link is renewed.
    /// Until then, its reset breaks the link if the peer's uptime confirms a restart.
    pub watch_old_socket: bool,
    /// A [`Resend::ReportIfDead`] was dropped. Report an exit to the linkers, but keep the link.
    pub report_loss: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Peer {
    /// It has not answered yet, but was running at this time.
    Silent { since: Duration },
    /// It answers without a greeting.
    Anonymous,
    /// With the position of the first unanswered message.
    Known { incarnation: u64, next: Position },
}

impl Peer {
    fn of(greeting: Option<Greeting>) -> Self {
        greeting.map_or(Self::Anonymous, |greeting| Self::Known {
            incarnation: greeting.incarnation,
            next: Position {
                session: greeting.session,
                number: 0,
            },
        })
    }
}

struct Stall {
    next_probe: Duration,
    /// Since when all probes have succeeded, and the kernel's count of timeouts then.
    reachable: Option<(Duration, u8)>,
}

/// The sending end of a connection and its replacements. Times count from any fixed moment.
pub struct Link {
    peer: Peer,
    unanswered: Unanswered,
    /// When the connection's first probe was sent, until it is answered.
    opening_probe: Option<Duration>,
    is_identifying: bool,
    stall: Option<Stall>,
    /// Doubles while replacements bring no answer. Each restarts its message, and TCP may need longer, for example to find the path's MTU.
    first_probe_delay: Duration,
    is_probing: bool,
    /// Whether there was a registration since the last answer.
    is_renewed: bool,
    resumptions: Resumptions,
}

impl Link {
    /// A connection has opened. If the link [is identifying](Self::is_identifying) its peer, write a probe first.
    pub fn new(dialed_at: Duration, now: Duration) -> Self {
        let is_slow = now.saturating_sub(dialed_at) >= SLOW_DIAL;
        let since = if is_slow { dialed_at } else { now };
        Self {
            peer: Peer::Silent { since },
            unanswered: Unanswered::default(),
            opening_probe: is_slow.then_some(now),
            is_identifying: is_slow,
            stall: None,
            first_probe_delay: ATTEMPT_INTERVAL,
            is_probing: false,
            is_renewed: false,
            resumptions: Resumptions::default(),
        }
    }

    pub fn is_identifying(&self) -> bool {
        self.is_identifying
    }

    /// Messages that stay in the queue are not in doubt.
    pub fn may_write(&self) -> bool {
        self.stall.is_none() && !self.is_identifying && !self.resumptions.is_pending
    }

    /// Whether a probe could tell the peer from a successor.
    pub fn knows_peer(&self) -> bool {
        matches!(self.peer, Peer::Known { .. })
    }

    /// Whether to probe although the peer is no longer linked. A process at its address wants to register, and the greeting
    /// will show which. Other removed peers must not use up the attempts that registered ones need.
    pub fn probes_removed_peer(&self) -> bool {
        self.is_renewed && self.peer != Peer::Anonymous
    }

    pub fn awaits_answer(&self) -> bool {
        !self.unanswered.is_empty() || self.opening_probe.is_some()
    }

    /// The total size of the most recent messages, of which the caller must keep copies.
    pub fn kept_size(&self) -> usize {
        self.unanswered.kept_size()
    }

    /// Where a new connection could continue without a loss or a duplicate.
    pub fn position(&self) -> Option<Position> {
        match self.peer {
            Peer::Known { next, .. } if self.unanswered.is_complete() => Some(next),
            _ => None,
        }
    }

    /// These messages are being written.
    pub fn write(&mut self, messages: Vec<Sent>) {
        self.unanswered.add(messages);
    }

    /// An answer has arrived on the current connection.
    pub fn answered(&mut self, greeting: Option<Greeting>) -> Result<(), OtherProcess> {
        let opening_probe = self.opening_probe.take();
        if let (Some(sent_at), Some(greeting)) = (opening_probe, greeting) {
            self.identify(greeting, sent_at)?;
        }
        if matches!(self.peer, Peer::Silent { .. }) {
            self.peer = Peer::of(greeting);
        }
        if opening_probe.is_none()
            && self.unanswered.answer()
            && let Peer::Known { next, .. } = &mut self.peer
        {
            next.number += 1;
        }
        self.is_identifying = false;
        self.is_renewed = false;
        self.resumptions = Resumptions::default();
        self.first_probe_delay = ATTEMPT_INTERVAL;
        if self.unanswered.is_empty() {
            self.stall = None;
        }
        Ok(())
    }

    /// A registration makes up for the messages that were written so far, in case their session cannot be continued.
    pub fn renew(&mut self) {
        self.is_renewed = true;
        self.unanswered.make_obsolete();
    }

    /// Begins or ends a stall, and starts probes.
    pub fn check(&mut self, now: Duration, tcp: Tcp) -> Check {
        if tcp.timeouts == 0 {
            return self.check_healthy(now, tcp);
        }
        let is_hopeless =
            self.peer == Peer::Anonymous && self.unanswered.strictest() > Resend::ReportIfDead;
        // TCP repairs the loss of a few packets before the first probe.
        let stall = self.stall.get_or_insert(Stall {
            next_probe: now + self.first_probe_delay,
            reachable: None,
        });
        if self.is_probing || now < stall.next_probe || is_hopeless {
            return Check::Again;
        }
        stall.next_probe = now + ATTEMPT_INTERVAL;
        self.is_probing = true;
        Check::Probe(self.position())
    }

    fn check_healthy(&mut self, now: Duration, tcp: Tcp) -> Check {
        self.stall = None;
        if tcp.is_pending {
            return Check::Again;
        }
        if self
            .opening_probe
            .is_some_and(|sent_at| now < sent_at + IDENTIFY_TIMEOUT)
        {
            return Check::Again;
        }
        self.is_identifying = false;
        // It may never answer.
        if matches!(self.peer, Peer::Silent { .. }) {
            self.unanswered.forget();
        }
        Check::Idle
    }

    /// A probe has ended. `queued` is the strictest rule of the messages that wait. Without a replacement, close the new connection.
    pub fn probed(
        &mut self,
        now: Duration,
        tcp: Tcp,
        reply: Option<Reply>,
        queued: Resend,
    ) -> Result<Option<Replacement>, OtherProcess> {
        self.is_probing = false;
        let Some(stall) = &mut self.stall else {
            return Ok(None);
        };
        let reachable = stall.reachable.take();
        // An answer on the old connection shows that it works, and makes the probe's position obsolete.
        let Some(reply) =
            reply.filter(|reply| tcp.timeouts > 0 && reply.position == self.position())
        else {
            return Ok(None);
        };
        self.verify_peer(reply)?;
        if !reply.accepted {
            return Ok(None);
        }
        if reply.continues_session() {
            self.first_probe_delay = MAX_PROBE_DELAY.min(self.first_probe_delay * 2);
            return Ok(Some(self.continue_session()));
        }

        let (since, earlier_timeouts) = reachable.unwrap_or((now, tcp.timeouts));
        if let Some(stall) = &mut self.stall {
            stall.reachable = Some((since, earlier_timeouts));
        }
        let is_dead = now >= since + DEAD && tcp.timeouts.saturating_sub(earlier_timeouts) >= 2;
        let allowed = if is_dead {
            Resend::ReportIfDead
        } else {
            Resend::Obsolete
        };
        let may_harm_successor = reply.greeting.is_none() && queued == Resend::Never;
        if self.unanswered.strictest() > allowed || may_harm_successor {
            return Ok(None);
        }
        Ok(Some(self.replace_by_rules(reply.greeting)))
    }

    /// Checks which process has answered on a new connection.
    pub fn verify_peer(&self, reply: Reply) -> Result<(), OtherProcess> {
        match (reply.greeting, self.peer) {
            (Some(greeting), _) => self.identify(greeting, reply.sent_at),
            // A refusal could come from a proxy.
            (None, Peer::Known { .. }) if reply.accepted => Err(OtherProcess),
            (None, _) => Ok(()),
        }
    }

    fn continue_session(&mut self) -> Replacement {
        self.stall = None;
        Replacement {
            messages: self.unanswered.retain(|_| true),
            watch_old_socket: false,
            report_loss: false,
        }
    }

    /// Checks the greeting that answered a probe.
    fn identify(&self, greeting: Greeting, sent_at: Duration) -> Result<(), OtherProcess> {
        let is_same = match self.peer {
            Peer::Known { incarnation, .. } => incarnation == greeting.incarnation,
            Peer::Anonymous => false,
            Peer::Silent { since } => {
                !uptime::started_within(greeting.uptime, sent_at.saturating_sub(since))
            }
        };
        if is_same { Ok(()) } else { Err(OtherProcess) }
    }

    /// Switches to a connection that does not continue a session.
    fn replace_by_rules(&mut self, greeting: Option<Greeting>) -> Replacement {
        let strictest = self.unanswered.strictest();
        self.peer = Peer::of(greeting);
        self.stall = None;
        self.opening_probe = None;
        self.is_identifying = false;
        self.unanswered.make_superseded_updates_obsolete();
        Replacement {
            messages: self.unanswered.retain(Resend::allows_copy),
            // The old socket may still deliver its messages. And a successor that has registered gets new tasks,
            // which a late reset must not end.
            watch_old_socket: greeting.is_none()
                && strictest == Resend::Harmless
                && !self.is_renewed,
            report_loss: strictest == Resend::ReportIfDead,
        }
    }
}

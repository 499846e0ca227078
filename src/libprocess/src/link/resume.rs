//! What a link does after its connection was reset or closed.
//!
//! A gateway or a proxy can end a connection between two living processes. The link therefore
//! probes new connections, and continues if the same process still has the session. A receiver
//! that closes a connection on purpose forgets the session first.
//!
//! ```text
//! interrupted --> attempt --(answered)--> resumed, or broken without the session
//!                  ^   |
//!                  |   +--(failed after CONNECT_TIMEOUT)--> broken
//!                  +---+--(failed earlier, or a master has been silent)
//! ```
//!
//! Attempts are repeated whatever the error. Agents and drivers learn of a new master from
//! ZooKeeper, so they need no quick verdict. If their new connection to a master stays silent, they
//! treat that as a stall: they keep the session and the queued messages, and go on trying.
//!
//! If a link to a master breaks during the attempts, the messages that were queued meanwhile get a
//! temporary connection, unless another process has answered. Our v0 driver links to the master
//! again with its next call.

use std::time::Duration;

use super::{ATTEMPT_INTERVAL, Link, OtherProcess, Position, Replacement, Reply};

/// How long attempts are repeated. A restarting proxy has this long to listen again, and an exit
/// is still noticed within a second.
pub const CONNECT_TIMEOUT: Duration = Duration::from_millis(800);

/// For the TLS handshake of a new connection and the answers to its probes.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Longer than the kernel retransmits on an established connection.
pub const REDIAL_TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// After a failed attempt. A restarted agent's registration can wait this long for the next one.
const PAUSE: Duration = Duration::from_millis(50);

/// Ends the loop if a firewall resets every connection at the same message, or if a proxy closes
/// each one after its first answer.
pub(super) const MAX_FRUITLESS: u8 = 32;

/// An idle connection has worked if it stayed open for this long.
const SHORTEST_USE: Duration = Duration::from_millis(20);

/// Why a link breaks after the end of its connection.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotResumed {
    #[error("a new connection failed")]
    NoAnswer,
    #[error(transparent)]
    OtherProcess(#[from] OtherProcess),
    #[error("the peer no longer has the session")]
    NoSession,
}

/// How an attempt has ended without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The connection was refused, reset or closed.
    Error,
    /// It did not open, or was not answered, in time.
    Silence,
}

/// Whom a link leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receiver {
    /// Agents and drivers learn of a master's exit from the detector, so the link can wait.
    Master,
    /// Only the link shows its exit.
    Other,
}

/// The next attempt to resume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    pub pause: Duration,
    pub connect_timeout: Duration,
}

/// The resumptions since a message was last answered.
#[derive(Default)]
pub(super) struct Resumptions {
    pub(super) is_pending: bool,
    began: Duration,
    /// A master has been silent during the pending one.
    is_stalled: bool,
    fruitless: u8,
    /// When the last one succeeded, if it had nothing to send again.
    idle_since: Option<Duration>,
}

impl Link {
    /// The connection has ended. Probe a new one with the returned position, and call
    /// [`Link::resume`] or [`Link::retry`]. Without a position, the link is broken.
    pub fn interrupt(&mut self, now: Duration) -> Option<Position> {
        let idle_since = self.resumptions.idle_since.take();
        if idle_since.is_some_and(|since| now >= since + SHORTEST_USE) {
            self.resumptions.fruitless = 0;
        }
        if self.resumptions.fruitless == MAX_FRUITLESS {
            return None;
        }

        self.resumptions.fruitless += 1;
        self.resumptions.is_pending = true;
        self.resumptions.began = now;
        self.resumptions.is_stalled = false;
        self.is_probing = false;
        self.position()
    }

    /// An attempt has failed. Without another, the link is broken.
    pub fn retry(&mut self, now: Duration, failure: Failure, to: Receiver) -> Option<Retry> {
        let resumptions = &mut self.resumptions;
        let elapsed = now.saturating_sub(resumptions.began);
        resumptions.is_stalled |= failure == Failure::Silence && to == Receiver::Master;

        // As in any stall, errors no longer count: a gateway may refuse while it comes back.
        if resumptions.is_stalled {
            let pause = match failure {
                Failure::Error => ATTEMPT_INTERVAL,
                Failure::Silence => Duration::ZERO,
            };
            return (elapsed < REDIAL_TIMEOUT).then_some(Retry {
                pause,
                connect_timeout: 2 * ATTEMPT_INTERVAL,
            });
        }

        let remaining = CONNECT_TIMEOUT.checked_sub(elapsed + PAUSE)?;
        let connect_timeout = match to {
            // An attempt that was cut short would look like silence.
            Receiver::Master => CONNECT_TIMEOUT,
            Receiver::Other => remaining,
        };
        Some(Retry {
            pause: PAUSE,
            connect_timeout,
        })
    }

    /// An attempt was answered.
    pub fn resume(&mut self, now: Duration, reply: Reply) -> Result<Replacement, NotResumed> {
        self.verify_peer(reply)?;
        if !reply.continues_session() {
            return Err(NotResumed::NoSession);
        }

        self.resumptions.is_pending = false;
        self.resumptions.idle_since = self.unanswered.is_empty().then_some(now);
        Ok(self.continue_session())
    }
}

impl NotResumed {
    /// Whether the messages that were never written get a connection of their own. Apache's driver
    /// opens one for each call after a break, so a scheduler can count on their arrival.
    pub fn forwards_queue(&self, to: Receiver) -> bool {
        to == Receiver::Master && !matches!(self, Self::OtherProcess(_))
    }
}

//! What a link does after its connection was reset or closed.
//!
//! A gateway or a proxy can end a connection between two living processes. The link therefore
//! probes one new connection, and continues if the same process still has the session. A receiver
//! that closes a connection on purpose forgets the session first.

use std::time::Duration;

use super::{Link, OtherProcess, Position, Replacement, Reply};

/// How long that connection may take to open. An exit is noticed within a second even if the
/// address has vanished with the process, as a container's does.
pub const CONNECT_TIMEOUT: Duration = Duration::from_millis(800);

/// For the TLS handshake of a new connection and the answers to its probes.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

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

/// The resumptions since a message was last answered.
#[derive(Default)]
pub(super) struct Resumptions {
    pub(super) is_pending: bool,
    fruitless: u8,
    /// When the last one succeeded, if it had nothing to send again.
    idle_since: Option<Duration>,
}

impl Link {
    /// The connection has ended. Probe a new one with the returned position, and call
    /// [`Link::resume`]. Without a position, the link is broken.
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
        self.is_probing = false;
        self.position()
    }

    /// The probe after [`Link::interrupt`] has ended.
    pub fn resume(
        &mut self,
        now: Duration,
        reply: Option<Reply>,
    ) -> Result<Replacement, NotResumed> {
        let reply = reply.ok_or(NotResumed::NoAnswer)?;
        self.verify_peer(reply)?;
        if !reply.continues_session() {
            return Err(NotResumed::NoSession);
        }

        self.resumptions.is_pending = false;
        self.resumptions.idle_since = self.unanswered.is_empty().then_some(now);
        Ok(self.continue_session())
    }
}

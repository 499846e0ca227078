//! The [`Session`]s of a node's accepted connections.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use tokio::sync::OwnedMutexGuard;

use crate::link::{Greeting, Position, Session};

/// Sessions that are remembered for each kind of [`Interruption`], so that their senders can
/// continue them.
const MAX_INTERRUPTED: usize = 16_384;

/// How a connection has ended although this node did not mean to break its link.
#[derive(Clone, Copy)]
pub(crate) enum Interruption {
    Failed,
    /// By the sender, or by a proxy. Every temporary socket ends like this, so these sessions are
    /// counted apart.
    Closed,
}

type Shared = Arc<tokio::sync::Mutex<Session>>;

#[derive(Default)]
struct Table {
    /// With the number of its connections and its entries in `failed` and `closed`.
    sessions: HashMap<u64, (Shared, usize)>,
    /// Oldest first.
    failed: VecDeque<u64>,
    closed: VecDeque<u64>,
    created: u64,
}

impl Table {
    fn release(&mut self, id: u64) {
        if let Some((_, users)) = self.sessions.get_mut(&id) {
            *users -= 1;
            if *users == 0 {
                self.sessions.remove(&id);
            }
        }
    }
}

pub(crate) struct Sessions {
    /// A keyed hash with a key from the operating system.
    secret: RandomState,
    started: Instant,
    started_by_wall_clock: SystemTime,
    table: Mutex<Table>,
}

impl Sessions {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            secret: RandomState::new(),
            started: Instant::now(),
            started_by_wall_clock: SystemTime::now(),
            table: Mutex::default(),
        })
    }

    /// The node's age, which is also the clock of its links.
    pub(crate) fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Continues the requested session if it exists, and otherwise starts one.
    pub(crate) fn join(self: &Arc<Self>, requested: Option<Position>) -> (Member, Greeting) {
        let mut table = self.table();
        let known = requested.filter(|position| table.sessions.contains_key(&position.session));
        let position = known.unwrap_or_else(|| {
            table.created += 1;
            Position {
                session: self.secret.hash_one(table.created),
                number: 0,
            }
        });
        let (session, users) = table.sessions.entry(position.session).or_default();
        *users += 1;
        let member = Member {
            sessions: Arc::clone(self),
            session: Arc::clone(session),
            position,
            interruption: None,
        };
        // The monotonic clock stops while a machine is suspended, and too short an uptime breaks links.
        let wall_clock_age = self.started_by_wall_clock.elapsed().unwrap_or_default();
        let greeting = Greeting {
            incarnation: self.secret.hash_one("incarnation"),
            session: position.session,
            uptime: self.uptime().max(wall_clock_age),
        };
        (member, greeting)
    }
}

/// One connection of a session. Dropping it ends the session, which breaks the sender's link.
pub(crate) struct Member {
    sessions: Arc<Sessions>,
    session: Shared,
    pub(crate) position: Position,
    interruption: Option<Interruption>,
}

impl Member {
    /// Hold this until the admitted messages are in their mailboxes, so that another connection cannot overtake them.
    pub(crate) async fn lock(&self) -> OwnedMutexGuard<Session> {
        // `lock_owned` can yield although the lock is free, and later input of other connections would then come first.
        match Arc::clone(&self.session).try_lock_owned() {
            Ok(session) => session,
            Err(_) => Arc::clone(&self.session).lock_owned().await,
        }
    }

    /// Leaves the session for another connection to continue.
    pub(crate) fn interrupt(mut self, interruption: Interruption) {
        self.interruption = Some(interruption);
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let mut table = self.sessions.table();
        let Some(interruption) = self.interruption else {
            table.sessions.remove(&self.position.session);
            return;
        };

        let interrupted = match interruption {
            Interruption::Failed => &mut table.failed,
            Interruption::Closed => &mut table.closed,
        };
        interrupted.push_back(self.position.session);
        if interrupted.len() > MAX_INTERRUPTED
            && let Some(oldest) = interrupted.pop_front()
        {
            table.release(oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspension_counts_as_uptime() {
        let suspension = Duration::from_secs(100);
        let mut sessions = Sessions::new();
        Arc::get_mut(&mut sessions).unwrap().started_by_wall_clock -= 2 * suspension;
        assert!(sessions.join(None).1.uptime > suspension);
    }

    #[test]
    fn ended_connections_take_bounded_memory_and_never_displace_an_open_one() {
        let sessions = Sessions::new();
        let (open, _) = sessions.join(None);
        drop(sessions.join(None));
        assert_eq!(sessions.table().sessions.len(), 1);

        let (member, _) = sessions.join(None);
        let interrupted = member.position;
        member.interrupt(Interruption::Failed);
        for _ in 0..2 * MAX_INTERRUPTED {
            sessions.join(None).0.interrupt(Interruption::Closed);
        }
        assert!(sessions.table().sessions.contains_key(&interrupted.session));

        for _ in 0..2 * MAX_INTERRUPTED {
            sessions.join(None).0.interrupt(Interruption::Failed);
        }
        assert_eq!(sessions.table().sessions.len(), 2 * MAX_INTERRUPTED + 1);
        assert_eq!(sessions.join(Some(open.position)).0.position, open.position);
        assert_ne!(sessions.join(Some(interrupted)).0.position, interrupted);
    }
}

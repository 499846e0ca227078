//! The connections that the master holds to peers that have not authenticated, and the limit on their number.

use std::collections::BTreeMap;

use libprocess::HeldLink;
use nix::sys::resource::{Resource, getrlimit};
use tokio::sync::oneshot;

/// The limit on a master with plenty of file descriptors.
const MAX_SESSIONS: usize = 16_384;

/// Later sessions have higher numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionId(u64);

/// Completes when the session is closed.
pub(crate) type Closed = oneshot::Receiver<()>;

pub(crate) struct Sessions {
    limit: usize,
    latest: SessionId,
    open: BTreeMap<SessionId, (HeldLink, oneshot::Sender<()>)>,
}

impl Sessions {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit,
            latest: SessionId::default(),
            open: BTreeMap::new(),
        }
    }

    /// At the limit, closes the oldest session. Refusing the newest would let idle peers lock out all others.
    pub(crate) fn open(&mut self, link: HeldLink) -> (SessionId, Closed) {
        let (close, closed) = oneshot::channel();
        self.latest.0 += 1;
        self.open.insert(self.latest, (link, close));
        if self.open.len() > self.limit {
            self.open.pop_first();
        }
        (self.latest, closed)
    }

    /// The session's connection stays open for as long as the caller keeps the link.
    pub(crate) fn close(&mut self, session: SessionId) -> Option<HeldLink> {
        self.open.remove(&session).map(|(link, _)| link)
    }
}

/// One for every four file descriptors, up to [`MAX_SESSIONS`]. With its incoming connection, a session takes two.
pub(crate) fn default_limit() -> usize {
    let descriptors = getrlimit(Resource::RLIMIT_NOFILE).map_or(u64::MAX, |(soft, _)| soft);
    usize::try_from(descriptors / 4).map_or(MAX_SESSIONS, |share| share.min(MAX_SESSIONS))
}

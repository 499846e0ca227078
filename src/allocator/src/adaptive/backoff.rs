//! How soon a holder loses offers, and how many agents a waiting client may claim at once.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::ids::AgentKey;

/// No younger offer is rescinded.
pub(super) const GRACE: Duration = Duration::from_secs(6);

/// The first grace for offers within the holder's fair share.
const FAIR_GRACE: Duration = Duration::from_secs(30);

const MOST_DOUBLINGS: u32 = 4;

/// Rescinds within this time belong together.
const EPISODE: Duration = Duration::from_secs(15);

/// A holder that loses nothing for this long has its first graces again.
const FORGOTTEN: Duration = Duration::from_secs(1800);

/// How often a holder's graces have doubled.
#[derive(Clone, Debug, Default)]
pub(super) struct Backoff {
    /// Because it tried to use a rescinded offer.
    late: u32,
    has_lost_offers: bool,
    last_loss: Duration,
    /// Because it lost offers within its share.
    episodes: u32,
    episode_ends: Duration,
}

impl Backoff {
    pub(super) fn grace(&self, within_share: bool, now: Duration) -> Duration {
        let doubled = |grace: Duration, times: u32| grace * (1 << times.min(MOST_DOUBLINGS));
        let grace = doubled(GRACE, self.late);
        let past_episodes = self.episodes - u32::from(now < self.episode_ends);
        if within_share {
            grace.max(doubled(FAIR_GRACE, past_episodes))
        } else {
            grace
        }
    }

    pub(super) fn record_rescind(&mut self, within_share: bool, now: Duration) {
        (self.has_lost_offers, self.last_loss) = (true, now);
        if within_share && now >= self.episode_ends {
            (self.episodes, self.episode_ends) = (self.episodes + 1, now + EPISODE);
        }
    }

    pub(super) fn record_late_accept(&mut self) {
        self.late += u32::from(std::mem::take(&mut self.has_lost_offers));
    }

    pub(super) fn expire(&mut self, now: Duration) {
        if now > self.last_loss + FORGOTTEN {
            *self = Self::default();
        }
    }
}

/// The agents that were freed for a waiting client. It gets one first, and twice as many each time that it soon needs more.
#[derive(Clone, Debug, Default)]
pub(super) struct Claims {
    /// When, and how many.
    last: Option<(Duration, usize)>,
    /// Since its latest launch.
    pub(super) agents: BTreeSet<AgentKey>,
}

impl Claims {
    pub(super) fn allowed(&self, now: Duration) -> usize {
        self.last
            .filter(|(at, _)| now < *at + EPISODE)
            .map_or(1, |(_, count)| 2 * count)
    }

    pub(super) fn record(
        &mut self,
        agents: impl ExactSizeIterator<Item = AgentKey>,
        now: Duration,
    ) {
        self.last = Some((now, agents.len()));
        self.agents.extend(agents);
    }
}

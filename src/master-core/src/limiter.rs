//! The rate at which agents may be removed (upstream: 3rdparty/libprocess/include/process/limiter.hpp,
//! used by src/master/master.cpp for `--agent_removal_rate_limit`).

use std::collections::VecDeque;
use std::time::Duration;

use crate::config::RateLimit;
use crate::time::Instant;

/// Grants permits at a fixed distance, in the order of asking. Without a limit, at once.
#[derive(Debug)]
pub(crate) struct Limiter<T> {
    distance: Option<Duration>,
    last: Option<Instant>,
    waiting: VecDeque<T>,
}

impl<T: PartialEq> Limiter<T> {
    pub(crate) fn new(limit: Option<RateLimit>) -> Self {
        let distance = limit.map(|limit| limit.period / limit.permits.max(1));
        Self { distance, last: None, waiting: VecDeque::new() }
    }

    /// Queues a request for a permit.
    pub(crate) fn ask(&mut self, item: T) {
        self.waiting.push_back(item);
    }

    /// Withdraws a request. Returns whether it was waiting.
    pub(crate) fn withdraw(&mut self, item: &T) -> bool {
        let before = self.waiting.len();
        self.waiting.retain(|other| other != item);
        self.waiting.len() != before
    }

    /// Whether a request waits.
    pub(crate) fn is_waiting(&self, item: &T) -> bool {
        self.waiting.contains(item)
    }

    /// The next request that gets its permit now.
    pub(crate) fn grant(&mut self, now: Instant) -> Option<T> {
        let item = self.waiting.front()?;
        let _ = item;
        if let (Some(distance), Some(last)) = (self.distance, self.last)
            && now < last + distance
        {
            return None;
        }
        self.last = Some(now);
        self.waiting.pop_front()
    }

    /// When the next waiting request gets its permit.
    pub(crate) fn next(&self) -> Option<Instant> {
        if self.waiting.is_empty() {
            return None;
        }
        match (self.distance, self.last) {
            (Some(distance), Some(last)) => Some(last + distance),
            (None, _) | (_, None) => Some(Instant(0)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_come_at_the_configured_distance_and_a_withdrawn_request_costs_none() {
        let limit = RateLimit { permits: 2, period: Duration::from_nanos(20) };
        let mut limiter = Limiter::new(Some(limit));
        for item in ["a", "b", "c"] {
            limiter.ask(item);
        }
        assert_eq!(limiter.grant(Instant(5)), Some("a"));
        assert_eq!(limiter.grant(Instant(5)), None);
        assert_eq!(limiter.next(), Some(Instant(15)));
        assert!(limiter.withdraw(&"b"));
        assert_eq!(limiter.grant(Instant(15)), Some("c"));
        assert_eq!(limiter.next(), None);
    }

    #[test]
    fn without_a_limit_everything_is_granted_at_once() {
        let mut limiter = Limiter::new(None);
        limiter.ask(1);
        limiter.ask(2);
        assert_eq!(limiter.grant(Instant(0)), Some(1));
        assert_eq!(limiter.grant(Instant(0)), Some(2));
    }
}

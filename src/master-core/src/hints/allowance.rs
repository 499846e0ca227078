//! Keeps hints from flooding the log.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Instant;

/// The time before the same key is allowed again.
const PAUSE: Duration = Duration::from_secs(600);
const MINUTE: Duration = Duration::from_secs(60);
/// For all keys together. It also bounds how many are remembered.
const PER_MINUTE: u32 = 60;

/// Allows each key once in ten minutes, and sixty keys a minute.
#[derive(Debug)]
pub struct Allowance<K> {
    allowed: BTreeMap<K, Instant>,
    minute_ends: Instant,
    left: u32,
}

impl<K> Default for Allowance<K> {
    fn default() -> Self {
        Self {
            allowed: BTreeMap::new(),
            minute_ends: Instant(0),
            left: 0,
        }
    }
}

impl<K: Ord> Allowance<K> {
    /// Whether the key is allowed now; if so, it is counted.
    pub fn take(&mut self, key: K, now: Instant) -> bool {
        if now >= self.minute_ends {
            (self.minute_ends, self.left) = (now + MINUTE, PER_MINUTE);
            self.allowed.retain(|_, at| now - *at < PAUSE);
        }
        if self.left == 0 || self.allowed.contains_key(&key) {
            return false;
        }
        self.left -= 1;
        self.allowed.insert(key, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(count: u64) -> Instant {
        Instant(0) + Duration::from_secs(count)
    }

    #[test]
    fn a_key_is_allowed_once_in_ten_minutes() {
        let mut allowance = Allowance::default();
        let allowed = (0..1500).filter(|at| allowance.take("key", second(*at)));
        assert_eq!(allowed.collect::<Vec<_>>(), [0, 600, 1200]);
    }

    #[test]
    fn ever_new_keys_fill_neither_log_nor_memory() {
        let mut allowance = Allowance::default();
        let allowed = (0..36_000).filter(|key| allowance.take(*key, second(key / 10)));
        assert_eq!(allowed.count(), 3600);
        // Keys are forgotten once a minute.
        assert!(allowance.allowed.len() <= 11 * 60);
    }
}

//! Delays that differ between members: a sequence fixed by its seed.

use std::time::Duration;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng};

/// A small generator.
#[derive(Clone, Debug)]
pub struct Jitter(SplitMix64);

impl Jitter {
    pub fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    /// Between once and twice `base`.
    pub fn between(&mut self, base: Duration) -> Duration {
        let nanos = u64::try_from(base.as_nanos()).unwrap_or(u64::MAX).max(1);
        base + Duration::from_nanos(self.0.next_u64() % nanos)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_lies_between_once_and_twice_its_base() {
        let (mut jitter, base) = (Jitter::new(7), Duration::from_millis(100));
        let delays: Vec<_> = (0..1000).map(|_| jitter.between(base)).collect();
        assert!(delays.iter().all(|delay| *delay >= base && *delay < base * 2));
        assert!(delays.iter().any(|delay| *delay > base * 19 / 10) && delays.iter().any(|delay| *delay < base * 11 / 10));
    }
}

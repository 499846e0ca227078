//! A repeatable sequence of numbers; where it starts is an input.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng};

/// Shuffles as its seed says.
#[derive(Clone, Debug)]
pub(crate) struct Chance(SplitMix64);

impl Chance {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number in `0..bound`; 0 for an empty range.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        ((u128::from(self.next()) * bound as u128) >> 64) as usize
    }

    /// A number in `0.0..1.0`.
    pub(crate) fn fraction(&mut self) -> f64 {
        (self.next() >> 11) as f64 / (1u64 << 53) as f64
    }

    pub(crate) fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            let other = self.below(last + 1);
            items.swap(last, other);
        }
    }

    /// Shuffles so that at every place the remaining items are drawn in proportion to their weights.
    pub(crate) fn weighted_shuffle<T>(&mut self, items: &mut [(T, f64)]) {
        // Each item waits an exponentially distributed time whose rate is its weight. Positive floats sort like their bits.
        items.sort_by_cached_key(|(_, weight)| ((1.0 - self.fraction()).ln().abs() / weight).to_bits());
    }
}

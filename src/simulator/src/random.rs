//! Seeded random numbers (SplitMix64).

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng};

/// A random-looking number that depends only on its inputs.
pub fn hash(inputs: &[u64]) -> u64 {
    inputs.iter().fold(0, |state: u64, input| {
        SplitMix64::seed_from_u64(state ^ input).next_u64()
    })
}

pub struct Random(SplitMix64);

impl Random {
    pub fn new(seed: u64) -> Self {
        let mut numbers = SplitMix64::seed_from_u64(hash(&[seed]));
        // Seeds that are on record name scenarios that start at the second number.
        numbers.next_u64();
        Self(numbers)
    }

    pub fn below(&mut self, limit: u64) -> u64 {
        self.0.next_u64() % limit
    }

    pub fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    /// `word` once in `count` times, and otherwise nothing.
    pub fn maybe(&mut self, count: u64, word: &'static str) -> &'static str {
        if self.one_in(count) { word } else { "" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_the_same_numbers_in_every_release() {
        assert_eq!(hash(&[1, 2, 3]), 0xd073_4750_fde3_62b3);
        let mut random = Random::new(7);
        let numbers = [(); 4].map(|()| random.below(1_000_000));
        assert_eq!(numbers, [882_174, 724_827, 2_045, 130_790]);
    }
}

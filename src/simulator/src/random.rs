//! Seeded random numbers (SplitMix64).

const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// A random-looking number that depends only on its inputs.
pub fn hash(inputs: &[u64]) -> u64 {
    inputs.iter().fold(0, |state: u64, input| {
        let mixed = (state ^ input).wrapping_add(STEP);
        let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    })
}

pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(hash(&[seed]))
    }

    pub fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(STEP);
        hash(&[self.0]) % limit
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

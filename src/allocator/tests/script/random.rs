//! Repeatable random choices.

use std::collections::BTreeSet;

pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, bound: u64) -> u64 {
        // Xorshift64*; the seed must not be zero.
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 33) % bound
    }

    pub fn pick(&mut self, items: &[&'static str]) -> &'static str {
        let at = self.below(items.len() as u64) as usize;
        items[at]
    }

    pub fn subset(&mut self, items: &[&str]) -> BTreeSet<String> {
        items
            .iter()
            .filter(|_| self.below(2) == 0)
            .map(|item| (*item).to_owned())
            .collect()
    }
}

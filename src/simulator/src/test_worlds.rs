//! What the simulator shares with the cores' own tests: messages built from words, and the agent's checkpoints.
#![allow(dead_code)] // The simulator uses a part of each.

#[rustfmt::skip]
#[path = "../../master-core/tests/support/build.rs"]
pub mod build;
#[rustfmt::skip]
#[path = "../../agent-core/tests/world/disk.rs"]
pub mod checkpoints;
#[path = "../../master-core/tests/support/words.rs"]
mod words;

pub use words::Words;

impl Words {
    /// The value of `key=NUMBER`.
    pub fn number(&self, key: &str) -> Option<u64> {
        self.key(key).map(|text| {
            text.parse()
                .unwrap_or_else(|_| panic!("{key}={text} is not a number"))
        })
    }
}

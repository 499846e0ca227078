//! The value of `replicas`.

use std::fmt;

use stout::names::counted;

use super::{Definition, values};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replicas {
    Count(u16),
    /// One for each host name among the active agents that match `on`.
    Each,
}

impl Replicas {
    pub fn parse(text: &str) -> Result<Self, String> {
        if text == outcomes::declared::EACH {
            return Ok(Self::Each);
        }
        let count = values::count(text, 0..=1000).map(Self::Count);
        count.map_err(|expected| format!("{expected}, or each"))
    }

    /// `None` if the number depends on the agents.
    pub fn count(self) -> Option<usize> {
        match self {
            Self::Count(count) => Some(count.into()),
            Self::Each => None,
        }
    }

    pub fn in_words(self) -> String {
        match self {
            Self::Count(count) => counted(count.into(), "replica"),
            Self::Each => "a replica on each machine".to_owned(),
        }
    }
}

/// As a file and a task's label have it.
impl fmt::Display for Replicas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Each => f.write_str(outcomes::declared::EACH),
        }
    }
}

impl Definition {
    pub fn replicas(&self) -> Replicas {
        self.replicas.unwrap_or(Replicas::Count(1))
    }

    pub fn is_stopped(&self) -> bool {
        self.replicas == Some(Replicas::Count(0))
    }

    /// Whether it has `replicas = "each"`.
    pub fn is_per_host(&self) -> bool {
        self.replicas == Some(Replicas::Each)
    }
}

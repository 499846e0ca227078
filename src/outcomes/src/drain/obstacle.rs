//! Something that a drain waits for.

use std::fmt;

use super::groups::GroupKey;
use crate::index::Index;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrainObstacle {
    /// A line for the operator.
    pub text: String,
    /// The value for `--ignore` that removes this obstacle, and no other team's protection.
    pub ignore: Option<String>,
    /// A sentence that says how to remove it without an outage.
    pub remedy: Option<&'static str>,
}

impl DrainObstacle {
    pub(super) fn new(index: &Index<'_>, key: &GroupKey, cause: impl fmt::Display) -> Self {
        Self {
            text: format!("{}: {cause}", key.describe(index)),
            ignore: Some(key.id()),
            remedy: None,
        }
    }

    pub(super) fn with_remedy(mut self, remedy: &'static str) -> Self {
        self.remedy = Some(remedy);
        self
    }
}

impl From<String> for DrainObstacle {
    fn from(text: String) -> Self {
        Self {
            text,
            ignore: None,
            remedy: None,
        }
    }
}

//! Runs of failures, and whether chance explains them.

use serde::{Deserialize, Serialize};

use crate::{Condition, Task};

/// A running task counts as a success after this long, and twice as long as the last failed one ran.
const SETTLED_SECONDS: f64 = 5.0;

/// A streak is found by looking again and again, and leaving it out makes the other launches look better than they are.
const MARGIN: usize = 10;

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) succeeded: usize,
    pub(crate) failed: usize,
}

impl Tally {
    pub(crate) fn of(tasks: &[&Task<'_>]) -> Self {
        let count = |condition| {
            tasks
                .iter()
                .filter(|task| {
                    task.condition() == condition && (task.ran() || condition == Condition::Crashed)
                })
                .count()
        };
        Self {
            succeeded: count(Condition::Finished)
                + count(Condition::Healthy)
                + count(Condition::Stopped),
            failed: count(Condition::Crashed),
        }
    }

    /// How many streaks of this length to expect among launches that otherwise fared like these. Each failure could have begun one.
    ///
    /// The failure rate is itself uncertain: it has a beta distribution, from Jeffreys' prior.
    pub(crate) fn chance_of(self, streak: usize) -> f64 {
        let next = |failed: usize| (failed as f64 + 0.5) / ((failed + self.succeeded) as f64 + 1.0);
        (self.failed..self.failed + streak)
            .map(next)
            .product::<f64>()
            * (MARGIN * self.failed + 1) as f64
    }
}

/// The failures that were launched after the last success.
pub(crate) struct Streak<'a> {
    /// In the order of their launch.
    pub(crate) failures: Vec<&'a Task<'a>>,
    /// The start of the last success, or 0.
    pub(crate) last_success: f64,
    /// The failures that were launched after a task whose outcome is still open. Failures are often faster than successes, so these prove nothing yet.
    pub(crate) early: usize,
}

impl<'a> Streak<'a> {
    pub(crate) fn of(tasks: &[&'a Task<'a>], now: f64) -> Self {
        let mut failures: Vec<_> = tasks
            .iter()
            .copied()
            .filter(|task| task.condition() == Condition::Crashed)
            .collect();
        failures.sort_by(|a, b| a.started.total_cmp(&b.started));
        let enough = SETTLED_SECONDS.max(
            failures
                .last()
                .map_or(0.0, |task| 2.0 * (task.updated - task.started)),
        );
        let (mut last_success, mut first_open) = (0.0_f64, f64::INFINITY);
        for task in tasks {
            match task.condition() {
                Condition::Healthy if now - task.started < enough => {
                    first_open = first_open.min(task.started)
                }
                Condition::Stopped if !task.ran() || task.updated - task.started < enough => {}
                Condition::Healthy | Condition::Finished | Condition::Stopped => {
                    last_success = last_success.max(task.started)
                }
                _ => {}
            }
        }
        failures.retain(|task| task.started > last_success);
        let early = failures
            .iter()
            .filter(|task| task.started > first_open)
            .count();
        Self {
            failures,
            last_success,
            early,
        }
    }

    /// The number of failures that count.
    pub(crate) fn length(&self) -> usize {
        self.failures.len() - self.early
    }
}

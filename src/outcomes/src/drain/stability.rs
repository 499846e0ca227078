//! For how long each task has been healthy without a break, by the observer's clock.
//!
//! Inferences, and what a wrong one costs:
//!
//! * A healthy replacement stays healthy. A later failure stops the command before its next agent,
//!   but all replacements can fail after the command has ended.
//! * A task was healthy between two readings. A new status restarts `--min-healthy`, which uses the
//!   command's own clock.

use std::collections::HashMap;

use super::{TaskKey, task_key};
use crate::Task;
use crate::index::Index;

struct HealthyPeriod {
    start: f64,
    /// A new value shows a relaunch or a failed check between two readings.
    status_time: f64,
}

#[derive(Default)]
pub(super) struct Stability {
    periods: HashMap<TaskKey, HealthyPeriod>,
    last_reading: Option<f64>,
}

impl Stability {
    pub(super) fn observe(&mut self, index: &Index<'_>, elapsed: f64) {
        let earlier = std::mem::take(&mut self.periods);
        for task in index.now.tasks.iter().filter(|task| index.is_healthy(task)) {
            let key = task_key(task);
            let status_time = if task.has_health_check {
                task.updated
            } else {
                task.started
            };
            let start = match earlier.get(&key) {
                Some(period) if period.status_time == status_time => period.start,
                // Only the time before the first reading comes from an agent's clock.
                None if self.last_reading.is_none() => {
                    elapsed - (index.now.time - task.updated).max(0.0)
                }
                _ => elapsed,
            };
            self.periods
                .insert(key, HealthyPeriod { start, status_time });
        }
        self.last_reading = Some(elapsed);
    }

    pub(super) fn shortest_seconds(&self) -> Option<f64> {
        let starts = self.periods.values().map(|period| period.start);
        Some(self.last_reading? - starts.reduce(f64::max)?)
    }

    /// `None` if the live task is not healthy.
    pub(super) fn healthy_seconds(&self, task: &Task<'_>) -> Option<f64> {
        Some(self.last_reading? - self.periods.get(&task_key(task))?.start)
    }
}

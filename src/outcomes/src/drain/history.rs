//! The undeclared replicas that earlier or concurrent drains have stopped. They are read from the
//! cluster, so a run can be resumed on any machine.
//!
//! A launch after an earlier drain is taken for a replacement. Each launch counts once, and the
//! last stable replica is never drained. A resumed drain overlooks a missing replica that the
//! leader has forgotten, or one without a health check that a custom executor reported as finished.

use std::collections::HashMap;

use super::groups::Group;
use super::returns::was_drained;
use super::{DrainObstacle, Guard, IndexedReading, MEMORY_SECONDS};
use crate::{Condition, Observation, Task};

/// By agent ID. What stopped before that time was not stopped by the agent's present drain.
fn latest_launches<'a>(now: &'a Observation<'a>) -> HashMap<&'a str, f64> {
    let mut launches = HashMap::new();
    for task in now.tasks.iter().filter(|task| task.ran()) {
        let time = launches
            .entry(&*task.agent_id)
            .or_insert(now.time - MEMORY_SECONDS);
        *time = task.started.max(*time);
    }
    launches
}

impl Guard {
    /// Only for services that use the selected agents.
    pub(super) fn missing_after_other_drains(
        &self,
        indexed: &IndexedReading<'_>,
    ) -> Vec<DrainObstacle> {
        let launches = latest_launches(&indexed.reading.now);
        let is_displaced = |task: &Task<'_>| {
            indexed.is_leaving(task)
                && task.ran()
                && (task.is_live()
                    || was_drained(task) && task.updated >= launches[&*task.agent_id])
                && !indexed.has_lost_its_purpose(task)
        };
        let is_selected = |task: &Task<'_>| self.settings.selected.contains(&*task.agent_id);
        let mut obstacles = Vec::new();
        for (key, group) in &indexed.groups {
            if group.wanted.is_some() {
                continue;
            }

            let displaced: Vec<_> = group
                .tasks
                .iter()
                .copied()
                .filter(|task| is_displaced(task))
                .collect();
            // An expectation is exact, and needs no agent's clock.
            if displaced
                .iter()
                .all(|task| self.drained.contains(&*task.agent_id))
                || !self.protects(key, group)
                || key.has_ended(&indexed.index)
            {
                continue;
            }
            let missing = self.unreplaced(indexed, group, displaced);
            if !missing.is_empty() && group.live().chain(missing.iter().copied()).any(is_selected) {
                // Healthy replicas from before the drain count even if they are not stable yet.
                let older = group.live().filter(|task| {
                    indexed.index.is_healthy(task)
                        && !indexed.is_leaving(task)
                        && task.started <= missing[0].updated
                });
                let replicas = older.count().max(self.stable(indexed, group).len()) + missing.len();
                obstacles.push(self.describe_shortage(indexed, key, group, replicas));
            }
        }
        obstacles
    }

    /// Pairs each displaced replica with a later launch, and returns the rest.
    fn unreplaced<'a>(
        &self,
        indexed: &IndexedReading<'a>,
        group: &Group<'a>,
        mut displaced: Vec<&'a Task<'a>>,
    ) -> Vec<&'a Task<'a>> {
        let attempts = group
            .tasks
            .iter()
            .filter_map(|task| match task.condition() {
                Condition::Starting | Condition::Unhealthy => Some(f64::INFINITY),
                Condition::Crashed => Some(task.updated),
                _ => None,
            });
        let last_attempt = attempts.fold(0.0, f64::max);
        let shortest_run = displaced
            .iter()
            .map(|task| task.duration())
            .fold(self.settings.min_healthy_seconds, f64::min);
        let ended = group
            .tasks
            .iter()
            .copied()
            .filter(|task| match task.condition() {
                // The service was scaled down, unless the scheduler is trying again.
                Condition::Stopped => {
                    task.ran() && task.updated >= last_attempt && !group.was_relaunched(task)
                }
                Condition::Finished => task.may_be_job() && task.duration() >= shortest_run,
                _ => false,
            });
        // A replica that has moved twice needs only one replacement.
        let mut launches: Vec<_> = ended
            .chain(self.stable(indexed, group))
            .chain(displaced.iter().copied())
            .map(|task| task.started)
            .collect();
        let end = |task: &Task<'_>| {
            if task.is_live() {
                f64::INFINITY
            } else {
                task.updated
            }
        };
        launches.sort_by(f64::total_cmp);
        displaced.sort_by(|a, b| end(a).total_cmp(&end(b)));

        // The relaunch of a replica that ran beside the displaced ones replaces none of them.
        let first_end = displaced.first().map_or(f64::INFINITY, |task| end(task));
        for task in &group.tasks {
            if (task.started..task.updated).contains(&first_end)
                && group.was_relaunched(task)
                && let Some(relaunch) = launches.iter().position(|time| *time > task.updated)
            {
                launches.remove(relaunch);
            }
        }

        let mut launches = launches.into_iter();
        displaced.retain(|task| !launches.any(|time| time > end(task)));
        displaced
    }
}

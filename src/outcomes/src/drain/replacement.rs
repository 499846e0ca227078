//! Whether the services that this run has displaced have as many stable replicas as before.
//!
//! Inferences, and what a wrong one costs:
//!
//! * A job that finishes after half its usual time replaces a killed job. A service without a
//!   health check that keeps exiting with 0 then loses replicas, but not its last.
//! * A replica that was killed on request and not relaunched is not wanted. Displaced replicas are
//!   still awaited, and the last one is not drained.
//! * If a scheduler kills a replacement and launches another, the command waits for the new task.
//!   Without a Mesos health check, that kill counts as a crash.
//! * A service that declares no count was scaled down if no launch follows a kill within the time
//!   that a replica needs to become stable. After a later launch, the command waits for the earlier
//!   number of replicas again.
//! * An ended framework needs no replacement. A displaced service with several health-checked
//!   replicas is still awaited in another framework, until the command exits. So is one with a
//!   replica in each of several frameworks. Other services can end with a drained scheduler.

use std::collections::{BTreeSet, HashSet};

use proto::mesos::TaskState;

use super::groups::{Group, GroupKey};
use super::losses::RESTORE;
use super::{DrainObstacle, Guard, IndexedReading, TaskKey, task_key};
use crate::{Condition, Task, WINDOW_SECONDS};

/// Ends the line about a service whose scheduler has launched nothing.
pub const NO_REPLACEMENT: &str = "no replacement is under way yet";

#[derive(Default)]
pub(super) struct Expectation {
    /// The replicas on the drained agents. Each needs a replacement, however it ends.
    displaced: BTreeSet<TaskKey>,
    /// The replicas on other agents, which their scheduler may give up.
    others: BTreeSet<TaskKey>,
    /// Decided before the drain, so that a replacement that exits with 0 does not turn a service into a job.
    is_job: bool,
    /// A job's retry that finishes sooner has probably not done the work.
    shortest_retry_seconds: f64,
    /// It had several replicas that are not jobs, so the end of its framework is an outage.
    outlives_framework: bool,
    /// The frameworks that declared a service of the same name. They are not its successors.
    namesakes: BTreeSet<String>,
    /// Each lowers the expected number by one. They are kept here because the leader forgets ended tasks.
    released: BTreeSet<TaskKey>,
    /// The number of replicas before the drain.
    original_count: usize,
    /// The number that was expected at the last reading.
    count: usize,
    /// The replicas that were killed on request since the drain.
    killed: BTreeSet<TaskKey>,
    /// When the latest of them was seen to end, in seconds since the start of the run.
    last_kill: Option<f64>,
    time: f64,
}

impl Expectation {
    fn replicas(&self) -> usize {
        self.displaced.len() + self.others.len()
    }

    fn record_releases(&mut self, indexed: &IndexedReading<'_>, group: &Group<'_>) {
        let finished = group
            .tasks
            .iter()
            .filter(|task| task.condition() == Condition::Finished);
        let last_finish = finished.map(|task| task.updated).fold(0.0, f64::max);
        for task in group.tasks.iter().filter(|task| task.updated >= self.time) {
            let key = task_key(task);
            if task.condition() == Condition::Stopped
                && !indexed.index.is_completed(&task.framework_id)
                && (task.state == TaskState::TaskKilling || self.killed.insert(key.clone()))
            {
                self.last_kill = Some(indexed.reading.elapsed);
            }

            let is_other = self.others.contains(&key);
            let was_counted = is_other || self.displaced.contains(&key);
            // A scheduler that kills and relaunches a replica has not given it up.
            if is_other
                && !self.is_job
                && group.was_relaunched(task)
                && !indexed.has_lost_its_purpose(task)
            {
                self.released.remove(&key);
                continue;
            }

            let is_released = match task.condition() {
                _ if was_counted && indexed.has_lost_its_purpose(task) => true,
                Condition::Stopped => is_other,
                Condition::Crashed => is_other && self.is_job && last_finish > self.time,
                Condition::Finished if is_other => task.may_be_job(),
                Condition::Finished => {
                    self.is_job
                        && task.started > self.time
                        && task.duration() >= self.shortest_retry_seconds
                }
                _ => false,
            };
            if is_released {
                self.released.insert(key);
            }
        }
        if self.is_job {
            let known: HashSet<_> = group.tasks.iter().copied().map(task_key).collect();
            let forgotten = self.others.iter().filter(|key| !known.contains(*key));
            self.released.extend(forgotten.cloned());
        }
        // A scheduler may reuse an ID, and a new leader learns of tasks gradually.
        for task in group.live() {
            self.released.remove(&task_key(task));
        }
    }

    fn expected_count(
        &self,
        indexed: &IndexedReading<'_>,
        group: &Group<'_>,
        probation: f64,
    ) -> usize {
        let remaining = self.replicas().saturating_sub(self.released.len());
        if self.is_job {
            return remaining;
        }
        // Replicas that the scheduler has replaced, rather than given up, are still expected.
        let count = remaining.max(group.live().count().min(self.original_count));

        // Between a kill and the relaunch, a service looks as if it had been scaled down.
        match self.last_kill {
            Some(time) if indexed.reading.elapsed - time < probation => count.max(self.count),
            _ => count,
        }
    }
}

impl<'a> IndexedReading<'a> {
    /// The groups with this one's name, each with the ID of its framework.
    fn namesakes(&self, key: &GroupKey) -> impl Iterator<Item = (&String, &Group<'a>)> {
        self.groups
            .range(key.in_all_frameworks()..)
            .take_while(|(other, _)| other.name == key.name)
            .filter_map(|(other, group)| Some((other.framework_id.as_ref()?, group)))
    }
}

impl Guard {
    /// The displaced tasks in `stranded` need no replacement.
    pub(super) fn expect_replacements(
        &mut self,
        indexed: &IndexedReading<'_>,
        is_displaced: impl Fn(&Task<'_>) -> bool,
        stranded: &BTreeSet<TaskKey>,
    ) {
        let time = indexed.reading.now.time;
        for (key, group) in &indexed.groups {
            let usual_seconds = group.usual_job_seconds(time).unwrap_or(f64::INFINITY);
            let mut expectation = Expectation {
                shortest_retry_seconds: self.settings.min_healthy_seconds.min(usual_seconds / 2.0),
                outlives_framework: group.is_listed
                    && group.live().filter(|task| !task.may_be_job()).count() > 1
                    || group.wanted > Some(1),
                is_job: group.longest_job_seconds(time).is_some(),
                time,
                ..Expectation::default()
            };
            let mut has_stranded = false;
            for task in group.live() {
                let counts = match task.condition() {
                    Condition::Starting => task.age(time) < WINDOW_SECONDS,
                    condition => condition == Condition::Healthy,
                };
                if stranded.contains(&task_key(task)) {
                    has_stranded = true;
                } else if (counts || task.ran()) && is_displaced(task) {
                    expectation.displaced.insert(task_key(task));
                } else if counts {
                    expectation.others.insert(task_key(task));
                }
            }
            if (has_stranded || !expectation.displaced.is_empty()) && self.protects(key, group) {
                expectation.original_count = expectation.replicas();
                expectation.count = expectation.replicas();
                expectation.namesakes = indexed
                    .namesakes(key)
                    .filter(|(_, other)| other.wanted.is_some())
                    .map(|(id, _)| id.clone())
                    .collect();
                self.expectations.insert(key.clone(), expectation);
            }
        }
    }

    pub(super) fn unmet_expectations(
        &mut self,
        indexed: &IndexedReading<'_>,
    ) -> Vec<DrainObstacle> {
        let forgotten = Group::default();
        let mut obstacles = Vec::new();
        let mut expectations = std::mem::take(&mut self.expectations);
        expectations.retain(|key, expectation| {
            if key.has_ended(&indexed.index) {
                if expectation.outlives_framework {
                    obstacles.extend(self.missing_after_framework(indexed, key, expectation));
                    return true;
                }
                if !self.replicated.contains(&key.in_all_frameworks()) {
                    let service = key.describe(&indexed.index);
                    self.note(format!(
                        "Not waiting for {service}: its framework has ended"
                    ));
                }
                return false;
            }
            let group = indexed.groups.get(key).unwrap_or(&forgotten);
            let stable = self.stable(indexed, group);
            let expected = if let Some(wanted) = group.wanted {
                let needed = wanted.saturating_sub(self.sick_on_selected(indexed, group));
                needed.min(expectation.original_count)
            } else {
                expectation.record_releases(indexed, group);
                expectation.expected_count(indexed, group, self.probation_seconds(indexed, group))
            };
            expectation.count = expected;
            if stable.len() < expected {
                obstacles.push(self.describe_shortage(indexed, key, group, expected));
                return true;
            }
            // From now on the scheduler may also scale the replacements away.
            expectation.displaced.clear();
            expectation.released.clear();
            expectation.others = stable.into_iter().map(task_key).collect();
            // A job may be replaced by a run that fails. It is expected again if another of its tasks is drained.
            !expectation.is_job
        });
        self.expectations = expectations;
        obstacles
    }

    /// The drain may have stopped the scheduler, which then returns as a new framework.
    fn missing_after_framework(
        &self,
        indexed: &IndexedReading<'_>,
        key: &GroupKey,
        expectation: &Expectation,
    ) -> Option<DrainObstacle> {
        let successors = indexed
            .namesakes(key)
            .filter(|(id, _)| !expectation.namesakes.contains(*id))
            .flat_map(|(_, group)| self.stable(indexed, group))
            .filter(|task| task.started > expectation.time)
            .count();

        let expected = expectation.replicas();
        let cause = format!(
            "its framework has ended, and {successors} of {expected} replicas are healthy in another"
        );
        (successors < expected).then(|| DrainObstacle::new(&indexed.index, key, cause))
    }

    pub(super) fn describe_probation(
        &self,
        indexed: &IndexedReading<'_>,
        group: &Group<'_>,
        task: &Task<'_>,
    ) -> String {
        let seconds = self.probation_seconds(indexed, group);
        format!(
            "{} must stay {} for {seconds:.0} s",
            indexed.index.locate(task),
            group.good_state()
        )
    }

    pub(super) fn describe_shortage<'a>(
        &self,
        indexed: &IndexedReading<'a>,
        key: &GroupKey,
        group: &Group<'a>,
        expected: usize,
    ) -> DrainObstacle {
        let text = self.shortage_text(indexed, key, group, expected);
        DrainObstacle::new(&indexed.index, key, text).with_remedy(RESTORE)
    }

    pub(super) fn shortage_text<'a>(
        &self,
        indexed: &IndexedReading<'a>,
        key: &GroupKey,
        group: &Group<'a>,
        expected: usize,
    ) -> String {
        let index = &indexed.index;
        let staying = || {
            group
                .tasks
                .iter()
                .copied()
                .filter(|task| !indexed.is_leaving(task))
        };
        let latest = |condition| {
            staying()
                .filter(|task| task.condition() == condition && index.is_recent(task))
                .max_by(|a, b| a.updated.total_cmp(&b.updated))
        };
        let serving: Vec<_> = staying().filter(|task| index.is_healthy(task)).collect();
        let healthy = serving.len();
        let missing = group.unreplaced(&serving);
        let crashed = missing.iter().find(|task| {
            task.condition() == Condition::Crashed
                && index.is_recent(task)
                && !indexed.is_leaving(task)
        });
        let good = group.good_state();
        let stopping = group.tasks.iter().find(|task| {
            task.state == TaskState::TaskKilling || task.is_live() && indexed.is_leaving(task)
        });
        let cause = if let Some(task) = latest(Condition::Healthy).filter(|_| healthy >= expected) {
            self.describe_probation(indexed, group, task)
        } else if let Some(task) = latest(Condition::Unhealthy) {
            format!("{} fails its health check", index.locate(task))
        } else if let Some(task) = latest(Condition::Starting) {
            format!("{} is not {good} yet", index.locate(task))
        } else if let Some(task) = staying().find(|task| index.is_cut_off(task)) {
            format!("{} is out of contact", index.locate(task))
        } else if key
            .framework_id
            .as_ref()
            .is_some_and(|id| !index.is_subscribed(id))
        {
            "its scheduler is not subscribed".to_owned()
        } else if let Some(task) = crashed {
            format!("{} ended with {}", index.locate(task), task.ending())
        } else if let Some(task) = stopping {
            format!("{} is still stopping", index.locate(task))
        } else if let Some(task) = missing.first() {
            format!("{} has ended, and {NO_REPLACEMENT}", index.locate(task))
        } else {
            NO_REPLACEMENT.to_owned()
        };
        format!("{healthy} of {expected} replicas are {good}; {cause}")
    }
}

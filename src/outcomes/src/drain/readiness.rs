//! What must hold before agents are drained. A drain cannot be canceled.
//!
//! Inferences, and what a wrong one costs:
//!
//! * A replica elsewhere keeps running. It does not count if its agent is disconnected, draining,
//!   or was just deactivated by somebody else. If at most three agents remain, the command asks
//!   them directly. If it cannot reach agents, a frozen or partitioned agent counts until it has
//!   missed a ping, or until Apache's leader marks it unreachable.
//! * One remaining replica keeps a service up. A service that needs a majority can pause.
//! * The scheduler replaces a task. Nothing is stopped while the scheduler is away. If it launches
//!   nothing, the command stops after one group of agents.
//! * The leader shows all tasks. The command waits while agents reregister, or while the metrics
//!   show that tasks are hidden.

use std::collections::{BTreeSet, HashSet};

use super::groups::{Group, GroupKey, is_ignored};
use super::losses::RESTORE;
use super::mobility::{Key, key_of_observed};
use super::{AgentIds, DrainObstacle, Guard, IndexedReading, TaskKey, task_key};
use crate::{Condition, Task, WINDOW_SECONDS};

/// A possible job may run for twice as long as the longest before it, and at least for this long.
const SHORT_JOB_SECONDS: f64 = 120.0;

pub(super) const NOT_SUBSCRIBED: &str =
    "its scheduler is not subscribed, and could not replace its tasks";

const MOVE_BY_KILL: &str = "To keep a service up, move one replica that has no volume with \
    'mesos task kill TASK --wait', or give its tasks the label mesos.service.replicas, so that \
    the drain moves them";
const MOVE_BY_SCHEDULER: &str = "To keep a service up, have its scheduler restart or add one \
    replica, which then runs on another agent";

/// The group's undeclared tasks that may be jobs, and are young enough to finish by themselves.
fn possible_jobs<'a>(
    indexed: &IndexedReading<'a>,
    key: &GroupKey,
    group: &Group<'a>,
) -> Vec<&'a Task<'a>> {
    let mut tasks: Vec<_> = group.live().filter(|task| task.may_be_job()).collect();
    if !group.is_listed || group.wanted.is_some() || tasks.is_empty() {
        return Vec::new();
    }

    // A scheduler that runs once for each job leaves its history in other frameworks.
    let now = indexed.reading.now.time;
    let longest = indexed.groups[&key.in_all_frameworks()].longest_job_seconds(now);
    let allowed = SHORT_JOB_SECONDS.max(2.0 * longest.unwrap_or(0.0));
    tasks.retain(|task| task.age(now) < allowed);
    tasks
}

pub(super) fn unfinished_jobs(
    indexed: &IndexedReading<'_>,
    agents: &AgentIds,
) -> Vec<DrainObstacle> {
    let now = indexed.reading.now.time;
    let mut obstacles = Vec::new();
    for (key, group) in &indexed.groups {
        let youngest = possible_jobs(indexed, key, group)
            .into_iter()
            .filter(|task| agents.contains(&*task.agent_id))
            .min_by(|a, b| a.age(now).total_cmp(&b.age(now)));
        if let Some(task) = youngest {
            let place = indexed.index.locate(task);
            let cause = format!("{place} may be a job, and gets time to finish");
            obstacles.push(DrainObstacle::new(&indexed.index, key, cause));
        }
    }
    obstacles
}

impl Guard {
    /// The tasks whose room is worth waiting for. A guess must not use up the time limit, because a
    /// stream of short tasks would then fail every drain.
    pub(super) fn ending_tasks<'a>(&self, indexed: &IndexedReading<'a>) -> HashSet<Key<'a>> {
        let mut tasks = Vec::from_iter(&indexed.reading.now.tasks);
        tasks.retain(|task| {
            task.declared_job && !is_ignored(&indexed.index, task, &self.settings.ignored)
        });

        if indexed.reading.elapsed < self.settings.job_seconds / 2.0 {
            for (key, group) in &indexed.groups {
                tasks.extend(possible_jobs(indexed, key, group));
            }
        }
        tasks.into_iter().map(key_of_observed).collect()
    }

    pub(super) fn declared_jobs(
        &self,
        indexed: &IndexedReading<'_>,
        agents: &AgentIds,
    ) -> Vec<DrainObstacle> {
        let index = &indexed.index;
        let mut obstacles = Vec::new();
        for ((framework_id, name), tasks) in &index.services {
            let running = tasks
                .iter()
                .filter(|task| task.declared_job && task.is_live())
                .filter(|task| agents.contains(&*task.agent_id))
                .filter(|task| !is_ignored(index, task, &self.settings.ignored))
                .min_by_key(|task| &task.id);
            if let Some(task) = running {
                let key = GroupKey {
                    name: name.clone(),
                    framework_id: Some(framework_id.to_string()),
                };
                obstacles.push(DrainObstacle {
                    text: format!("job {name}: {} has not finished", index.locate(task)),
                    ignore: Some(key.id()),
                    remedy: None,
                });
            }
        }
        obstacles
    }

    /// The tasks in `movable` leave one at a time, under the rule for declared services.
    pub(super) fn dangers(
        &self,
        indexed: &IndexedReading<'_>,
        agents: &AgentIds,
        movable: &BTreeSet<TaskKey>,
    ) -> Vec<DrainObstacle> {
        let mut obstacles = self.declared_jobs(indexed, agents);
        for (key, group) in &indexed.groups {
            if (group.is_replicated || self.protects(key, group))
                && !key.has_ended(&indexed.index)
                && let Some(danger) = self.danger(indexed, key, group, agents, movable)
            {
                obstacles.push(danger);
            }
        }
        obstacles
    }

    fn danger(
        &self,
        indexed: &IndexedReading<'_>,
        key: &GroupKey,
        group: &Group<'_>,
        agents: &AgentIds,
        movable: &BTreeSet<TaskKey>,
    ) -> Option<DrainObstacle> {
        let index = &indexed.index;
        let now = index.now.time;
        let is_affected = |task: &Task<'_>| agents.contains(&*task.agent_id);
        let (affected, others): (Vec<_>, Vec<_>) = group.live().partition(|task| is_affected(task));
        let first = affected.first()?;
        if group.is_listed && !index.is_subscribed(&first.framework_id) {
            return Some(DrainObstacle::new(index, key, NOT_SUBSCRIBED));
        }
        // It would be mistaken for a replacement. One that has been stuck for long is unlikely to become healthy.
        let starting = group.live().find(|task| {
            task.has_health_check
                && task.condition() == Condition::Starting
                && task.age(now) < WINDOW_SECONDS
        });
        if let Some(task) = starting {
            let cause = format!("{} is not healthy yet", index.locate(task));
            return Some(DrainObstacle::new(index, key, cause));
        }
        let is_job = first.may_be_job() && group.longest_job_seconds(now).is_some();
        // No order of drains can keep a single replica running.
        if !is_job && !group.is_replicated && !self.replicated.contains(key) {
            return None;
        }
        // A replica that fails its check now may still be the one that recovers.
        if !affected.iter().any(|task| task.ran()) && !others.is_empty() {
            return None;
        }
        let mut survivors = self.stable(indexed, group);

        // A replica that moves becomes the survivor, provided that another serves meanwhile.
        let unclaimed = survivors
            .iter()
            .filter(|task| !indexed.reading.claimed.contains(&*task.agent_id));
        if affected
            .iter()
            .any(|task| movable.contains(&task_key(task)))
            && (group.wanted.is_some() || unclaimed.count() > 1)
        {
            return None;
        }

        survivors.retain(|task| !is_affected(task));
        if survivors
            .iter()
            .any(|task| !indexed.reading.claimed.contains(&*task.agent_id))
        {
            return None;
        }
        let unproven = others
            .iter()
            .find(|task| index.is_healthy(task) && !indexed.is_leaving(task));
        let last = format!("its last {} replica", group.good_state());
        let cause = if let Some(task) = survivors.first() {
            format!(
                "it would depend on {}, whose agent somebody else has just deactivated",
                index.locate(task)
            )
        } else if is_job {
            format!(
                "{} has not finished. If it is not a job, the next drain would stop {last}",
                index.locate(first)
            )
        } else if let Some(task) = unproven {
            self.describe_probation(indexed, group, task)
        } else if let Some(task) = others.iter().find(|task| index.is_cut_off(task)) {
            format!(
                "{} is out of contact, so the next drain may stop {last}",
                index.locate(task)
            )
        } else {
            let obstacle =
                DrainObstacle::new(index, key, format!("the next drain would stop {last}"));
            return Some(obstacle.with_remedy(self.way_to_keep_a_replica(indexed, &affected)));
        };
        Some(DrainObstacle::new(index, key, cause))
    }

    /// For a service whose only healthy replicas are among `affected`.
    fn way_to_keep_a_replica(
        &self,
        indexed: &IndexedReading<'_>,
        affected: &[&Task<'_>],
    ) -> &'static str {
        let healthy = affected
            .iter()
            .filter(|task| indexed.index.is_healthy(task));
        let is_denied = |task: &&Task<'_>| self.settings.denied.contains(&*task.framework_id);
        if healthy.count() <= 1 {
            RESTORE
        } else if self.settings.can_kill && !affected.iter().any(is_denied) {
            MOVE_BY_KILL
        } else {
            MOVE_BY_SCHEDULER
        }
    }
}

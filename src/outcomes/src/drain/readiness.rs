//! What must hold before agents are drained. A drain cannot be canceled.
//!
//! Inferences, and what a wrong one costs:
//!
//! * A replica elsewhere keeps running. It does not count if its agent is disconnected, draining,
//!   or was just deactivated by somebody else. If at most three agents remain, the command asks
//!   them directly. If it cannot reach agents, a frozen or partitioned agent counts until the
//!   leader notices.
//! * One remaining replica keeps a service up. A service that needs a majority can pause.
//! * The scheduler replaces a task. Nothing is stopped while the scheduler is away. If it launches
//!   nothing, the command stops after one group of agents.
//! * The leader shows all tasks. The command waits while agents reregister, or while the metrics
//!   show that tasks are hidden.

use std::collections::BTreeSet;

use super::groups::{Group, GroupKey, is_ignored};
use super::{AgentIds, Guard, Obstacle, Scene, TaskKey, task_key};
use crate::{Condition, Task, WINDOW_SECONDS};

/// A possible job may run for twice as long as the longest before it, and at least for this long.
const SHORT_JOB_SECONDS: f64 = 120.0;

pub(super) const NOT_SUBSCRIBED: &str =
    "its scheduler is not subscribed, and could not replace its tasks";

pub(super) fn unfinished_jobs(scene: &Scene<'_>, agents: &AgentIds) -> Vec<Obstacle> {
    let now = scene.reading.now.time;
    let mut obstacles = Vec::new();
    for (key, group) in scene.groups.iter().filter(|(_, group)| group.is_listed) {
        // A scheduler that runs once for each job leaves its history in other frameworks.
        let everywhere = key.in_all_frameworks();
        let youngest = group
            .live()
            .filter(|task| agents.contains(&*task.agent_id) && task.may_be_job())
            .min_by(|a, b| a.age(now).total_cmp(&b.age(now)));
        let Some(task) = youngest.filter(|_| group.wanted.is_none()) else {
            continue;
        };
        let longest = scene.groups[&everywhere].longest_job_seconds(now);
        let allowed = SHORT_JOB_SECONDS.max(2.0 * longest.unwrap_or(0.0));
        if task.age(now) < allowed {
            let place = scene.index.locate(task);
            let cause = format!("{place} may be a job, and gets time to finish");
            obstacles.push(Obstacle::new(&scene.index, key, cause));
        }
    }
    obstacles
}

impl Guard {
    pub(super) fn declared_jobs(&self, scene: &Scene<'_>, agents: &AgentIds) -> Vec<Obstacle> {
        let index = &scene.index;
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
                obstacles.push(Obstacle {
                    text: format!("job {name}: {} has not finished", index.locate(task)),
                    ignore: Some(key.id()),
                });
            }
        }
        obstacles
    }

    /// The replicas in `movable` will have moved to other agents before the drain.
    pub(super) fn dangers(
        &self,
        scene: &Scene<'_>,
        agents: &AgentIds,
        movable: &BTreeSet<TaskKey>,
    ) -> Vec<Obstacle> {
        let mut obstacles = self.declared_jobs(scene, agents);
        for (key, group) in &scene.groups {
            if (group.is_replicated || self.protects(key, group))
                && !key.has_ended(&scene.index)
                && let Some(danger) = self.danger(scene, key, group, agents, movable)
            {
                obstacles.push(Obstacle::new(&scene.index, key, danger));
            }
        }
        obstacles
    }

    fn danger(
        &self,
        scene: &Scene<'_>,
        key: &GroupKey,
        group: &Group<'_>,
        agents: &AgentIds,
        movable: &BTreeSet<TaskKey>,
    ) -> Option<String> {
        let index = &scene.index;
        let now = index.now.time;
        let is_affected = |task: &Task<'_>| agents.contains(&*task.agent_id);
        let (affected, others): (Vec<_>, Vec<_>) = group.live().partition(|task| is_affected(task));
        let first = affected.first()?;
        if group.is_listed && !index.is_subscribed(&first.framework_id) {
            return Some(NOT_SUBSCRIBED.to_owned());
        }
        // It would be mistaken for a replacement. One that has been stuck for long is unlikely to become healthy.
        let starting = group.live().find(|task| {
            task.has_health_check
                && task.condition() == Condition::Starting
                && task.age(now) < WINDOW_SECONDS
        });
        if let Some(task) = starting {
            return Some(format!("{} is not healthy yet", index.locate(task)));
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
        let mut survivors = self.stable(scene, group);

        // A replica that moves becomes the survivor, provided that another serves meanwhile.
        let unclaimed = survivors
            .iter()
            .filter(|task| !scene.reading.claimed.contains(&*task.agent_id));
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
            .any(|task| !scene.reading.claimed.contains(&*task.agent_id))
        {
            return None;
        }
        let unproven = others
            .iter()
            .find(|task| index.is_healthy(task) && !scene.is_leaving(task));
        let last = format!("its last {} replica", group.good_state());
        Some(if let Some(task) = survivors.first() {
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
            self.describe_probation(scene, group, task)
        } else if let Some(task) = others.iter().find(|task| index.is_cut_off(task)) {
            format!(
                "{} is out of contact, so the next drain may stop {last}",
                index.locate(task)
            )
        } else {
            format!(
                "the next drain would stop {last}. \
                 Move one to another agent, or accept the outage with --ignore"
            )
        })
    }
}

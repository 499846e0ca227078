//! What must hold before agents are drained. A drain cannot be canceled.

use super::groups::{Group, GroupKey};
use super::{AgentIds, Guard, Scene};
use crate::{Condition, Task, WINDOW_SECONDS};

/// A possible job may run for twice as long as the longest before it, and at least for this long.
const SHORT_JOB_SECONDS: f64 = 120.0;

pub(super) fn unfinished_jobs(scene: &Scene<'_>, agents: &AgentIds) -> Vec<String> {
    let now = scene.reading.now.time;
    let mut obstacles = Vec::new();
    for (key, group) in scene.groups.iter().filter(|(_, group)| group.is_listed) {
        // A scheduler that runs once for each job leaves its history in other frameworks.
        let everywhere = key.in_all_frameworks();
        let youngest = group
            .live()
            .filter(|task| agents.contains(&*task.agent_id) && task.may_be_job())
            .min_by(|a, b| a.age(now).total_cmp(&b.age(now)));
        let Some(task) = youngest else {
            continue;
        };
        let longest = scene.groups[&everywhere].longest_job_seconds(now);
        let allowed = SHORT_JOB_SECONDS.max(2.0 * longest.unwrap_or(0.0));
        if task.age(now) < allowed {
            obstacles.push(format!(
                "{}: {} may be a job, and gets time to finish",
                key.describe(&scene.index),
                scene.index.locate(task)
            ));
        }
    }
    obstacles
}

impl Guard {
    pub(super) fn dangers(&self, scene: &Scene<'_>, agents: &AgentIds) -> Vec<String> {
        let mut obstacles = Vec::new();
        for (key, group) in &scene.groups {
            if (group.is_replicated || self.protects(key, group))
                && !key.has_ended(&scene.index)
                && let Some(danger) = self.danger(scene, key, group, agents)
            {
                obstacles.push(format!("{}: {danger}", key.describe(&scene.index)));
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
    ) -> Option<String> {
        let index = &scene.index;
        let now = index.now.time;
        let is_affected = |task: &Task<'_>| agents.contains(&*task.agent_id);
        let (affected, others): (Vec<_>, Vec<_>) = group.live().partition(|task| is_affected(task));
        let first = affected.first()?;
        if group.is_listed && !index.is_subscribed(&first.framework_id) {
            return Some(
                "its scheduler is not subscribed, and could not replace its tasks".to_owned(),
            );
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
        Some(if let Some(task) = survivors.first() {
            format!(
                "it would depend on {}, whose agent somebody else has just deactivated",
                index.locate(task)
            )
        } else if is_job {
            format!(
                "{} has not finished. If it is not a job, the next drain would stop its last healthy replica",
                index.locate(first)
            )
        } else if let Some(task) = unproven {
            self.describe_probation(scene, group, task)
        } else if let Some(task) = others.iter().find(|task| index.is_cut_off(task)) {
            format!(
                "{} is out of contact, so the next drain may stop its last healthy replica",
                index.locate(task)
            )
        } else {
            "the next drain would stop its last healthy replica. Move one to another agent, or accept the outage with --ignore".to_owned()
        })
    }
}

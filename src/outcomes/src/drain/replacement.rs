//! Whether the services that this run has displaced have as many stable replicas as before.

use std::collections::{BTreeSet, HashSet};

use super::groups::{Group, GroupKey};
use super::{AgentIds, Guard, Scene, TaskKey, task_key};
use crate::{Condition, Task, WINDOW_SECONDS};

#[derive(Default)]
pub(super) struct Expectation {
    /// The number of replicas on the drained agents. Each needs a replacement, however it ends.
    displaced: usize,
    /// The replicas on other agents, which their scheduler may give up.
    others: BTreeSet<TaskKey>,
    /// Decided before the drain, so that a replacement that exits with 0 does not turn a service into a job.
    is_job: bool,
    time: f64,
}

impl Guard {
    pub(super) fn expect_replacements(&mut self, scene: &Scene<'_>, agents: &AgentIds) {
        let time = scene.reading.now.time;
        for (key, group) in &scene.groups {
            let mut expectation = Expectation {
                is_job: group.longest_job_seconds(time).is_some(),
                time,
                ..Expectation::default()
            };
            for task in group.live() {
                let counts = match task.condition() {
                    Condition::Starting => task.age(time) < WINDOW_SECONDS,
                    condition => condition == Condition::Healthy,
                };
                if counts && agents.contains(&*task.agent_id) {
                    expectation.displaced += 1;
                } else if counts {
                    expectation.others.insert(task_key(task));
                }
            }
            if expectation.displaced > 0 && self.protects(key, group) {
                self.expectations.insert(key.clone(), expectation);
            }
        }
        self.drained.extend(agents.iter().cloned());
    }

    pub(super) fn unmet_expectations(&mut self, scene: &Scene<'_>) -> Vec<String> {
        let forgotten = Group::default();
        let mut obstacles = Vec::new();
        let mut expectations = std::mem::take(&mut self.expectations);
        expectations.retain(|key, expectation| {
            if key.has_ended(&scene.index) {
                if !self.replicated.contains(&key.in_all_frameworks()) {
                    let service = key.describe(&scene.index);
                    self.notes.push(format!(
                        "Not waiting for {service}: its framework has ended"
                    ));
                }
                return false;
            }
            let group = scene.groups.get(key).unwrap_or(&forgotten);
            let stable = self.stable(scene, group);
            let expected = self.expected_count(group, expectation);
            if stable.len() < expected {
                obstacles.push(self.describe_shortage(scene, key, group, expected));
                return true;
            }
            // From now on the scheduler may also scale the replacements away.
            expectation.displaced = 0;
            expectation.others = stable.into_iter().map(task_key).collect();
            // A job may be replaced by a run that fails. It is expected again if another of its tasks is drained.
            !expectation.is_job
        });
        self.expectations = expectations;
        obstacles
    }

    fn expected_count(&self, group: &Group<'_>, expectation: &Expectation) -> usize {
        let live: HashSet<_> = group.live().map(task_key).collect();
        let mut released = HashSet::new();
        for task in group
            .tasks
            .iter()
            .filter(|task| task.updated >= expectation.time)
        {
            let key = task_key(task);
            let was_counted = expectation.others.contains(&key);
            let is_released = match task.condition() {
                Condition::Stopped => was_counted,
                Condition::Finished if was_counted => task.may_be_job(),
                Condition::Finished => {
                    expectation.is_job
                        && task.started > expectation.time
                        && task.duration() >= self.settings.min_healthy_seconds
                }
                _ => false,
            };
            // A scheduler may reuse an ID.
            if is_released && !live.contains(&key) {
                released.insert(key);
            }
        }
        let before = expectation.displaced + expectation.others.len();
        let remaining = before.saturating_sub(released.len());
        if expectation.is_job {
            return remaining;
        }
        // Replicas that the scheduler has replaced, rather than given up, are still expected.
        remaining.max(live.len().min(before))
    }

    pub(super) fn describe_probation(
        &self,
        scene: &Scene<'_>,
        group: &Group<'_>,
        task: &Task<'_>,
    ) -> String {
        let seconds = self.probation_seconds(scene, group);
        format!(
            "{} must stay healthy for {seconds:.0} s",
            scene.index.locate(task)
        )
    }

    pub(super) fn describe_shortage(
        &self,
        scene: &Scene<'_>,
        key: &GroupKey,
        group: &Group<'_>,
        expected: usize,
    ) -> String {
        let index = &scene.index;
        let staying = || {
            group
                .tasks
                .iter()
                .copied()
                .filter(|task| !scene.is_leaving(task))
        };
        let latest = |condition| {
            staying()
                .filter(|task| task.condition() == condition && index.is_recent(task))
                .max_by(|a, b| a.updated.total_cmp(&b.updated))
        };
        let healthy = staying().filter(|task| index.is_healthy(task)).count();
        let cause = if let Some(task) = latest(Condition::Healthy).filter(|_| healthy >= expected) {
            self.describe_probation(scene, group, task)
        } else if let Some(task) = latest(Condition::Unhealthy) {
            format!("{} fails its health check", index.locate(task))
        } else if let Some(task) = latest(Condition::Starting) {
            format!("{} is not healthy yet", index.locate(task))
        } else if let Some(task) = staying().find(|task| index.is_cut_off(task)) {
            format!("{} is out of contact", index.locate(task))
        } else if key
            .framework_id
            .as_ref()
            .is_some_and(|id| !index.is_subscribed(id))
        {
            "its scheduler is not subscribed".to_owned()
        } else if let Some(task) = latest(Condition::Crashed) {
            format!("{} ended with {}", index.locate(task), task.ending())
        } else {
            "no replacement is under way (its scheduler has found no room yet, or does not relaunch it)".to_owned()
        };
        format!(
            "{}: {healthy} of {expected} replicas are healthy; {cause}",
            key.describe(index)
        )
    }
}

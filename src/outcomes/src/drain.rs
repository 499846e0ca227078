//! What a drain of some agents must wait for.

use std::collections::{BTreeSet, HashMap};

use proto::mesos::TaskState;
use proto::mesos::task_status::Reason;

use crate::index::Index;
use crate::{Baseline, Change, Condition, Observation, Subject, Task, WINDOW_SECONDS};

/// A replica that a drain stopped longer ago than this is no longer missed.
const MEMORY_SECONDS: f64 = 86_400.0;

/// How long a replacement without a health check must run.
const PROBATION_SECONDS: f64 = 10.0;

/// By agent ID. What stopped before that time was not stopped by the agent's present drain.
fn latest_launches(now: &Observation<'_>) -> HashMap<String, f64> {
    let mut since = HashMap::new();
    for task in now.tasks.iter().filter(|task| task.ran()) {
        let time = since
            .entry(task.agent_id.to_string())
            .or_insert(now.time - MEMORY_SECONDS);
        *time = task.started.max(*time);
    }
    since
}

/// A drain does not wait for jobs, so it needs better evidence of one than any finished task.
///
/// A task counts as stopped instead if it finished long ago, if a drain may have ended it, or if it is Marathon's, which runs no jobs.
pub fn discount_finishes(now: &mut Observation<'_>, is_drained: impl Fn(&str) -> bool) {
    let since = latest_launches(now);
    for task in now
        .tasks
        .iter_mut()
        .filter(|task| task.state == TaskState::TaskFinished)
    {
        if now.time - task.updated > MEMORY_SECONDS
            || is_drained(&task.agent_id) && task.updated >= since[&*task.agent_id]
            || task.id.contains("._app.")
        {
            (task.state, task.has_run) = (TaskState::TaskKilled, true);
        }
    }
}

/// Counts new tasks without a health check as starting, so that one that exits at once replaces nothing.
pub fn discount_new_tasks(now: &mut Observation<'_>) {
    for task in now
        .tasks
        .iter_mut()
        .filter(|task| task.state == TaskState::TaskRunning)
    {
        if !task.has_health_check && now.time - task.started < PROBATION_SECONDS {
            task.state = TaskState::TaskStarting;
        }
    }
}

/// The baseline of the services that have a healthy replica on these agents.
pub fn before(now: &Observation<'_>, change: &Change) -> Baseline {
    only_on(Baseline::of(now), change)
}

/// Reconstructs the baseline when the agents are already drained, so that a rolling drain can be resumed from any machine.
///
/// Each replica that the drain stopped is expected, unless a later launch has replaced it.
pub fn resumed(now: &Observation<'_>, change: &Change) -> Baseline {
    let since = latest_launches(now);
    let is_displaced = |task: &Task<'_>| {
        task.reason == Some(Reason::SlaveDraining)
            && change.drained.contains(&*task.agent_id)
            && task.ran()
            && task.updated >= since[&*task.agent_id]
    };
    let mut baseline = Baseline::of(now);
    for ((framework, name), tasks) in &Index::new(now).services {
        let services = baseline.services.entry(framework.to_string()).or_default();
        let missing = unreplaced(tasks, is_displaced).into_iter();
        let expected = &mut services.entry(name.clone()).or_default().healthy;
        expected.extend(missing.map(|task| (task.id.to_string(), task.agent_id.to_string())));
    }
    only_on(baseline, change)
}

fn unreplaced<'a>(
    tasks: &[&'a Task<'a>],
    is_displaced: impl Fn(&Task<'_>) -> bool,
) -> Vec<&'a Task<'a>> {
    let is_retried = |stopped: &Task<'_>| {
        tasks.iter().any(|task| match task.condition() {
            Condition::Starting | Condition::Unhealthy => true,
            Condition::Crashed => task.updated > stopped.updated,
            _ => false,
        })
    };
    let replacements = tasks.iter().filter(|task| match task.condition() {
        Condition::Healthy => true,
        // The service was scaled down, unless the scheduler is trying again.
        Condition::Stopped => task.ran() && !is_retried(task),
        _ => is_displaced(task),
    });
    let mut launches: Vec<_> = replacements.map(|task| task.started).collect();
    let mut displaced: Vec<_> = tasks
        .iter()
        .copied()
        .filter(|task| is_displaced(task))
        .collect();
    launches.sort_by(f64::total_cmp);
    displaced.sort_by(|a, b| a.updated.total_cmp(&b.updated));
    let mut launches = launches.into_iter();
    displaced.retain(|task| !launches.any(|time| time > task.updated));
    displaced
}

/// Keeps the services that have a replica on these agents, or miss one from there.
pub fn only_on(mut baseline: Baseline, change: &Change) -> Baseline {
    for services in baseline.services.values_mut() {
        services.retain(|_, one| {
            one.healthy
                .values()
                .any(|agent| change.drained.contains(agent))
        });
    }
    baseline
}

/// The IDs of replicas that await their first health check, in services that run on these agents.
///
/// A drain that began now would mistake them for replacements. Those that have been stuck for long are left out.
pub fn starting(now: &Observation<'_>, change: &Change) -> BTreeSet<(Subject, String)> {
    let index = Index::new(now);
    let is_affected = |task: &&Task<'_>| task.is_live() && change.drained.contains(&*task.agent_id);
    let is_starting = |task: &&&Task<'_>| {
        task.has_health_check
            && task.condition() == Condition::Starting
            && (task.started == 0.0 || now.time - task.started < WINDOW_SECONDS)
    };
    let mut found = BTreeSet::new();
    for ((framework, name), tasks) in &index.services {
        if tasks.iter().any(is_affected) {
            let ids = tasks
                .iter()
                .filter(is_starting)
                .map(|task| task.id.to_string());
            found.extend(ids.map(|id| (index.subject(framework, name), id)));
        }
    }
    found
}

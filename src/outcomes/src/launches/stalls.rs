//! Work that neither fails nor gets done.
//!
//! A job hangs after 10 minutes at the earliest, or 60 s if two hang. A task with a health check
//! counts as a job only if it is declared as one.

use super::FEWEST;
use crate::index::Index;
use crate::replicas::Replicas;
use crate::{Cause, Check, Condition, Task, recovery};

/// The finished jobs that show how long one takes.
const SAMPLE: usize = 5;
/// A job hangs after this many times the longest of them, and at least [`SHORTEST_HANG_SECONDS`].
const SLOWDOWN: f64 = 10.0;
const SHORTEST_HANG_SECONDS: f64 = 60.0;
/// Launches that fail this far apart take too long to add up to a crash loop.
const SLOW_FAILURE_SECONDS: f64 = 45.0;

pub(super) fn assess(index: &Index<'_>) -> Vec<Check> {
    let current = index
        .services
        .iter()
        .filter(|((framework, _), _)| !index.is_completed(framework));
    let stalled = current.filter_map(|((framework, name), tasks)| {
        let wanted = index.wanted(framework, name, tasks);
        if wanted == Some(0) {
            return None;
        }

        let hanging = wanted.is_none().then(|| hanging_job(index, tasks));
        let (task, detail) = hanging.flatten().or_else(|| {
            abandoned_launches(index, tasks)
                .or_else(|| slow_failures(index, tasks))
                .filter(|_| !has_recovered(index, &Replicas::new(index, framework, name, tasks)))
        })?;
        Some(
            Check::failed(index.subject(framework, name), Cause::Stalled, detail)
                .shown_by(task, task.started),
        )
    });
    stalled.collect()
}

fn has_recovered(index: &Index<'_>, service: &Replicas<'_>) -> bool {
    let mut failures = service.tasks.clone();
    failures.retain(|task| !task.is_live() && !task.ran());
    !service.is_job() && recovery::is_over(&service.tasks, &failures, index.now.time)
}

/// A job that takes far longer than any before it, on an agent where no later one has finished.
fn hanging_job<'a>(index: &Index<'a>, tasks: &[&'a Task<'a>]) -> Option<(&'a Task<'a>, String)> {
    let finished: Vec<_> = tasks
        .iter()
        .filter(|task| task.condition() == Condition::Finished)
        .collect();
    if finished.len() < SAMPLE {
        return None;
    }
    let longest = finished
        .iter()
        .map(|task| task.updated - task.started)
        .fold(1.0, f64::max);
    let first_end = finished
        .iter()
        .map(|task| task.updated)
        .fold(f64::INFINITY, f64::min);
    let due = index.now.time - SHORTEST_HANG_SECONDS.max(SLOWDOWN * longest);
    let overdue = tasks.iter().filter(|task| {
        task.is_live()
            && (task.declared_job || !task.has_health_check)
            && (first_end..due).contains(&task.started)
    });
    let mut hanging = overdue.filter(|task| {
        !index.is_cut_off(task)
            && !finished.iter().any(|other| {
                other.agent_id == task.agent_id && other.started > task.started + longest
            })
    });
    let task = hanging.next()?;
    // One job may simply be larger than the others.
    if hanging.next().is_none() && index.now.time - task.started < crate::WINDOW_SECONDS {
        return None;
    }
    let detail = format!(
        "task {} on {} is still {} after {:.0} s; the last {} that finished took at most {longest:.0} s",
        task.id,
        index.hostname(task),
        task.state.as_str_name(),
        index.now.time - task.started,
        finished.len()
    );
    Some((task, detail))
}

/// Launches that ended one after another before they ran, as when a scheduler gives up waiting.
fn abandoned_launches<'a>(
    index: &Index<'a>,
    tasks: &[&'a Task<'a>],
) -> Option<(&'a Task<'a>, String)> {
    let last_run = tasks
        .iter()
        .filter(|task| task.ran())
        .map(|task| task.started)
        .fold(0.0, f64::max);
    let is_abandoned = |task: &&Task<'_>| {
        task.started > last_run
            && matches!(task.condition(), Condition::Stopped | Condition::Displaced)
            && index.is_recent(task)
    };
    let mut rounds: Vec<_> = tasks.iter().copied().filter(is_abandoned).collect();
    rounds.sort_by(|a, b| a.updated.total_cmp(&b.updated));
    // A cancelled deployment ends many at once.
    rounds.dedup_by(|later, earlier| later.updated - earlier.updated < 2.0);
    let task = rounds.last().filter(|_| rounds.len() >= FEWEST)?;
    let detail = format!(
        "{} launches in a row ended before they ran, most recently {} on {} with {}",
        rounds.len(),
        task.id,
        index.hostname(task),
        task.ending()
    );
    Some((task, detail))
}

/// The last two launches failed slowly, as when a download times out.
fn slow_failures<'a>(index: &Index<'a>, tasks: &[&'a Task<'a>]) -> Option<(&'a Task<'a>, String)> {
    let mut decided: Vec<_> = tasks
        .iter()
        .copied()
        .filter(|task| index.is_recent(task) && (task.ran() || task.failed_to_launch()))
        .collect();
    decided.sort_by(|a, b| a.started.total_cmp(&b.started));
    let [.., earlier, last] = decided[..] else {
        return None;
    };
    (!earlier.ran() && !last.ran() && last.updated - earlier.updated >= SLOW_FAILURE_SECONDS).then(
        || {
            (
                last,
                format!(
                    "its last launches failed before they ran, most recently {} on {} with {}",
                    last.id,
                    index.hostname(last),
                    last.ending()
                ),
            )
        },
    )
}

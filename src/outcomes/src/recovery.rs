//! The one rule that clears findings about a service's failures: a replica works, and the failures
//! have stopped. Whether enough replicas work is a question for `replicas`.
//!
//! The rule looks for a quiet period after the last failure, not at the present. Only a new failure
//! can therefore bring a finding back, and a later drain or update cannot.
//!
//! The rule clears `crash_loop` and `work_stalled`, and stops `services_unhealthy` from counting
//! failed attempts as missing replicas. The quiet period is the longest of 30 s, twice the lifetime
//! of the task that failed last, and three times the longest pause between the failures since the
//! working replica started. That replica must have started after the first failure, or at least
//! 30 s before the first failed task. Without a declared count, a scheduler that gives up on a
//! scale-up looks like one that has rolled back, so that finding clears too.

use crate::{Condition, Task, WINDOW_SECONDS};

const SHORTEST_QUIET_SECONDS: f64 = 30.0;
/// Schedulers commonly double their delay after each failure.
const QUIET_PER_PAUSE: f64 = 3.0;

/// Whether the service with these `tasks` has recovered from the `failures` among them.
pub(crate) fn is_over(tasks: &[&Task<'_>], failures: &[&Task<'_>], now: f64) -> bool {
    let latest = failures
        .iter()
        .max_by(|a, b| a.updated.total_cmp(&b.updated));
    let Some(last) = latest else { return false };

    // In a slow crash loop, each replica works for a while.
    let trial = SHORTEST_QUIET_SECONDS.max(2.0 * last.duration());
    let mut series = failures.to_vec();
    series.retain(|task| task.updated >= last.updated - WINDOW_SECONDS);
    series.sort_by(|a, b| a.updated.total_cmp(&b.updated));
    let Some(first) = series.first() else {
        return false;
    };
    let ends: Vec<_> = series.iter().map(|task| task.updated).collect();
    let pauses = longest_pauses(&ends);

    // A later replica shows a repair, and an earlier one a rollback. A replica that was launched
    // together with the failed ones has merely survived them.
    let together = first.started - SHORTEST_QUIET_SECONDS..first.updated;
    let mut others = tasks
        .iter()
        .filter(|task| !together.contains(&task.started));

    others.any(|replica| {
        // The replica's launch may have been the repair, so earlier pauses predict nothing.
        let earlier = ends.partition_point(|end| *end < replica.started);
        let quiet = trial.max(QUIET_PER_PAUSE * pauses[earlier]);
        let due = last.updated.max(replica.started) + quiet;
        worked_until(replica, now).is_some_and(|time| time > due)
    })
}

/// For each position in the sorted `times`, and for their end, the longest pause from there on.
fn longest_pauses(times: &[f64]) -> Vec<f64> {
    let mut pauses = vec![0.0_f64; times.len() + 1];
    for (position, pair) in times.windows(2).enumerate().rev() {
        pauses[position] = pauses[position + 1].max(pair[1] - pair[0]);
    }
    pauses
}

fn worked_until(task: &Task<'_>, now: f64) -> Option<f64> {
    match task.condition() {
        Condition::Healthy => Some(now),
        Condition::Stopped | Condition::Displaced if task.has_started_up() => Some(task.updated),
        _ => None,
    }
}

/// [`is_over`] for all crashes among these tasks.
pub(crate) fn crashes_are_over(tasks: &[&Task<'_>], now: f64) -> bool {
    is_over(tasks, &crashes(tasks), now)
}

fn crashes<'a>(tasks: &[&'a Task<'a>]) -> Vec<&'a Task<'a>> {
    let all = tasks.iter().copied();
    all.filter(|task| task.condition() == Condition::Crashed)
        .collect()
}

/// The tasks without the failed attempts of a crash loop that is over. An attempt needs no
/// replacement, and replaces nothing. The replicas that worked before the loop began remain.
pub(crate) fn without_attempts<'a>(tasks: &[&'a Task<'a>], now: f64) -> Vec<&'a Task<'a>> {
    let mut remaining = tasks.to_vec();
    let mut ends: Vec<_> = crashes(tasks).iter().map(|task| task.updated).collect();
    let last = ends.iter().copied().fold(0.0, f64::max);
    ends.retain(|end| *end > last - WINDOW_SECONDS);
    if ends.len() < crate::launches::FEWEST || !crashes_are_over(tasks, now) {
        return remaining;
    }

    let began = ends.into_iter().fold(last, f64::min);
    remaining.retain(|task| {
        task.condition() != Condition::Crashed || task.has_started_up() && task.started < began
    });
    remaining
}

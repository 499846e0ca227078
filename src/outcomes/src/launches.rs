//! Do launches succeed, on each agent and for each service?
//!
//! Some jobs fail in any cluster. Failures count only if similar tasks, elsewhere or earlier, make them too unlikely to be chance.

mod agents;
mod stalls;

use std::collections::BTreeMap;

use crate::index::Index;
use crate::streak::{Streak, Tally};
use crate::{Baseline, Cause, Check, Condition, Task, replicas};

/// Fewer failures than this are never a pattern.
const FEWEST: usize = 3;
/// The accepted probability of a false alarm.
const CHANCE: f64 = 0.001;
/// A crash loop is over when a later task has run for this long, and twice as long as the last one that failed.
const RECOVERED_SECONDS: f64 = 30.0;
/// Jobs fail too often, in whatever order, if this many fail for each one that succeeds.
const HOPELESS: usize = 5;
/// This many failures in a row speak against a framework whose tasks all have different names.
const FRAMEWORK_STREAK: usize = 8;
/// The fewest in a row that speak against a service that used to work.
const SERVICE_STREAK: usize = 5;

pub(crate) fn assess(index: &Index<'_>, before: Option<&Baseline>) -> Vec<Check> {
    let mut checks = agents::assess(index, before);
    let exits = crate::exits::find(index.now).into_iter();
    checks.extend(exits.filter(|check| check.cause == Some(Cause::CrashLoop)));
    // A job that is merely long must not stop a change.
    if before.is_none() {
        checks.extend(stalls::assess(index));
    }
    // By the framework's name, because a scheduler that is run once for each job gets a new ID each time.
    let mut frameworks = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
    for ((framework, name), tasks) in &index.services {
        let services = frameworks
            .entry(index.framework_name(framework))
            .or_default();
        services
            .entry(name)
            .or_default()
            .extend(tasks.iter().copied().filter(|task| index.is_recent(task)));
    }
    for services in frameworks.into_values() {
        let known = checks.len();
        checks.extend(
            services
                .iter()
                .filter_map(|(name, tasks)| crash_loop(index, name, tasks, before)),
        );
        if checks.len() == known && services.len() > 1 {
            checks.extend(all_fail(
                index,
                &services.into_values().flatten().collect::<Vec<_>>(),
            ));
        }
    }
    checks.extend(index.frameworks.values().filter_map(|one| {
        Some(Check::failed(
            one.subject(),
            Cause::Rejected,
            one.launches_rejected.as_ref()?,
        ))
    }));
    checks
}

/// Whether the latest tasks all fail, and the earlier ones make that unlikely.
fn has_turned(tasks: &[&Task<'_>], streak: &Streak<'_>) -> bool {
    let mut earlier = Tally::of(tasks);
    earlier.failed -= streak.failures.len();
    // Unlike a job's exit status, such ends are rare by chance, however few launches there are to compare with.
    let is_new_fault =
        earlier.failed == 0 && streak.failures.iter().all(|task| task.was_ended_by_mesos());
    streak.length() >= SERVICE_STREAK
        && (is_new_fault || earlier.chance_of(streak.length()) < CHANCE)
}

fn crash_loop<'a>(
    index: &Index<'a>,
    name: &str,
    tasks: &[&'a Task<'a>],
    before: Option<&Baseline>,
) -> Option<Check> {
    let (now, tally) = (index.now.time, Tally::of(tasks));
    if tally.failed < FEWEST {
        return None;
    }
    let with = |condition| {
        tasks
            .iter()
            .copied()
            .filter(move |task| task.condition() == condition)
    };
    let last = with(Condition::Crashed).max_by(|a, b| a.updated.total_cmp(&b.updated))?;
    let began = with(Condition::Crashed)
        .map(|task| task.started)
        .fold(now, f64::min);
    let streak = Streak::of(tasks, now);
    let is_looping = has_turned(tasks, &streak)
        || if replicas::is_job(tasks) {
            tally.failed >= HOPELESS * (tally.succeeded + 1) && streak.length() > 0
        } else {
            let enough = RECOVERED_SECONDS.max(2.0 * (last.updated - last.started));
            let recovered = with(Condition::Healthy)
                .any(|task| task.started > last.updated && now - task.started > enough);
            !recovered
                && tally.failed
                    > with(Condition::Healthy)
                        .filter(|task| task.started > began - 1.0)
                        .count()
        };
    is_looping.then(|| {
        let detail = format!(
            "{} similar tasks failed within 10 minutes, most recently {} on {} with {}",
            tally.failed,
            last.id,
            index.hostname(last),
            last.ending()
        );
        let worked = |before: &Baseline| {
            before
                .service(&last.framework_id, name)
                .is_some_and(|one| one.launches.succeeded > 0)
        };
        Check {
            preexisting: before.is_some_and(|before| !worked(before)),
            ..Check::failed(
                index.subject(&last.framework_id, name),
                Cause::CrashLoop,
                detail,
            )
            .shown_by(last, began)
        }
    })
}

fn all_fail<'a>(index: &Index<'a>, tasks: &[&'a Task<'a>]) -> Option<Check> {
    let streak = Streak::of(tasks, index.now.time);
    let (first, last) = (streak.failures.first()?, streak.failures.last()?);
    let framework = index.frameworks.get(&*last.framework_id)?;
    (streak.length() >= FRAMEWORK_STREAK
        && (streak.last_success == 0.0 || has_turned(tasks, &streak)))
    .then(|| {
        let detail = format!(
            "its last {} tasks failed, most recently {} on {} with {}",
            streak.failures.len(),
            last.id,
            index.hostname(last),
            last.ending()
        );
        Check::failed(framework.subject(), Cause::CrashLoop, detail).shown_by(last, first.started)
    })
}

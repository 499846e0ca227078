//! Do launches succeed, on each agent and for each service?
//!
//! Some jobs fail in any cluster. Failures count only if similar tasks, elsewhere or earlier, make them too unlikely to be chance.
//!
//! Tasks without labels, some of which finish, are a crash loop if over 5 in 6 have failed, or at
//! least 5 in a row where failures used to be rare.

mod agents;
mod stalls;

use std::collections::BTreeMap;

use crate::index::Index;
use crate::replicas::{self, Replicas};
use crate::streak::{Streak, Tally};
use crate::{Baseline, Cause, Check, Condition, Task, recovery};

/// Fewer failures than this are never a pattern.
pub(crate) const FEWEST: usize = 3;
/// The accepted probability of a false alarm.
const CHANCE: f64 = 0.001;
/// Jobs fail too often, in whatever order, if this many fail for each one that succeeds.
const HOPELESS: usize = 5;
/// This many failures in a row speak against a framework whose tasks all have different names.
const FRAMEWORK_STREAK: usize = 8;
/// The fewest in a row that speak against a service that used to work.
const SERVICE_STREAK: usize = 5;

/// The recent tasks of a service, in all frameworks with one name.
#[derive(Default)]
struct Recent<'a> {
    tasks: Vec<&'a Task<'a>>,
    /// Also the older tasks, so that a recovery is not undone when failures leave the window.
    history: Vec<&'a Task<'a>>,
    is_declared: bool,
}

impl Recent<'_> {
    fn is_job(&self) -> bool {
        !self.is_declared && replicas::is_job(&self.tasks)
    }

    /// Removes the crashes from which the service has recovered.
    fn forget_old_crashes(&mut self, now: f64, before: Option<&Baseline>) {
        // A job that keeps running proves nothing.
        if self.is_job() || !recovery::crashes_are_over(&self.history, now) {
            return;
        }

        // A replica from before a change does not show that launches still work.
        if let Some(before) = before {
            let mut later = self.tasks.clone();
            later.retain(|task| task.started > before.time);
            if Tally::of(&later).failed > 0 && !recovery::crashes_are_over(&later, now) {
                return;
            }
        }

        self.tasks
            .retain(|task| task.condition() != Condition::Crashed);
    }
}

/// Whether a declared service was scaled to zero or torn down, which ends its failures.
fn is_withdrawn(index: &Index<'_>, service: &Replicas<'_>) -> bool {
    let framework = index.frameworks.get(service.framework);
    let was_declared = framework
        .is_some_and(|one| one.declared_replicas.contains_key(service.name))
        || service
            .tasks
            .iter()
            .any(|task| task.declared_replicas.is_some());
    service.wanted == Some(0) || was_declared && index.is_completed(service.framework)
}

pub(crate) fn assess(index: &Index<'_>, before: Option<&Baseline>) -> Vec<Check> {
    let mut checks = agents::assess(index, before);
    let exits = crate::exits::assess(index).into_iter();
    checks.extend(exits.filter(|check| check.cause == Some(Cause::CrashLoop)));
    checks.extend(failing_jobs(index));
    // A job that is merely long must not stop a change.
    if before.is_none() {
        checks.extend(stalls::assess(index));
    }
    // By the framework's name, because a scheduler that is run once for each job gets a new ID each time.
    let mut frameworks = BTreeMap::<_, BTreeMap<_, Recent<'_>>>::new();
    for service in replicas::all(index).filter(|service| !is_withdrawn(index, service)) {
        let services = frameworks
            .entry(index.framework_name(service.framework))
            .or_default();
        let recent = services.entry(service.name).or_default();
        recent.is_declared |= service.wanted.is_some();
        recent
            .tasks
            .extend(service.tasks.iter().filter(|task| index.is_recent(task)));
        recent.history.extend(service.tasks);
    }
    for mut services in frameworks.into_values() {
        for recent in services.values_mut() {
            recent.forget_old_crashes(index.now.time, before);
        }

        let known = checks.len();
        checks.extend(
            services
                .iter()
                .filter_map(|(name, recent)| crash_loop(index, name, recent, before)),
        );
        if checks.len() == known && services.len() > 1 {
            let tasks: Vec<_> = services.into_values().flat_map(|one| one.tasks).collect();
            checks.extend(all_fail(index, &tasks, Cause::CrashLoop));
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
    recent: &Recent<'a>,
    before: Option<&Baseline>,
) -> Option<Check> {
    let tasks = recent.tasks.as_slice();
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
        || if recent.is_job() {
            tally.failed >= HOPELESS * (tally.succeeded + 1) && streak.length() > 0
        } else {
            tally.failed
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

/// A declared job is no crash loop, but a running framework whose jobs all fail gets nothing done.
fn failing_jobs(index: &Index<'_>) -> Vec<Check> {
    let mut frameworks = BTreeMap::<_, Vec<_>>::new();
    for task in index.services.values().flatten() {
        if task.declared_job && index.is_recent(task) && !index.is_completed(&task.framework_id) {
            frameworks
                .entry(&task.framework_id)
                .or_default()
                .push(*task);
        }
    }

    frameworks
        .values()
        .filter_map(|jobs| all_fail(index, jobs, Cause::Stalled))
        .collect()
}

fn all_fail<'a>(index: &Index<'a>, tasks: &[&'a Task<'a>], cause: Cause) -> Option<Check> {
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
        Check::failed(framework.subject(), cause, detail).shown_by(last, first.started)
    })
}

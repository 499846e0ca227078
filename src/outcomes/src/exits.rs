//! Tasks that keep exiting with status 0. If they have a health check, they are either a broken
//! service or a series of short jobs. A declared count shows that they are a service.

use std::collections::BTreeMap;

use crate::{
    Cause, Check, Condition, Observation, Question, Subject, Task, Verdict, WINDOW_SECONDS,
    declared, recovery,
};

const SHORT_SECONDS: f64 = 30.0;
/// So many tasks must have run one after another.
const FEWEST: usize = 3;

/// A check has failed if a declared count or a long run shows a service. Otherwise its verdict is
/// unknown, and [`crate::assess`] omits it.
pub fn find(observation: &Observation<'_>) -> Vec<Check> {
    let now = observation.time;
    let current = observation.frameworks.iter().filter(|one| !one.completed);
    let frameworks: BTreeMap<_, _> = current.map(|one| (&*one.id, one)).collect();
    let has_counts = frameworks
        .values()
        .any(|one| !one.declared_replicas.is_empty());

    let candidates = observation.tasks.iter().filter(|task| {
        let is_candidate = task.has_health_check
            || task.declared_replicas.is_some()
            || has_counts
                && (frameworks.get(&*task.framework_id))
                    .is_some_and(|one| !one.declared_replicas.is_empty());
        is_candidate && !task.declared_job
    });
    if !candidates.clone().any(|task| is_quick_exit(task, now)) {
        return Vec::new();
    }

    let mut services = BTreeMap::<_, Vec<_>>::new();
    for task in candidates {
        services
            .entry((&*task.framework_id, task.service()))
            .or_default()
            .push(task);
    }

    let checks = services.into_iter().filter_map(|((id, name), mut tasks)| {
        let framework = *frameworks.get(id)?;
        let wanted = declared::wanted(Some(framework), &name, &tasks);
        tasks.retain(|task| wanted.map_or(task.has_health_check, |count| count > 0));
        let subject = Subject::Service {
            framework_id: id.to_owned(),
            framework: framework.name.to_string(),
            name,
        };
        judge(subject, tasks, wanted.is_some(), now)
    });
    checks.collect()
}

fn run_time(task: &Task<'_>, now: f64) -> f64 {
    let end = if task.condition() == Condition::Healthy {
        now
    } else {
        task.updated
    };
    if task.has_run {
        end - task.started
    } else {
        0.0
    }
}

fn is_quick_exit(task: &Task<'_>, now: f64) -> bool {
    task.condition() == Condition::Finished
        && run_time(task, now) < SHORT_SECONDS
        && now - task.updated < WINDOW_SECONDS
}

fn judge(
    subject: Subject,
    mut tasks: Vec<&Task<'_>>,
    is_declared: bool,
    now: f64,
) -> Option<Check> {
    tasks.sort_by(|one, other| one.started.total_cmp(&other.started));
    let mut series: Vec<&Task<'_>> = Vec::new();
    for task in &tasks {
        if run_time(task, now) >= SHORT_SECONDS {
            series.clear();
        } else if is_quick_exit(task, now)
            && series
                .last()
                .is_none_or(|last| last.updated <= task.started)
        {
            series.push(task);
        }
    }
    let last = series.last().filter(|_| series.len() >= FEWEST)?;
    if recovery::is_over(&tasks, &series, now) {
        return None;
    }

    let sign = if is_declared {
        "are replicas"
    } else {
        "have a health check"
    };
    let detail = format!(
        "{} tasks in a row {sign} but exited with status 0 within {SHORT_SECONDS} s, \
         most recently {}",
        series.len(),
        last.id
    );
    let mut check = Check::new(Question::Launches, subject, Verdict::Unknown, detail);
    check.task = Some(last.id.to_string());
    if is_declared
        || tasks
            .iter()
            .any(|task| run_time(task, now) >= WINDOW_SECONDS)
    {
        check.verdict = Verdict::Failed;
        check.cause = Some(Cause::CrashLoop);
    }
    Some(check)
}

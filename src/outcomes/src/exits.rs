//! Tasks with a health check that keep exiting with status 0. They are either a broken service or a series of short jobs.

use std::collections::BTreeMap;

use crate::{
    Cause, Check, Condition, Observation, Question, Subject, Task, Verdict, WINDOW_SECONDS,
};

const SHORT_SECONDS: f64 = 30.0;
/// So many tasks must have run one after another.
const FEWEST: usize = 3;

/// A check has failed if a similar task has run for long, which shows a service. Otherwise its verdict is unknown, and [`crate::assess`] omits it.
pub fn find(observation: &Observation<'_>) -> Vec<Check> {
    let checked = || {
        observation
            .tasks
            .iter()
            .filter(|task| task.has_health_check)
    };
    if !checked().any(|task| is_quick_exit(task, observation.time)) {
        return Vec::new();
    }
    let current = observation
        .frameworks
        .iter()
        .filter(|framework| !framework.completed);
    let names: BTreeMap<_, _> = current
        .map(|framework| (&*framework.id, &*framework.name))
        .collect();
    let mut services = BTreeMap::<_, Vec<_>>::new();
    for task in checked() {
        services
            .entry((&*task.framework_id, task.service()))
            .or_default()
            .push(task);
    }
    let checks = services
        .into_iter()
        .filter_map(|((framework_id, name), tasks)| {
            let subject = Subject::Service {
                framework_id: framework_id.to_owned(),
                framework: (*names.get(framework_id)?).to_owned(),
                name,
            };
            judge(subject, tasks, observation.time)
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

fn judge(subject: Subject, mut tasks: Vec<&Task<'_>>, now: f64) -> Option<Check> {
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
    let detail = format!(
        "{} tasks in a row have a health check but exited with status 0 within {SHORT_SECONDS} s, most recently {}",
        series.len(),
        last.id
    );
    let mut check = Check::new(Question::Launches, subject, Verdict::Unknown, detail);
    check.task = Some(last.id.to_string());
    if tasks
        .iter()
        .any(|task| run_time(task, now) >= WINDOW_SECONDS)
    {
        check.verdict = Verdict::Failed;
        check.cause = Some(Cause::CrashLoop);
    }
    Some(check)
}

//! Tasks that keep exiting with status 0. If they have a health check, they are either a broken
//! service or a series of short jobs. A declared count shows that they are a service.
//!
//! Three in a row count if each exited within 30 s. Without a declared count, one must once have
//! run for 10 minutes.

use crate::index::Index;
use crate::{
    Cause, Check, Condition, Question, Subject, Task, Verdict, WINDOW_SECONDS, declared, recovery,
};

const SHORT_SECONDS: f64 = 30.0;
/// So many tasks must have run one after another.
const FEWEST: usize = 3;

/// A check has failed if a declared count or a long run shows a service. Otherwise its verdict is
/// unknown, and [`crate::assess`] omits it.
pub(crate) fn assess(index: &Index<'_>) -> Vec<Check> {
    let services = index.services.iter();
    services
        .filter_map(|((framework, name), tasks)| assess_service(index, framework, name, tasks))
        .collect()
}

fn assess_service<'a>(
    index: &Index<'a>,
    framework_id: &'a str,
    name: &str,
    tasks: &[&Task<'_>],
) -> Option<Check> {
    let now = index.now.time;
    let framework = *index.frameworks.get(framework_id)?;
    let quick_exits = tasks.iter().filter(|task| is_quick_exit(task, now));
    if framework.completed || quick_exits.count() < FEWEST {
        return None;
    }

    let has_counts = !framework.declared_replicas.is_empty();
    let mut tasks = tasks.to_vec();
    tasks.retain(|task| {
        !task.declared_job
            && (has_counts || task.has_health_check || task.declared_replicas.is_some())
    });

    let wanted = declared::wanted(Some(framework), name, &tasks);
    tasks.retain(|task| wanted.map_or(task.has_health_check, |count| count > 0));
    let subject = index.subject(framework_id, name);
    judge(subject, tasks, wanted.is_some(), now)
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

//! Does each service have as many healthy replicas as before a change?

use std::collections::HashMap;

use super::Replicas;
use crate::baseline::Recorded;
use crate::index::Index;
use crate::{Baseline, Cause, Check, Condition, Question, Subject, Task, Verdict};

pub(crate) fn compare<'a>(index: &Index<'a>, before: &'a Baseline) -> Vec<Check> {
    // Release 0.5.0 recorded labeled tasks under their guessed names.
    let mut relabeled = HashMap::<_, Vec<_>>::new();
    for task in &index.now.tasks {
        if task
            .service_label
            .as_ref()
            .is_some_and(|label| *label != task.guessed_service())
        {
            relabeled
                .entry((&*task.framework_id, task.guessed_service()))
                .or_default()
                .push(task);
        }
    }
    let mut checks = Vec::new();
    for (framework, services) in &before.services {
        for (name, recorded) in services.iter().filter(|(_, one)| !one.healthy.is_empty()) {
            let key = (framework.as_str(), name.clone());
            let mut tasks = index.services.get(&key).cloned().unwrap_or_default();
            if let Some(labeled) = relabeled.get(&key)
                && labeled
                    .iter()
                    .any(|task| recorded.healthy.contains_key(&*task.id))
            {
                tasks.extend(labeled);
            }
            let service = Replicas::new(index, framework, name, &tasks);
            let has_only_jobs = service.tasks.is_empty() && !tasks.is_empty();
            let is_job =
                service.wanted.is_none() && (has_only_jobs || recorded.is_job || service.is_job());

            let subject = index.subject(framework, name);
            checks.push(if index.is_completed(framework) {
                Check::new(
                    Question::Replicas,
                    subject,
                    Verdict::NotTested,
                    "its framework has ended",
                )
            } else if is_job && !is_job_in_doubt(index, recorded, &service.tasks, before.time) {
                Check::new(
                    Question::Replicas,
                    subject,
                    Verdict::NotTested,
                    "its tasks are jobs that finish",
                )
            } else {
                Check {
                    is_declared: service.wanted.is_some(),
                    ..compare_service(index, subject, recorded, &service, before.time)
                }
            });
        }
    }
    checks
}

fn has_reregistered(index: &Index<'_>, task: &Task<'_>, since: f64) -> bool {
    let agent = index.agents.get(&*task.agent_id);
    agent.is_some_and(|agent| agent.registered > since)
}

/// A presumed job may be a service, one of whose replicas once exited with 0. If it has lost a task
/// on a reregistered agent, it is compared as a service until another task finishes.
fn is_job_in_doubt(
    index: &Index<'_>,
    recorded: &Recorded,
    tasks: &[&Task<'_>],
    since: f64,
) -> bool {
    let is_lost = |task: &&Task<'_>| {
        matches!(task.condition(), Condition::Crashed | Condition::Displaced)
            && recorded.healthy.contains_key(&*task.id)
            && has_reregistered(index, task, since)
    };
    let has_finished =
        |task: &&Task<'_>| task.condition() == Condition::Finished && task.updated > since;
    tasks.iter().any(is_lost) && !tasks.iter().any(has_finished)
}

fn compare_service<'a>(
    index: &Index<'a>,
    subject: Subject,
    recorded: &Recorded,
    service: &Replicas<'a>,
    since: f64,
) -> Check {
    let tasks = &service.tasks;
    // A scheduler may reuse an ID. The live task comes last, and so overrides the others.
    let (live, ended): (Vec<&Task<'_>>, Vec<_>) = tasks.iter().partition(|task| task.is_live());
    let by_id: HashMap<_, _> = ended
        .iter()
        .chain(&live)
        .map(|task| (&*task.id, *task))
        .collect();
    let is_released = |task: &Task<'_>| match task.condition() {
        // A restart of its agent can make a replica exit with 0.
        Condition::Finished => task.may_be_job() || !has_reregistered(index, task, since),
        condition => condition == Condition::Stopped,
    };
    let (mut expected, mut unseen) = (recorded.healthy.len(), 0);
    for id in recorded.healthy.keys() {
        match by_id.get(id.as_str()) {
            Some(task) if service.wanted.is_none() && is_released(task) => expected -= 1,
            Some(task) if !index.is_cut_off(task) => {}
            _ => unseen += 1,
        }
    }
    // A shortage from before the change does not count against it.
    expected = expected.min(service.wanted.unwrap_or(usize::MAX));

    let healthy = live.iter().filter(|task| index.is_healthy(task)).count();
    let count = service.count(healthy, expected);
    if healthy >= expected {
        return Check::new(Question::Replicas, subject, Verdict::Passed, count);
    }
    if healthy + unseen >= expected {
        return Check::new(
            Question::Replicas,
            subject,
            Verdict::Unknown,
            format!("{count}; the leader does not know the state of {unseen}"),
        );
    }
    let latest = |condition| {
        let alike = tasks.iter().filter(|task| {
            task.condition() == condition && (task.is_live() || task.updated > since)
        });
        alike.max_by(|a, b| a.updated.total_cmp(&b.updated))
    };
    let (cause, task, fate) = if let Some(task) = latest(Condition::Unhealthy) {
        (Cause::Unhealthy, task, "fails its health check".to_owned())
    } else if let Some(task) = latest(Condition::Starting) {
        let goal = if task.has_health_check {
            "healthy"
        } else {
            "running"
        };
        (Cause::Starting, task, format!("is not {goal} yet"))
    } else if let Some(task) = latest(Condition::Crashed)
        .or(latest(Condition::Displaced))
        .or(latest(Condition::Finished).filter(|task| !task.may_be_job()))
    {
        let cause = if recorded.healthy.contains_key(&*task.id) {
            Cause::NotRelaunched
        } else {
            Cause::Starting
        };
        (cause, task, format!("ended with {}", task.ending()))
    } else {
        return Check::failed(
            subject,
            Cause::NotRelaunched,
            format!("{count}; no replacement is under way"),
        );
    };
    Check::failed(
        subject,
        cause,
        format!(
            "{count}; task {} on {} {fate}",
            task.id,
            index.hostname(task)
        ),
    )
    .shown_by(task, task.updated)
}

//! Does each service have as many healthy replicas as before?
//!
//! Mesos does not know how many replicas a scheduler wants. A replica that finished, or that was killed on request, is therefore not missed.

use std::collections::{BTreeMap, HashMap, HashSet};

use proto::mesos::TaskState;
use serde::Serialize;

use crate::baseline::Recorded;
use crate::index::Index;
use crate::{Baseline, Cause, Check, Condition, Observation, Question, Subject, Task, Verdict};

/// The tasks of one service, counted.
#[derive(Clone, Debug, Serialize)]
pub struct Service {
    pub name: String,
    pub framework_id: String,
    pub framework_name: String,
    /// Otherwise its name is a guess.
    pub labeled: bool,
    /// One of its tasks has finished by itself.
    pub presumed_job: bool,
    /// The tasks that are starting or running.
    pub replicas: usize,
    pub healthy: usize,
    /// The agents that have a replica.
    pub agents: usize,
    /// The tasks that failed within [`crate::WINDOW_SECONDS`].
    pub recent_failures: usize,
    /// What [`crate::assess`] finds wrong with it.
    pub problems: Vec<String>,
}

/// All services, including those whose tasks have ended.
pub fn services(now: &Observation<'_>) -> Vec<Service> {
    let index = Index::new(now);
    let mut problems = BTreeMap::<_, Vec<_>>::new();
    for check in crate::assess_index(&index).blocking() {
        problems
            .entry(check.subject.clone())
            .or_default()
            .push(check.detail.clone());
    }
    let mut services = Vec::new();
    for ((framework, name), tasks) in &index.services {
        let live: Vec<_> = tasks.iter().filter(|task| task.is_live()).collect();
        let agents: HashSet<_> = live.iter().map(|task| &task.agent_id).collect();
        let failures = tasks
            .iter()
            .filter(|task| task.condition() == Condition::Crashed && index.is_recent(task));
        let mut problems = problems
            .remove(&index.subject(framework, name))
            .unwrap_or_default();
        if !live.is_empty() && !index.is_subscribed(framework) {
            problems.push("its scheduler is not subscribed".to_owned());
        }
        services.push(Service {
            name: name.clone(),
            framework_id: framework.to_string(),
            framework_name: index.framework_name(framework).to_owned(),
            labeled: tasks.iter().any(|task| task.service_label.is_some()),
            presumed_job: is_job(tasks),
            replicas: live.len(),
            healthy: live.iter().filter(|task| index.is_healthy(task)).count(),
            agents: agents.len(),
            recent_failures: failures.count(),
            problems,
        });
    }
    services
}

pub(crate) fn is_job(tasks: &[&Task<'_>]) -> bool {
    tasks
        .iter()
        .any(|task| task.condition() == Condition::Finished && task.may_be_job())
}

pub(crate) fn assess(index: &Index<'_>) -> Vec<Check> {
    let current = index
        .services
        .iter()
        .filter(|((framework, _), _)| !index.is_completed(framework));
    current
        .filter_map(|((framework, name), tasks)| {
            judge(index, index.subject(framework, name), tasks)
        })
        .collect()
}

/// The replicas that were lost without a later launch to replace them, oldest first.
fn unreplaced<'a>(index: &Index<'_>, tasks: &[&'a Task<'a>]) -> Vec<&'a Task<'a>> {
    // A crashed task without a health check may have been a job.
    let is_lost = |task: &&Task<'_>| match task.condition() {
        // Most schedulers replace a task only after its grace period.
        Condition::Displaced => task.ran() && task.state != TaskState::TaskKilling,
        Condition::Crashed => task.has_health_check,
        _ => false,
    };
    // An established service stays down until something runs, or its scheduler stops a replica and so shows that it wants fewer.
    const DOWN_SECONDS: f64 = 86_400.0;
    let is_down = !tasks.iter().any(|task| task.is_live());
    let stopped = tasks
        .iter()
        .filter(|task| task.condition() == Condition::Stopped && task.ran());
    let last_stop = stopped.map(|task| task.updated).fold(0.0, f64::max);
    let is_missed = |task: &&Task<'_>| {
        let was_established = task.updated - task.started > crate::WINDOW_SECONDS;
        index.is_recent(task)
            || is_down
                && was_established
                && task.updated > last_stop.max(index.now.time - DOWN_SECONDS)
    };
    let mut lost: Vec<_> = tasks
        .iter()
        .copied()
        .filter(is_lost)
        .filter(is_missed)
        .collect();
    if lost.is_empty() || is_job(tasks) {
        return Vec::new();
    }
    // A scheduler may launch the replacement while the old replica is still stopping.
    let overlap = |task: &Task<'_>| ((task.updated - task.started) / 10.0).min(60.0);
    let launched = |task: &&Task<'_>| {
        if task.started == 0.0 {
            index.now.time
        } else {
            task.started
        }
    };
    let mut launches: Vec<_> = tasks.iter().map(launched).collect();
    launches.sort_by(f64::total_cmp);
    lost.sort_by(|a, b| a.updated.total_cmp(&b.updated));
    let mut launches = launches.into_iter();
    lost.retain(|task| {
        !launches.any(|time| time > task.started && time > task.updated - overlap(task))
    });
    lost
}

fn judge<'a>(index: &Index<'a>, subject: Subject, tasks: &[&'a Task<'a>]) -> Option<Check> {
    let lost = unreplaced(index, tasks);
    let live = || tasks.iter().copied().filter(|task| task.is_live());
    let (healthy, all) = (
        live().filter(|task| index.is_healthy(task)).count(),
        live().count() + lost.len(),
    );
    let count = format!("{healthy} of {all} replicas are healthy");
    let oldest = |condition| {
        live()
            .filter(|task| task.condition() == condition)
            .min_by(|a, b| a.started.total_cmp(&b.started))
    };
    let place =
        |task: &'a Task<'a>| format!("{count}; task {} on {}", task.id, index.hostname(task));
    Some(if let Some(task) = oldest(Condition::Unhealthy) {
        Check::failed(
            subject,
            Cause::Unhealthy,
            format!("{} fails its health check", place(task)),
        )
        .shown_by(task, task.updated)
    } else if let Some(task) = lost.first() {
        let detail = format!("{} was not replaced after {}", place(task), task.ending());
        Check::failed(subject, Cause::NotRelaunched, detail).shown_by(task, task.updated)
    } else if let Some(task) = live().find(|task| index.is_cut_off(task)) {
        Check::new(
            Question::Replicas,
            subject,
            Verdict::Unknown,
            format!("{} is out of contact", place(task)),
        )
    } else if healthy == 0 {
        let task = oldest(Condition::Starting)?;
        Check::new(
            Question::Replicas,
            subject,
            Verdict::NotTested,
            format!("{} is still starting", place(task)),
        )
        .shown_by(task, task.started)
    } else {
        Check::new(Question::Replicas, subject, Verdict::Passed, count)
    })
}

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
            let tasks = tasks.as_slice();
            let subject = index.subject(framework, name);
            checks.push(if index.is_completed(framework) {
                Check::new(
                    Question::Replicas,
                    subject,
                    Verdict::NotTested,
                    "its framework has ended",
                )
            } else if (recorded.is_job || is_job(tasks))
                && !is_job_in_doubt(index, recorded, tasks, before.time)
            {
                Check::new(
                    Question::Replicas,
                    subject,
                    Verdict::NotTested,
                    "its tasks are jobs that finish",
                )
            } else {
                compare_service(index, subject, recorded, tasks, before.time)
            });
        }
    }
    checks
}

fn has_reregistered(index: &Index<'_>, task: &Task<'_>, since: f64) -> bool {
    let agent = index.agents.get(&*task.agent_id);
    agent.is_some_and(|agent| agent.registered > since)
}

/// A presumed job may be a service, one of whose replicas once exited with 0. If it has lost a task on a reregistered agent, it is
/// compared as a service until another task finishes.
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
    tasks: &[&'a Task<'a>],
    since: f64,
) -> Check {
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
            Some(task) if is_released(task) => expected -= 1,
            Some(task) if !index.is_cut_off(task) => {}
            _ => unseen += 1,
        }
    }
    let healthy = live.iter().filter(|task| index.is_healthy(task)).count();
    let count = format!("{healthy} of {expected} replicas are healthy");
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
        (Cause::Starting, task, "is not healthy yet".to_owned())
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

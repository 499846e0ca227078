//! The list of services.

use std::collections::{BTreeMap, HashSet};

use proto::mesos::TaskState;
use proto::mesos::task_status::Reason;
use serde::Serialize;

use crate::index::Index;
use crate::job::{Job, Problem};
use crate::replicas::{self, Replicas};
use crate::runner::Runner;
use crate::{Condition, Observation, Task, UpdateState, update};

/// The tasks of one service, counted.
#[derive(Clone, Debug, Serialize)]
pub struct Service {
    pub name: String,
    pub framework_id: String,
    pub framework_name: String,
    /// Otherwise its name is a guess.
    pub labeled: bool,
    /// It declares no count, and one of its tasks has finished by itself.
    pub presumed_job: bool,
    /// All its tasks are [declared](crate::declared) as jobs.
    pub declared_job: bool,
    /// The number of replicas that it [declares](crate::declared).
    pub wanted: Option<usize>,
    /// It has a replica on each machine, so `wanted` is 0 if no agent matches.
    pub per_host: bool,
    /// The tasks that are starting or running.
    pub replicas: usize,
    /// The running tasks that pass their health check or have none.
    pub healthy: usize,
    /// Whether Mesos checks the health of its replicas.
    pub health_checked: bool,
    /// The agents that have a replica.
    pub agents: usize,
    /// The tasks that failed within [`crate::WINDOW_SECONDS`].
    pub recent_failures: usize,
    /// Present while a service of `mesos run` has a replica of an old version.
    pub update: Option<UpdateState>,
    /// Present for a service of `mesos run`.
    pub runner: Option<Runner>,
    /// Present for a recurring job of `mesos run`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<Job>,
    /// Whether that job has a problem other than a failed run.
    #[serde(skip)]
    pub has_missed_run: bool,
    /// What [`crate::assess`] finds wrong with it, and a stalled or failed update.
    pub problems: Vec<String>,
    /// The latest replica of the current version that has failed, with its message.
    #[serde(skip)]
    pub last_failure: Option<String>,
    /// The tasks that are stopping or unreachable, and so may still run.
    #[serde(skip)]
    pub lingering: usize,
    /// When its latest task started, or 0.
    #[serde(skip)]
    pub last_start: f64,
    /// The state of the task that ended last. One that was killed as unhealthy counts as failed.
    #[serde(skip)]
    pub last_end: Option<TaskState>,
}

/// All services and declared jobs, including those whose tasks have ended or were never launched.
pub fn services(now: &Observation<'_>) -> Vec<Service> {
    let index = Index::new(now);
    let mut problems = BTreeMap::<_, Vec<_>>::new();
    for check in crate::assess_index(&index).blocking() {
        problems
            .entry(check.subject.clone())
            .or_default()
            .push(check.detail.clone());
    }

    let all = replicas::all(&index).chain(declared_jobs(&index));
    let all = all.chain(unlaunched_jobs(&index));
    let summaries = all.map(|service| {
        let own = problems.remove(&index.subject(service.framework, service.name));
        summarize(&index, &service, own.unwrap_or_default())
    });
    summaries.collect()
}

/// The groups that have only declared jobs, and are therefore not among the services.
fn declared_jobs<'a>(index: &'a Index<'a>) -> impl Iterator<Item = Replicas<'a>> {
    let groups = index.services.iter().filter(|((framework, name), tasks)| {
        are_declared_jobs(tasks) && index.wanted(framework, name, tasks).is_none()
    });
    groups.map(|((framework, name), tasks)| Replicas {
        framework,
        name,
        tasks: tasks.clone(),
        wanted: None,
    })
}

/// The recurring jobs of which the master knows no run.
fn unlaunched_jobs<'a>(index: &'a Index<'a>) -> impl Iterator<Item = Replicas<'a>> {
    let jobs = index.now.frameworks.iter().filter(|one| {
        recurring_job(index, &one.id, &one.name).is_some()
            && !(index.services).contains_key(&(&*one.id, one.name.to_string()))
    });
    jobs.map(|one| Replicas {
        framework: &one.id,
        name: &one.name,
        tasks: Vec::new(),
        wanted: None,
    })
}

fn recurring_job<'a>(index: &Index<'a>, framework: &str, name: &str) -> Option<&'a Job> {
    let framework = index.frameworks.get(framework)?;
    let job = framework.runner.as_ref()?.job.as_ref();
    job.filter(|_| framework.name == name && !framework.completed)
}

fn are_declared_jobs(tasks: &[&Task<'_>]) -> bool {
    !tasks.is_empty() && tasks.iter().all(|task| task.declared_job)
}

fn summarize<'a>(index: &Index<'a>, service: &Replicas<'a>, mut problems: Vec<String>) -> Service {
    let tasks = &service.tasks;
    let live: Vec<_> = tasks.iter().filter(|task| task.is_live()).collect();
    let agents: HashSet<_> = live.iter().map(|task| &task.agent_id).collect();
    let failures = tasks
        .iter()
        .filter(|task| task.condition() == Condition::Crashed && index.is_recent(task));

    let job = recurring_job(index, service.framework, service.name);
    let of_job = job.map_or_default(|job| job.problems(index.now.time));
    problems.extend(of_job.iter().map(ToString::to_string));

    let is_scheduled = job.is_some_and(|job| !job.paused);
    let per_host = index.is_per_host(service.framework);
    let is_current = !live.is_empty() || service.wanted > Some(0) || per_host || is_scheduled;
    if is_current && !index.is_subscribed(service.framework) {
        problems.push("its scheduler is not subscribed".to_owned());
    }

    let update = update::of_service(index, service.framework, service.name, tasks);
    let stuck = update.iter().filter(|update| update.is_stuck());
    problems.extend(stuck.map(ToString::to_string));

    let framework = index.frameworks.get(service.framework);
    Service {
        name: service.name.to_owned(),
        framework_id: service.framework.to_owned(),
        framework_name: index.framework_name(service.framework).to_owned(),
        labeled: tasks.is_empty() || tasks.iter().any(|task| task.service_label.is_some()),
        presumed_job: service.is_job(),
        declared_job: are_declared_jobs(tasks) || job.is_some(),
        wanted: service.wanted,
        per_host,
        replicas: live.len(),
        healthy: live.iter().filter(|task| index.is_healthy(task)).count(),
        health_checked: service.is_health_checked(),
        agents: agents.len(),
        recent_failures: failures.count(),
        update: update.map(|update| update.state),
        runner: framework.and_then(|framework| framework.runner.clone()),
        job: job.cloned(),
        has_missed_run: of_job.iter().any(|one| !matches!(one, Problem::Failed(_))),
        problems,
        last_failure: last_failure(index, service),
        lingering: tasks.iter().filter(|task| lingers(task)).count(),
        last_start: tasks.iter().map(|task| task.started).fold(0.0, f64::max),
        last_end: last_end(tasks),
    }
}

fn last_failure<'a>(index: &Index<'a>, service: &Replicas<'a>) -> Option<String> {
    let framework = index.frameworks.get(service.framework);
    let versions = framework.and_then(|framework| framework.versions.as_ref());
    let has_failed_update = versions.is_some_and(|versions| versions.has_failed);

    let failed = service.tasks.iter().filter(|task| {
        let is_failure = matches!(task.condition(), Condition::Crashed | Condition::Unhealthy)
            // A replica is not meant to exit, and the master rejects a launch with TASK_ERROR.
            || service.wanted.is_some()
                && matches!(task.state, TaskState::TaskFinished | TaskState::TaskError)
                && task.reason != Some(Reason::SlaveDraining)
            // Machines that are lost with the new version fail an update too.
            || has_failed_update && task.state == TaskState::TaskUnreachable;
        is_failure
            && (has_failed_update || index.is_recent(task))
            && !versions.is_some_and(|versions| versions.is_old(&task.id))
    });
    let task = failed.max_by(|a, b| a.updated.total_cmp(&b.updated))?;
    Some(match task.condition() {
        Condition::Unhealthy => format!("{} fails its health check", index.locate(task)),
        _ => format!("{} ended with {}", index.locate(task), task.ending()),
    })
}

fn lingers(task: &Task<'_>) -> bool {
    [TaskState::TaskKilling, TaskState::TaskUnreachable].contains(&task.state)
}

fn last_end(tasks: &[&Task<'_>]) -> Option<TaskState> {
    let ended = tasks.iter().filter(|task| !task.is_live());
    let last = ended.max_by(|a, b| a.updated.total_cmp(&b.updated))?;
    Some(match last.condition() {
        Condition::Crashed => TaskState::TaskFailed,
        _ => last.state,
    })
}

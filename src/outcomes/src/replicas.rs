//! Does each service have as many healthy replicas as before?
//!
//! Mesos does not know how many replicas a scheduler wants. A replica that finished, or that was killed on request, is therefore not missed.

use std::collections::{BTreeMap, HashMap};

use proto::mesos::TaskState;

use crate::baseline::Recorded;
use crate::index::Index;
use crate::{
    Baseline, Cause, Change, Check, Condition, Observation, Question, Subject, Task, Verdict,
};

/// The live tasks of one service.
#[derive(Clone, Debug)]
pub struct Service {
    pub subject: Subject,
    /// Its tasks finish by themselves, so their number says nothing.
    pub is_job: bool,
    /// The number of live tasks, by agent ID.
    pub live: BTreeMap<String, usize>,
    /// The number of healthy tasks, by agent ID.
    pub healthy: BTreeMap<String, usize>,
}

/// The services that have a live task.
pub fn services(now: &Observation<'_>) -> Vec<Service> {
    let index = Index::new(now);
    let all = index.services.iter().map(|((framework, name), tasks)| {
        let (mut live, mut healthy) = (BTreeMap::new(), BTreeMap::new());
        for task in tasks.iter().filter(|task| task.is_live()) {
            *live.entry(task.agent_id.to_string()).or_default() += 1;
            if index.is_healthy(task) {
                *healthy.entry(task.agent_id.to_string()).or_default() += 1;
            }
        }
        Service {
            subject: index.subject(framework, name),
            is_job: is_job(tasks),
            live,
            healthy,
        }
    });
    all.filter(|service| !service.live.is_empty()).collect()
}

pub(crate) fn is_job(tasks: &[&Task<'_>]) -> bool {
    tasks
        .iter()
        .any(|task| task.condition() == Condition::Finished && !task.has_health_check)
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

pub(crate) fn compare<'a>(index: &Index<'a>, before: &'a Baseline, change: &Change) -> Vec<Check> {
    let mut checks = Vec::new();
    for (framework, services) in &before.services {
        for (name, recorded) in services.iter().filter(|(_, one)| !one.healthy.is_empty()) {
            let tasks = index
                .services
                .get(&(framework.as_str(), name.clone()))
                .map_or(&[][..], Vec::as_slice);
            let subject = index.subject(framework, name);
            // Some executors report a replica that a drain stopped as finished.
            let elsewhere: Vec<_> = tasks
                .iter()
                .copied()
                .filter(|task| !change.drained.contains(&*task.agent_id))
                .collect();
            checks.push(if index.is_completed(framework) {
                Check::new(
                    Question::Replicas,
                    subject,
                    Verdict::NotTested,
                    "its framework has ended",
                )
            } else if recorded.is_job || is_job(&elsewhere) {
                Check::new(
                    Question::Replicas,
                    subject,
                    Verdict::NotTested,
                    "its tasks are jobs that finish",
                )
            } else {
                compare_service(index, subject, recorded, &elsewhere, change, before.time)
            });
        }
    }
    checks
}

fn compare_service<'a>(
    index: &Index<'a>,
    subject: Subject,
    recorded: &Recorded,
    tasks: &[&'a Task<'a>],
    change: &Change,
    since: f64,
) -> Check {
    // A scheduler may reuse an ID. The live task comes last, and so overrides the others.
    let (live, ended): (Vec<&Task<'_>>, Vec<_>) = tasks.iter().partition(|task| task.is_live());
    let by_id: HashMap<_, _> = ended
        .iter()
        .chain(&live)
        .map(|task| (&*task.id, *task))
        .collect();
    let (mut expected, mut unseen) = (recorded.healthy.len(), 0);
    for (id, _) in recorded
        .healthy
        .iter()
        .filter(|(_, agent)| !change.drained.contains(*agent))
    {
        match by_id.get(id.as_str()) {
            Some(task) if matches!(task.condition(), Condition::Finished | Condition::Stopped) => {
                expected -= 1
            }
            Some(task) if !index.is_cut_off(task) => {}
            _ => unseen += 1,
        }
    }
    // Replicas that the scheduler has replaced, rather than given up, are still expected.
    if !change.drained.is_empty() {
        expected = expected.max(live.len().min(recorded.healthy.len()));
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
    } else if let Some(task) = latest(Condition::Crashed).or(latest(Condition::Displaced)) {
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

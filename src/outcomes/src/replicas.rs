//! Does each service have as many healthy replicas as it wants?
//!
//! Unless a service declares that number, it is guessed: a replica that finished, or that was
//! killed on request, is not missed.

mod comparison;
mod shortage;

use proto::mesos::TaskState;

pub(crate) use self::comparison::compare;
use crate::index::Index;
use crate::{Cause, Check, Condition, Question, Task, Verdict, recovery};

/// One service.
pub(crate) struct Replicas<'a> {
    pub(crate) framework: &'a str,
    pub(crate) name: &'a str,
    /// Live and ended ones, without declared jobs.
    pub(crate) tasks: Vec<&'a Task<'a>>,
    pub(crate) wanted: Option<usize>,
}

impl<'a> Replicas<'a> {
    pub(crate) fn new(
        index: &Index<'_>,
        framework: &'a str,
        name: &'a str,
        tasks: &[&'a Task<'a>],
    ) -> Self {
        let mut tasks = tasks.to_vec();
        tasks.retain(|task| !task.declared_job);
        Self {
            framework,
            name,
            wanted: index.wanted(framework, name, &tasks),
            tasks,
        }
    }

    pub(crate) fn is_job(&self) -> bool {
        self.wanted.is_none() && is_job(&self.tasks)
    }

    fn live(&self) -> impl Iterator<Item = &'a Task<'a>> {
        self.tasks.iter().copied().filter(|task| task.is_live())
    }

    fn oldest(&self, condition: Condition) -> Option<&'a Task<'a>> {
        self.live()
            .filter(|task| task.condition() == condition)
            .min_by(|a, b| a.started.total_cmp(&b.started))
    }

    /// Ended tasks count only if none is live, because an update can remove the check.
    pub(crate) fn is_health_checked(&self) -> bool {
        let is_down = self.live().next().is_none();
        let mut current = self.tasks.iter().filter(|task| is_down || task.is_live());
        current.any(|task| task.has_health_check || task.has_health_result)
    }

    /// Without a health check, Mesos knows only that a replica runs.
    fn count(&self, working: usize, expected: usize) -> String {
        let state = if self.is_health_checked() {
            "healthy"
        } else {
            "running"
        };
        format!("{working} of {expected} replicas are {state}")
    }
}

/// The services that have a task or a declared count.
pub(crate) fn all<'a>(index: &'a Index<'a>) -> impl Iterator<Item = Replicas<'a>> {
    let launched = (index.services.iter())
        .map(|((framework, name), tasks)| Replicas::new(index, framework, name, tasks));

    let declared = index.frameworks.iter().flat_map(|(id, framework)| {
        let names = framework.declared_replicas.keys();
        names.map(move |name| (*id, name))
    });
    let unlaunched = declared
        .filter(|(framework, name)| !index.services.contains_key(&(*framework, name.to_string())))
        .map(|(framework, name)| Replicas::new(index, framework, name, &[]));

    launched
        .chain(unlaunched)
        .filter(|service| !service.tasks.is_empty() || service.wanted.is_some())
}

/// The guess for tasks that declare nothing: one of them has finished by itself.
pub(crate) fn is_job(tasks: &[&Task<'_>]) -> bool {
    tasks
        .iter()
        .any(|task| task.condition() == Condition::Finished && task.may_be_job())
}

pub(crate) fn assess(index: &Index<'_>) -> Vec<Check> {
    all(index)
        .filter(|service| !index.is_completed(service.framework))
        .filter_map(|service| judge(index, &service))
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

fn judge<'a>(index: &Index<'a>, service: &Replicas<'a>) -> Option<Check> {
    let lost = match service.wanted {
        Some(_) => Vec::new(),
        None => unreplaced(
            index,
            &recovery::without_attempts(&service.tasks, index.now.time),
        ),
    };
    let healthy = service.live().filter(|task| index.is_healthy(task)).count();
    let expected = service
        .wanted
        .unwrap_or_else(|| service.live().count() + lost.len());
    let count = service.count(healthy, expected);
    let subject = index.subject(service.framework, service.name);

    if let Some(task) = service.oldest(Condition::Unhealthy) {
        let detail = format!("{count}; {} fails its health check", index.locate(task));
        return Some(Check::failed(subject, Cause::Unhealthy, detail).shown_by(task, task.updated));
    }

    if let Some(check) = shortage::judge(index, service, &count) {
        return Some(check);
    }

    if let Some(task) = lost.first() {
        let place = index.locate(task);
        let detail = format!("{count}; {place} was not replaced after {}", task.ending());
        let check = Check::failed(subject, Cause::NotRelaunched, detail);
        return Some(check.shown_by(task, task.updated));
    }

    if let Some(task) = service.live().find(|task| index.is_cut_off(task)) {
        let detail = format!("{count}; {} is out of contact", index.locate(task));
        return Some(Check::new(
            Question::Replicas,
            subject,
            Verdict::Unknown,
            detail,
        ));
    }

    if healthy < service.wanted.unwrap_or(1) {
        let task = service.oldest(Condition::Starting)?;
        let detail = format!("{count}; {} is still starting", index.locate(task));
        let check = Check::new(Question::Replicas, subject, Verdict::NotTested, detail);
        return Some(check.shown_by(task, task.started));
    }

    Some(Check::new(
        Question::Replicas,
        subject,
        Verdict::Passed,
        count,
    ))
}

//! Each set of tasks that may be the replicas of one service. A task is usually in several.
//!
//! Inferences, and what a wrong one costs:
//!
//! * Names that differ only in numbers are one service. Each narrower grouping with several
//!   replicas is protected too: `redis-6379-0` belongs to `redis`, `redis-6379` and its own name. A
//!   lone `redis-6379` beside `redis-6380` is interrupted without a warning.
//! * Equal names in several frameworks are replicas, unless they declare a count. Each framework's
//!   tasks are protected too. The command may wait in vain, and name `--ignore`.
//! * Numbered tasks without a health check, such as `task-0`, are unrelated across frameworks. They
//!   can therefore stop together.
//! * Different names are different services, and each is awaited as a single replica. Those on one
//!   agent stop together, after a warning.
//! * Equal names in one framework are one service, whose total is restored. If they are two
//!   services, one can lose all replicas until then.
//! * One live task is a single replica. It is still protected if another was lost while it ran, in
//!   the last 24 hours, and the leader remembers that. A much later launch that soon crashed counts
//!   for 10 minutes.
//! * A finished task shows a job. For a service, the command waits in vain, and then protects the
//!   tasks as a service.
//! * Without a finished task, it is a service. A job gets a short time, and a single longer job is
//!   killed, after a warning.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::{AgentIds, MEMORY_SECONDS, task_key};
use crate::index::Index;
use crate::{Condition, Observation, Task, WINDOW_SECONDS, service};

/// A service that remains on more agents than this is unlikely to have lost them all unnoticed.
const FEW_AGENTS: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GroupKey {
    pub(super) name: String,
    /// `None` for the tasks of all frameworks.
    pub(super) framework_id: Option<String>,
}

#[derive(Default)]
pub(super) struct Group<'a> {
    /// Including those that have ended.
    pub(super) tasks: Vec<&'a Task<'a>>,
    /// It is the service that the other tools show.
    pub(super) is_listed: bool,
    /// It has several replicas, or has lost all but one. A group of all frameworks needs them in several frameworks.
    pub(super) is_replicated: bool,
    /// Otherwise its tasks must not stop together, but their replacements may get other numbers.
    pub(super) keeps_its_name: bool,
    /// The declared number of replicas.
    pub(super) wanted: Option<usize>,
    /// It has a replica on each machine.
    pub(super) is_per_host: bool,
}

impl GroupKey {
    pub(super) fn in_all_frameworks(&self) -> Self {
        Self {
            name: self.name.clone(),
            framework_id: None,
        }
    }

    /// The ID that `mesos service` shows. For a group of all frameworks, the operator must choose
    /// one, because the name alone would remove every team's protection.
    pub(super) fn id(&self) -> String {
        let framework = self.framework_id.as_deref().unwrap_or("FRAMEWORK_ID");
        format!("{}@{framework}", self.name)
    }

    pub(super) fn describe(&self, index: &Index<'_>) -> String {
        match &self.framework_id {
            Some(id) => index.subject(id, &self.name).to_string(),
            None => format!("service {} of several frameworks", self.name),
        }
    }

    pub(super) fn has_ended(&self, index: &Index<'_>) -> bool {
        self.framework_id
            .as_ref()
            .is_some_and(|id| index.is_completed(id))
    }
}

impl<'a> Group<'a> {
    pub(super) fn live(&self) -> impl Iterator<Item = &'a Task<'a>> {
        self.tasks.iter().copied().filter(|task| task.is_live())
    }

    pub(super) fn live_on(&self, agents: &AgentIds) -> Vec<&'a Task<'a>> {
        self.live()
            .filter(|task| agents.contains(&*task.agent_id))
            .collect()
    }

    /// Without a health check, Mesos only knows that a replica runs.
    pub(super) fn good_state(&self) -> &'static str {
        let example = self.live().next().or(self.tasks.last().copied());
        if example.is_some_and(|task| task.has_health_check) {
            "healthy"
        } else {
            "running"
        }
    }

    /// Whether it was killed on request, and a launch followed that no later loss explains.
    pub(super) fn was_relaunched(&self, task: &Task<'_>) -> bool {
        if task.condition() != Condition::Stopped {
            return false;
        }

        let next_loss = self
            .tasks
            .iter()
            .filter(|other| !other.is_live() && other.condition() != Condition::Stopped)
            .map(|other| other.updated)
            .filter(|time| *time > task.updated)
            .fold(f64::INFINITY, f64::min);
        self.tasks
            .iter()
            .any(|other| other.started > task.updated && other.started < next_loss)
    }

    /// The longest run of a task that has finished like a job, if there is one.
    pub(super) fn longest_job_seconds(&self, now: f64) -> Option<f64> {
        self.job_durations(now).into_iter().reduce(f64::max)
    }

    /// The median run, if several tasks have finished like jobs.
    pub(super) fn usual_job_seconds(&self, now: f64) -> Option<f64> {
        let mut durations = self.job_durations(now);
        durations.sort_by(f64::total_cmp);
        (durations.len() > 1).then(|| durations[durations.len() / 2])
    }

    fn job_durations(&self, now: f64) -> Vec<f64> {
        if self.wanted.is_some() {
            return Vec::new();
        }

        self.tasks
            .iter()
            .filter(|task| task.condition() == Condition::Finished && task.may_be_job())
            .filter(|task| now - task.updated < MEMORY_SECONDS)
            .map(|task| task.duration())
            .collect()
    }

    /// The live tasks, and those that were lost while one of them ran.
    fn replicas(&self, now: f64) -> Vec<&'a Task<'a>> {
        let oldest_start = self
            .live()
            .filter(|task| task.ran())
            .map(|task| task.started)
            .fold(f64::INFINITY, f64::min);
        let horizon = oldest_start.max(now - MEMORY_SECONDS);
        // A new version that crashed beside an established task, and has been given up.
        let was_failed_deployment = |task: &Task<'_>| {
            task.condition() == Condition::Crashed
                && task.started > oldest_start + WINDOW_SECONDS
                && task.duration() < WINDOW_SECONDS
                && task.updated < now - WINDOW_SECONDS
        };
        let lost = self.tasks.iter().copied().filter(|task| {
            !task.is_live()
                && task.condition() != Condition::Stopped
                && task.updated > horizon
                && !was_failed_deployment(task)
        });
        self.live().chain(lost).collect()
    }
}

/// The services of which this task may be a replica.
pub fn possible_names(task: &Task<'_>) -> Vec<String> {
    match &task.service_label {
        Some(label) => vec![label.to_string()],
        None => service::possible_names(&task.name, &task.id),
    }
}

/// Whether `--ignore NAME` means this task.
pub fn is_named(task: &Task<'_>, framework_name: &str, name: &str) -> bool {
    let qualified = [&*task.framework_id, framework_name]
        .into_iter()
        .find_map(|framework| name.strip_suffix(framework)?.strip_suffix('@'));
    let service = qualified.unwrap_or(name);

    name == framework_name
        || name == task.framework_id
        || possible_names(task)
            .iter()
            .any(|possible| possible == service)
}

pub(super) fn is_ignored(index: &Index<'_>, task: &Task<'_>, ignored: &[String]) -> bool {
    let framework_name = index.framework_name(&task.framework_id);
    ignored
        .iter()
        .any(|name| is_named(task, framework_name, name))
}

pub(super) fn of<'a>(index: &Index<'a>, ignored: &[String]) -> BTreeMap<GroupKey, Group<'a>> {
    let mut groups = BTreeMap::<GroupKey, Group<'a>>::new();
    for ((framework_id, listed_name), tasks) in &index.services {
        let wanted = index.wanted(framework_id, listed_name, tasks);
        // Two frameworks that each count their tasks both have a `task-0`, by coincidence.
        let has_one_name = tasks.iter().all(|task| task.name == tasks[0].name);
        for &task in tasks {
            if task.declared_job || is_ignored(index, task, ignored) {
                continue;
            }
            // A declared service has no replicas elsewhere, even if another team uses its name.
            let is_declared =
                wanted.is_some() || !task.is_live() && task.declared_replicas.is_some();
            for name in possible_names(task) {
                let is_listed = name == *listed_name;
                let mut key = GroupKey {
                    name,
                    framework_id: None,
                };
                let keeps_its_name = is_listed || has_one_name;
                let resembles_service = task.has_health_check || service::has_port(&key.name);
                if !is_declared && (keeps_its_name || resembles_service && task.is_live()) {
                    let group = groups.entry(key.clone()).or_default();
                    group.keeps_its_name |= keeps_its_name;
                    group.tasks.push(task);
                }
                key.framework_id = Some(framework_id.to_string());
                let group = groups.entry(key).or_default();
                group.is_listed |= is_listed;
                group.wanted = group.wanted.or(wanted.filter(|_| is_listed));
                group.is_per_host |= is_listed && index.is_per_host(framework_id);
                group.keeps_its_name = true;
                group.tasks.push(task);
            }
        }
    }
    for (key, group) in &mut groups {
        let replicas = group.replicas(index.now.time);
        group.is_replicated = match &key.framework_id {
            // Its count falls with each machine that leaves.
            Some(id) if group.is_per_host => {
                replicas.len() > 1 || index.with_absent_replicas.contains(id.as_str())
            }
            Some(_) => group.wanted.unwrap_or(replicas.len()) > 1,
            None => replicas
                .iter()
                .any(|task| task.framework_id != replicas[0].framework_id),
        };
    }
    groups
}

/// The agents that would have the last few replicas of a possible service after a drain of `next`.
pub fn relied_on(now: &Observation<'_>, next: &AgentIds) -> AgentIds {
    let index = Index::new(now);
    let mut found = AgentIds::new();
    for group in of(&index, &[]).values() {
        let (leaving, staying): (Vec<_>, Vec<_>) = group
            .live()
            .partition(|task| next.contains(&*task.agent_id));
        let agents: AgentIds = staying
            .into_iter()
            .filter(|task| index.is_healthy(task))
            .map(|task| task.agent_id.to_string())
            .collect();
        if !leaving.is_empty() && agents.len() <= FEW_AGENTS {
            found.extend(agents);
        }
    }
    found
}

/// A service that has all its replicas on agents that are drained together.
#[derive(Debug)]
pub struct Outage {
    pub service: String,
    pub replicas: usize,
    pub is_on_one_agent: bool,
}

/// The outages that a drain of each batch would cause, the largest first.
pub fn outages(now: &Observation<'_>, batches: &[AgentIds]) -> Vec<Outage> {
    let mut batch_of_agent = HashMap::new();
    for (number, batch) in batches.iter().enumerate() {
        batch_of_agent.extend(batch.iter().map(|id| (id.as_str(), number)));
    }
    let batch_of = |task: &Task<'_>| batch_of_agent.get(&*task.agent_id).copied();
    let index = Index::new(now);
    let mut groups = Vec::from_iter(of(&index, &[]));
    groups.retain(|(_, group)| group.is_listed || group.is_replicated);
    // Several runs of one scheduler, with one undeclared task each, are judged together.
    let mut namesakes = HashMap::<_, usize>::new();
    let namesake_key = |task: &Task<'_>| {
        (
            index.framework_name(&task.framework_id).to_owned(),
            task.service(),
        )
    };
    for task in now.tasks.iter().filter(|task| task.is_live()) {
        *namesakes.entry(namesake_key(task)).or_default() += 1;
    }
    groups.retain(|(_, group)| {
        group.is_replicated
            || group.wanted.is_some()
            || group.live().all(|task| namesakes[&namesake_key(task)] == 1)
    });
    // Of groups with the same replicas, the listed one is reported.
    groups.sort_by_key(|(_, group)| !group.is_listed);
    let mut reported = HashSet::new();
    let mut outages = Vec::new();
    for (key, group) in groups {
        let mut replicas: Vec<_> = group.live().filter(|task| index.is_healthy(task)).collect();
        if replicas.is_empty() {
            replicas.extend(group.live());
        }
        let Some(batch) = replicas.first().and_then(|task| batch_of(task)) else {
            continue;
        };
        if replicas.iter().all(|task| batch_of(task) == Some(batch))
            && reported.insert(Vec::from_iter(replicas.iter().copied().map(task_key)))
        {
            outages.push(Outage {
                service: key.describe(&index),
                replicas: replicas.len(),
                is_on_one_agent: replicas
                    .iter()
                    .all(|task| task.agent_id == replicas[0].agent_id),
            });
        }
    }
    outages.sort_by_key(|outage| std::cmp::Reverse(outage.replicas));
    outages
}

//! Which replicas can be killed alone, and what their replacements need.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::time::Duration;

use proto::mesos::v1::master::response::{GetState, get_executors};
use proto::mesos::v1::{self, AgentInfo, ExecutorInfo, executor_info};

use super::IndexedReading;
use super::room::{Demand, is_volume};
use super::unique::Uniqueness;
use crate::Task;
use crate::fit::Only;
use crate::index::ServiceKey;

/// Why a replica cannot be moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hindrance {
    Unsupported,
    Denied,
    Volume,
    Grouped,
    HiddenExecutor,
    NoRoom,
    Unhealthy,
}

impl fmt::Display for Hindrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unsupported => "this master cannot kill single tasks",
            Self::Denied => "you may not kill its tasks (ACL teardown_frameworks)",
            Self::Volume => "a replica has a persistent volume",
            Self::Grouped => {
                "a replica shares its executor, or is in a task group with a job or another replica"
            }
            Self::HiddenExecutor => "you may not view its executors (ACL view_executors)",
            Self::NoRoom => "the other active agents have no room for its replicas",
            Self::Unhealthy => "its only replica is not healthy",
        })
    }
}

/// A live task, with what the master's state adds to an observation.
pub(super) struct Replica<'a> {
    pub(super) task: &'a Task<'a>,
    /// The other tasks of its task group, which end with it.
    pub(super) companions: Vec<&'a Task<'a>>,
    pub(super) demand: Demand<'a>,
    pub(super) hindrance: Option<Hindrance>,
}

impl<'a> Replica<'a> {
    pub(super) fn tasks(&self) -> impl Iterator<Item = &'a Task<'a>> {
        [self.task]
            .into_iter()
            .chain(self.companions.iter().copied())
    }

    /// A kill's grace period overrides the task's own, but a drain's limit must only shorten it.
    pub(super) fn grace_period(&self, limit: Option<Duration>) -> Option<Duration> {
        let policy = self.demand.task.kill_policy;
        let own = policy.and_then(|policy| policy.grace_period);
        let own = own.map(|period| Duration::from_nanos(period.nanoseconds.unsigned_abs()));
        limit.filter(|limit| own.is_none_or(|own| *limit < own))
    }
}

/// The IDs of a framework, one of its tasks or executors, and the agent.
pub(super) type Key<'a> = [&'a str; 3];

fn key_beside<'a>(task: &'a v1::Task, id: &'a str) -> Key<'a> {
    [&task.framework_id.value, id, &task.agent_id.value]
}

pub(super) fn key_of_task(task: &v1::Task) -> Key<'_> {
    key_beside(task, &task.task_id.value)
}

pub(super) fn key_of_observed<'a>(task: &'a Task<'a>) -> Key<'a> {
    [&task.framework_id, &task.id, &task.agent_id]
}

pub(super) fn executor_key(task: &v1::Task) -> Option<Key<'_>> {
    Some(key_beside(task, &task.executor_id.as_ref()?.value))
}

pub(super) fn key_of_executor(executor: &get_executors::Executor) -> Option<Key<'_>> {
    let info = &executor.executor_info;
    let framework = &info.framework_id.as_ref()?.value;
    Some([framework, &info.executor_id.value, &executor.agent_id.value])
}

/// The master's tasks and executors, arranged for lookups.
#[derive(Default)]
pub(super) struct Listing<'a> {
    tasks: HashMap<Key<'a>, &'a v1::Task>,
    completed: HashMap<Key<'a>, &'a v1::Task>,
    executors: HashMap<Key<'a>, &'a ExecutorInfo>,
    tasks_of_executor: HashMap<Key<'a>, Vec<&'a v1::Task>>,
    /// The observed tasks that are live.
    live: HashMap<Key<'a>, &'a Task<'a>>,
    /// The live tasks of the services that declare their count.
    counted: HashSet<Key<'a>>,
    services: BTreeMap<ServiceKey<'a>, Vec<&'a Task<'a>>>,
    agents: HashMap<&'a str, &'a AgentInfo>,
    /// The frameworks whose replacements use only reservations or none, by ID.
    limited_frameworks: HashMap<&'a str, Only>,
}

impl<'a> Listing<'a> {
    pub(super) fn new(indexed: &IndexedReading<'a>, state: &'a GetState) -> Self {
        let mut listing = Self {
            services: indexed.index.services.clone(),
            ..Self::default()
        };
        for agent in state.get_agents.iter().flat_map(|list| &list.agents) {
            if let Some(id) = &agent.agent_info.id {
                listing.agents.insert(&id.value, &agent.agent_info);
            }
        }
        let frameworks = state.get_frameworks.iter();
        for framework in frameworks.flat_map(|list| &list.frameworks) {
            let info = &framework.framework_info;
            let mut labels = info.labels.iter().flat_map(|list| &list.labels);
            if let Some(id) = &info.id
                && let Some(only) = labels.find_map(|label| Only::of_label(&label.key))
            {
                listing.limited_frameworks.insert(&id.value, only);
            }
        }
        for task in state.get_tasks.iter().flat_map(|list| &list.tasks) {
            listing.tasks.insert(key_of_task(task), task);
            if let Some(key) = executor_key(task) {
                listing.tasks_of_executor.entry(key).or_default().push(task);
            }
        }
        for task in state
            .get_tasks
            .iter()
            .flat_map(|list| &list.completed_tasks)
        {
            listing.completed.insert(key_of_task(task), task);
        }
        for executor in state.get_executors.iter().flat_map(|list| &list.executors) {
            if let Some(key) = key_of_executor(executor) {
                listing.executors.insert(key, &executor.executor_info);
            }
        }

        for task in indexed
            .reading
            .now
            .tasks
            .iter()
            .filter(|task| task.is_live())
        {
            listing.live.insert(key_of_observed(task), task);
        }
        for group in indexed
            .groups
            .values()
            .filter(|group| group.wanted.is_some())
        {
            listing.counted.extend(group.live().map(key_of_observed));
        }
        listing
    }

    /// `None` if the task has ended since it was observed.
    pub(super) fn replica(&self, task: &'a Task<'a>) -> Option<Replica<'a>> {
        let listed = *self.tasks.get(&key_of_observed(task))?;
        let mut replica = Replica {
            task,
            companions: Vec::new(),
            demand: self.own_demand(listed, task),
            hindrance: None,
        };

        if let Some(key) = executor_key(listed) {
            match self.executors.get(&key) {
                Some(executor) => self.add_executor(&mut replica, key, executor),
                None => replica.hindrance = Some(Hindrance::HiddenExecutor),
            }
        }
        Some(replica)
    }

    /// What a further replica like this live one would need.
    pub(super) fn demand_of_another(&self, task: &'a Task<'a>) -> Option<Demand<'a>> {
        let mut demand = self.replica(task)?.demand;
        demand.uniqueness = self.uniqueness(demand.task, task, None);
        Some(demand)
    }

    /// Whether the labels of this live replica rule out the agent.
    pub(super) fn excludes(&self, task: &'a Task<'a>, agent: &str) -> bool {
        let both = self.replica(task).zip(self.agents.get(agent));
        both.is_some_and(|(replica, agent)| !replica.demand.accepts(agent))
    }

    /// What a task needed that may have ended. Only its agent still lists its executor then.
    pub(super) fn last_demand(&self, task: &'a Task<'a>) -> Option<Demand<'a>> {
        let key = key_of_observed(task);
        let listed = self.tasks.get(&key).or_else(|| self.completed.get(&key))?;
        let mut demand = self.own_demand(listed, task);

        if let Some(executor) = executor_key(listed).and_then(|key| self.executors.get(&key)) {
            demand.has_volume |= executor.resources.iter().any(is_volume);
            demand.resources.extend(&executor.resources);
        }
        Some(demand)
    }

    /// Whether another task of its task group declares the count for the whole group.
    pub(super) fn is_sidecar(&self, task: &'a Task<'a>) -> bool {
        let is_counted = |task: &'a Task<'a>| self.counted.contains(&key_of_observed(task));
        let group = (self.tasks.get(&key_of_observed(task)))
            .and_then(|listed| executor_key(listed))
            .filter(|key| {
                let executor = self.executors.get(key);
                executor.is_some_and(|one| one.r#type() == executor_info::Type::Default)
            });

        !is_counted(task)
            && group.is_some_and(|key| {
                let mut members = self.tasks_of_executor[&key].iter();
                members.any(|member| self.counted.contains(&key_of_task(member)))
            })
    }

    fn own_demand(&self, listed: &'a v1::Task, task: &'a Task<'a>) -> Demand<'a> {
        Demand {
            task: listed,
            resources: Vec::from_iter(&listed.resources),
            has_volume: listed.resources.iter().any(is_volume),
            only: self.limited_frameworks.get(&*task.framework_id).copied(),
            uniqueness: self.uniqueness(listed, task, Some(task)),
        }
    }

    /// The replica that is `leaving` excludes no agent.
    fn uniqueness(
        &self,
        listed: &'a v1::Task,
        task: &'a Task<'a>,
        leaving: Option<&Task<'_>>,
    ) -> Uniqueness<'a> {
        let key = (&*task.framework_id, task.service());
        let replicas = self.services.get(&key).into_iter().flatten();
        let others = replicas
            .filter(|one| one.is_live() && leaving.is_none_or(|leaving| leaving.id != one.id))
            .filter_map(|one| self.agents.get(&*one.agent_id).copied());
        Uniqueness::new(listed, (key.0.to_owned(), key.1.clone()), others)
    }

    /// The master does not know which tasks form a group. All tasks of a default executor count as
    /// one, as in Marathon. If that is wrong, a move waits in vain for the others' replacements.
    fn add_executor(&self, replica: &mut Replica<'a>, key: Key<'a>, executor: &'a ExecutorInfo) {
        let mut others = self.tasks_of_executor[&key].clone();
        others.retain(|other| other.task_id.value != replica.task.id);
        let is_group = executor.r#type() == executor_info::Type::Default;

        let mut shared = Vec::from_iter(&executor.resources);
        if is_group {
            shared.extend(others.iter().flat_map(|other| &other.resources));
        }
        replica.demand.has_volume |= shared.iter().copied().any(is_volume);

        let companions: Vec<_> = others
            .iter()
            .filter_map(|other| self.live.get(&key_of_task(other)).copied())
            .collect();
        let is_counted = |task: &'a Task<'a>| self.counted.contains(&key_of_observed(task));
        let moves_as_group = is_group
            && is_counted(replica.task)
            && !companions
                .iter()
                .any(|one| one.declared_job || is_counted(one));

        // A shared executor must not be counted once for each of its tasks.
        if others.is_empty() || moves_as_group {
            replica.companions = companions;
            replica.demand.resources.extend(shared);
        } else {
            replica.hindrance = Some(Hindrance::Grouped);
        }
    }
}

//! After an undrain: have the replicas returned that only the selected agents can hold?
//!
//! Only a replica that the latest drain stopped is awaited. So neither a service that was already
//! broken or deleted, nor a sick replica on another agent, holds up the command. The next drain
//! still waits for those.
//!
//! Inferences, and what a wrong one costs:
//!
//! * The latest drain stopped the tasks that a drain ended after the agent's last launch. If the
//!   agent is no longer drained and that drain stopped nothing, the drain before it counts instead.
//!   If no status names a drain either, each replica that finished there in the last 24 hours
//!   counts. The command can then wait in vain, and names `--ignore`.
//! * A scheduler relaunches a replica that declares its count or has a volume. If the service was
//!   deleted while it had no live replica, the command waits in vain in the same way.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use proto::mesos::task_status::Reason;
use proto::mesos::v1::master::response::GetState;

use super::groups::{Group, GroupKey};
use super::mobility::Listing;
use super::room::Pin;
use super::{ClusterReading, DrainObstacle, Guard, IndexedReading, MEMORY_SECONDS};
use crate::{Condition, Task};

const EXAMINE: &str = "To find the cause, see 'mesos service show NAME' and 'mesos task show TASK'";

/// The replicas of one service that must return.
pub(super) struct Awaited {
    replicas: usize,
    /// When the first of them was stopped.
    since: f64,
    /// The host names of their agents.
    hosts: BTreeSet<String>,
}

pub(super) fn was_drained(task: &Task<'_>) -> bool {
    // Some executors report a replica that a drain stopped as finished.
    task.reason == Some(Reason::SlaveDraining)
        || task.condition() == Condition::Finished && !task.may_be_job()
}

/// When the agent launched its last task before its latest drain, or an earlier time.
fn last_launch(indexed: &IndexedReading<'_>, agent: &str) -> f64 {
    let tasks = indexed.reading.now.tasks.iter();
    let tasks = tasks.filter(|task| task.agent_id == agent);

    // An agent that was reactivated has launched tasks since that drain.
    let mut drained_at = f64::INFINITY;
    if !indexed.reading.draining.contains(agent) {
        // Any replica may have exited with 0 since then, so only a drain's own reason dates it.
        let stops = (tasks.clone()).filter(|task| task.reason == Some(Reason::SlaveDraining));
        match stops.map(|task| task.updated).reduce(f64::max) {
            Some(latest) => drained_at = latest,
            None => return indexed.reading.now.time - MEMORY_SECONDS,
        }
    }

    // A task that never ran has its first status from the drain's kill.
    let launches = tasks.filter(|task| task.ran()).map(|task| task.started);
    launches.filter(|at| *at < drained_at).fold(0.0, f64::max)
}

/// A replica that finished several times is still one replica.
fn most_at_once(tasks: &[&Task<'_>]) -> usize {
    // A task that never ran has no time at which it was launched.
    let (ran, others): (Vec<&Task<'_>>, Vec<_>) = tasks.iter().partition(|task| task.ran());
    let running_at = |time: f64| {
        let running = (ran.iter()).filter(|task| (task.started..=task.updated).contains(&time));
        running.count()
    };
    let counts = ran.iter().map(|task| running_at(task.started));
    counts.max().unwrap_or(0) + others.len()
}

impl Guard {
    /// Decides which replicas must return. Call it before the agents are reactivated. `state`
    /// should include the ended tasks and executors that the agents report.
    pub fn expect_returns(&mut self, reading: &ClusterReading<'_>, state: &GetState) {
        let indexed = self.observe(reading);
        let selected = self.settings.selected.iter();
        let launches: HashMap<_, _> = selected
            .map(|agent| (agent.as_str(), last_launch(&indexed, agent)))
            .collect();
        let was_stopped = |task: &Task<'_>| {
            let launch = launches.get(&*task.agent_id);
            was_drained(task) && launch.is_some_and(|launch| task.updated >= *launch)
        };

        let listing = Listing::new(&indexed, state);
        let room = self.room(&indexed, state);
        let mut returns = BTreeMap::new();
        for (key, group) in indexed.groups.iter().filter(|(_, group)| group.is_listed) {
            let mut stopped = group.tasks.clone();
            stopped.retain(|task| {
                if !was_stopped(task) {
                    return false;
                }

                if group.is_per_host {
                    // An update may have changed `on` since the drain.
                    let newest = group.live().max_by(|a, b| a.started.total_cmp(&b.started));
                    return !newest.is_some_and(|one| listing.excludes(one, &task.agent_id));
                }

                let like_others = || listing.demand_of_another(group.live().next()?);
                let demand = listing.last_demand(task).or_else(like_others);
                match demand.map(|demand| room.pin(&demand)) {
                    Some(None) => false,
                    Some(Some(Pin::Volume)) => {
                        group.longest_job_seconds(reading.now.time).is_none()
                    }
                    // Without a count, nothing says that the scheduler still wants the task.
                    Some(Some(_)) | None => group.wanted.is_some(),
                }
            });

            if let Some(since) = stopped.iter().map(|task| task.updated).reduce(f64::min) {
                let hosts = stopped.iter().map(|task| indexed.index.hostname(task));
                let awaited = Awaited {
                    replicas: most_at_once(&stopped),
                    since,
                    hosts: hosts.map(str::to_owned).collect(),
                };
                returns.insert(key.clone(), awaited);
            }
        }
        self.returns = returns;
    }

    /// The selected agents that are not active, and the replicas that are not stable on them yet.
    pub fn not_returned(&mut self, reading: &ClusterReading<'_>) -> Vec<DrainObstacle> {
        let indexed = self.observe(reading);
        let mut obstacles = Vec::new();
        for id in &self.settings.selected {
            let agent = indexed.index.agents.get(id.as_str());
            if agent.is_none_or(|agent| !agent.active) {
                let name = agent.map_or(id.as_str(), |agent| &agent.hostname);
                obstacles
                    .push(format!("agent {name}: the leader does not list it as active").into());
            }
        }

        // A new leader may not know the service yet, which does not bring its replica back.
        let forgotten = Group::default();
        for (key, awaited) in &self.returns {
            let group = indexed.groups.get(key).unwrap_or(&forgotten);
            if !key.has_ended(&indexed.index) {
                obstacles.extend(self.missing_here(&indexed, key, group, awaited));
            }
        }
        obstacles
    }

    fn missing_here<'a>(
        &self,
        indexed: &IndexedReading<'a>,
        key: &GroupKey,
        group: &Group<'a>,
        awaited: &Awaited,
    ) -> Option<DrainObstacle> {
        // A host may have a second agent, which has taken the host's replica.
        let is_here = |task: &'a Task<'a>| match group.is_per_host {
            true => awaited.hosts.contains(indexed.index.hostname(task)),
            false => self.settings.selected.contains(&*task.agent_id),
        };
        let mut here = Group {
            tasks: group.tasks.clone(),
            ..*group
        };
        here.tasks.retain(|task| is_here(task));

        let needed = match group.wanted {
            // Its count rises only when its scheduler has noticed the agents.
            Some(_) if group.is_per_host => awaited.hosts.len(),
            // Whether the replicas elsewhere work is no concern of these agents.
            Some(wanted) => {
                let elsewhere = group.live().filter(|task| !is_here(task)).count();
                awaited.replicas.min(wanted.saturating_sub(elsewhere))
            }
            None if was_given_up(group, awaited) => 0,
            None => {
                // The scheduler may have created a new volume on another agent.
                let mut moved = group.live().filter(|task| task.started > awaited.since);
                let is_replaced = moved.any(|task| !is_here(task))
                    && !(group.unreplaced(&self.stable(indexed, group)).into_iter())
                        .any(|task| is_here(task) && task.updated >= awaited.since);
                if is_replaced { 0 } else { awaited.replicas }
            }
        };
        if self.stable(indexed, &here).len() >= needed {
            return None;
        }

        let text = self.shortage_text(indexed, key, &here, needed);
        let cause = format!("on the undrained agent, {text}");
        Some(DrainObstacle::new(&indexed.index, key, cause).with_remedy(EXAMINE))
    }
}

/// A scheduler removes a service by stopping its last replica.
fn was_given_up(group: &Group<'_>, awaited: &Awaited) -> bool {
    let last = (group.tasks.iter()).max_by(|a, b| a.updated.total_cmp(&b.updated));
    group.live().next().is_none()
        && last.is_some_and(|task| {
            task.condition() == Condition::Stopped && task.updated > awaited.since
        })
}

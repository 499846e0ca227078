//! What an operator should know before a drain starts. The same rules decide during the drain.

use std::collections::{BTreeSet, HashSet};

use proto::mesos::v1::master::response::GetState;

use super::groups::{Group, GroupKey};
use super::mobility::Listing;
use super::plan::Plan;
use super::readiness::NOT_SUBSCRIBED;
use super::{
    AgentIds, ClusterReading, DrainObstacle, Guard, IndexedReading, Settings, Stranded, groups,
    task_key,
};
use crate::Observation;
use crate::index::Index;

#[derive(Debug, Default)]
pub struct Preview {
    /// What the drain would wait for before it kills a replica of the service in question.
    pub obstacles: Vec<DrainObstacle>,
    /// The notes of [`Guard::take_notes`] about replicas that are drained together.
    pub not_moving: Vec<String>,
    /// The services whose replicas leave one at a time.
    pub movable: BTreeSet<String>,
    /// As in [`Guard::stranded_services`].
    pub stranded: Vec<Stranded>,
    /// A line for each service whose replicas are killed, and then awaited in vain.
    pub unreplaced: Vec<String>,
    /// The services whose replicas count as soon as they run, for lack of a health check.
    pub unchecked: Vec<String>,
    /// Whether one of those declares no count.
    pub lacks_labels: bool,
}

/// The IDs of the frameworks whose tasks a drain may have to kill singly.
pub fn frameworks_to_move(now: &Observation<'_>, settings: &Settings) -> BTreeSet<String> {
    let mut frameworks = BTreeSet::new();
    for (key, group) in groups::of(&Index::new(now), &settings.ignored) {
        if group.wanted.is_some() && !group.live_on(&settings.selected).is_empty() {
            frameworks.extend(key.framework_id);
        }
    }
    frameworks
}

pub fn preview(mut reading: ClusterReading<'_>, settings: &Settings, state: &GetState) -> Preview {
    // A probation ends by itself.
    let mut guard = Guard::new(Settings {
        min_healthy_seconds: 0.0,
        ..settings.clone()
    });
    let mut obstacles = guard.missing(&reading, state);
    obstacles.extend(guard.unfinished_updates(&reading));

    // The drain begins by deactivating its agents.
    for agent in &mut reading.now.agents {
        agent.active &= !settings.selected.contains(&*agent.id);
    }
    let indexed = guard.observe(&reading);
    let agents = &settings.selected - &reading.draining;
    let plan = guard.plan(&indexed, &agents, state);

    obstacles.extend(plan.waits.iter().cloned());
    obstacles.extend(without_scheduler(&indexed, &agents));
    let mut seen = HashSet::new();
    obstacles.retain(|obstacle| seen.insert(obstacle.text.clone()));

    let unchecked = unchecked_services(&indexed, &agents, state);
    Preview {
        obstacles,
        movable: movable_services(&indexed, &agents, &plan),
        unreplaced: without_replacement(&indexed, &plan, settings),
        lacks_labels: unchecked.iter().any(|(_, group)| group.wanted.is_none()),
        unchecked: Vec::from_iter(
            unchecked
                .iter()
                .map(|(key, _)| key.describe(&indexed.index)),
        ),
        stranded: plan.stranded.into_iter().map(|(_, one)| one).collect(),
        not_moving: plan.not_moving,
    }
}

fn movable_services(
    indexed: &IndexedReading<'_>,
    agents: &AgentIds,
    plan: &Plan<'_>,
) -> BTreeSet<String> {
    let mut services = BTreeSet::new();
    for (key, group) in indexed.groups.iter().filter(|(_, group)| group.is_listed) {
        let tasks = indexed.remaining_on(group, agents);
        let mut keys = tasks.iter().copied().map(task_key);
        if !tasks.is_empty() && keys.all(|key| plan.stopped_singly.contains(&key)) {
            services.insert(key.describe(&indexed.index));
        }
    }
    services
}

fn without_replacement(
    indexed: &IndexedReading<'_>,
    plan: &Plan<'_>,
    settings: &Settings,
) -> Vec<String> {
    let index = &indexed.index;
    let mut lines = Vec::new();
    for key in &plan.crowded_out {
        // A presumed job gets time to finish, and then needs no room.
        let job_seconds = indexed.groups[key].longest_job_seconds(index.now.time);
        if job_seconds.is_none() {
            lines.push(format!(
                "the other active agents have no room for {}. The drain can stop its replicas \
                 anyway, and exits with 6 unless they are replaced",
                key.describe(index)
            ));
        }
    }

    let fate = if settings.mark_gone {
        "stops and loses its volume, because the agent never returns"
    } else {
        "stops until the undrain, because of its volume"
    };
    for key in &plan.with_volumes {
        lines.push(format!(
            "{} has a replica that {fate}. \
             The drain then exits with 6 unless that replica is replaced",
            key.describe(index)
        ));
    }
    lines
}

fn without_scheduler(indexed: &IndexedReading<'_>, agents: &AgentIds) -> Vec<DrainObstacle> {
    let index = &indexed.index;
    let mut obstacles = Vec::new();
    for (key, group) in indexed.groups.iter().filter(|(_, group)| group.is_listed) {
        if let Some(task) = group.live_on(agents).first()
            && !index.is_subscribed(&task.framework_id)
            && !key.has_ended(index)
        {
            obstacles.push(DrainObstacle::new(index, key, NOT_SUBSCRIBED));
        }
    }
    obstacles
}

/// Sidecars are left out. If they got labels too, their groups could no longer move singly.
fn unchecked_services<'a>(
    indexed: &'a IndexedReading<'a>,
    agents: &AgentIds,
    state: &'a GetState,
) -> Vec<(&'a GroupKey, &'a Group<'a>)> {
    let listing = Listing::new(indexed, state);
    let listed = indexed.groups.iter().filter(|(_, group)| group.is_listed);
    listed
        .filter(|(_, group)| !group.is_per_host)
        .filter(|(_, group)| {
            let mut tasks = group.live_on(agents).into_iter();
            tasks.any(|task| !task.has_health_check && !listing.is_sidecar(task))
        })
        .collect()
}

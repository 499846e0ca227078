//! Findings about frameworks, tasks, quota and reservations.

use std::collections::BTreeMap;
use std::time::Duration;

use master_core::State;
use master_core::state::{Framework, Task};
use proto::mesos::{TaskState, TaskStatus};
use resources::{Resource, ResourceQuantities};

use super::evidence::{Object, task_name};
use super::report::Severity::Warning;
use super::report::{Report, span};
use crate::views::viewer::Viewer;

const CRASH_WINDOW_SECONDS: f64 = 600.0;
const CRASHES: usize = 3;

fn named(framework: &Framework) -> String {
    format!("framework {} ({})", framework.info.name, framework.id)
}

/// The recent outcomes of similar tasks.
#[derive(Default)]
struct Outcomes {
    failed: usize,
    finished: usize,
    last_failure: TaskStatus,
    last_task: Option<Object>,
}

/// Replicas and attempts are often numbered, so digits do not count.
fn family(task: &Task) -> String {
    task_name(task).replace(|letter: char| letter.is_ascii_digit(), "")
}

pub(super) fn crash_loops(report: &mut Report, state: &State, now: f64) {
    let mut families: BTreeMap<_, Outcomes> = BTreeMap::new();
    for framework in state.frameworks.values().chain(
        state
            .completed_frameworks
            .iter()
            .map(|(_, framework)| framework),
    ) {
        for task in framework.completed_tasks.iter() {
            let status: TaskStatus = task.statuses().last().unwrap_or_default().decode();
            let unhealthy = task.state == TaskState::TaskKilled && status.healthy == Some(false);
            let failed = task.state == TaskState::TaskFailed || unhealthy;
            if now - status.timestamp() > CRASH_WINDOW_SECONDS
                || !(failed || task.state == TaskState::TaskFinished)
            {
                continue;
            }
            let outcomes = families
                .entry((&framework.info.name, family(task)))
                .or_default();
            outcomes.failed += usize::from(failed);
            outcomes.finished += usize::from(!failed);
            if failed && status.timestamp() >= outcomes.last_failure.timestamp() {
                outcomes.last_failure = status;
                outcomes.last_task = Some(Object::task(task));
            }
        }
    }
    let looping = families
        .iter()
        .filter(|(_, outcomes)| outcomes.failed >= CRASHES && outcomes.failed > outcomes.finished);
    let evidence = looping.filter_map(
        |(
            (framework, _),
            Outcomes {
                failed,
                last_failure,
                last_task,
                ..
            },
        )| {
            // A status message is readable only through the operator API, whose realm may be stricter than this endpoint's.
            Some(last_task.clone()?.with(format!(
                "framework {framework}: {failed} similar tasks failed within {}, most recently {}",
                span(CRASH_WINDOW_SECONDS),
                last_failure.task_id.value
            )))
        },
    );
    report.add(
        "crash_loop",
        Warning,
        "Tasks keep failing.",
        evidence,
        "Run 'mesos task show TASK' for the reason and the end of stderr.",
    );
}

pub(super) fn hoarded_offers(report: &mut Report, state: &State, now: f64, limit: Duration) {
    let evidence = state.frameworks.values().filter_map(|framework| {
        let (mut held, mut oldest) = (ResourceQuantities::new(), 0.0_f64);
        for offer in framework
            .offers
            .iter()
            .filter_map(|id| state.offers.get(id))
        {
            let age = now - offer.made.as_secs_f64();
            if age > limit.as_secs_f64() {
                held += &offer.resources.scalar_quantities();
                oldest = oldest.max(age);
            }
        }
        (oldest > 0.0).then(|| {
            Object::framework(framework).with(format!(
                "{} has held {held} for up to {}",
                named(framework),
                span(oldest)
            ))
        })
    });
    let remedy = "Make the scheduler decline the offers it does not use, or set --offer_timeout on the masters.";
    report.add(
        "offers_hoarded",
        Warning,
        "Frameworks keep offers, whose resources no other framework can get.",
        evidence,
        remedy,
    );
}

pub(super) fn unacknowledged_updates(report: &mut Report, state: &State) {
    let evidence = state.frameworks.values().filter_map(|framework| {
        let mut overdue = framework
            .unacknowledged
            .iter()
            .filter(|id| framework.tasks.contains_key(*id));
        let first = overdue.next()?;
        Some(Object::framework(framework).with(format!(
            "{}: agents repeat the updates of {} of its tasks, such as {first}",
            named(framework),
            overdue.count() + 1
        )))
    });
    let remedy =
        "Make the scheduler acknowledge every status that has a uuid. Restart it if it hangs.";
    report.add(
        "updates_unacknowledged",
        Warning,
        "Frameworks do not acknowledge status updates, which blocks later updates and drains.",
        evidence,
        remedy,
    );
}

/// A guarantee is met from the role's own reservations, then from the unreserved resources that all roles share.
pub(super) fn quota(report: &mut Report, state: &State, viewer: &Viewer) {
    let mut lacking: BTreeMap<_, _> = state
        .quota_configs
        .iter()
        .map(|config| {
            (
                config.role.as_str(),
                ResourceQuantities::from_proto(&config.guarantees),
            )
        })
        .collect();
    let mut shared = ResourceQuantities::new();
    for agent in state.agents.values() {
        let usable = if agent.active {
            agent.total_resources.non_revocable()
        } else {
            agent.total_used_resources().non_revocable()
        };
        shared += &usable.unreserved().quantities();
        for (role, reserved) in usable.reservations() {
            if let Some(lacking) = role.split('/').next().and_then(|top| lacking.get_mut(top)) {
                *lacking -= &reserved.quantities();
            }
        }
    }
    let mut short = ResourceQuantities::new();
    lacking.values().for_each(|lacking| short += lacking);
    short -= &shared;
    let mut evidence = Vec::new();
    for (role, lacking) in lacking.iter().filter(|(role, _)| viewer.sees_role(role)) {
        for (name, amount) in lacking
            .iter()
            .map(|(name, amount)| (name.as_str(), amount))
            .filter(|(name, _)| short.get(name).value() > 0.0)
        {
            evidence.push(Object::new("role", role, role).with(format!("role {role} needs {amount} unreserved {name}; active agents have {} for all guarantees together", shared.get(name))));
        }
    }
    report.add(
        "quota_unmet",
        Warning,
        "Quota guarantees cannot be met.",
        evidence,
        "Add or reactivate agents, or lower a guarantee with 'mesos quota set'.",
    );
}

/// Whether a framework in the reservation's role, or below it, has the capabilities that the resource needs.
fn has_user(state: &State, role: &str, resource: &Resource) -> bool {
    let roles = state
        .roles
        .range(std::sync::Arc::<str>::from(role)..)
        .take_while(|(name, _)| name.starts_with(role));
    let ids = roles
        .filter(|(name, _)| resource.is_allocatable_to(name))
        .flat_map(|(_, ids)| ids);
    ids.filter_map(|id| state.frameworks.get(id))
        .any(|framework| {
            let able = framework.capabilities;
            (able.shared_resources || !resource.is_shared())
                && (able.reservation_refinement || !resource.has_refined_reservations())
        })
}

pub(super) fn reservations(report: &mut Report, state: &State, viewer: &Viewer) {
    let (mut reservations, mut volumes) = (Vec::new(), Vec::new());
    for agent in state.agents.values() {
        let host = agent.info.hostname();
        for (role, reserved) in agent.total_resources.reservations() {
            let unusable = reserved.filter(|resource| {
                viewer.sees_resource(resource) && !has_user(state, &role, resource)
            });
            volumes.extend(
                unusable
                    .iter()
                    .filter_map(Resource::persistence_id)
                    .map(|id| {
                        Object::agent(agent).with(format!("volume {id} of role {role} on {host}"))
                    }),
            );
            let rest = unusable.filter(|resource| !resource.is_persistent_volume());
            if !rest.is_empty() {
                reservations.push(
                    Object::agent(agent)
                        .with(format!("{} for role {role} on {host}", rest.quantities())),
                );
            }
        }
    }
    let remedy = "Start a framework in that role, or release them: see 'mesos reservation --help'. Static ones are in the agent's --resources.";
    report.add(
        "reservations_unusable",
        Warning,
        "No framework can use these reservations.",
        reservations,
        remedy,
    );
    let remedy = "Start a framework in that role (with SHARED_RESOURCES for a shared volume), or delete the data with 'mesos volume remove'.";
    report.add(
        "volumes_unusable",
        Warning,
        "No framework can use these persistent volumes.",
        volumes,
        remedy,
    );
}

//! Findings about offers, acknowledgements, quota and reservations.

use std::collections::BTreeMap;

use master_core::State;
use resources::{Resource, ResourceQuantities};

use super::evidence::Object;
use super::report::Severity::Warning;
use super::report::{Report, span};
use super::scene::{Scene, named};
use crate::views::viewer::Viewer;

pub(super) fn hoarded_offers(report: &mut Report, scene: &Scene<'_>) {
    let (state, now, limit) = (scene.visible, scene.time(), scene.ping_timeout * 2);
    let evidence = state.frameworks.values().filter_map(|framework| {
        let expired = framework.expired_offers.filter(|all| {
            framework.active && all.last - all.first > limit && scene.since(all.last) < limit
        });
        if let Some(all) = expired {
            let text = format!(
                "{} has let all its {} offers of the last {} time out",
                named(framework),
                all.count,
                scene.ago(all.first)
            );
            return Some(Object::framework(framework).with(text));
        }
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
    report.add(
        "offers_hoarded",
        Warning,
        "Frameworks hold offers without responding, so no other framework can use those resources.",
        evidence,
        "Make the scheduler decline the offers it does not use. Or set --offer_timeout on the \
         masters, longer than any scheduler needs to respond. With --offer_policy=adaptive, these \
         offers are rescinded when another framework waits.",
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
    report.add(
        "updates_unacknowledged",
        Warning,
        "Frameworks do not acknowledge status updates, which blocks later updates and drains.",
        evidence,
        "Make the scheduler acknowledge every status that has a uuid. Before you restart one that \
         hangs, check its failover timeout: all its tasks are killed unless it returns within \
         that time, with its framework ID.",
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
    let has_guarantees = lacking.values().any(|lacking| !lacking.is_empty());
    for agent in state.agents.values().take_while(|_| has_guarantees) {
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
        "Bring back the agents that are missing, add agents, or lower a guarantee with 'mesos quota set'.",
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
        let is_unusable = |resource: &Resource| {
            resource
                .reservation_role()
                .is_some_and(|role| !has_user(state, role, resource))
        };
        if !agent.total_resources.iter().any(is_unusable) {
            continue;
        }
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
    report.add(
        "reservations_unusable",
        Warning,
        "No framework can use these reservations.",
        reservations,
        "If the role is still needed, start its scheduler, which may only be stopped. If no \
         framework will need the resources again, release them with 'mesos reservation remove'. A \
         static reservation is part of the agent's --resources.",
    );
    report.add(
        "volumes_unusable",
        Warning,
        "No framework can use these persistent volumes.",
        volumes,
        "If the role is still needed, start its scheduler, which may only be stopped. A shared \
         volume needs a framework with the capability SHARED_RESOURCES. 'mesos volume remove' \
         deletes the data permanently, so wait for the owner's confirmation.",
    );
}

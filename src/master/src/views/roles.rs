//! `/roles` and GET_ROLES (upstream: src/master/readonly_handler.cpp `roles`, src/master/http.cpp `getRoles`).

use std::collections::{BTreeMap, BTreeSet};

use master_core::state::Agent;
use master_core::{Resources, State};
use proto::json;
use proto::mesos;
use resources::{Name, Resource, ResourceLimits, ResourceQuantities};

use super::viewer::Viewer;

/// What a role and its subroles hold.
#[derive(Clone, Debug, Default)]
pub struct Role {
    pub weight: f64,
    pub frameworks: BTreeSet<String>,
    pub allocated: ResourceQuantities,
    pub offered: ResourceQuantities,
    pub reserved: ResourceQuantities,
    /// What is allocated, and what is reserved and not used.
    pub consumed: ResourceQuantities,
}

/// The agents that have reservations.
pub fn reserving_agents(state: &State) -> Vec<&Agent> {
    // Two short loops, because the processor can then wait for the memory of many agents at once.
    let mut agents: Vec<&Agent> = state.agents.values().map(|agent| &**agent).collect();
    agents.retain(|agent| agent.total_resources.iter().any(Resource::is_reserved));
    agents
}

/// Every role that somebody knows: subscribed, allocated, reserved or weighted, and its ancestors.
pub fn known_roles(state: &State) -> BTreeMap<String, Role> {
    let mut roles: BTreeMap<String, Role> = BTreeMap::new();
    let mut role = |name: &str| {
        for ancestor in resources::roles::ancestors(name) {
            roles.entry(ancestor.to_owned()).or_insert_with(new_role);
        }
        roles.entry(name.to_owned()).or_insert_with(new_role);
    };
    state.roles.keys().for_each(|name| role(name));
    state.weights.keys().for_each(|name| role(name));
    state.quota_configs.iter().for_each(|config| role(&config.role));
    let reserving = reserving_agents(state);
    for agent in &reserving {
        agent.total_resources.iter().filter_map(Resource::reservation_role).for_each(&mut role);
    }
    for (name, weight) in &state.weights {
        if let Some(role) = roles.get_mut(&**name) {
            role.weight = *weight;
        }
    }
    for (name, frameworks) in &state.roles {
        if let Some(role) = roles.get_mut(&**name) {
            role.frameworks = frameworks.iter().map(|id| id.to_string()).collect();
        }
    }
    for framework in state.frameworks.values() {
        add(&mut roles, &framework.total_used_resources, |role| &mut role.allocated);
        add(&mut roles, &framework.total_offered_resources, |role| &mut role.offered);
    }
    for agent in reserving {
        let mut used: BTreeMap<&str, ResourceQuantities> = BTreeMap::new();
        for resource in agent.used_resources.values().flat_map(Resources::iter) {
            if let Some(name) = resource.reservation_role() {
                used.entry(name).or_default().add_amount(resource.name(), resource.value().quantity());
            }
        }
        for (name, reserved) in agent.total_resources.reservations() {
            let used = used.remove(&*name).unwrap_or_default();
            let unused = reserved.quantities() - &used;
            for key in with_ancestors(&name) {
                if let Some(role) = roles.get_mut(key) {
                    role.reserved += &reserved.quantities();
                    role.consumed += &unused;
                }
            }
        }
    }
    roles.values_mut().for_each(|role| role.consumed += &role.allocated);
    roles
}

fn new_role() -> Role {
    Role { weight: 1.0, ..Role::default() }
}

fn with_ancestors(name: &str) -> impl Iterator<Item = &str> {
    resources::roles::ancestors(name).into_iter().chain(std::iter::once(name))
}

/// Ports and sets count as many as there are; those of different frameworks add up, also where their numbers are the same.
fn add(roles: &mut BTreeMap<String, Role>, resources: &Resources, part: impl Fn(&mut Role) -> &mut ResourceQuantities) {
    for (name, amount) in resources.allocations() {
        for key in with_ancestors(&name) {
            if let Some(role) = roles.get_mut(key) {
                *part(role) += &amount.quantities();
            }
        }
    }
}

/// The body of `/roles`.
pub fn roles(state: &State, viewer: &Viewer) -> String {
    json::object(|o| {
        o.array("roles", |a| {
            for (name, role) in known_roles(state).into_iter().filter(|(name, _)| viewer.sees_role(name)) {
                let all = role.allocated.clone() + &role.offered;
                a.object(|o| {
                    o.field("name", &name);
                    o.field("weight", &role.weight);
                    let quota = state.quota_configs.iter().find(|config| config.role == name);
                    let guarantee = quota.map(|quota| ResourceQuantities::from_proto(&quota.guarantees));
                    let limit = quota.map(|quota| ResourceLimits::from_proto(&quota.limits));
                    o.object("quota", |o| {
                        o.field("role", &name);
                        o.field("guarantee", &guarantee.unwrap_or_default());
                        o.field("limit", &limit.unwrap_or_default());
                        o.field("consumed", &role.consumed);
                    });
                    o.field("resources", &all);
                    o.field("allocated", &role.allocated);
                    o.field("offered", &role.offered);
                    o.field("reserved", &role.reserved);
                    o.array("frameworks", |a| role.frameworks.iter().for_each(|id| a.element(id)));
                });
            }
        });
    })
}

/// The roles as messages, for GET_ROLES.
pub fn role_messages(state: &State, viewer: &Viewer) -> Vec<mesos::Role> {
    known_roles(state)
        .into_iter()
        .filter(|(name, _)| viewer.sees_role(name))
        .map(|(name, role)| {
            let all = role.allocated + &role.offered;
            let shown = all.iter().filter(|(name, _)| matches!(name, Name::Cpus | Name::Mem | Name::Disk | Name::Gpus));
            mesos::Role {
                name,
                weight: role.weight,
                frameworks: role.frameworks.into_iter().map(|value| mesos::FrameworkId { value }).collect(),
                resources: shown.map(|(name, amount)| Resource::scalar(name.as_str(), amount).to_proto()).collect(),
            }
        })
        .collect()
}

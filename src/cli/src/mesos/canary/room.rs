//! Whether the canary fits on an agent. Resources that are offered to others count as free.

use client::model::{Agent, Amounts};
use outcomes::fit::Usable;
use serde_json::Value;

pub const NEEDS: [(&str, f64); 2] = [("cpus", 0.1), ("mem", 32.0)];

fn covers(free: f64, needed: f64) -> bool {
    (free * 1000.0).round() >= needed * 1000.0
}

fn unused(agent: &Agent, name: &str) -> f64 {
    let of = |amounts: &Amounts| amounts.0.get(name).and_then(Value::as_f64).unwrap_or(0.0);
    of(&agent.resources) - of(&agent.used_resources)
}

fn sum<'a>(resources: impl Iterator<Item = &'a Value>, name: &str) -> f64 {
    resources
        .filter(|resource| resource["name"] == name && resource.get("revocable").is_none())
        .filter_map(|resource| resource["scalar"]["value"].as_f64())
        .sum()
}

fn reservation_role(resource: &Value) -> Option<&str> {
    let last = resource["reservations"]
        .as_array()
        .and_then(|stack| stack.last());
    last.unwrap_or(resource)["role"].as_str()
}

pub fn is_full(agent: &Agent) -> bool {
    NEEDS
        .iter()
        .any(|(name, needed)| !covers(unused(agent, name), *needed))
}

fn unused_reservation(agent: &Agent, owner: &str, name: &str) -> f64 {
    let used = agent
        .used_resources_full
        .iter()
        .filter(|resource| reservation_role(resource) == Some(owner));
    sum(agent.reserved_resources_full[owner].iter(), name) - sum(used, name)
}

fn unreserved(agent: &Agent, name: &str) -> f64 {
    let owners = agent.reserved_resources_full.keys();
    let reserved: f64 = owners
        .map(|owner| unused_reservation(agent, owner, name))
        .sum();
    unused(agent, name) - reserved
}

/// The canary takes each resource from one reservation, or from the unreserved ones that are not
/// `withheld`.
pub fn has_room(agent: &Agent, role: &str, withheld: &[&str]) -> bool {
    NEEDS.iter().all(|(name, needed)| {
        let is_reserved = agent.reserved_resources_full.keys().any(|owner| {
            Usable::by(role).includes_reservation(owner)
                && covers(unused_reservation(agent, owner, name), *needed)
        });
        is_reserved || !withheld.contains(name) && covers(unreserved(agent, name), *needed)
    })
}

/// The resources whose whole free amount is kept for the guarantees of other roles. `roles` is the response of `/master/roles`.
pub fn withheld(agents: &[Agent], roles: &Value, role: &str) -> Vec<&'static str> {
    let mut names = Vec::new();
    for (name, needed) in NEEDS {
        let mut own = 0.0;
        let mut foreign = 0.0;
        for listed in roles["roles"].as_array().into_iter().flatten() {
            let amount = |key: &str| listed["quota"][key][name].as_f64().unwrap_or(0.0);
            let unmet = (amount("guarantee") - amount("consumed")).max(0.0);
            let owner = listed["name"].as_str().unwrap_or_default();
            if Usable::by(role).includes_reservation(owner) {
                own += unmet;
            } else if !owner.contains('/') {
                foreign += unmet;
            }
        }
        let free: f64 = agents.iter().map(|agent| unreserved(agent, name)).sum();
        if !covers(own, needed) && !covers(free - foreign, needed) {
            names.push(name);
        }
    }
    names
}

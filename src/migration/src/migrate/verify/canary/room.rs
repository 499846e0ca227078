//! Whether the canary fits on an agent. Resources that are offered to others count as free.

use client::model::{Agent, Amounts};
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

/// A role can use unreserved resources, its own reservations and those of its ancestors.
pub fn has_room(agent: &Agent, role: &str) -> bool {
    NEEDS.iter().all(|(name, needed)| {
        let mut unreserved = unused(agent, name);
        for (owner, reserved) in &agent.reserved_resources_full {
            let used = agent
                .used_resources_full
                .iter()
                .filter(|resource| reservation_role(resource) == Some(owner.as_str()));
            let free = sum(reserved.iter(), name) - sum(used, name);
            let is_usable = owner == role || resources::roles::is_strict_subrole_of(role, owner);
            if is_usable && covers(free, *needed) {
                return true;
            }
            unreserved -= free;
        }
        covers(unreserved, *needed)
    })
}

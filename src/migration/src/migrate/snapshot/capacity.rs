//! How much of each resource an agent has.

use std::collections::BTreeMap;

use serde_json::Value;

/// In thousandths, by name. Ranges and sets count their elements.
pub type Capacity = BTreeMap<String, u64>;

/// Leaves out revocable resources and those of providers, which change by themselves.
pub fn of(resources: &[Value]) -> Capacity {
    let mut capacity = Capacity::new();
    for resource in resources {
        if resource.get("revocable").is_none()
            && resource.get("provider_id").is_none()
            && let Some(name) = resource["name"].as_str()
        {
            let sum = capacity.entry(name.to_owned()).or_default();
            *sum = sum.saturating_add((amount(resource) * 1000.0).round() as u64);
        }
    }
    capacity
}

fn amount(resource: &Value) -> f64 {
    if let Some(ranges) = resource["ranges"]["range"].as_array() {
        let size = |range: &Value| number(&range["end"]) - number(&range["begin"]) + 1.0;
        return ranges.iter().map(size).sum();
    }
    match resource["set"]["item"].as_array() {
        Some(items) => items.len() as f64,
        None => number(&resource["scalar"]["value"]),
    }
}

/// Some releases quote 64-bit integers.
fn number(value: &Value) -> f64 {
    let quoted = || value.as_str()?.parse().ok();
    value.as_f64().or_else(quoted).unwrap_or(0.0)
}

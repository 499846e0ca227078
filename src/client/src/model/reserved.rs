//! Keeps only the reserved part of an agent's used resources.
//!
//! The sums tell all that the tools need of the others. As JSON trees, those would take nine
//! tenths of the memory of a large cluster's agents.

use serde::{Deserialize as _, Deserializer};
use serde_json::Value;

pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Value>, D::Error> {
    let mut resources = Vec::deserialize(from)?;
    resources.retain(is_reserved_or_volume);
    resources.shrink_to_fit();
    Ok(resources)
}

fn is_reserved_or_volume(resource: &Value) -> bool {
    // Old masters name only the role of a reservation.
    let has_role = resource.get("role").is_some_and(|role| role != "*");
    has_role || resource.get("reservations").is_some() || resource.get("disk").is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::model::Agent;

    #[test]
    fn an_agent_keeps_no_unreserved_resource() {
        let kept = [
            json!({"name": "cpus", "reservations": [{"role": "db"}]}),
            json!({"name": "mem", "role": "db"}),
            json!({"name": "disk", "role": "*", "disk": {"persistence": {"id": "data"}}}),
        ];
        let others = [json!({"name": "cpus", "role": "*"}), json!({"name": "mem"})];
        let listed = json!({"used_resources_full": ([&others[..], &kept].concat())});

        let agent: Agent = serde_json::from_value(listed).unwrap();
        assert_eq!(agent.used_resources_full, kept);
    }
}

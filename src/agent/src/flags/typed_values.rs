//! Warnings about resources, attributes and ranges that are ignored or read in a surprising way.

use proto::mesos::Resource;
use stout::flags::{Warning, json};

use ::resources::surprises;

use super::AgentFlags;

pub(super) fn warnings(flags: &AgentFlags) -> Vec<Warning> {
    let resources = flags.resources.resources.as_deref().unwrap_or_default();
    let attributes = flags.resources.attributes.as_deref().unwrap_or_default();
    let isolated_ports = flags.network.container_ports_isolated_range.as_deref();
    let by_flag = [
        ("resources", json::remarks::<Resource>(resources)),
        ("resources", surprises::of_resources(resources)),
        (
            "resources",
            Vec::from_iter(surprises::of_total_memory(resources)),
        ),
        ("attributes", surprises::of_attributes(attributes)),
        (
            "container_ports_isolated_range",
            Vec::from_iter(isolated_ports.and_then(surprises::of_ranges)),
        ),
    ];
    let mut warnings = Vec::new();
    for (flag, texts) in by_flag {
        warnings.extend(
            texts
                .iter()
                .map(|text| Warning(format!("Flag '{flag}': {text}"))),
        );
    }
    warnings
}

//! The variables that tell a task where it can be reached.

use std::collections::BTreeMap;

use super::allocation::Mapping;
use crate::definition::Definition;

/// Without `--endpoint-env`, only the own ports set any: some images listen on `$HOST` and `$PORT`,
/// which must not change when a port is published.
pub fn variables(
    definition: &Definition,
    hostname: &str,
    mappings: &[Mapping],
) -> BTreeMap<String, String> {
    let ports: Vec<_> = mappings.iter().map(|one| one.host.to_string()).collect();
    let mut values = BTreeMap::new();

    if let Some(first) = ports.first()
        && (definition.port.is_some() || definition.endpoint_env)
    {
        values.extend(["PORT", "PORT0"].map(|name| (name.to_owned(), first.clone())));
    }
    let own = ports.iter().take(definition.own_ports().count());
    values.extend((own.enumerate()).map(|(index, port)| (format!("PORT{index}"), port.clone())));
    if !definition.endpoint_env {
        return values;
    }

    values.insert("HOST".to_owned(), hostname.to_owned());
    if !ports.is_empty() {
        values.insert("PORTS".to_owned(), ports.join(","));
    }
    for (index, (mapping, port)) in mappings.iter().zip(ports).enumerate() {
        values.insert(format!("PORT{index}"), port.clone());
        values.insert(format!("PORT_{}", mapping.container), port);
    }
    values
}

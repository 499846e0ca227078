//! The plugins of a network: one, or the list `plugins` of a `.conflist`, of which each gets the result of the one before.

use launch::cni;
use proto::json::{Json, Number, Value};
use proto::mesos::network_info::PortMapping;

use super::networks::Configuration;

const PORT_MAPPINGS: &str = "portMappings";

/// The configuration of each plugin in the order of attaching; at least one.
pub fn plugins(network: &Configuration) -> Result<Vec<Configuration>, String> {
    let listed = match network
        .get("plugins")
        .filter(|_| !network.contains_key("type"))
    {
        None => return Ok(vec![network.clone()]),
        Some(Value::Array(listed)) if !listed.is_empty() => listed,
        Some(_) => return Err("'plugins' must be a list of at least one plugin".to_owned()),
    };
    let complete = |plugin: &Value| {
        let Value::Object(plugin) = plugin else {
            return Err("An entry of 'plugins' is not an object".to_owned());
        };
        let shared = ["name", "cniVersion"]
            .into_iter()
            .filter_map(|name| network.get_key_value(name));
        Ok(plugin
            .iter()
            .chain(shared)
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect())
    };
    listed.iter().map(complete).collect()
}

/// The reverse of [`plugins`].
pub fn list(name: &str, plugins: &[Configuration]) -> Configuration {
    let plugins = Value::Array(plugins.iter().cloned().map(Value::Object).collect());
    [
        ("name".to_owned(), Value::String(name.to_owned())),
        ("plugins".to_owned(), plugins),
    ]
    .into()
}

fn takes_port_mappings(plugin: &Configuration) -> bool {
    let capabilities = cni::object(plugin, "capabilities").ok().flatten();
    matches!(
        capabilities.and_then(|all| all.get(PORT_MAPPINGS)),
        Some(Value::Boolean(true))
    )
}

/// Whether the plugin leads ports of the host to the container.
pub fn maps_ports(plugin: &Configuration) -> bool {
    takes_port_mappings(plugin) || cni::text(plugin, "type") == Ok(Some("mesos-cni-port-mapper"))
}

/// Whether a DEL that failed with `error` may have left port mappings. `mesos-cni-port-mapper` removes them before it calls its delegate.
pub fn keeps_mappings(plugin: &Configuration, error: &str) -> bool {
    maps_ports(plugin) && !error.contains("Could not execute the delegate plugin")
}

/// Tells a plugin with the capability `portMappings`, such as `portmap`, what the framework asked for.
pub fn add_port_mappings(plugin: &mut Configuration, mappings: &[PortMapping]) {
    if !takes_port_mappings(plugin) {
        return;
    }
    let describe = |mapping: &PortMapping| {
        let port = |port: u32| Value::Number(Number::Signed(port.into()));
        let protocol = Value::String(mapping.protocol.as_deref().unwrap_or("tcp").to_lowercase());
        let fields = [
            ("hostPort", port(mapping.host_port)),
            ("containerPort", port(mapping.container_port)),
            ("protocol", protocol),
        ];
        Value::Object(fields.map(|(name, value)| (name.to_owned(), value)).into())
    };
    let mut runtime = cni::object(plugin, "runtimeConfig")
        .ok()
        .flatten()
        .cloned()
        .unwrap_or_default();
    runtime.insert(
        PORT_MAPPINGS.to_owned(),
        Value::Array(mappings.iter().map(describe).collect()),
    );
    plugin.insert("runtimeConfig".to_owned(), Value::Object(runtime));
}

/// A plugin's standard input; `previous` is the result so far, or empty.
pub fn input(plugin: &Configuration, previous: &str) -> String {
    let (mut plugin, mut text) = (plugin.clone(), String::new());
    if let Ok(result @ Value::Object(_)) = proto::json::parse_value(previous.as_bytes()) {
        plugin.insert("prevResult".to_owned(), result);
    }
    Value::Object(plugin).write(&mut text);
    text
}

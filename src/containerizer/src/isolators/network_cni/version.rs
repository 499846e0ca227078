//! Version selection for networks with `cniVersions` (CNI 1.1).

use launch::cni::{self, Action, Call};
use proto::json::Value;

use super::chain;
use super::networks::{Configuration, Networks};

/// The versions whose ADD and DEL the agent implements, highest first.
const SUPPORTED: [&str; 7] = [
    "1.1.0", "1.0.0", "0.4.0", "0.3.1", "0.3.0", "0.2.0", "0.1.0",
];

fn contains(versions: &[Value], version: &str) -> bool {
    versions
        .iter()
        .any(|one| matches!(one, Value::String(one) if one == version))
}

/// The names of a plugin and of those that it calls.
fn programs(plugin: &Configuration) -> Vec<&str> {
    let called = ["ipam", "delegate"]
        .into_iter()
        .filter_map(|key| cni::object(plugin, key).ok()?);
    called
        .flat_map(programs)
        .chain(cni::text(plugin, "type").ok().flatten())
        .collect()
}

/// The plugin's response to VERSION; `None` if it does not implement that command.
fn versions_of(program: &str, networks: &Networks) -> Option<Vec<Value>> {
    let directories = &networks.plugins;
    let call = Call {
        action: Action::Version,
        container: "",
        namespace: None,
        interface: "",
        directories,
        arguments: None,
    };
    let input = format!(r#"{{"cniVersion":"{}"}}"#, SUPPORTED[0]);
    let ended = cni::run(&cni::find(program, directories)?, &call, &input).ok()?;
    let Ok(Value::Object(mut response)) = proto::json::parse_value(&ended.stdout) else {
        return None;
    };
    match response.remove("supportedVersions")? {
        Value::Array(versions) => Some(versions),
        _ => None,
    }
}

/// Sets `cniVersion` to the highest version that the network lists and that the agent and all its plugins support. Blocks.
pub fn select(mut network: Configuration, networks: &Networks) -> Result<Configuration, String> {
    let mut listed = match network.remove("cniVersions") {
        Some(Value::Array(listed)) if !listed.is_empty() => listed,
        None | Some(Value::Null | Value::Array(_)) => return Ok(network),
        Some(_) => return Err("'cniVersions' must be a list of versions".to_owned()),
    };
    listed.extend(network.remove("cniVersion"));
    let mut candidates = SUPPORTED.to_vec();
    candidates.retain(|version| contains(&listed, version));
    let mut limited_by = "the agent".to_owned();
    for program in chain::plugins(&network)?.iter().flat_map(programs) {
        if !candidates.is_empty()
            && let Some(versions) = versions_of(program, networks)
        {
            candidates.retain(|version| contains(&versions, version));
            limited_by += &format!(" and plugin '{program}'");
        }
    }
    let highest = candidates.first().ok_or_else(|| {
        format!("No version in 'cniVersion' or 'cniVersions' is supported by {limited_by}")
    })?;
    network.insert(
        "cniVersion".to_owned(),
        Value::String((*highest).to_owned()),
    );
    Ok(network)
}

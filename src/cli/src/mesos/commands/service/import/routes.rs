//! The entries for `mesos proxy` that stand for an app's service ports and marathon-lb's labels.
//!
//! They are only proposed, because each one opens a port, and Marathon assigns service ports to
//! apps that never asked for any.

use serde_json::Value;

use super::draft::{Draft, toml_string};

const PREFIX: &str = "HAPROXY_";
/// The settings of a port that an entry states, or that only choose marathon-lb's instances.
const CONVERTED: [&str; 4] = ["PORT", "VHOST", "GROUP", "ENABLED"];
/// Without these, a route would serve what marathon-lb kept from some clients.
const RESTRICTIONS: [&str; 3] = ["AUTH", "ACL", "PATH"];
/// marathon-lb serves every virtual host on this port.
const HTTP_PORT: u32 = 80;

/// Call it after the draft has its labels and ports.
pub fn convert(service: &str, draft: &mut Draft) -> String {
    let role = draft.get("role").and_then(Value::as_str).unwrap_or("*");
    let target = format!(
        "role = {}\nservice = {}\n",
        toml_string(role),
        toml_string(service)
    );

    let mut entries = String::new();
    let mut warnings = Vec::new();
    for (position, port) in draft.ports.iter().enumerate() {
        let own = format!("{PREFIX}{}_", port.index);
        let label = |name: &str| {
            draft
                .labels
                .get(&format!("{own}{name}"))
                .map(|text| text.trim())
        };
        let mut settings = draft.labels.keys().filter_map(|key| key.strip_prefix(&own));
        if settings.any(|name| RESTRICTIONS.iter().any(|word| name.contains(word))) {
            warnings.push(format!("no route is proposed for port {}", port.index));
            continue;
        }
        if port.is_only_udp && port.service_port > 0 {
            warnings.push(format!(
                "'mesos proxy' does not serve UDP, so port {} gets no route",
                port.index
            ));
        }
        let is_disabled = label("ENABLED").is_some_and(|text| text.eq_ignore_ascii_case("false"));
        if port.is_only_udp || is_disabled {
            continue;
        }

        let mut add = |listen: u32, host: Option<&str>| {
            let host = host.map_or_default(|host| format!("host = {}\n", toml_string(host)));
            entries += &format!("[[route]]\nlisten = {listen}\n{host}{target}port = {position}\n");
        };
        let number = label("PORT").and_then(|text| text.parse().ok());
        match number.unwrap_or(port.service_port) {
            0 => {}
            number => add(number, None),
        }
        let hosts = label("VHOST").into_iter().flat_map(|text| text.split(','));
        for host in hosts.map(str::trim).filter(|host| !host.is_empty()) {
            add(HTTP_PORT, Some(host));
        }
    }

    let keys = draft.labels.keys();
    let ignored = keys.filter(|key| key.strip_prefix(PREFIX).is_some_and(is_ignored));
    warnings.extend(ignored.map(|key| format!("'mesos proxy' has nothing like the label {key}")));
    let mut groups =
        (draft.labels.iter()).filter(|(key, _)| key.starts_with(PREFIX) && key.ends_with("_GROUP"));
    if !entries.is_empty() && groups.any(|(_, group)| group != "external") {
        warnings.push("it was not in the group 'external', so choose its proxy with care".into());
    }
    if !entries.is_empty() {
        warnings.push("marathon-lb will not find this service. See its routes in the file".into());
    } else if draft.labels.keys().any(|key| key.starts_with(PREFIX)) {
        warnings.push("marathon-lb will not find this service. Write its routes by hand".into());
    }
    draft.warnings.extend(warnings);
    entries
}

/// For a label without its prefix, such as `0_VHOST` or `GROUP`.
fn is_ignored(name: &str) -> bool {
    let setting = name.trim_start_matches(|letter: char| letter.is_ascii_digit());
    !CONVERTED.contains(&setting.trim_start_matches('_'))
}

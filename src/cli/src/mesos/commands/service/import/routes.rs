//! The entries for `mesos proxy`, each checked by the proxy's own parser.
//!
//! They are only proposed, because each one opens a port. [`super::marathon_lb`] decides which
//! ones a port gets.

use std::collections::BTreeMap;

use proxy_core::routes::{self, Route};
use serde_json::Value;

use super::draft::{Draft, toml_string, toml_value};
use super::marathon_lb::{self, Entry, Labels};

/// Gives routes to these services, whose drafts have their labels and ports.
pub fn propose(mut services: Vec<(&str, &mut Draft)>) {
    // marathon-lb skips an app without tasks, so its successor has had its host names.
    services.sort_by_key(|(_, draft)| draft.is_suspended());
    let mut proposals = Proposals::default();
    for (name, draft) in services {
        draft.routes = proposals.add(name, draft);
    }
}

/// The routes so far, by the group of marathon-lb. Those of one group must fit into one file.
#[derive(Default)]
struct Proposals(BTreeMap<String, Vec<Route>>);

impl Proposals {
    fn add(&mut self, service: &str, draft: &mut Draft) -> String {
        let role = draft.get("role").and_then(Value::as_str).unwrap_or("*");
        let (role, name) = (toml_string(role), toml_string(service));
        // Marathon's tasks can have the service's name, and the proxy serves only one framework.
        let target = format!("role = {role}\nservice = {name}\nframework = {name}\n");

        let (all_labels, mut text) = (draft.labels.clone(), String::new());
        let mut has_http = false;
        for port in draft.ports.clone() {
            let labels = Labels::of_port(&all_labels, port.index);
            let mut own = String::new();
            for entry in labels.entries(&port, draft) {
                let choice = toml_value(&port.choice);
                let route = format!("[[route]]\n{}{target}port = {choice}\n", keys(&entry));
                match self.accept(&route, labels.group().unwrap_or_default()) {
                    Ok(()) => {
                        own += &route;
                        has_http |= entry.host.is_some();
                    }
                    Err(reason) => {
                        let reason = format!("'mesos proxy' refuses {entry}: {reason}");
                        labels.report(&format!("port {}", port.index), &reason, draft);
                    }
                }
            }
            if let Some(group) = labels.inner_group().filter(|_| !own.is_empty()) {
                let (index, group) = (port.index, toml_string(group));
                text += &format!("# Only for the proxy that replaces the group {group}\n");
                draft.warn(format!(
                    "port {index} was in the group {group}, so choose its proxy with care"
                ));
            }
            text += &own;
        }

        if has_http {
            draft.warn(
                "the proxy sets no X-Forwarded-Port, and replaces X-Forwarded-For. \
                 List any balancer in front of it in 'trusted-proxies'",
            );
        }
        marathon_lb::warn_of_app(!text.is_empty(), draft);
        text
    }

    fn accept(&mut self, text: &str, groups: &str) -> Result<(), String> {
        let file = routes::parse(text).map_err(|mistake| mistake.text)?;
        for route in file.routes {
            let mut others = (groups.split(',').filter_map(|group| self.0.get(group))).flatten();
            if let Some((other, rule)) =
                others.find_map(|one| Some((one, route.conflict_with(one)?)))
            {
                return Err(format!("{other} has that port. {rule}"));
            }
            for group in groups.split(',') {
                self.0
                    .entry(group.to_owned())
                    .or_default()
                    .push(route.clone());
            }
        }
        Ok(())
    }
}

fn keys(entry: &Entry) -> String {
    let listen = match &entry.address {
        Some(address) if address.contains(':') => format!("[{address}]:{}", entry.port).into(),
        Some(address) => format!("{address}:{}", entry.port).into(),
        None => Value::from(entry.port),
    };
    let values = [
        ("listen", listen),
        ("host", entry.host.clone().into()),
        ("path", entry.path.clone().into()),
        ("certificate", entry.certificate.clone().into()),
        ("redirect-to-https", entry.redirects.then_some(true).into()),
    ];
    let given = values.iter().filter(|(_, value)| !value.is_null());
    let lines = given.map(|(key, value)| format!("{key} = {}\n", toml_value(value)));
    lines.collect()
}

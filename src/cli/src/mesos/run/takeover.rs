//! Decides from the master's list of frameworks whether a service is new, can be taken over, or is refused. Pure.
//!
//! The framework's labels hold a hash of each task option, so a later start can name what has changed. Later releases
//! must compute the same labels, so a new option must have none unless it is given.

use std::collections::{BTreeMap, BTreeSet};

use mesos_sdk::v1::types::{FrameworkInfo, Label, Labels};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::Arguments;
use crate::mesos::model::Task;

const LABEL_PREFIX: &str = "mesos.run.";
/// Tells a process's own stale connection from that of its successor.
const PROCESS_LABEL: &str = "mesos.run-process";

/// An entry of `/frameworks`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Listed {
    pub id: String,
    pub name: String,
    pub user: String,
    pub tasks: Vec<Task>,
    unreachable_tasks: Vec<IgnoredAny>,
    principal: String,
    roles: Vec<String>,
    hostname: String,
    connected: bool,
    labels: Vec<ListedLabel>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ListedLabel {
    key: String,
    value: String,
}

#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error("framework {0} has that name, and 'mesos run' did not start it. Choose another --name")]
    Foreign(String),
    #[error("it exists with {0}. Use the same, or choose another --name")]
    OtherOwner(String),
    #[error(
        "it is already running, and its 'mesos run' on {0} is still connected. Stop that process first"
    )]
    Connected(String),
    #[error(
        "it exists with different task options: {options}. Repeat the original options, or end it first: mesos framework teardown {name}"
    )]
    Changed { options: String, name: String },
    #[error(
        "several frameworks have that name: {0}. End all but one with 'mesos framework teardown ID'"
    )]
    Ambiguous(String),
}

pub fn labels(options: &Arguments) -> Labels {
    let environment: BTreeMap<_, _> = options.env.iter().cloned().collect();
    let mut values = vec![
        ("command", json!(options.command)),
        ("image", json!(options.image)),
        ("cpus", json!(options.cpus)),
        ("mem", json!(options.mem)),
        ("env", json!(environment)),
        (
            "port",
            json!(options.port.map(|number| number.unwrap_or(0))),
        ),
        ("health-cmd", json!(options.health_cmd)),
        ("health-http", json!(options.health_http)),
        ("health-tcp", json!(options.health_tcp)),
        (
            "health-interval",
            json!(options.health_interval.as_secs_f64()),
        ),
        (
            "health-timeout",
            json!(options.health_timeout.as_secs_f64()),
        ),
        (
            "health-start-period",
            json!(options.health_start_period.as_secs_f64()),
        ),
        ("health-retries", json!(options.health_retries)),
    ];
    values.retain(|(_, value)| !value.is_null());
    let labels = values.into_iter().map(|(option, value)| {
        let digest = Sha256::digest(json!([options.name, value]).to_string());
        let hash = digest
            .iter()
            .take(8)
            .fold(0, |hash, byte| (hash << 8) | u64::from(*byte));
        Label {
            key: format!("{LABEL_PREFIX}{option}"),
            value: Some(format!("{hash:016x}")),
        }
    });
    Labels {
        labels: labels.collect(),
    }
}

/// The framework to take over among those with the service's name, if there is one. `user` is the value of `--user`.
pub fn choose(
    mut namesakes: Vec<Listed>,
    wanted: &FrameworkInfo,
    user: Option<&str>,
) -> Result<Option<Listed>, Refusal> {
    // A first SUBSCRIBE whose response was lost leaves an empty framework behind.
    let is_in_use = |framework: &Listed| {
        framework.connected
            || !framework.tasks.is_empty()
            || !framework.unreachable_tasks.is_empty()
    };
    let is_same_service = |framework: &Listed| {
        framework.principal == wanted.principal()
            && framework.roles == wanted.roles
            && changed_options(framework, wanted).is_empty()
    };
    if namesakes.iter().any(is_in_use) {
        namesakes.retain(is_in_use);
    } else if namesakes.iter().all(is_same_service) {
        namesakes.sort_by(|left, right| right.id.cmp(&left.id));
        namesakes.truncate(1);
    }
    if namesakes.len() > 1 {
        let ids: Vec<_> = namesakes
            .into_iter()
            .map(|framework| framework.id)
            .collect();
        return Err(Refusal::Ambiguous(ids.join(", ")));
    }
    let Some(found) = namesakes.pop() else {
        return Ok(None);
    };
    if !found
        .labels
        .iter()
        .any(|label| label.key.starts_with(LABEL_PREFIX))
    {
        return Err(Refusal::Foreign(found.id));
    }
    if found.principal != wanted.principal() {
        return Err(Refusal::OtherOwner(match found.principal.as_str() {
            "" => "no --principal".to_owned(),
            principal => format!("--principal '{principal}'"),
        }));
    }
    if found.roles != wanted.roles {
        return Err(Refusal::OtherOwner(format!(
            "--role '{}'",
            found.roles.join(",")
        )));
    }
    if found.connected {
        return Err(Refusal::Connected(found.hostname));
    }
    let mut changed = changed_options(&found, wanted);
    if user.is_some_and(|user| user != found.user) {
        changed.push("--user".to_owned());
    }
    if !changed.is_empty() {
        return Err(Refusal::Changed {
            options: changed.join(", "),
            name: found.name,
        });
    }
    Ok(Some(found))
}

fn changed_options(found: &Listed, wanted: &FrameworkInfo) -> Vec<String> {
    let before: BTreeSet<_> = found
        .labels
        .iter()
        .map(|label| (&label.key, label.value.as_str()))
        .collect();
    let labels = wanted.labels.iter().flat_map(|labels| &labels.labels);
    let after: BTreeSet<_> = labels.map(|label| (&label.key, label.value())).collect();
    let options = before
        .symmetric_difference(&after)
        .filter_map(|(key, _)| key.strip_prefix(LABEL_PREFIX));
    let mut changed: Vec<_> = options
        .map(|option| match option {
            "command" => "the command".to_owned(),
            option => format!("--{option}"),
        })
        .collect();
    changed.dedup();
    changed
}

/// Whether a new framework must give up its name. Of two simultaneous starts, the later one always sees the earlier.
pub fn has_rival(namesakes: &[Listed], own_id: &str) -> bool {
    let is_earlier = |id: &str| (id.len(), id) < (own_id.len(), own_id);
    let mut others = namesakes.iter().filter(|framework| framework.id != own_id);
    others.any(|other| !other.tasks.is_empty() || other.connected && is_earlier(&other.id))
}

pub fn process_label(process: &str) -> Label {
    Label {
        key: PROCESS_LABEL.to_owned(),
        value: Some(process.to_owned()),
    }
}

/// Whether another process is connected as this framework.
pub fn has_successor(namesakes: &[Listed], own_id: &str, process: &str) -> bool {
    namesakes
        .iter()
        .filter(|framework| framework.id == own_id && framework.connected)
        .flat_map(|framework| &framework.labels)
        .any(|label| label.key == PROCESS_LABEL && label.value != process)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_leftover_framework_does_not_prevent_a_start() {
        let key = "mesos.run.command";
        let label = Label {
            key: key.to_owned(),
            value: None,
        };
        let wanted = FrameworkInfo {
            labels: Some(Labels {
                labels: vec![label],
            }),
            ..FrameworkInfo::default()
        };
        for (unreachable, expected) in [(json!([]), "2"), (json!([{}]), "1")] {
            let listed = json!([
                {"id": "1", "labels": [{"key": key}], "unreachable_tasks": unreachable},
                {"id": "2", "labels": [{"key": key}]},
            ]);
            let found = choose(serde_json::from_value(listed).unwrap(), &wanted, None);
            assert_eq!(found.unwrap().unwrap().id, expected);
        }
    }

    #[test]
    fn the_labels_are_those_that_running_services_have() {
        let options = Arguments::of(
            "--name web --replicas 3 --image busybox -e B=2 -e A=1 --port --health-http / -- httpd -f",
        );
        let lines: Vec<_> = labels(&options)
            .labels
            .iter()
            .map(|label| format!("{}={}", label.key, label.value()))
            .collect();
        assert_eq!(
            lines,
            [
                "mesos.run.command=42fbcab83e0c6f3e",
                "mesos.run.image=a5ecc9fd471843b3",
                "mesos.run.cpus=f450b605a000a11f",
                "mesos.run.mem=dc7577401d945dd5",
                "mesos.run.env=4ab8c04141f615a2",
                "mesos.run.port=486741628b6d70ce",
                "mesos.run.health-http=09b619d97e136892",
                "mesos.run.health-tcp=b7629ce114a79764",
                "mesos.run.health-interval=e1559460c19b60fa",
                "mesos.run.health-timeout=4a20450e3ce8f027",
                "mesos.run.health-start-period=d4984b13aeb646e5",
                "mesos.run.health-retries=374af037933c1ee8"
            ]
        );
    }
}

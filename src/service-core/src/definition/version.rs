//! Hashes of the task options, from which [`outcomes::version`] computes the version.
//!
//! The framework has a label for each option, so a later start can name what has changed.
//! Later releases must compute the same, so a new option must have no label unless it is given.

use std::collections::BTreeSet;
use std::time::Duration;

use outcomes::version::{LABEL_PREFIX, hash, of_labels};
use proto::mesos::v1::Label;
use serde_json::{Value, json};

use super::{Containerizer, Definition, HealthCheck, Replicas};

pub const SURGE_LABEL: &str = "mesos.run-surge";

pub fn label(key: &str, value: impl ToString) -> Label {
    Label {
        key: key.to_owned(),
        value: Some(value.to_string()),
    }
}

pub fn labels(definition: &Definition) -> Vec<Label> {
    let constraints: BTreeSet<_> = definition.on.iter().map(ToString::to_string).collect();
    // The hosts of a pinned service are its scale, so another host must not restart its replicas.
    let has_constraints = !constraints.is_empty() && !definition.is_pinned();
    let (script, path, is_tcp) = match &definition.health {
        Some(HealthCheck::Command(script)) => (Some(script), None, false),
        Some(HealthCheck::Http(path)) => (None, Some(path), false),
        other => (None, None, other.is_some()),
    };
    let mut values = vec![
        ("command", json!(definition.command)),
        ("image", json!(definition.image)),
        ("cpus", json!(definition.cpus)),
        ("mem", json!(definition.mem)),
        ("env", json!(definition.env)),
        (
            "port",
            json!(definition.port.map(|number| number.unwrap_or(0))),
        ),
        ("health-cmd", json!(script)),
        ("health-http", json!(path)),
        ("health-tcp", json!(is_tcp)),
        (
            "health-interval",
            json!(definition.health_interval.as_secs_f64()),
        ),
        (
            "health-timeout",
            json!(definition.health_timeout.as_secs_f64()),
        ),
        (
            "health-start-period",
            json!(definition.health_start_period.as_secs_f64()),
        ),
        ("health-retries", json!(definition.health_retries)),
        (
            "uri",
            json!((!definition.uri.is_empty()).then_some(&definition.uri)),
        ),
        ("disk", json!(definition.disk)),
        ("reserved", json!(definition.reserved.then_some(true))),
        (
            "health-https",
            json!(definition.health_https.then_some(true)),
        ),
        ("gpus", json!(definition.gpus)),
        ("on", json!(has_constraints.then_some(constraints))),
        (
            "grace-period",
            json!(definition.grace_period.map(|period| period.as_secs_f64())),
        ),
        ("pull", json!(definition.pull.then_some(true))),
        ("args", json!(definition.args.then_some(true))),
        (
            "endpoint-env",
            json!(definition.endpoint_env.then_some(true)),
        ),
    ];
    values.extend(container_values(definition));
    values.extend(further_values(definition));
    values.extend(job_values(definition));
    values.retain(|(_, value)| !value.is_null());

    let labels = values.into_iter().map(|(option, value)| {
        let hash = hash(&json!([definition.name, value]));
        label(&format!("{LABEL_PREFIX}{option}"), format!("{hash:016x}"))
    });
    labels.collect()
}

/// Each is null unless its option is given.
fn container_values(definition: &Definition) -> [(&'static str, Value); 8] {
    let is_docker = definition.containerizer == Containerizer::Docker;
    let published: Vec<_> = definition.publish.iter().map(ToString::to_string).collect();
    let mounts: BTreeSet<_> = definition.volume.iter().map(ToString::to_string).collect();

    [
        ("containerizer", json!(is_docker.then_some("docker"))),
        // Otherwise a takeover without `--user` would silently launch as the image's user.
        // `image-user` needs no label of its own, because it only removes this one.
        ("user", json!(definition.docker_user())),
        ("network", json!(definition.network())),
        ("publish", unless_empty(json!(published))),
        ("discovery", json!(definition.discovery.then_some(true))),
        ("volume", unless_empty(json!(mounts))),
        ("label", unless_empty(json!(definition.label))),
        ("env-secret", unless_empty(json!(definition.env_secret))),
    ]
}

/// Each is null unless its option is given.
fn further_values(definition: &Definition) -> [(&'static str, Value); 9] {
    let switch = |is_on: bool| json!(is_on.then_some(true));
    let options = definition.docker_option.iter().map(ToString::to_string);
    let files = definition.config_file.iter();
    let files = files.map(|file| json!([file.path, file.content]));
    let checked_port = definition.health_port.map(|port| port.to_string());
    let accepts_redirect = switch(definition.health_accept_redirect);

    [
        ("unique", unless_empty(json!(definition.unique))),
        ("no-pull", switch(definition.no_pull)),
        ("privileged", switch(definition.privileged)),
        ("docker-option", unless_empty(options.collect())),
        ("config-file", unless_empty(files.collect())),
        ("extra-port", unless_empty(json!(definition.extra_port))),
        ("unreserved", switch(definition.unreserved)),
        ("health-port", json!(checked_port)),
        ("health-accept-redirect", accepts_redirect),
    ]
}

/// Each is null unless its option is given.
fn job_values(definition: &Definition) -> [(&'static str, Value); 4] {
    let seconds = |limit: Option<Duration>| json!(limit.map(|limit| limit.as_secs_f64()));
    let schedule = definition.schedule.as_ref().map(|one| &one.text);
    let zone = definition.time_zone.as_ref().map(|one| one.iana_name());
    [
        ("schedule", json!(schedule)),
        ("time-zone", json!(zone)),
        ("time-limit", seconds(definition.time_limit)),
        ("start-timeout", seconds(definition.start_timeout)),
    ]
}

fn unless_empty(value: Value) -> Value {
    let is_empty = value == json!([]) || value == json!({});
    if is_empty { Value::Null } else { value }
}

/// `surge` is no part of the version, so a change of it replaces no replica.
pub fn surge_label(definition: &Definition) -> Option<Label> {
    (definition.surge() != 1).then(|| label(SURGE_LABEL, definition.surge()))
}

pub fn of_definition(definition: &Definition) -> String {
    of_labels(
        labels(definition)
            .iter()
            .map(|label| (label.key.as_str(), label.value())),
    )
}

impl Definition {
    /// Covers all that the definition says. ZooKeeper stores it, so it must never change.
    pub fn hash(&self) -> String {
        let labels = labels(self).into_iter().chain(surge_label(self));
        let mut labels: Vec<_> = labels.map(|label| (label.key, label.value)).collect();
        labels.sort();

        let owner = (&self.role, &self.user);
        let replicas = self.replicas.map(|replicas| match replicas {
            Replicas::Count(count) => json!(count),
            Replicas::Each => json!(replicas.to_string()),
        });
        let all = json!([labels, replicas, owner, self.hosts()]);
        format!("{:016x}", hash(&all))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_task_option_changes_the_version_and_no_other_option_does() {
        let base = "--name web --replicas 3 --image shop:1";
        let mut seen = BTreeSet::from([of_definition(&Definition::of(base))]);
        for (words, is_new) in [
            ("--replicas 5", false),
            ("--replicas each", false),
            ("--uri /a", true),
            ("--disk 1GB", true),
            ("--disk 1024", false),
            ("--gpus 1", true),
            ("--on a --on b", true),
            ("--on b --on a", false),
            ("--grace-period 3s", true),
            ("--pull", true),
            ("--args", true),
            ("--user shop --containerizer mesos --network host", false),
            ("--containerizer docker", true),
            ("--containerizer docker --user shop", true),
            ("--containerizer docker -p 80", true),
            ("--containerizer docker -p 80/tcp --network bridge", false),
            ("--containerizer docker --user shop --image-user", false),
            ("--containerizer docker --privileged", true),
            ("--containerizer docker --docker-option init", true),
            ("--containerizer docker --docker-option init=true", false),
            ("--surge 0", false),
            ("--unique rack --unique hostname", true),
            ("--unique hostname --unique rack", false),
            ("--no-pull", true),
            ("--unreserved", true),
            ("--reserved", true),
            ("--health-https", true),
            ("--extra-port any", true),
            ("--health-port PORT1", true),
            ("--health-accept-redirect", true),
            ("--config-file a:b", true),
            ("--config-file other:b", false),
            ("--network web", true),
            ("--discovery", true),
            ("--endpoint-env", true),
            ("-l a=1", true),
            ("--env-secret A=b", true),
            ("--env-secret A=b#c", true),
            ("-v /a:/b", true),
            ("-v /a:/b:ro", true),
            ("-v db:/b --on a", true),
            ("-v db:/b/ --on a --on b", false),
        ] {
            let version = of_definition(&Definition::of(&format!("{base} {words}")));
            assert_eq!(seen.insert(version), is_new, "{words}");
        }
    }

    #[test]
    fn a_drain_finds_unreserved_and_reserved_among_the_labels() {
        for words in ["--unreserved -- serve", "--reserved -- serve", "-- serve"] {
            let definition = Definition::of(words);
            let mut labels = labels(&definition).into_iter();
            let found = labels.find_map(|one| outcomes::fit::Only::of_label(&one.key));
            assert_eq!(found, definition.usable().only, "{words}");
            assert_eq!(found.is_none(), words == "-- serve");
        }
    }

    #[test]
    fn the_labels_are_those_that_running_services_have() {
        let definition = Definition::of(
            "--name web --replicas 3 --image busybox -e B=2 -e A=1 --port --health-http / -- httpd -f",
        );
        assert_eq!(of_definition(&definition), "55dbc8fe");

        let lines: Vec<_> = labels(&definition)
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

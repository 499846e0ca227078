//! A task's labels: those that `mesos run` sets itself, and those of `--label`.

use outcomes::fit::{ON_LABEL, PORT_LABEL, UNIQUE_LABEL};
use outcomes::{declared, service};
use proto::mesos::v1::Label;
use stout::mesos_run;

use super::version::label;
use super::{Definition, Replicas};

pub fn check_key(key: &str) -> Result<(), &'static str> {
    if key.is_empty() {
        return Err("the label needs a key");
    }
    if is_reserved(key) {
        return Err("'mesos run' sets this label itself, from its other options");
    }
    Ok(())
}

/// Users may write [`UNIQUE_LABEL`] by hand, and then it only informs a drain.
fn is_reserved(key: &str) -> bool {
    let of_tasks = [
        service::LABEL,
        declared::REPLICAS,
        declared::JOB,
        ON_LABEL,
        PORT_LABEL,
        mesos_run::LABEL,
    ];
    let of_frameworks = ["mesos.service.replicas.", "mesos.run.", "mesos.run-"];
    of_tasks.contains(&key) || of_frameworks.iter().any(|prefix| key.starts_with(prefix))
}

/// `ports` are those of the agent that the task gets, the own ones first.
pub fn all(definition: &Definition, ports: &[u64]) -> Vec<Label> {
    let mut labels = match definition.replicas {
        Some(replicas) => of_replica(replicas, definition),
        None if definition.is_job() => vec![
            label(declared::JOB, true),
            label(service::LABEL, &definition.name),
        ],
        None => vec![label(declared::JOB, true)],
    };
    labels.push(label(mesos_run::LABEL, mesos_run::LABEL_VALUE));
    if !definition.extra_port.is_empty() {
        let own = ports.iter().take(definition.own_ports().count());
        let numbers: Vec<_> = own.map(ToString::to_string).collect();
        labels.push(label(service::PORT_ORDER_LABEL, numbers.join(",")));
    }

    let own = definition.label.iter();
    labels.extend(own.map(|(key, value)| label(key, value)));
    labels
}

fn of_replica(replicas: Replicas, definition: &Definition) -> Vec<Label> {
    let mut labels = vec![
        label(service::LABEL, &definition.name),
        label(declared::REPLICAS, replicas),
    ];
    labels.extend(definition.on.iter().map(|one| label(ON_LABEL, one)));
    labels.extend(definition.unique.iter().map(|one| label(UNIQUE_LABEL, one)));

    let ports = definition.fixed_ports().into_iter();
    labels.extend(ports.map(|port| label(PORT_LABEL, port)));
    labels
}

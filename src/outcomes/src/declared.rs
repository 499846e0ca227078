//! Facts that a framework declares in labels. They come before all guesses.
//!
//! | On | Label | Meaning |
//! |---|---|---|
//! | a task | `mesos.job=true` | The task is meant to end, and is no replica. |
//! | a task | `mesos.service.replicas=N` | The task's service wants N replicas. |
//! | a framework | `mesos.service.replicas.SERVICE=N` | The same, and it overrides the tasks. |
//! | a framework | `mesos.run-each=true` | Its service has a replica on each machine, and N follows the machines. |
//!
//! The framework's label exists because a task's labels cannot change, and a service may have no
//! task. Of several labels with one key, the first with a valid value counts.

use std::collections::BTreeMap;

use proto::mesos::FrameworkInfo;

use crate::{Condition, Framework, Task, service};

/// The key of the task label that declares a job, with the value `true`.
pub const JOB: &str = "mesos.job";
/// The key of the task label that declares how many replicas the task's service wants.
pub const REPLICAS: &str = "mesos.service.replicas";
/// The value of [`REPLICAS`] for a service that has a replica on each machine.
pub const EACH: &str = "each";
/// The key of the label of such a service's framework, with the value `true`.
pub const EACH_LABEL: &str = "mesos.run-each";
/// Each key for which [`is_task_key`] holds begins with this.
pub const TASK_KEY_PREFIX: &str = "mesos.";

/// The key of the framework label that declares how many replicas this service wants.
pub fn framework_key(service: &str) -> String {
    format!("{REPLICAS}.{service}")
}

/// Whether [`Task::read_label`] uses the labels with this key.
pub fn is_task_key(key: &str) -> bool {
    matches!(key, service::LABEL | JOB | REPLICAS)
}

fn parse_count(value: &str) -> Option<usize> {
    let count: u32 = value.parse().ok()?;
    count.try_into().ok()
}

impl<'a> Task<'a> {
    /// Records what one of the task's labels declares.
    pub fn read_label(&mut self, key: &str, value: &'a str) {
        match key {
            service::LABEL if self.service_label.is_none() && !value.is_empty() => {
                self.service_label = Some(value.into());
            }
            JOB => self.declared_job |= value == "true",
            // Only the framework has the number, but the task is no job.
            REPLICAS if value == EACH => self.declared_replicas = Some(1),
            REPLICAS => self.declared_replicas = self.declared_replicas.or(parse_count(value)),
            _ => {}
        }
    }
}

/// Reads [`Framework::declared_replicas`] from the keys and values of a framework's labels.
pub fn framework_replicas<'a>(
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for (key, value) in labels {
        if let Some(suffix) = key.strip_prefix(REPLICAS)
            && let Some(service) = suffix.strip_prefix('.')
            && !service.is_empty()
            && let Some(count) = parse_count(value)
        {
            counts.entry(service.to_owned()).or_insert(count);
        }
    }
    counts
}

/// [`framework_replicas`] for the labels in this message.
pub fn replicas_in(info: &FrameworkInfo) -> BTreeMap<String, usize> {
    let labels = info.labels.iter().flat_map(|list| &list.labels);
    framework_replicas(labels.filter_map(|label| Some((&*label.key, label.value.as_deref()?))))
}

/// Reads [`Framework::is_per_host`] from the keys and values of a framework's labels.
pub fn is_per_host<'a>(mut labels: impl Iterator<Item = (&'a str, &'a str)>) -> bool {
    labels.any(|label| label == (EACH_LABEL, "true"))
}

/// [`is_per_host`] for the labels in this message.
pub fn is_per_host_in(info: &FrameworkInfo) -> bool {
    is_per_host(crate::version::labels_in(info))
}

/// How many replicas a service wants, if that is declared. `tasks` are its live and ended tasks.
pub fn wanted(
    framework: Option<&Framework<'_>>,
    service: &str,
    tasks: &[&Task<'_>],
) -> Option<usize> {
    if let Some(framework) = framework {
        if framework.completed {
            return None;
        }
        if let Some(count) = framework.declared_replicas.get(service) {
            return Some(*count);
        }
    }

    let replicas = tasks.iter().filter(|task| !task.declared_job);
    let live = replicas.clone().filter(|task| task.is_live());
    if let Some(newest) = live.max_by(|a, b| launch_order(a).total_cmp(&launch_order(b))) {
        return newest.declared_replicas;
    }

    // A scheduler removes a service by stopping its last replica.
    let last = replicas.max_by(|a, b| a.updated.total_cmp(&b.updated))?;
    last.declared_replicas
        .filter(|_| last.condition() != Condition::Stopped)
}

/// A task without a status has only just been launched.
fn launch_order(task: &Task<'_>) -> f64 {
    if task.started == 0.0 {
        f64::INFINITY
    } else {
        task.started
    }
}

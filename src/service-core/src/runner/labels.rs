//! The framework labels that change while a service's scheduler runs.

use outcomes::declared;
use outcomes::job::{self, Job};
use outcomes::runner::{CAUSE_LABEL, REQUEST_LABEL, RESOURCES_LABEL, Waiting};
use proto::mesos::v1::FrameworkInfo;

use crate::definition::version::label;
use crate::job::ledger;

/// Keeps all other labels.
pub fn with_state(
    framework: &FrameworkInfo,
    waiting: Option<&Waiting>,
    job: Option<&Job>,
) -> FrameworkInfo {
    let keys = [REQUEST_LABEL, RESOURCES_LABEL, CAUSE_LABEL];
    let mut framework = framework.clone();
    let labels = &mut framework.labels.get_or_insert_default().labels;
    labels.retain(|label| !keys.contains(&label.key.as_str()) && label.key != job::LABEL);
    labels.extend(job.map(ledger::as_label));

    if let Some(waiting) = waiting {
        let values = [&waiting.request, &waiting.resources, &waiting.cause];
        labels.extend(std::iter::zip(keys, values).map(|(key, value)| label(key, value)));
    }
    framework
}

/// Sets the number of replicas that the framework's service wants.
pub fn set_count(framework: &mut FrameworkInfo, count: usize) {
    let key = declared::framework_key(&framework.name);
    let labels = &mut framework.labels.get_or_insert_default().labels;
    labels.retain(|label| label.key != key);
    labels.push(label(&key, count));
}

//! The label of the tasks of `mesos run`. They get a `HOME`, and a warning about an image's `USER`.
//! The tasks of other frameworks start as they do on Apache Mesos.

use proto::mesos::TaskInfo;

/// The label's key.
pub const LABEL: &str = "mesos.launched-by";
/// The label's value.
pub const LABEL_VALUE: &str = "mesos-run";

/// A parameter that Docker rejects. Our executor removes it if each secret variable has a value, so
/// an agent that would leave one empty fails the task.
pub const SECRETS_GUARD: &str = "env-secret-needs-a-newer-mesos-agent";

/// Whether the task has the label.
pub fn has_launched(task: &TaskInfo) -> bool {
    let mut labels = task.labels.iter().flat_map(|labels| &labels.labels);
    labels.any(|label| label.key == LABEL && label.value() == LABEL_VALUE)
}

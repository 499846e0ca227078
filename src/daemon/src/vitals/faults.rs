//! The lasting faults that an agent has met in its own work.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Faults {
    /// A write to the work directory.
    pub work_dir: Option<Fault>,
    /// The creation of a volume on a PATH or MOUNT disk.
    pub data_disk: Option<Fault>,
    /// The destroyed volumes whose data remains, oldest first.
    pub undeleted: Vec<Fault>,
    pub docker: Option<DockerOutage>,
    pub former_id: Option<FormerId>,
    /// Why tasks cannot use offered GPUs, each with its remedy.
    pub gpus: Vec<String>,
}

/// Something that keeps failing, or does not return.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub struct Fault {
    /// For how long.
    pub seconds: f64,
    pub is_hang: bool,
    /// The error, or what hangs. It can name frameworks, tasks and roles.
    pub detail: String,
}

/// The Docker daemon is down while Docker tasks run.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct DockerOutage {
    pub fault: Fault,
    /// The number of Docker tasks.
    pub tasks: usize,
    /// How many of them have a command health check, which pauses.
    pub paused: usize,
    /// The IDs of the first few of those.
    pub paused_ids: Vec<String>,
}

/// An agent with persistent volumes has registered with a new ID after a reboot.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct FormerId {
    pub id: String,
    /// The time since then.
    pub seconds: f64,
    /// What changed, for operators.
    pub cause: String,
    /// How many of the volumes no task has used since.
    pub volumes: usize,
}

//! Recognizes the processes of a container without the Docker daemon.

use crate::processes;

/// What distinguishes the task's container from all others.
pub struct Identity {
    variable: String,
    /// Docker's ID, once `docker inspect` has shown it.
    pub id: Option<String>,
}

impl Identity {
    /// For the container with this name.
    pub fn new(name: &str) -> Identity {
        Identity {
            variable: format!("MESOS_CONTAINER_NAME={name}"),
            id: None,
        }
    }

    /// Whether a process is in the container.
    pub fn contains(&self, pid: i32) -> bool {
        let in_cgroup = |id: &str| {
            processes::read(pid, "cgroup")
                .split(|c: char| !c.is_ascii_alphanumeric())
                .any(|word| word == id)
        };
        let mounts = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/mnt")).ok();
        // Only a full ID is unique. The Docker client may have the variable too.
        self.id
            .as_deref()
            .filter(|id| id.len() == 64)
            .is_some_and(in_cgroup)
            || (mounts(&pid.to_string()) != mounts("self")
                && processes::has_variable(pid, &self.variable))
    }
}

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

    /// Whether a process is in the container. Once the ID is known, this reads nothing that can block.
    pub fn contains(&self, pid: i32) -> bool {
        // Only a full ID is unique.
        match self.id.as_deref().filter(|id| id.len() == 64) {
            Some(id) => processes::read(pid, "cgroup")
                .split(|c: char| !c.is_ascii_alphanumeric())
                .any(|word| word == id),
            None => self.has_name(pid),
        }
    }

    /// The same for the process that Docker has named. Rootless Docker may give it no cgroup.
    pub fn confirms(&self, pid: i32) -> bool {
        self.contains(pid) || self.has_name(pid)
    }

    /// The Docker client may have the variable too, but shares this process's mount namespace.
    fn has_name(&self, pid: i32) -> bool {
        let mounts = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/mnt")).ok();
        mounts(&pid.to_string()) != mounts("self") && processes::has_variable(pid, &self.variable)
    }
}

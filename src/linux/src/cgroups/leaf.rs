//! In cgroups v2, a cgroup has either processes or children with controllers.
//!
//! A cgroup keeps its processes until it needs such children. Then it is split: the processes move to the child `leaf`.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use nix::unistd::{getegid, geteuid};

use super::cgroup::{Cgroup, CgroupError, Version};
use super::hierarchies::unified_name;

const LEAF: &str = "leaf";

/// How long processes may take to leave a cgroup. Those that are exiting cannot be moved.
const SPLIT_TIMEOUT: Duration = Duration::from_secs(10);

impl Cgroup {
    /// The child that has this cgroup's processes, if it was split.
    pub fn leaf(&self) -> Option<Cgroup> {
        (self.version() == Version::V2)
            .then(|| self.child(LEAF))
            .filter(Cgroup::exists)
    }

    /// Where this cgroup's processes are: in its leaf, or else in itself.
    pub fn home(&self) -> Cgroup {
        self.leaf().unwrap_or_else(|| self.clone())
    }

    /// Moves the processes to the leaf and enables `controllers` for all children. Repeating it is harmless.
    pub fn split(&self, controllers: &[&str]) -> Result<(), CgroupError> {
        let leaf = self.create_child(LEAF)?;
        // Whoever could make cgroups below the processes still can.
        let delegated = self
            .path()
            .metadata()
            .and_then(|own| leaf.delegate(own.uid(), own.gid()));
        delegated.map_err(|error| leaf.failed("change the owner of", "", error))?;
        // Otherwise a task could leave its own limits for the leaf.
        let revoked = self.give_membership_to(geteuid().as_raw(), getegid().as_raw());
        revoked.map_err(|error| self.failed("change the owner of", "cgroup.procs", error))?;
        let deadline = Instant::now() + SPLIT_TIMEOUT;
        // A process may fork while it is moved.
        while let processes @ [_, ..] = self.processes()?.as_slice() {
            // Processes in other PID namespaces appear as 0, which would move the caller.
            if processes.contains(&0) || Instant::now() >= deadline {
                let busy = io::Error::from_raw_os_error(libc::EBUSY);
                return Err(self.failed("move the processes out of", "", busy));
            }
            for pid in processes {
                match leaf.add(*pid) {
                    Err(CgroupError::Io { source, .. })
                        if source.raw_os_error() == Some(libc::ESRCH) => {}
                    moved => moved?,
                }
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        self.enable(controllers)
    }

    /// Makes a child unless it exists. Unlike [`Cgroup::create`], it does not bring back a cgroup that was removed.
    pub fn create_child(&self, name: &str) -> Result<Cgroup, CgroupError> {
        let child = self.child(name);
        match std::fs::create_dir(child.path()) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                Err(child.failed("create directory", "", error))
            }
            _ => Ok(child),
        }
    }

    /// Enables controllers, given by their v1 names, for the children of a v2 cgroup without processes.
    pub fn enable(&self, controllers: &[&str]) -> Result<(), CgroupError> {
        let enabled = self.read("cgroup.subtree_control")?;
        let missing: Vec<String> = controllers
            .iter()
            .filter_map(|controller| unified_name(controller))
            .filter(|name| !enabled.split_ascii_whitespace().any(|one| one == *name))
            .map(|name| format!("+{name}"))
            .collect();
        if missing.is_empty() {
            return Ok(());
        }
        self.write("cgroup.subtree_control", &missing.join(" "))
    }
}

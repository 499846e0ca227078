//! Where things lie under the runtime directory.
//!
//! Upstream: `src/slave/containerizer/mesos/paths.cpp`.

use std::path::{Path, PathBuf};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The directory of all containers.
pub fn containers(runtime_dir: &Path) -> PathBuf {
    runtime_dir.join("containers")
}

/// A container's directory, by its id as text: `containers/<parent>/containers/<child>` for `parent.child`.
pub fn container(runtime_dir: &Path, id: &str) -> PathBuf {
    id.split('.').fold(runtime_dir.to_owned(), |directory, one| containers(&directory).join(one))
}

/// The ids of all containers that have a directory below `root`, the outer ones first.
pub fn list(root: &Path) -> Vec<String> {
    let mut found = Vec::new();
    let mut queue = vec![(String::new(), root.to_owned())];
    while let Some((prefix, directory)) = queue.pop() {
        let Ok(entries) = std::fs::read_dir(containers(&directory)) else { continue };
        for entry in entries.flatten() {
            let Ok(name) = entry.file_name().into_string() else { continue };
            let id = if prefix.is_empty() { name } else { format!("{prefix}.{name}") };
            queue.push((id.clone(), entry.path()));
            found.push(id);
        }
    }
    found
}

/// A nested container's sandbox, by that of its root and its id as text.
pub fn nested_sandbox(root: &Path, id: &str) -> PathBuf {
    id.split('.').skip(1).fold(root.to_owned(), |directory, one| containers(&directory).join(one))
}

/// Where a container that belongs to no executor has its sandbox.
pub fn standalone_sandbox(work_dir: &Path, id: &str) -> PathBuf {
    containers(work_dir).join(id)
}

/// The `ContainerConfig` that the container was launched with.
pub const CONFIG: &str = "config";
/// The final `ContainerLaunchInfo`.
pub const LAUNCH_INFO: &str = "launch_info";
/// Process id of the container's first process.
pub const PID: &str = "pid";
/// Wait status, written by the container's first process when the command ended.
pub const STATUS: &str = "status";
/// How a nested container ended: a `ContainerTermination`. What is beside it stays until its sandbox or its root container goes.
pub const TERMINATION: &str = "termination";
/// The container belongs to no executor.
pub const STANDALONE: &str = "standalone.marker";
/// Address and network namespace of the agent that launched a top-level container.
pub const ORIGIN: &str = "agent";
/// The container does not outlive the agent: it is a session, or has been killed.
pub const DESTROY_ON_RECOVERY: &str = "force_destroy_on_recovery";
/// The devices of a container with a root file system of its own.
pub const DEVICES: &str = "devices";
/// The directory of facts about the container's I/O switchboard: `pid`, and [`SOCKET`].
pub const SWITCHBOARD: &str = "io_switchboard";
/// The path of the switchboard's socket.
pub const SOCKET: &str = "socket";
/// Where the memory that a container's processes share is mounted.
pub const SHARED_MEMORY: &str = "shm";
/// Where a container that is in the process namespace of its parent keeps the agent's `/proc`.
pub const AGENT_PROC: &str = "mnt/host_proc";
/// In the runtime directory: secrets of containers that are being launched.
pub const SECRETS: &str = ".secret";

/// The directory of a CSI volume in `parent`. Earlier builds spelled `!'()*~` the other way: theirs is used while it exists.
pub fn csi_directory(parent: &Path, volume: &str) -> PathBuf {
    const EARLIER: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    let earlier = parent.join(utf8_percent_encode(volume, EARLIER).to_string());
    let current = parent.join(libprocess::http::percent_encode(volume));
    if earlier != current && !current.exists() && earlier.exists() { earlier } else { current }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_csi_volume_keeps_the_directory_of_an_earlier_build() {
        let parent = tempfile::tempdir().unwrap();
        let directory = || super::csi_directory(parent.path(), "a-_.!'()*~\x7f/%7Eé");
        assert_eq!(directory(), parent.path().join("a-_.!'()*%7E\x7f%2F%257E%C3%A9"));
        let earlier = parent.path().join("a-_.%21%27%28%29%2A~%7F%2F%257E%C3%A9");
        std::fs::create_dir(&earlier).unwrap();
        assert_eq!(directory(), earlier);
    }
}

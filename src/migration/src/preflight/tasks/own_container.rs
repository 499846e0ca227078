//! Whether the executors end with the container in which their agent runs.
//!
//! [`crate::restart`] has the case that a PID namespace shows. This is for `--pid=host`, and for
//! executors that are yet to be launched.

use std::path::Path;

use agent::flags::AgentFlags;
use client::model::AgentReport;
use linux::mounts::{self, Mount};

use super::Report;

const DOCKER: &str = "the agent runs in a container, and the executors of Docker tasks end with \
    it, also with checkpoint. Drain the agent before you restart or replace its container. With \
    --docker_mesos_image, new executors get containers of their own, but their volumes cannot \
    have absolute paths, and they do not get the agent's TLS settings";
const MESOS: &str = "the agent runs in a container, and the tasks of the Mesos containerizer end \
    with it, also with checkpoint. If it has such tasks, drain the agent before you restart or \
    replace its container";

fn table_of(process: &str) -> Vec<Mount> {
    mounts::parse(std::fs::read(format!("/proc/{process}/mountinfo")).unwrap_or_default())
}

fn mount_at<'a>(table: &'a [Mount], path: &str) -> Option<&'a Mount> {
    table.iter().rfind(|mount| mount.target == Path::new(path))
}

/// A container that has the whole machine, with its own init and Docker daemon, does not count.
fn is_own_container(agent: &[Mount], init: &[Mount], docker_socket: &str) -> bool {
    // Container engines mount this file.
    if mount_at(agent, "/etc/hostname").is_none() {
        return false;
    }

    let [own, outer] = [agent, init].map(|table| {
        let root = mount_at(table, "/")?;
        Some((&root.device, &root.root))
    });
    let name = Path::new(docker_socket).file_name();
    let has_hosts_docker = agent.iter().any(|one| one.target.file_name() == name);
    has_hosts_docker || (outer.is_some() && own != outer)
}

/// `pid` and `state` are the running agent's. Without a `pid`, this process stands for the agent.
pub fn check(flags: &AgentFlags, pid: Option<u32>, state: Option<&AgentReport>, report: &Report) {
    let agent = table_of(&pid.map_or_else(|| "self".to_owned(), |pid| pid.to_string()));
    if !is_own_container(&agent, &table_of("1"), &flags.docker.docker_socket) {
        return;
    }

    // An agent that hides its flags shows none at all.
    let shown = state
        .map(|state| &state.flags)
        .filter(|all| !all.is_empty());
    let lacks_image = flags.docker.docker_mesos_image.is_none()
        || shown.is_some_and(|all| !all.contains_key("docker_mesos_image"));

    let containerizers = &flags.containerizer.containerizers;
    if containerizers.contains("docker") && lacks_image {
        report.warn(DOCKER);
    }
    if containerizers.contains("mesos") {
        report.warn(MESOS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(lines: &[&str]) -> Vec<Mount> {
        let lines = lines.iter().map(|line| format!("{line} rw - x y rw\n"));
        mounts::parse(lines.collect::<String>())
    }

    #[test]
    fn a_container_counts_unless_it_is_the_whole_machine() {
        let host = table(&["1 0 8:1 / /"]);
        let lines = ["2 0 0:50 / /", "3 2 8:1 /c/hostname /etc/hostname"];
        let container = table(&lines);
        let with_socket = table(&[lines[0], lines[1], "4 2 0:9 /docker.sock /run/docker.sock"]);
        let counts = |agent, init| is_own_container(agent, init, "/var/run/docker.sock");

        assert!(counts(&container, &host) && counts(&with_socket, &with_socket));
        assert!(!counts(&host, &host) && !counts(&container, &container));
    }
}

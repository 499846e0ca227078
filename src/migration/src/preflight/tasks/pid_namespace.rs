//! Whether the agent can see the processes of Docker containers.

use agent::flags::AgentFlags;
use tokio::net::UnixStream;

use super::Report;

pub async fn check(flags: &AgentFlags, report: &Report) {
    if !flags.containerizer.containerizers.contains("docker") {
        return;
    }
    let Ok(daemon) = UnixStream::connect(&flags.docker.docker_socket).await else {
        return report.not_checked(
            "whether the agent can see the processes of Docker containers, because \
             --docker_socket does not answer",
        );
    };

    // The kernel reports 0 for a process outside this PID namespace.
    if daemon.peer_cred().is_ok_and(|peer| peer.pid() == Some(0)) {
        report.warn(
            "the Docker daemon is outside this PID namespace, so HTTP and TCP checks of Docker \
             tasks can fail: start the agent's container with --pid=host",
        );
    }
}

//! The passwords that the daemon to be replaced shows to its users, so that they must be changed.

use daemon::forks::Daemon;
use stout::secrets::{HIDDEN, shown};

use super::{Report, peers};

/// Apache Mesos and our releases before 0.11 show the passwords in these.
const FLAGS: [&str; 4] = [
    "default_container_info",
    "docker_registry",
    "executor_environment_variables",
    "modules",
];

/// Reads `/flags` without credentials, so it says nothing of a daemon that wants them.
pub async fn check_predecessor(daemon: Daemon, address: &str, report: &Report) {
    let server = peers::server(daemon, address);
    let flags = peers::ask(server.daemon_flags()).await.unwrap_or_default();

    for name in FLAGS {
        if flags
            .get(name)
            .is_some_and(|value| has_password(name, value))
        {
            report.warn(format!(
                "the running daemon shows a password of --{name} in /flags and in its log: change \
                 the password after the restart"
            ));
        }
    }
}

/// Whether this release would hide more of the value.
fn has_password(name: &str, value: &str) -> bool {
    shown(name, value).matches(HIDDEN).count() > value.matches(HIDDEN).count()
}

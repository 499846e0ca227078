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

/// Reads `/flags` without credentials. If the daemon wants them, the new flags `argv` stand in.
pub async fn check_predecessor(daemon: Daemon, address: &str, argv: &[String], report: &Report) {
    let server = peers::server(daemon, address);
    let Some(flags) = peers::ask(server.daemon_flags()).await else {
        return check_given(argv, report);
    };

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

fn check_given(argv: &[String], report: &Report) {
    let given = super::flags::given(argv);
    for name in FLAGS {
        let Some(value) = given.get(name) else {
            continue;
        };
        let file = super::access_files::file_in(value);
        let content = file.and_then(|path| stout::text::of_file(std::fs::read(path)).ok());
        if has_password(name, content.as_ref().unwrap_or(value)) {
            report.warn(format!(
                "--{name} has a password, which Apache Mesos and Mesos in Rust 0.10 show in /flags \
                 and in the log: if one of them has run with it, change it after the restart"
            ));
        }
    }
}

/// Whether this release would hide more of the value.
fn has_password(name: &str, value: &str) -> bool {
    shown(name, value).matches(HIDDEN).count() > value.matches(HIDDEN).count()
}

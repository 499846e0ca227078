//! What is different when the cluster still runs a release before 1.11.

use super::release::Release;
use super::{Report, flags, peers};

/// Changes that users notice, with the release that made them.
type Changes = &'static [(Release, &'static str)];

const JSON_NAMES: (Release, &str) = (
    Release(8),
    "endpoint names such as /state.json were removed. If tools still use them, set MESOS_LEGACY_JSON_ENDPOINTS=true",
);

pub const OF_MASTER: Changes = &[
    JSON_NAMES,
    (
        Release(9),
        "quota is stored in a new format. Quota that is set after the switch must be removed before a rollback",
    ),
];

pub const OF_AGENT: Changes = &[
    (
        Release(5),
        "executors send TASK_STARTING. Schedulers must accept it as soon as the package is installed",
    ),
    (
        Release(5),
        "containers record their image layers. Images cannot be pruned until the older containers with images have ended",
    ),
    (
        Release(7),
        "read-only volumes are mounted read-only. New tasks that write to one will fail",
    ),
    JSON_NAMES,
];

/// Warns of the changes since `version`, that of the daemon to be replaced.
pub fn check_predecessor(version: &str, changes: Changes, report: &Report) {
    let Some(running) = Release::of(version) else {
        return;
    };
    if running < Release::OLDEST {
        report.warn(format!(
            "a migration from {version} is untested: upgrade to Apache Mesos {} first",
            Release::OLDEST
        ));
    }
    for (release, change) in changes.iter().filter(|(release, _)| *release > running) {
        report.warn(format!("since Mesos {release}, {change}"));
    }
    let environment = flags::environment();
    let is_set = |name: &str| {
        let values =
            ["LIBPROCESS_SSL_", "SSL_"].map(|prefix| environment.get(&format!("{prefix}{name}")));
        values
            .into_iter()
            .flatten()
            .any(|value| value == "true" || value == "1")
    };
    if running < Release(9) && is_set("VERIFY_CERT") && !is_set("REQUIRE_CERT") {
        report.warn("since Mesos 1.9, LIBPROCESS_SSL_VERIFY_CERT checks only servers. LIBPROCESS_SSL_REQUIRE_CERT checks clients");
    }
}

/// Demands that every master is upgraded before an agent. `place` is the agent's `--master`.
pub async fn check_masters(place: &str, leader: Option<peers::Master>, report: &mut Report) {
    for master in leader.into_iter().chain(peers::candidates(place).await) {
        let reason = match Release::of(&master.version) {
            Some(Release(5..=7)) => {
                ". That master aborts at the first reservation on an agent of this build"
            }
            Some(release) if release < Release::CURRENT => "",
            _ => continue,
        };
        report.problem(format!(
            "the master {master}, is older than this agent: upgrade all masters first{reason}"
        ));
    }
}

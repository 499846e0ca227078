//! What is different when the cluster still runs a release before 1.11, or an old one of ours.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use daemon::forks::Daemon;
use libprocess::tls::TlsConfig;
use libprocess::{Address, Config, Node};
use stout::Release;

use super::{Report, flags, peers, tls};
use crate::migrate::build::{self, Build};

/// Changes that users notice, with the release that made them.
pub type Changes = &'static [(Release, &'static str)];

const JSON_NAMES: (Release, &str) = (
    Release::Apache(8),
    "endpoint names such as /state.json were removed. If tools still use them, set MESOS_LEGACY_JSON_ENDPOINTS=true",
);

pub const OF_MASTER: Changes = &[
    JSON_NAMES,
    (
        Release::Apache(9),
        "quota is stored in a new format. Quota that is set after the switch must be removed before a rollback",
    ),
];

pub const OF_AGENT: Changes = &[
    (
        Release::Apache(5),
        "executors send TASK_STARTING. Schedulers must accept it as soon as the package is installed",
    ),
    (
        Release::Apache(5),
        "containers record their image layers. Images cannot be pruned until the older containers with images have ended",
    ),
    (
        Release::Apache(6),
        "new sandboxes have the mode 0750. Log collectors that read them need root or the task's group",
    ),
    (
        Release::Apache(7),
        "read-only volumes are mounted read-only. New tasks that write to one will fail",
    ),
    JSON_NAMES,
];

/// Where a daemon with these flags is reached.
pub(super) struct Place {
    /// By other machines.
    pub advertised: Address,
    /// On this machine.
    pub local: String,
}

impl Place {
    /// The port may be in use now, so another one is tried.
    pub async fn of(listen: daemon::Listen<'_>) -> Result<Place, String> {
        let config = listen.config().map_err(|error| error.to_string())?;
        let local = format!(
            "{}:{}",
            config.ip.unwrap_or(Ipv4Addr::LOCALHOST),
            config.port
        );
        let port = config.advertise_port.unwrap_or(config.port);

        // `tls::Check` reports the errors in those settings.
        let tls = TlsConfig::default();
        let node = Node::bind(Config {
            port: 0,
            tls,
            ..config
        })
        .await
        .map_err(|error| error.to_string())?;
        Ok(Place {
            advertised: Address {
                port,
                ..node.address()
            },
            local,
        })
    }
}

/// Asks the daemon to be replaced for its version, and warns of the changes since. Returns the address that answered, and the version.
pub(super) async fn check_predecessor(
    place: &Place,
    changes: Changes,
    report: &Report,
) -> Option<(String, String)> {
    // A certificate may be valid only for the advertised address, and NAT may hide that one from its own machine.
    for address in [place.local.clone(), place.advertised.to_string()] {
        if let Some(version) = peers::version(&address).await {
            if let Some(running) = Release::of(&version) {
                warn_of_changes(running, changes, report);
            }
            return Some((address, version));
        }
    }
    if !peers::listens(&place.local).await {
        return None;
    }

    if tls::settings().is_some() {
        report.not_checked(format!(
            "the changes since the running release, because {} does not tell its \
             version with these TLS settings",
            place.local
        ));
    } else {
        report.not_checked(format!(
            "the running release. A program listens on {}, but its version cannot be read; check \
             the TLS settings. Assuming Mesos {}",
            place.local,
            Release::OLDEST
        ));
        warn_of_changes(Release::OLDEST, changes, report);
    }
    None
}

/// Refuses the daemon at `address` if it is ours, and reports a release that is too old.
pub(super) async fn check_own_release(daemon: Daemon, address: &str, report: &mut Report) {
    let server = peers::server(daemon, address);
    if !matches!(build::identify(&server, None).await, Build::Ours { .. }) {
        return;
    }

    match peers::ask(build::release(server)).await.flatten() {
        Some(release) => {
            if let Some(text) = build::refusal_of(&release) {
                report.problem(text);
            }
        }
        None => report.not_checked(format!(
            "whether {address} runs release {}.0 or later, because it does not show that in \
             /metrics/prometheus without a password: run `mesos migrate plan`",
            Release::OLDEST_OWN
        )),
    }
}

/// The warnings for a daemon that runs this release.
pub fn changes_since(running: Release, changes: Changes) -> Vec<String> {
    let untested = (running < Release::OLDEST).then(|| {
        format!(
            "a migration from {running} is untested: upgrade to Apache Mesos {} first",
            Release::OLDEST
        )
    });
    let later = changes.iter().filter(|(release, _)| *release > running);
    let later = later.map(|(release, change)| format!("since Mesos {release}, {change}"));
    untested.into_iter().chain(later).collect()
}

fn warn_of_changes(running: Release, changes: Changes, report: &Report) {
    for text in changes_since(running, changes) {
        report.warn(text);
    }
    if running < Release::Apache(9)
        && flags::is_tls_set("VERIFY_CERT")
        && !flags::is_tls_set("REQUIRE_CERT")
    {
        report.warn("since Mesos 1.9, LIBPROCESS_SSL_VERIFY_CERT checks only servers. LIBPROCESS_SSL_REQUIRE_CERT checks clients");
    }
}

/// Names the credential files that have lines of a principal and a secret, which releases before 1.11 accept.
pub(super) fn check_credentials(given: &BTreeMap<String, String>, report: &mut Report) {
    for name in ["credential", "credentials", "http_credentials"] {
        let Some(value) = given.get(name) else {
            continue;
        };
        let text =
            std::fs::read(value.strip_prefix("file://").unwrap_or(value)).unwrap_or_default();
        let text = stout::text::decode_lossy(&text);
        if text.split_whitespace().count() >= 2 && !text.trim_start().starts_with(['{', '[']) {
            report.problem(format!("--{name} is not JSON: Mesos 1.11 dropped the text format of credentials. Convert the file; older releases accept JSON too"));
        }
    }
}

/// Demands that every master is upgraded before an agent. `place` is the agent's `--master`.
pub(super) async fn check_masters(place: &str, leader: Option<peers::Master>, report: &mut Report) {
    for master in leader.into_iter().chain(peers::candidates(place).await) {
        let reason = match Release::of(&master.version) {
            Some(Release::Apache(5..=7)) => {
                ". That master aborts at the first reservation on an agent of Mesos in Rust"
            }
            Some(release) if release < Release::CURRENT => "",
            _ => continue,
        };
        report.problem(format!(
            "the master {master}, is older than this agent: upgrade all masters first{reason}"
        ));
    }
}

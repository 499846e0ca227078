//! Whether this build can speak TLS with the daemon's settings.
//!
//! Handshakes decide, not rules about certificates. This build is the client of the running peers.
//! They cannot be made to connect to it, so as a server it gets a client in this process.
//! [`diagnosis`] finds the remedy for a failure, [`executors`] has an agent's further peers, and
//! [`rollback`] the settings that Apache Mesos refuses.
//!
//! A failed handshake is a problem. These cases are only warnings:
//!
//! * Both sides would fall back to plain text, and the cause is neither the security level nor a
//!   missing reverse entry.
//! * The daemon would refuse its own certificate for its issuer, name or purpose, but a real peer
//!   works, or the same handshake already fails with the running daemon.
//! * An old version is enabled, but the running daemon refuses it too.
//! * A peer does not answer, the leader requires a password to list its agents, or an executor's
//!   files cannot be read and it does not need them to reconnect.
//! * An executor without our relay is older than one of its files, and the newer files work.
//! * The agent would refuse the certificate of new executors when it connects to them, which only
//!   v0 executors need. For v0 command executors, a weak certificate or a missing reverse entry is
//!   a problem.

mod diagnosis;
mod executors;
mod file_times;
mod rollback;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use daemon::forks::Daemon;
use libprocess::Config;
use libprocess::tls::engines::has_unsupported_engines;
use libprocess::tls::trial::{Target, Trial, TrialError};
use libprocess::tls::{RefusalKind, Tls, TlsConfig};
use stout::Release;
use tokio::task::JoinSet;

use self::diagnosis::{Failure, Outcome, diagnose};
use super::upgrade::Place;
use super::{Report, peers};
use crate::migrate::build;

/// Each handshake takes a descriptor.
const MOST_AT_ONCE: usize = 128;

const NO_ENGINES: &str = "OpenSSL's configuration file sets 'engines', which this build's OpenSSL \
    does not support. It also ignores the settings after that line. Replace the engine with a \
    provider, or build the package without --portable on a system with OpenSSL 3";

/// A description such as "the agent at 10.0.0.1:5051", and a handshake with that peer.
type PeerTrial = (String, Trial);

/// The TLS settings in the daemon's environment, if they enable it.
pub fn settings() -> Option<TlsConfig> {
    Some(Config::from_env().ok()?.tls).filter(|config| config.enabled)
}

/// The same settings without any check of the peer's certificate.
pub fn without_verification(config: &TlsConfig) -> TlsConfig {
    TlsConfig {
        verify_server_cert: false,
        require_client_cert: false,
        ..config.clone()
    }
}

/// The address in `ip:port` or `process@ip:port`.
fn address_in(pid: &str) -> Option<SocketAddr> {
    pid.rsplit('@').next()?.parse().ok()
}

/// The handshakes of one daemon.
pub struct Check {
    config: TlsConfig,
    /// The daemon's address for its peers.
    ip: IpAddr,
    /// Where the daemon to be replaced listens, if it runs.
    predecessor: SocketAddr,
    rollback_to: Option<Release>,
}

impl Check {
    /// `None` if TLS is off, or its settings cannot be loaded.
    pub fn new(place: &Place, rollback_to: Option<Release>, report: &mut Report) -> Option<Check> {
        let config = rollback::check(settings()?, "LIBPROCESS_SSL_CIPHERS", rollback_to, report);
        if rollback_to.is_none() && has_unsupported_engines() {
            report.problem(NO_ENGINES);
        }

        if let Err(error) = Tls::new(&config) {
            report.problem(error);
            report.not_checked("TLS handshakes, because the settings cannot be loaded");
            return None;
        }

        Some(Check {
            config,
            ip: place.advertised.ip.into(),
            predecessor: address_in(&place.local)?,
            rollback_to,
        })
    }

    /// Tries both sides. `peers` has the kind and the PID or address of each.
    pub async fn run(&self, peers: Vec<(&str, String)>, report: &mut Report) {
        let mut trials = Vec::new();
        for (kind, pid) in peers {
            let Some(address) = address_in(&pid) else {
                continue;
            };

            let is_own = address == SocketAddr::new(self.ip, self.predecessor.port());
            if !is_own && address != self.predecessor {
                let trial = self.as_client(Target::Http(address));
                trials.push((format!("the {kind} at {address}"), trial));
            }
        }
        let successes = self.try_all(trials, report).await;

        let own = diagnose(self.as_client(self.own_server())).await;
        if !self.judge_own_settings(&own, successes > 0, report).await {
            return report.not_checked("TLS with the running daemon, and in old versions");
        }

        // The running daemon would only refuse the same certificate again.
        let is_refused_as_client = self.config.require_client_cert
            && matches!(own, Outcome::Fails(failure) if is_about_chain(failure.kind));
        if !is_refused_as_client {
            self.try_predecessor(report).await;
        }
        self.try_old_versions(report).await;
    }

    fn as_client(&self, server: Target) -> Trial {
        let client = self.config.clone();
        Trial { client, server }
    }

    fn own_server(&self) -> Target {
        Target::Local(Box::new(self.config.clone()), self.ip)
    }

    /// Reports one line for all peers that need the same remedy. Returns the number of successes.
    async fn try_all(&self, trials: Vec<PeerTrial>, report: &mut Report) -> usize {
        let succeeded = self.tell_failures(trials, report).await;
        if let Some(peers) = summary(&succeeded) {
            report.fine(format!("a TLS handshake with {peers} succeeds"));
        }
        succeeded.len()
    }

    /// Returns the peers whose trials succeeded, and reports the others.
    async fn tell_failures(&self, trials: Vec<PeerTrial>, report: &mut Report) -> Vec<String> {
        let mut succeeded = Vec::new();
        let mut silent = Vec::new();
        let mut failed = BTreeMap::new();
        for (peer, outcome) in diagnose_all(trials).await {
            match outcome {
                Outcome::Works => succeeded.push(peer),
                Outcome::Unreachable => silent.push(peer),
                Outcome::Fails(failure) => {
                    let key = (failure.remedy, failure.falls_back);
                    let (_, peers) = failed.entry(key).or_insert((failure, Vec::new()));
                    peers.push(peer);
                }
            }
        }

        if let Some(peers) = summary(&silent) {
            report.not_checked(format!("TLS with {peers}: no answer"));
        }
        for (failure, peers) in failed.values() {
            self.tell(&summary(peers).unwrap_or_default(), failure, report);
        }
        succeeded
    }

    fn tell(&self, peer: &str, failure: &Failure, report: &mut Report) {
        let text = failure.describe(peer);

        if failure.falls_back {
            report.warn(text);
        } else {
            report.problem(text);
        }
    }

    /// Reports on this build as the server. Returns whether further trials can add anything.
    async fn judge_own_settings(
        &self,
        outcome: &Outcome,
        has_working_peer: bool,
        report: &mut Report,
    ) -> bool {
        let peer = "a client that has this daemon's settings";
        let failure = match outcome {
            Outcome::Fails(failure) => failure,
            Outcome::Works => {
                report.fine(format!("a TLS handshake with {peer} succeeds"));
                return true;
            }
            Outcome::Unreachable => {
                report.not_checked(format!("TLS with {peer}: it took too long"));
                return false;
            }
        };

        // Peers may trust other CAs, resolve other names, or verify nothing. The switch changes
        // none of that, except for peers of this build that relied on a missing reverse entry.
        let depends_on_peer = match failure.kind {
            RefusalKind::UnknownIssuer | RefusalKind::OtherName | RefusalKind::OtherPurpose => true,
            RefusalKind::NoReverseDns => self.replaces_apache().await,
            _ => false,
        };
        if depends_on_peer && (has_working_peer || self.fails_already(failure).await) {
            report.warn(failure.describe(peer));
            return true;
        }

        self.tell(peer, failure, report);
        false
    }

    /// Whether the same client fails with the running daemon for the same cause. Another cause
    /// suggests that this restart brings a bad certificate.
    async fn fails_already(&self, failure: &Failure) -> bool {
        // Names depend on the address, and behind NAT only the local one may answer.
        let advertised = SocketAddr::new(self.ip, self.predecessor.port());
        for address in BTreeSet::from([self.predecessor, advertised]) {
            let trial = self.as_client(Target::Http(address));
            let Err(TrialError::Refused(refusal)) = trial.run().await else {
                continue;
            };

            // Only the server learns that a client's certificate has another purpose.
            let is_refused_by_server = failure.kind == RefusalKind::OtherPurpose
                && refusal.kind == RefusalKind::Other
                && !trial.server_accepts_plain_text().await;
            if is_refused_by_server || refusal.reason == failure.reason {
                return true;
            }
        }
        false
    }

    async fn replaces_apache(&self) -> bool {
        let server = peers::server(Daemon::Master, &self.predecessor.to_string());
        let build = build::identify(&server, None).await;
        build.other_version().is_some()
    }

    /// It stands for the peers that have its versions and ciphers, and that cannot be listed.
    async fn try_predecessor(&self, report: &mut Report) {
        let trial = self.as_client(Target::Listener(self.predecessor));
        let trial = trial.with(without_verification);

        // If it speaks plain text, this restart may be the one that enables TLS.
        if let Outcome::Fails(failure) = diagnose(trial.clone()).await
            && !trial.server_accepts_plain_text().await
        {
            let peer = format!("the running daemon at {}", self.predecessor);
            self.tell(&peer, &failure, report);
        }
    }

    /// Other clients may have only one of the enabled versions.
    async fn try_old_versions(&self, report: &mut Report) {
        for (variable, client) in old_clients(&self.config) {
            let server = Target::Local(Box::new(without_verification(&self.config)), self.ip);
            let trial = Trial { client, server };
            let Outcome::Fails(failure) = diagnose(trial.clone()).await else {
                continue;
            };

            let mut text = format!(
                "a TLS handshake in the version of LIBPROCESS_SSL_{variable} fails: {}. \
                 Remove that variable, and restart the programs that use that version",
                failure.reason
            );
            if failure.kind == RefusalKind::Weak {
                text += ". To keep it, append :@SECLEVEL=0 to LIBPROCESS_SSL_CIPHERS";
            }

            if self.rollback_to.is_none() && self.may_be_in_use(trial.client).await {
                report.problem(text);
            } else {
                report.warn(text);
            }
        }
    }

    /// A version that the running daemon refuses too has no client to lose.
    async fn may_be_in_use(&self, client: TlsConfig) -> bool {
        // This build cannot try SSL 3.
        if client.enable_ssl_v3 {
            return self.replaces_apache().await;
        }

        let server = Target::Listener(self.predecessor);
        !matches!(diagnose(Trial { client, server }).await, Outcome::Fails(_))
    }
}

/// Whether a server finds this defect during the handshake. It checks names afterwards.
fn is_about_chain(kind: RefusalKind) -> bool {
    matches!(kind, RefusalKind::UnknownIssuer | RefusalKind::OtherPurpose)
}

/// For each enabled version before TLS 1.2, its variable and a client that has only that version.
fn old_clients(config: &TlsConfig) -> Vec<(&'static str, TlsConfig)> {
    let versions = [
        ("ENABLE_SSL_V3", config.enable_ssl_v3),
        ("ENABLE_TLS_V1_0", config.enable_tls_v1_0),
        ("ENABLE_TLS_V1_1", config.enable_tls_v1_1),
    ];

    let mut clients = Vec::new();
    for (variable, _) in versions.into_iter().filter(|(_, is_enabled)| *is_enabled) {
        let client = TlsConfig {
            enable_ssl_v3: variable == "ENABLE_SSL_V3",
            enable_tls_v1_0: variable == "ENABLE_TLS_V1_0",
            enable_tls_v1_1: variable == "ENABLE_TLS_V1_1",
            enable_tls_v1_2: false,
            enable_tls_v1_3: false,
            ..without_verification(config).at_lowest_security_level()
        };
        clients.push((variable, client));
    }
    clients
}

/// The outcomes by peer. A peer that is listed twice counts once.
async fn diagnose_all(trials: Vec<PeerTrial>) -> BTreeMap<String, Outcome> {
    let mut waiting = BTreeMap::from_iter(trials).into_iter();
    let mut running = JoinSet::new();
    let mut outcomes = BTreeMap::new();

    loop {
        for (peer, trial) in waiting.by_ref().take(MOST_AT_ONCE - running.len()) {
            running.spawn(async move { (peer, diagnose(trial).await) });
        }

        match running.join_next().await {
            Some(Ok((peer, outcome))) => outcomes.insert(peer, outcome),
            Some(Err(error)) => std::panic::resume_unwind(error.into_panic()),
            None => return outcomes,
        };
    }
}

fn summary(peers: &[String]) -> Option<String> {
    let (first, others) = peers.split_first()?;
    Some(match others.len() {
        0 => first.clone(),
        count => format!("{first} (and {count} more)"),
    })
}

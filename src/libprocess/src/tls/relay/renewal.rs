//! The relay's certificate, key and CAs, which a thread reloads when their files change.
//!
//! The relay shares its task's CPU limit, where loading a CA bundle can take longer than a
//! restarted agent waits. The files are therefore loaded ahead of the next handshake, and a
//! handshake that has waited too long uses the previous ones.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::metrics::lock;
use crate::tls::reload::{FileVersions, file_versions};
use crate::tls::{Tls, TlsConfig, TlsError};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Between attempts to load the same files. Each costs the task CPU time.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// The default of the agent's `--executor_reregistration_timeout`.
const REREGISTRATION_TIMEOUT: Duration = Duration::from_secs(2);

struct State {
    tls: Tls,
    /// When the last completed check of the files began.
    checked: Instant,
    /// When the running check began.
    checking: Option<Instant>,
}

/// Clones share the files' content.
#[derive(Clone)]
pub(super) struct Credentials {
    state: watch::Receiver<State>,
    checks: SyncSender<()>,
    /// How long one check may delay handshakes.
    max_delay: Duration,
}

impl Credentials {
    /// Reads the files that the environment names.
    pub(super) fn load() -> io::Result<Self> {
        let config = crate::Config::from_env().map_err(io::Error::other)?.tls;
        let files = Files::find(&config);
        let (sender, state) = watch::channel(State {
            tls: read(&config, &files)?,
            checked: Instant::now(),
            checking: None,
        });

        let (checks, requests) = sync_channel(1);
        std::thread::Builder::new().spawn(move || renew(&config, files, &requests, &sender))?;

        Ok(Self {
            state,
            checks,
            max_delay: reregistration_timeout() / 4,
        })
    }

    /// Starts a check for changed files, unless one is already queued.
    pub(super) fn check_files(&self) {
        let _ = self.checks.try_send(());
    }

    /// What a new connection uses.
    pub(super) async fn current(&self) -> Tls {
        let now = Instant::now();
        let mut state = self.state.clone();
        let deadline = state.borrow().checking.unwrap_or(now) + self.max_delay;

        self.check_files();
        let _ = timeout_at(deadline, state.wait_for(|state| state.checked >= now)).await;

        self.state.borrow().tls.clone()
    }
}

/// Agents pass their flag to executors under this name.
fn reregistration_timeout() -> Duration {
    let text = std::env::var("MESOS_SUBSCRIPTION_BACKOFF_MAX").unwrap_or_default();
    text.parse::<stout::Duration>()
        .map_or(REREGISTRATION_TIMEOUT, |timeout| timeout.to_std())
}

/// What is on disk.
#[derive(PartialEq)]
struct Files {
    versions: FileVersions,
    /// The certificates in the CA directory.
    cas: Vec<PathBuf>,
}

impl Files {
    fn find(config: &TlsConfig) -> Self {
        let versions = file_versions(config);
        let entries = config
            .ca_dir
            .iter()
            .flat_map(std::fs::read_dir)
            .flatten()
            .flatten();
        let mut cas: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        cas.retain(|path| has_hashed_name(path) && path.is_file());
        Self { versions, cas }
    }

    /// OpenSSL would accept a missing or empty CA directory, and then trust nobody.
    fn lacks_some_of(&self, earlier: &Self) -> bool {
        let mut pairs = earlier.versions.iter().zip(&self.versions);
        pairs.any(|pair| matches!(pair, (Some(_), None)))
            || (self.cas.is_empty() && !earlier.cas.is_empty())
    }
}

/// OpenSSL trusts only files with names such as `5ad8a5d6.0`.
fn has_hashed_name(path: &Path) -> bool {
    let name = path
        .file_name()
        .and_then(|name| name.to_str()?.split_once('.'));
    name.is_some_and(|(hash, number)| {
        hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && number.parse::<u32>().is_ok()
    })
}

/// The result never needs the files again.
fn read(config: &TlsConfig, files: &Files) -> io::Result<Tls> {
    let tls = match (&config.key_file, &config.cert_file) {
        (None, _) => Err(TlsError::NoKey),
        (_, None) => Err(TlsError::NoCertificate),
        _ => Tls::with_ca_files(config, &files.cas),
    };
    let tls = tls.map_err(io::Error::other)?;

    lock(&tls.loaded).watched = None;
    Ok(tls)
}

fn renew(
    config: &TlsConfig,
    mut loaded: Files,
    requests: &Receiver<()>,
    state: &watch::Sender<State>,
) {
    let mut failed: Option<(Files, Instant)> = None;

    while requests.recv_timeout(CHECK_INTERVAL) != Err(RecvTimeoutError::Disconnected) {
        let began = Instant::now();
        state.send_modify(|state| state.checking = Some(began));

        let found = Files::find(config);
        let last_attempt = failed.as_ref().filter(|(files, _)| *files == found);
        let is_due = last_attempt.is_none_or(|(_, time)| time.elapsed() >= RETRY_INTERVAL);
        if found != loaded && !found.lacks_some_of(&loaded) && is_due {
            match read(config, &found) {
                Ok(tls) => {
                    state.send_modify(|state| state.tls = tls);
                    loaded = found;
                }
                Err(error) => {
                    if last_attempt.is_none() {
                        let text = "Keeping the previous certificate, key and CAs";
                        super::log(&format!("{text}: {error}"));
                    }
                    failed = Some((found, began));
                }
            }
        }

        state.send_modify(|state| {
            state.checked = began;
            state.checking = None;
        });
    }
}

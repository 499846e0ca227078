//! The relay's certificate, key and CAs, which a thread reloads when their files change.
//!
//! The relay shares its task's CPU limit, where loading a CA bundle can take longer than a
//! restarted agent waits. The files are therefore loaded ahead of the next handshake, and a
//! handshake that has waited too long uses the previous ones.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::metrics::lock;
use crate::tls::reload::{FileVersions, file_versions};
use crate::tls::{Tls, TlsConfig};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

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
        let versions = file_versions(&config);
        let (sender, state) = watch::channel(State {
            tls: read(&config)?,
            checked: Instant::now(),
            checking: None,
        });

        let (checks, requests) = sync_channel(1);
        std::thread::Builder::new().spawn(move || renew(&config, versions, &requests, &sender))?;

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

/// The result never reads the files again.
fn read(config: &TlsConfig) -> io::Result<Tls> {
    let tls = Tls::new(config).map_err(io::Error::other)?;
    let tls = tls.ok_or_else(|| io::Error::other("LIBPROCESS_SSL_ENABLED is not set"))?;
    lock(&tls.loaded).watched = None;
    Ok(tls)
}

fn renew(
    config: &TlsConfig,
    mut known: FileVersions,
    requests: &Receiver<()>,
    state: &watch::Sender<State>,
) {
    while requests.recv_timeout(CHECK_INTERVAL) != Err(RecvTimeoutError::Disconnected) {
        let began = Instant::now();
        state.send_modify(|state| state.checking = Some(began));

        // OpenSSL would accept a missing CA directory, and then trust nobody.
        let found = file_versions(config);
        let is_missing = known
            .iter()
            .zip(&found)
            .any(|pair| matches!(pair, (Some(_), None)));
        if found != known && !is_missing {
            known = found;

            // This fails while only one of certificate and key is new, until the next change.
            if let Ok(tls) = read(config) {
                state.send_modify(|state| state.tls = tls);
            }
        }

        state.send_modify(|state| {
            state.checked = began;
            state.checking = None;
        });
    }
}

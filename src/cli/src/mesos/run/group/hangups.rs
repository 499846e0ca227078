//! Tells a SIGHUP that asks for a reload from one that a closing terminal causes.
//!
//! The sender does not show which it is, because a shell passes the kernel's signal on to its jobs.
//! So a signal is ignored if the process has just lost its terminal.

use std::fs::File;
use std::io;
use std::time::{Duration, Instant};

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::mesos::run::reporting::service_log::Log;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Some terminal programs send the signal just before they close the terminal.
const CLOSING_TIME: Duration = Duration::from_millis(250);
/// After this time, `kill -HUP` reloads a process that has outlived its terminal.
const IGNORED_FOR: Duration = Duration::from_secs(10);

enum Terminal {
    Absent,
    Open,
    Closed(Instant),
}

pub struct Hangups {
    requests: mpsc::Receiver<()>,
    /// It runs by itself, so that a long reload does not delay the judgment of a signal.
    _watcher: JoinSet<()>,
}

impl Terminal {
    fn is_open() -> bool {
        File::open("/dev/tty").is_ok()
    }

    fn refresh(&mut self) {
        if matches!(self, Self::Open) && !Self::is_open() {
            *self = Self::Closed(Instant::now());
        }
    }

    async fn explains_signal(&mut self) -> bool {
        if matches!(self, Self::Open) {
            sleep(CLOSING_TIME).await;
            self.refresh();
        }
        matches!(self, Self::Closed(since) if since.elapsed() < IGNORED_FOR)
    }
}

impl Hangups {
    pub fn listen() -> io::Result<Self> {
        let mut signals = signal(SignalKind::hangup())?;
        let mut terminal = match Terminal::is_open() {
            true => Terminal::Open,
            false => Terminal::Absent,
        };

        let (sender, requests) = mpsc::channel(1);
        let watcher = async move {
            loop {
                if timeout(POLL_INTERVAL, signals.recv()).await.is_err() {
                    terminal.refresh();
                } else if terminal.explains_signal().await {
                    Log::default().line("The terminal has closed. Its SIGHUP reloads nothing");
                } else {
                    // A request that is already queued covers this one.
                    let _ = sender.try_send(());
                }
            }
        };
        Ok(Self {
            requests,
            _watcher: JoinSet::from_iter([watcher]),
        })
    }

    /// Returns when a reload is requested. Safe to cancel.
    pub async fn receive(&mut self) {
        self.requests.recv().await;
    }
}

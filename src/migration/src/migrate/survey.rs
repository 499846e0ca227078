//! Requests to thousands of daemons, some of which never answer.

use std::io::{IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

use client::{Failure, Kind, Server};
use tokio::task::JoinSet;

/// Each connection takes a descriptor, and a workstation's limit is often 1,024.
const MOST_AT_ONCE: usize = 128;
/// Default limit for all requests to one daemon.
const TIMEOUT: Duration = Duration::from_secs(10);
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);

/// Calls `ask` for each server, and returns the results in the servers' order. `label` names the work on a terminal.
///
/// `ask` must hold one connection at a time. It is cancelled after `--timeout`, also if the server keeps sending.
/// Its reads send the password only on demand.
pub async fn ask_all<T, F>(
    label: &str,
    servers: Vec<Server>,
    ask: impl Fn(Server) -> F,
) -> Vec<Result<T, Failure>>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Failure>> + Send + 'static,
{
    let mut progress = Progress::new(label, servers.len());
    let mut waiting = servers.into_iter().enumerate();
    let (mut running, mut results) = (JoinSet::new(), Vec::new());
    loop {
        for (index, server) in waiting.by_ref().take(MOST_AT_ONCE - running.len()) {
            let limit = server.access.timeout.unwrap_or(TIMEOUT);
            let silent =
                Kind::Unreachable.because(format!("{server} does not answer within {limit:?}"));
            let work = tokio::time::timeout(limit, ask(server.with_password_on_demand()));
            running.spawn(async move { (index, work.await.unwrap_or(Err(silent))) });
        }
        progress.show(results.len());
        match running.join_next().await {
            Some(Ok(result)) => results.push(result),
            Some(Err(error)) => std::panic::resume_unwind(error.into_panic()),
            None => break,
        }
    }
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// A counter on standard error, if that is a terminal. It is erased at the end.
pub struct Progress<'a> {
    label: &'a str,
    total: usize,
    is_terminal: bool,
    drawn: Option<Instant>,
}

impl<'a> Progress<'a> {
    pub fn new(label: &'a str, total: usize) -> Self {
        Self {
            label,
            total,
            is_terminal: std::io::stderr().is_terminal(),
            drawn: None,
        }
    }

    pub fn show(&mut self, done: usize) {
        // The last daemons are the slow ones, so their count must not lag.
        let is_due = self.total - done < MOST_AT_ONCE
            || self
                .drawn
                .is_none_or(|drawn| drawn.elapsed() >= REDRAW_INTERVAL);
        if self.is_terminal && is_due {
            self.drawn = Some(Instant::now());
            let _ = write!(
                std::io::stderr(),
                "\r{}: {done} of {}",
                self.label,
                self.total
            );
        }
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        if self.drawn.is_some() {
            let width = format!("{0}: {1} of {1}", self.label, self.total).len();
            let _ = write!(std::io::stderr(), "\r{:width$}\r", "");
        }
    }
}

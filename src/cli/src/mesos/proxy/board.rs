//! What the parts of the proxy know at present, for the status listener and the probes.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use proxy_core::haproxy::Checks;
use proxy_core::metrics::{self, Traffic};
use proxy_core::routes::Route;
use proxy_core::selection::{Selection, Servers};
use proxy_core::status::Status;

use crate::mesos::output::escaped;

#[derive(Default)]
pub struct Board {
    status: Mutex<Status>,
    /// When the oldest request to the master was sent that has no answer.
    waiting_since: Mutex<Option<Instant>>,
    /// The threads that read HAProxy's log write it.
    traffic: Mutex<Traffic>,
}

impl Board {
    pub fn note_request(&self) {
        lock(&self.waiting_since).get_or_insert_with(Instant::now);
    }

    pub fn note_answer(&self, master: String) {
        lock(&self.status).master = Some(master);
        *lock(&self.waiting_since) = None;
    }

    pub fn note_silence(&self) {
        lock(&self.status).master = None;
    }

    /// Whether the last request has failed, or has had no answer for this long.
    pub fn is_master_silent(&self, limit: Duration) -> bool {
        let is_late = lock(&self.waiting_since).is_some_and(|time| time.elapsed() > limit);
        is_late || lock(&self.status).master.is_none()
    }

    pub fn show(&self, routes: Vec<(Route, Selection)>, checks: Checks) {
        let mut status = lock(&self.status);
        (status.routes, status.checks) = (routes, checks);
    }

    pub fn possible_servers(&self) -> Servers {
        let status = lock(&self.status);
        let selections = status.routes.iter().map(|(_, selection)| selection);
        selections.flat_map(Selection::possible_servers).collect()
    }

    pub fn traffic(&self) -> MutexGuard<'_, Traffic> {
        lock(&self.traffic)
    }

    pub fn status_text(&self) -> String {
        let lines = lock(&self.status).lines();
        lines.iter().map(|line| escaped(line) + "\n").collect()
    }

    pub fn metrics_text(&self) -> String {
        metrics::text(&self.traffic(), &lock(&self.status))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

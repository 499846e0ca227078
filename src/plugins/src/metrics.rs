//! Counts the calls to one module.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use crate::ErrorKind;

const ERRORS: [(ErrorKind, &str); 5] = [
    (ErrorKind::Down, "errors/down"),
    (ErrorKind::Timeout, "errors/timeout"),
    (ErrorKind::Unimplemented, "errors/unimplemented"),
    (ErrorKind::Rejected, "errors/rejected"),
    (ErrorKind::Invalid, "errors/invalid"),
];

#[derive(Debug, Default)]
pub(crate) struct Counters {
    calls: AtomicU64,
    microseconds: AtomicU64,
    /// Indexed by [`ErrorKind`].
    errors: [AtomicU64; ERRORS.len()],
}

impl Counters {
    pub(crate) fn record_call(&self, took: Duration) {
        self.calls.fetch_add(1, Relaxed);
        self.microseconds
            .fetch_add(took.as_micros() as u64, Relaxed);
    }

    pub(crate) fn record_error(&self, kind: ErrorKind) {
        self.errors[kind as usize].fetch_add(1, Relaxed);
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = (&'static str, f64)> {
        let read = |counter: &AtomicU64| counter.load(Relaxed) as f64;
        let errors = ERRORS.map(|(kind, name)| (name, read(&self.errors[kind as usize])));
        [
            ("calls", read(&self.calls)),
            ("call_seconds", read(&self.microseconds) / 1e6),
        ]
        .into_iter()
        .chain(errors)
    }
}

//! The calls that the daemons' code has made. It handles many failures itself, and only this record shows them.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use plugins::{Call, Error, ErrorKind, Observer};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The calls since the last [`Journal::take`].
#[derive(Debug, Default)]
pub(super) struct Journal(Mutex<Vec<Call>>);

impl Observer for Journal {
    fn called(&self, call: Call) {
        self.calls().push(call);
    }

    /// A daemon judges a response as soon as it arrives, so this is about the latest one.
    fn found_invalid(&self, method: Option<&str>, error: &Error) {
        let fits = |call: &&mut Call| {
            call.error.is_none() && method.is_none_or(|name| name == call.method)
        };
        if let Some(call) = self.calls().iter_mut().rfind(fits) {
            call.error = Some(error.clone());
        }
    }
}

impl Journal {
    fn calls(&self) -> MutexGuard<'_, Vec<Call>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn take(&self) -> Vec<Call> {
        std::mem::take(&mut self.calls())
    }

    pub(super) fn count(&self, method: &str) -> usize {
        let calls = self.calls();
        calls.iter().filter(|call| call.method == method).count()
    }

    /// Waits for `count` calls that the agent makes in the background. Gives up when one fails, or none comes for `patience`.
    pub(super) async fn wait_for(&self, method: &str, count: usize, patience: Duration) {
        let failed = |call: &Call| {
            let kind = call.error.as_ref().map(Error::kind);
            kind == Some(ErrorKind::Down) || call.method == method && kind.is_some()
        };
        let (mut seen, mut idle) = (0, Duration::ZERO);
        while seen < count && idle < patience && !self.calls().iter().any(failed) {
            tokio::time::sleep(POLL_INTERVAL).await;
            let before = std::mem::replace(&mut seen, self.count(method));
            idle = if seen > before {
                Duration::ZERO
            } else {
                idle + POLL_INTERVAL
            };
        }
    }
}

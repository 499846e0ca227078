//! How a daemon reports that an authenticator or authorizer plug-in gave no decision.

use std::fmt::Display;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use libprocess::http::{Response, header};

/// Every request fails during an outage, and clients retry.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Logs the failures of one plug-in at a limited rate.
#[derive(Debug, Default)]
pub(crate) struct OutageLog(Mutex<Option<Instant>>);

impl OutageLog {
    pub(crate) fn warn(&self, failure: impl Display) {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_none_or(|last| last.elapsed() >= LOG_INTERVAL) {
            *last = Some(Instant::now());
            tracing::warn!("{failure}; requests that need it are refused until it answers");
        }
    }
}

/// Always 503: an executor ends its tasks when WAIT_NESTED_CONTAINER gets 401, 403 or 500. The cause is only logged,
/// because the client may be a stranger.
pub(crate) fn unavailable(kind: &str) -> Box<Response> {
    let response = Response::service_unavailable(format!("The {kind} plug-in is unavailable"));
    Box::new(response.with_header(header::RETRY_AFTER, "1"))
}

//! Where the calls of the v1 APIs are decoded. Large ones are decoded one at a time, on a thread that serves no connection.

use std::sync::Arc;

use bytes::Bytes;
use http_api::Rejection;
use libprocess::http::StatusCode;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::delays::{Delay, Delays};

/// Bodies from this size on are large.
const LARGE: usize = 32 << 10;

/// The memory of a decoded operator call is estimated as this many times its body.
pub(super) const EXPANSION: usize = 64;

/// The turns for large calls.
#[derive(Default)]
pub struct Decoding {
    schedulers: Arc<Mutex<()>>,
    operators: Arc<Mutex<()>>,
}

impl Decoding {
    /// Waits for the turn of a scheduler's call. The time until the result is dropped counts as the master's delay.
    pub(super) async fn scheduler_turn(
        &self,
        body: &Bytes,
        delays: &Delays,
    ) -> Option<(Delay, OwnedMutexGuard<()>)> {
        if body.len() < LARGE {
            return None;
        }
        Some((delays.begin(), self.schedulers.clone().lock_owned().await))
    }

    /// Waits for the turn of an operator's call.
    pub(super) async fn operator_turn(&self, body: &Bytes) -> Option<OwnedMutexGuard<()>> {
        if body.len() < LARGE {
            return None;
        }
        Some(self.operators.clone().lock_owned().await)
    }
}

/// Decodes a body, on another thread if it is large.
pub(super) async fn run<T: Send + 'static>(
    body: &Bytes,
    decode: impl FnOnce(&Bytes) -> Result<T, Rejection> + Send + 'static,
) -> Result<T, Rejection> {
    if body.len() < LARGE {
        return decode(body);
    }
    let body = body.clone();
    let panicked = |_| {
        Err(Rejection {
            status: StatusCode::INTERNAL_SERVER_ERROR,
            text: "Failed to read the call".to_owned(),
        })
    };
    tokio::task::spawn_blocking(move || decode(&body))
        .await
        .unwrap_or_else(panicked)
}

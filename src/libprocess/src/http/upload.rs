//! Bodies of requests while they are in memory: a limit for each, and one for all together.

use std::time::Duration;

use ::http::{HeaderValue, StatusCode, header};
use bytes::Bytes;
use stout::room::{Room, Share};

use super::{BodyError, BodyReader, Response};

/// Bytes that the body of a request may have, after decompression. Messages have a limit of their own.
pub const LARGEST_REQUEST: usize = 64 << 20;

/// A body up to this size is taken whatever others send.
const SMALL: usize = 256 << 10;

/// How long a client may hold room for a body that is not complete, and how long a refused one may go on sending.
const PATIENCE: Duration = Duration::from_secs(120);

/// Each time that this many bytes arrive, the client gets one more second.
const SLOWEST_RATE: usize = 16 << 10;

static BODIES: Room = Room::new(4 * LARGEST_REQUEST);

/// A body with its room.
struct Held {
    bytes: Vec<u8>,
    share: Share<'static>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl BodyReader {
    /// The whole body of a request, if it is not larger than `limit` and there is room for it.
    pub async fn receive(&mut self, limit: usize) -> Result<Bytes, BodyError> {
        let received = self.collect(limit).await;
        if matches!(received, Err(BodyError::TooLarge(_) | BodyError::NoRoom)) {
            // Most clients look for an answer only when they have sent all.
            tokio::spawn(tokio::time::timeout(PATIENCE, self.discard()));
        }
        received
    }

    async fn collect(&mut self, limit: usize) -> Result<Bytes, BodyError> {
        let announced = self.announced();
        if announced > limit {
            return Err(BodyError::TooLarge(limit));
        }
        let mut bytes = Vec::new();
        while bytes.len() <= SMALL {
            let Some(data) = self.read().await.transpose()? else {
                return Ok(bytes.into());
            };
            if bytes.len() + data.len() > limit {
                return Err(BodyError::TooLarge(limit));
            }
            bytes.extend_from_slice(&data);
        }
        self.collect_large(
            Held {
                bytes,
                share: BODIES.share(),
            },
            announced,
            limit,
        )
        .await
    }

    async fn collect_large(
        &mut self,
        mut held: Held,
        announced: usize,
        limit: usize,
    ) -> Result<Bytes, BodyError> {
        let began = tokio::time::Instant::now();
        let mut next = Some(Bytes::new());
        while let Some(data) = next {
            let length = held.bytes.len() + data.len();
            if length > limit {
                return Err(BodyError::TooLarge(limit));
            }
            let capacity = if length <= announced {
                announced
            } else {
                length.next_power_of_two().min(limit)
            };
            if !held.share.grow_to(capacity) {
                return Err(BodyError::NoRoom);
            }
            held.bytes.reserve_exact(capacity - held.bytes.len());
            held.bytes.extend_from_slice(&data);
            // Decompression waits for nothing, and other connections want their turn.
            tokio::task::yield_now().await;
            let earned = Duration::from_secs((length / SLOWEST_RATE) as u64);
            let deadline = began + PATIENCE + earned.min(began.elapsed());
            let read = tokio::time::timeout_at(deadline, self.read()).await;
            next = read
                .map_err(|_| BodyError::TooSlow(began.elapsed().as_secs()))?
                .transpose()?;
        }
        Ok(Bytes::from_owner(held))
    }
}

impl BodyError {
    /// What the client is told.
    pub fn response(&self) -> Response {
        let status = match self {
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::NoRoom => StatusCode::SERVICE_UNAVAILABLE,
            Self::TooSlow(_) => StatusCode::REQUEST_TIMEOUT,
            Self::Connection(_) | Self::Gzip(_) => StatusCode::BAD_REQUEST,
        };
        let mut response = Response::text(status, self.to_string());
        if matches!(self, Self::NoRoom) {
            response
                .headers
                .insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

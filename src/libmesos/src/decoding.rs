//! Decodes the messages that a framework passes in. Its protobuf classes may be those of a private fork.

use std::sync::{LazyLock, Mutex, PoisonError};

use bytes::Bytes;
use prost::{Message, Name};
use proto::{DecodeError, UnknownFields};

/// For the whole process, like its log.
static LOGGED: LazyLock<Mutex<UnknownFields>> = LazyLock::new(Mutex::default);

/// Logs each dropped field once, because the master never sees it.
pub fn decode<M: Message + Name + Default>(bytes: Bytes) -> Result<M, DecodeError> {
    let mut unknown = UnknownFields::default();
    let message = proto::decode_reporting(bytes, &mut unknown)?;
    for field in unknown.as_slice() {
        let mut logged = LOGGED.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.insert(*field) {
            tracing::warn!(
                "Dropping the unknown protobuf {field}; Apache Mesos would pass it on (see docs/forks.md)"
            );
        }
    }
    Ok(message)
}

//! gRPC calls with one request and one answer, over a unix socket: <https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>.

use std::path::Path;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::{HeaderMap, Request};
use libprocess::http::percent_decode;
use prost::Message;
use tokio::net::UnixStream;

/// How long an answer may take.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Largest answer.
const LARGEST: usize = 64 * 1024 * 1024;

/// Why a call failed. Shown as its message alone, as upstream does.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Status {
    /// See the constants.
    pub code: u32,
    /// For people.
    pub message: String,
}

impl Status {
    const UNKNOWN: u32 = 2;
    const DEADLINE_EXCEEDED: u32 = 4;
    const ABORTED: u32 = 10;
    const UNIMPLEMENTED: u32 = 12;
    const INTERNAL: u32 = 13;
    const UNAVAILABLE: u32 = 14;

    fn new(code: u32, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// Whether the other side does not know the call.
    pub fn is_unimplemented(&self) -> bool {
        self.code == Self::UNIMPLEMENTED
    }

    /// Whether the plugin is still busy with this call or another one for the same volume.
    pub fn is_pending(&self) -> bool {
        matches!(self.code, Self::ABORTED | Self::DEADLINE_EXCEEDED)
    }

    /// Whether the same call may succeed later.
    pub fn is_temporary(&self) -> bool {
        self.code == Self::UNAVAILABLE || self.is_pending()
    }
}

pub(crate) fn unavailable(error: impl std::fmt::Display) -> Status {
    Status::new(Status::UNAVAILABLE, error.to_string())
}

/// Calls `/package.Service/Method` of whoever listens at `socket`, on a connection of its own.
pub async fn call<Answer: Message + Default>(socket: &Path, method: &str, request: &impl Message) -> Result<Answer, Status> {
    let answered = tokio::time::timeout(TIMEOUT, exchange(socket, method, request)).await;
    let body = answered.map_err(|_| Status::new(Status::DEADLINE_EXCEEDED, "Deadline Exceeded"))??;
    Answer::decode(body).map_err(|error| Status::new(Status::INTERNAL, error.to_string()))
}

async fn exchange(socket: &Path, method: &str, request: &impl Message) -> Result<Bytes, Status> {
    let stream = UnixStream::connect(socket).await.map_err(unavailable)?;
    let (client, connection) = h2::client::handshake(stream).await.map_err(unavailable)?;
    let answer = async {
        let head = Request::post(format!("http://localhost{method}"))
            .header("te", "trailers")
            .header("content-type", "application/grpc")
            .body(())
            .map_err(|error| Status::new(Status::INTERNAL, error.to_string()))?;
        let mut client = client.ready().await.map_err(unavailable)?;
        let (answer, mut body) = client.send_request(head, false).map_err(unavailable)?;
        body.send_data(framed(request), true).map_err(unavailable)?;
        receive(answer.await.map_err(unavailable)?).await
    };
    tokio::select! {
        answer = answer => answer,
        // It ends before the answer only if the other side goes away.
        ended = connection => Err(unavailable(ended.err().map_or_else(|| "Socket closed".to_owned(), |error| error.to_string()))),
    }
}

/// A message with its head: not compressed, its length.
fn framed(message: &impl Message) -> Bytes {
    let mut frame = BytesMut::new();
    frame.put_u8(0);
    frame.put_u32(u32::try_from(message.encoded_len()).unwrap_or(u32::MAX));
    frame.put_slice(&message.encode_to_vec());
    frame.freeze()
}

async fn receive(answer: http::Response<h2::RecvStream>) -> Result<Bytes, Status> {
    let (head, mut stream) = answer.into_parts();
    if head.headers.contains_key("grpc-status") {
        outcome(&head.headers)?;
    }
    if head.status != http::StatusCode::OK {
        return Err(Status::new(Status::UNKNOWN, format!("HTTP status {}", head.status)));
    }
    let mut body = BytesMut::new();
    while let Some(piece) = stream.data().await {
        let piece = piece.map_err(unavailable)?;
        if body.len() + piece.len() > LARGEST {
            return Err(Status::new(Status::INTERNAL, "the answer is too large"));
        }
        body.put_slice(&piece);
        stream.flow_control().release_capacity(piece.len()).map_err(unavailable)?;
    }
    outcome(&stream.trailers().await.map_err(unavailable)?.unwrap_or_default())?;
    unframed(body.freeze()).ok_or_else(|| Status::new(Status::INTERNAL, "the answer is not one message"))
}

fn outcome(headers: &HeaderMap) -> Result<(), Status> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match text("grpc-status").parse() {
        Ok(0) => Ok(()),
        Ok(code) => Err(Status::new(code, percent_decode(text("grpc-message")).unwrap_or_default())),
        Err(_) => Err(Status::new(Status::UNKNOWN, "the answer has no status")),
    }
}

fn unframed(mut body: Bytes) -> Option<Bytes> {
    let compressed = body.try_get_u8().ok()? != 0;
    let length = body.try_get_u32().ok()?;
    (!compressed && usize::try_from(length) == Ok(body.len())).then_some(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_comes_out_of_its_frame_whole_or_not_at_all() {
        let frame = framed(&"hello".to_owned());
        assert_eq!(String::decode(unframed(frame.clone()).unwrap()).unwrap(), "hello");
        for wrong in [frame.slice(..frame.len() - 1), frame.slice(..3), Bytes::from_static(&[1, 0, 0, 0, 0])] {
            assert_eq!(unframed(wrong), None);
        }
    }

    #[test]
    fn a_status_is_told_by_its_text() {
        let mut headers = HeaderMap::new();
        headers.insert("grpc-status", "5".parse().unwrap());
        headers.insert("grpc-message", "no volume%20a".parse().unwrap());
        assert_eq!(outcome(&headers).unwrap_err().to_string(), "no volume a");
        assert!(outcome(&HeaderMap::new()).is_err());
    }
}

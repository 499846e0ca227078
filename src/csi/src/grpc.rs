//! gRPC calls with one request and one answer, over a unix socket: <https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>.

use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use plugins::grpc::{Encoded, ReceiveError, Received};
use prost::Message;
use tokio::net::UnixStream;
use tonic::Code;
use tonic::body::Body;

/// How long an answer may take.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Largest answer.
const LARGEST: usize = 64 * 1024 * 1024;

/// The message of a status is a header, and may quote the whole output of a command.
const MAX_HEADERS: u32 = 16 << 20;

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
    let answered = tokio::time::timeout(TIMEOUT, exchange(socket, method, request.encode_to_vec().into())).await;
    let body = answered.map_err(|_| Status::new(Status::DEADLINE_EXCEEDED, "Deadline Exceeded"))??;
    Answer::decode(body).map_err(|error| Status::new(Status::INTERNAL, error.to_string()))
}

/// Boxed, so that the crates that await a call do not compile the HTTP/2 client again.
fn exchange<'a>(socket: &'a Path, method: &'a str, request: Bytes) -> libprocess::BoxFuture<'a, Result<Bytes, Status>> {
    Box::pin(connect_and_send(socket, method, request))
}

async fn connect_and_send(socket: &Path, method: &str, request: Bytes) -> Result<Bytes, Status> {
    let path = method.parse().map_err(|error| Status::new(Status::INTERNAL, format!("{error}")))?;
    let stream = TokioIo::new(UnixStream::connect(socket).await.map_err(unavailable)?);
    let handshake = Builder::new(TokioExecutor::new()).max_header_list_size(MAX_HEADERS).handshake(stream);
    let (sender, connection) = handshake.await.map_err(|error| unavailable(cause(&error)))?;
    // It ends with `sender`.
    tokio::spawn(connection);
    let client = tonic::client::Grpc::with_origin(Transport(sender), http::Uri::from_static("http://localhost"));
    // Read as a stream, because a unary call would ignore a second message.
    let response = client.max_decoding_message_size(LARGEST).server_streaming(tonic::Request::new(request), path, Encoded).await;
    let mut messages = response.map_err(|status| Status::new(status.code() as u32, status.message()))?.into_inner();
    match (messages.message().await, messages.message().await) {
        (Ok(Some(message)), Ok(None)) => Ok(message),
        _ => Err(Status::new(Status::INTERNAL, "the answer is not one message")),
    }
}

/// hyper's own texts name only the layer that failed.
fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| "Socket closed".to_owned(), ToString::to_string)
}

/// Passes only successful responses to tonic, which would derive other retry codes from HTTP statuses and broken connections.
struct Transport(SendRequest<Body>);

impl tower_service::Service<http::Request<Body>> for Transport {
    type Response = http::Response<Body>;
    type Error = tonic::Status;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.0.poll_ready(context).map_err(|error| tonic::Status::unavailable(cause(&error)))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let response = self.0.send_request(request);
        Box::pin(async move { successful(Received::read(response.await, LARGEST).await) })
    }
}

fn successful(received: Result<Received, ReceiveError>) -> Result<http::Response<Body>, tonic::Status> {
    let received = received.map_err(|error| match error {
        ReceiveError::Broken(error) => tonic::Status::unavailable(cause(&*error)),
        ReceiveError::TooLarge => tonic::Status::internal("the answer is too large"),
    })?;
    let status = [&received.head.headers, &received.trailers].into_iter().find_map(tonic::Status::from_header_map);
    match status {
        Some(status) if status.code() != Code::Ok => Err(status),
        _ if received.head.status != http::StatusCode::OK => Err(tonic::Status::unknown(format!("HTTP status {}", received.head.status))),
        None => Err(tonic::Status::unknown("the answer has no status")),
        Some(_) => Ok(received.into_response()),
    }
}

#[cfg(test)]
mod tests;

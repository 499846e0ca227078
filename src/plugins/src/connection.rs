//! Unary gRPC calls on one HTTP/2 connection. Messages stay encoded here, so that this code is compiled once.
//!
//! If the program closes a connection, for example with GOAWAY, the daemon reconnects without
//! another `Initialize`, and resends the calls that the program did not accept.

use std::error::Error as _;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::uri::{PathAndQuery, Uri};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use proto::descriptor::MessageDescriptor;
use tokio::net::UnixStream;
use tokio::task::JoinHandle;
use tonic::body::Body;

use crate::grpc::{Encoded, ReceiveError, Received};
use crate::socket::Stream;
use crate::{Code, Error, ErrorKind, MODULE_METADATA, Method};

/// The largest answer, in bytes.
const MAX_ANSWER: usize = 16 << 20;

/// The longest deadline that is announced to a plug-in. The header has a limited range.
const MAX_ANNOUNCED_DEADLINE: Duration = Duration::from_secs(365 * 24 * 3600);

/// Why a call has no answer.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum Failure {
    /// The program has not begun the call, so it can be sent again.
    #[error("its program did not accept the call")]
    NotAccepted,
    #[error("{0}")]
    Failed(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotAccepted => Self::new(ErrorKind::Down, failure),
            Failure::Failed(error) => error,
        }
    }
}

/// A task that completes when its connection takes no more calls.
pub(crate) type Closed = JoinHandle<hyper::Result<()>>;

#[derive(Debug, Clone)]
pub(crate) struct Connection(SendRequest<Body>);

impl Connection {
    /// Waits for the program's first bytes: the socket of a process that is exiting can still be connected to.
    pub(crate) async fn open(stream: UnixStream) -> Option<(Self, Closed)> {
        let (stream, accepted) = Stream::new(stream);
        let (sender, driver) = http2::Builder::new(TokioExecutor::new())
            // The text of an error is a header.
            .max_header_list_size(MAX_ANSWER as u32)
            .handshake(TokioIo::new(stream))
            .await
            .ok()?;
        let closed = tokio::spawn(driver);
        accepted.await.ok()?;
        Some((Self(sender), closed))
    }

    /// Announces `deadline` to the plug-in; the caller enforces it.
    pub(crate) async fn call(
        &self,
        module: &str,
        path: &'static str,
        request: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, Failure> {
        let mut request = tonic::Request::new(request);
        request.set_timeout(deadline.min(MAX_ANNOUNCED_DEADLINE));
        let module = module
            .parse()
            .map_err(|error| Error::new(ErrorKind::Down, error))?;
        request.metadata_mut().insert(MODULE_METADATA, module);
        let client =
            tonic::client::Grpc::with_origin(self.clone(), Uri::from_static("http://localhost"));
        let mut client = client.max_decoding_message_size(MAX_ANSWER);
        match client
            .unary(request, PathAndQuery::from_static(path), Encoded)
            .await
        {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => {
                let from_transport = status
                    .source()
                    .and_then(|source| source.downcast_ref::<Failure>());
                Err(from_transport
                    .cloned()
                    .unwrap_or_else(|| Error::from_status(&status).into()))
            }
        }
    }
}

/// Reads the whole response before tonic sees it, so that a broken connection or an oversized answer cannot be mistaken
/// for a status that the plug-in sent.
impl tower_service::Service<http::Request<Body>> for Connection {
    type Response = http::Response<Body>;
    type Error = Failure;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Failure>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Failure>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let response = self.0.send_request(request);
        Box::pin(async move {
            let response = response.await;
            if response.as_ref().is_err_and(was_not_accepted) {
                return Err(Failure::NotAccepted);
            }
            let received = Received::read(response, MAX_ANSWER).await;
            Ok(received.map_err(describe)?.into_response())
        })
    }
}

/// The reset or GOAWAY by which the program ended a call.
fn sent_by_program(error: &hyper::Error) -> Option<&h2::Error> {
    let error = error.source()?.downcast_ref::<h2::Error>()?;
    error.is_remote().then_some(error)
}

/// hyper cancels or drops the requests that it has not written when a connection closes. A GOAWAY fails only those that the
/// server has not seen.
fn was_not_accepted(error: &hyper::Error) -> bool {
    let refused = |error: &h2::Error| {
        error.is_go_away() || error.reason() == Some(h2::Reason::REFUSED_STREAM)
    };
    error.is_canceled() || error.is_user() || sent_by_program(error).is_some_and(refused)
}

fn describe(error: ReceiveError) -> Error {
    let ReceiveError::Broken(cause) = error else {
        let text = format_args!("it is larger than {} MB", MAX_ANSWER >> 20);
        return Error::new(ErrorKind::Invalid, text);
    };
    let reset = cause.downcast_ref().and_then(sent_by_program);
    match reset.and_then(h2::Error::reason) {
        Some(h2::Reason::CANCEL) => {
            Error::new(ErrorKind::Down, "it cancelled the call").with_code(Code::Cancelled)
        }
        _ => Error::new(ErrorKind::Down, "the connection broke during the call"),
    }
}

/// Decodes the answer to `method`, and rejects one that lacks a required field.
pub(crate) fn decode<Q, A: Message + Default>(
    method: Method<Q, A>,
    bytes: &[u8],
) -> Result<A, Error> {
    let answer = A::decode(bytes).map_err(|error| Error::new(ErrorKind::Invalid, error))?;
    match missing_field(method.response, bytes) {
        None => Ok(answer),
        Some(path) => Err(Error::new(
            ErrorKind::Invalid,
            format_args!("the required field '{path}' is missing"),
        )),
    }
}

/// The path of a missing required field. Repeated fields of the contract itself are named without an index.
fn missing_field(message: &str, bytes: &[u8]) -> Option<String> {
    let descriptor = MessageDescriptor::find(message)?;
    let paths =
        proto::initialization_error(descriptor, bytes).unwrap_or_else(|error| error.to_string());
    let path = paths.split(", ").next().filter(|path| !path.is_empty())?;
    let steps = path.split('.').scan(Some(descriptor), |parent, step| {
        let Some(contract) =
            parent.filter(|parent| parent.full_name().starts_with("mesos.plugin."))
        else {
            return Some(step);
        };
        let name = step.split('[').next()?;
        *parent = contract
            .field_by_name(name)
            .and_then(|field| field.message());
        Some(name)
    });
    Some(steps.collect::<Vec<_>>().join("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: &str = "mesos.plugin.v1.InitializeRequest";

    #[test]
    fn a_missing_field_is_found_in_the_contract_and_in_the_messages_of_mesos() {
        assert_eq!(missing_field(REQUEST, b"\x0a\x01m\x18\x01"), None);
        assert_eq!(
            missing_field(REQUEST, b"\x0a\x01m").unwrap(),
            "contract_version"
        );
        assert_eq!(
            missing_field(REQUEST, b"\x0a\x01m\x12\x03\x0a\x01k\x18\x01").unwrap(),
            "parameters.value"
        );
    }

    #[test]
    fn unknown_fields_are_skipped() {
        assert_eq!(
            missing_field(REQUEST, b"\x7a\x02\xff\xff\x0a\x01m\x18\x01"),
            None
        );
    }
}

//! Unary gRPC calls on one HTTP/2 connection. Messages stay encoded here, so that this code is compiled once.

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
use crate::{Error, ErrorKind, MODULE_METADATA, Method};

/// The largest answer, in bytes.
const MAX_ANSWER: usize = 16 << 20;

/// The longest deadline that is announced to a plug-in. The header has a limited range.
const MAX_ANNOUNCED_DEADLINE: Duration = Duration::from_secs(365 * 24 * 3600);

#[derive(Debug, Clone)]
pub(crate) struct Connection(SendRequest<Body>);

impl Connection {
    /// Also returns a task that completes when the connection closes.
    pub(crate) async fn open(
        stream: UnixStream,
    ) -> hyper::Result<(Self, JoinHandle<hyper::Result<()>>)> {
        let (sender, driver) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        Ok((Self(sender), tokio::spawn(driver)))
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.0.is_closed()
    }

    /// Announces `deadline` to the plug-in; the caller enforces it.
    pub(crate) async fn call(
        &self,
        module: &str,
        path: &'static str,
        request: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, Error> {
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
                    .and_then(|source| source.downcast_ref::<Error>());
                Err(from_transport
                    .cloned()
                    .unwrap_or_else(|| Error::from_status(&status)))
            }
        }
    }
}

/// Reads the whole response before tonic sees it, so that a broken connection or an oversized answer cannot be mistaken
/// for a status that the plug-in sent.
impl tower_service::Service<http::Request<Body>> for Connection {
    type Response = http::Response<Body>;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let response = self.0.send_request(request);
        Box::pin(async move {
            match Received::read(response.await, MAX_ANSWER).await {
                Ok(received) => Ok(received.into_response()),
                Err(ReceiveError::TooLarge) => Err(Error::new(
                    ErrorKind::Invalid,
                    format_args!("it is larger than {} MB", MAX_ANSWER >> 20),
                )),
                Err(ReceiveError::Broken(_)) => Err(Error::new(
                    ErrorKind::Down,
                    "the connection broke during the call",
                )),
            }
        })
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

//! Unary gRPC calls on one HTTP/2 connection. Messages stay encoded here, so that this code is compiled once.

use std::error::Error as _;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use http::uri::{PathAndQuery, Uri};
use http_body_util::{BodyExt, Collected, LengthLimitError, Limited};
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::UnixStream;
use tokio::task::JoinHandle;
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use crate::{Error, ErrorKind, MODULE_METADATA, Method, required};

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
    type Response = http::Response<Collected<Bytes>>;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Error>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let response = self.0.send_request(request);
        Box::pin(async move {
            let broken = || Error::new(ErrorKind::Down, "the connection broke during the call");
            let (head, body) = response.await.map_err(|_| broken())?.into_parts();
            match Limited::new(body, MAX_ANSWER).collect().await {
                Ok(body) => Ok(http::Response::from_parts(head, body)),
                Err(error) if error.is::<LengthLimitError>() => Err(Error::new(
                    ErrorKind::Invalid,
                    format_args!("it is larger than {} MB", MAX_ANSWER >> 20),
                )),
                Err(_) => Err(broken()),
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
    match required::missing(method.response, bytes) {
        None => Ok(answer),
        Some(path) => Err(Error::new(
            ErrorKind::Invalid,
            format_args!("the required field '{path}' is missing"),
        )),
    }
}

/// Passes encoded messages through tonic unchanged.
pub(crate) struct Encoded;

impl Codec for Encoded {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}

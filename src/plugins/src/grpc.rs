//! What the gRPC clients of plug-ins and of CSI put between hyper and tonic.

use bytes::{Buf, BufMut, Bytes};
use http::HeaderMap;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// tonic panics if this header is not Base64. No caller uses it.
const DETAILS: &str = "grpc-status-details-bin";

/// Why there is no whole response.
#[derive(Debug)]
pub enum ReceiveError {
    /// The connection or the stream ended early.
    Broken(Box<dyn std::error::Error + Send + Sync>),
    /// The body exceeds the limit.
    TooLarge,
}

/// A whole response.
pub struct Received {
    /// The HTTP status and the headers.
    pub head: http::response::Parts,
    /// Empty if the server sent none.
    pub trailers: HeaderMap,
    body: Bytes,
}

impl Received {
    /// Reads a body of at most `limit` bytes.
    pub async fn read(
        response: hyper::Result<http::Response<Incoming>>,
        limit: usize,
    ) -> Result<Received, ReceiveError> {
        let (mut head, body) = response
            .map_err(|error| ReceiveError::Broken(error.into()))?
            .into_parts();
        let body = Limited::new(body, limit)
            .collect()
            .await
            .map_err(|error| match error.is::<LengthLimitError>() {
                true => ReceiveError::TooLarge,
                false => ReceiveError::Broken(error),
            })?;
        let mut trailers = body.trailers().cloned().unwrap_or_default();
        head.headers.remove(DETAILS);
        trailers.remove(DETAILS);
        Ok(Received {
            head,
            trailers,
            body: body.to_bytes(),
        })
    }

    /// The response for tonic.
    pub fn into_response(self) -> http::Response<Body> {
        let trailers = std::future::ready(Some(Ok(self.trailers)));
        http::Response::from_parts(
            self.head,
            Body::new(Full::new(self.body).with_trailers(trailers)),
        )
    }
}

/// Passes encoded messages through tonic unchanged.
pub struct Encoded;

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

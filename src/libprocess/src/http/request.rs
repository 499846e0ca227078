//! A request as a handler gets it.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;

use ::http::{HeaderMap, HeaderName, Method, header};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;

use super::{Query, accepts_encoding, accepts_media_type};
use crate::http::authentication::Principal;

/// One HTTP request to one process of this node.
#[derive(Debug)]
pub struct Request {
    pub method: Method,
    /// The path below the process, with a leading `/`, as it was sent (not percent-decoded):
    /// `/state` for `/master/state`, and also for `/state` where the master is the delegate.
    pub path: String,
    /// The path from the root after delegation: `/master/state`.
    pub full_path: String,
    pub query: Query,
    /// The query as it was sent.
    pub raw_query: Option<String>,
    pub headers: HeaderMap,
    /// The whole body; empty if the endpoint reads the body from `reader`.
    pub body: Bytes,
    /// The body as it arrives, for endpoints with [`super::EndpointOptions::request_streaming`].
    pub reader: Option<BodyReader>,
    /// The socket's other end.
    pub client: SocketAddr,
    /// Who asks, if the endpoint has a realm with an authenticator.
    pub principal: Option<Arc<Principal>>,
    /// See [`Request::describe`].
    pub exchange: Option<Arc<super::observe::Exchange>>,
}

impl Request {
    /// A header's text; `None` if it is absent or not text.
    pub fn header(&self, name: impl header::AsHeaderName) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// The response that refuses a change, if a page of another origin asks for it.
    pub fn foreign_origin_refusal(&self) -> Option<super::Response> {
        super::browser::refusal(&self.method, &self.full_path, &self.headers).map(|text| super::Response::text(super::StatusCode::FORBIDDEN, text))
    }

    /// Whether `Accept` allows this media type. Without the header everything is allowed.
    pub fn accepts(&self, media_type: &str) -> bool {
        accepts_media_type(&self.headers, &header::ACCEPT, media_type)
    }

    /// Like [`Request::accepts`] for another header, such as `Message-Accept`.
    pub fn accepts_by(&self, name: &HeaderName, media_type: &str) -> bool {
        accepts_media_type(&self.headers, name, media_type)
    }

    pub fn accepts_encoding(&self, encoding: &str) -> bool {
        accepts_encoding(&self.headers, encoding)
    }

    /// The `jsonp` parameter.
    pub fn jsonp(&self) -> Option<&str> {
        self.query.get("jsonp")
    }

    /// Whether the connection stays open after the answer.
    pub fn keep_alive(&self) -> bool {
        !self.header(header::CONNECTION).is_some_and(|c| c.eq_ignore_ascii_case("close"))
    }
}

/// Why a body could not be read.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// The body is larger than the node accepts ([`crate::Config::max_body`]).
    #[error("body is larger than {0} bytes")]
    TooLarge(usize),
    /// Other large bodies take all the memory that there is for them.
    #[error("too many large requests at once; try again")]
    NoRoom,
    /// A large body was begun and not completed.
    #[error("body did not arrive within {0} seconds")]
    TooSlow(u64),
    /// The client sent something else than it announced, or went away.
    #[error("failed to read body: {0}")]
    Connection(#[from] hyper::Error),
    /// The body says it is compressed and is not.
    #[error("failed to decompress body: {0}")]
    Gzip(#[from] std::io::Error),
}

/// A body that is read while it arrives. The client is held back while nobody reads.
#[derive(Debug)]
pub struct BodyReader {
    /// Gone once the body is refused.
    incoming: Option<hyper::body::Incoming>,
    inflate: Option<Inflate>,
}

impl BodyReader {
    pub(crate) fn new(incoming: hyper::body::Incoming) -> BodyReader {
        BodyReader { incoming: Some(incoming), inflate: None }
    }

    /// The same for a body that is compressed, if the headers say so: what is read is decompressed.
    pub(crate) fn decompressed(incoming: hyper::body::Incoming, headers: &HeaderMap) -> BodyReader {
        BodyReader { incoming: Some(incoming), inflate: is_gzip(headers).then(Inflate::new) }
    }

    /// The bytes that the client says are to come; 0 if it does not say.
    pub(super) fn announced(&self) -> usize {
        usize::try_from(self.incoming.as_ref().map_or(0, |incoming| hyper::body::Body::size_hint(incoming).lower())).unwrap_or(usize::MAX)
    }

    /// Takes the rest off the connection.
    pub(super) fn discard(&mut self) -> impl Future<Output = ()> + use<> {
        let incoming = self.incoming.take();
        async move {
            let Some(mut incoming) = incoming else { return };
            while let Some(Ok(_)) = incoming.frame().await {}
        }
    }

    /// The next bytes, or `None` at the end. Boundaries mean nothing.
    pub async fn read(&mut self) -> Option<Result<Bytes, BodyError>> {
        loop {
            if let Some(data) = self.inflate.as_mut().and_then(|inflate| inflate.next().transpose()) {
                return Some(data.map_err(BodyError::from));
            }
            let data = match self.incoming.as_mut()?.frame().await {
                Some(Ok(frame)) => frame.into_data().unwrap_or_default(),
                Some(Err(error)) => return Some(Err(error.into())),
                None => {
                    let last = self.inflate.take()?.finish();
                    return last.map_err(BodyError::from).map(|data| (!data.is_empty()).then_some(data)).transpose();
                }
            };
            match &mut self.inflate {
                Some(inflate) => inflate.waiting = data,
                None if !data.is_empty() => return Some(Ok(data)),
                None => {}
            }
        }
    }

    /// The rest of the body, if it is not larger than `limit`.
    pub async fn read_all(&mut self, limit: usize) -> Result<Bytes, BodyError> {
        let (mut first, mut more) = (Bytes::new(), Blocks::default());
        while let Some(data) = self.read().await {
            let data = data?;
            if first.len() + more.length + data.len() > limit {
                return Err(BodyError::TooLarge(limit));
            }
            if first.is_empty() {
                first = data;
            } else {
                more.push(&data);
            }
        }
        Ok(more.after(first))
    }
}

/// The largest of [`Blocks`].
const BLOCK: usize = 1 << 20;

/// Bytes that arrive, nobody knows how many. One buffer that grows would be copied again and again, and be there twice each time.
#[derive(Debug, Default)]
struct Blocks {
    blocks: Vec<Vec<u8>>,
    length: usize,
}

impl Blocks {
    fn push(&mut self, data: &[u8]) {
        match self.blocks.last_mut() {
            Some(block) if block.capacity() - block.len() >= data.len() => block.extend_from_slice(data),
            _ => {
                let mut block = Vec::with_capacity(self.length.clamp(8 * 1024, BLOCK).max(data.len()));
                block.extend_from_slice(data);
                self.blocks.push(block);
            }
        }
        self.length += data.len();
    }

    /// All of them, behind `first`. Each is gone once it is copied.
    fn after(self, first: Bytes) -> Bytes {
        if self.blocks.is_empty() {
            return first;
        }
        let mut all = BytesMut::with_capacity(first.len() + self.length);
        all.extend_from_slice(&first);
        self.blocks.into_iter().for_each(|block| all.extend_from_slice(&block));
        all.freeze()
    }
}

/// Whether the body is compressed.
pub(crate) fn is_gzip(headers: &HeaderMap) -> bool {
    headers.get(header::CONTENT_ENCODING).is_some_and(|v| v.as_bytes().eq_ignore_ascii_case(b"gzip"))
}

/// What is decompressed at once: at most about a thousand times as much comes out.
const PIECE: usize = 4096;

/// Decompresses what arrives, piece by piece.
#[derive(Debug)]
struct Inflate {
    decoder: flate2::write::GzDecoder<Vec<u8>>,
    waiting: Bytes,
}

impl Inflate {
    fn new() -> Inflate {
        Inflate { decoder: flate2::write::GzDecoder::new(Vec::new()), waiting: Bytes::new() }
    }

    /// Something that came out; `None` when more has to go in.
    fn next(&mut self) -> io::Result<Option<Bytes>> {
        while !self.waiting.is_empty() {
            let piece = self.waiting.split_to(PIECE.min(self.waiting.len()));
            self.decoder.write_all(&piece)?;
            self.decoder.flush()?;
            let out = std::mem::take(self.decoder.get_mut());
            if !out.is_empty() {
                return Ok(Some(out.into()));
            }
        }
        Ok(None)
    }

    /// The last of it, when nothing more goes in.
    fn finish(mut self) -> io::Result<Bytes> {
        self.decoder.try_finish()?;
        Ok(std::mem::take(self.decoder.get_mut()).into())
    }
}

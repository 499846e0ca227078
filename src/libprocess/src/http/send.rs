//! Turns a [`Response`] into what hyper sends: compression, files, streams.

use std::collections::VecDeque;
use std::io::{self, Read as _};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use ::http::{HeaderMap, HeaderValue, header};
use bytes::{Bytes, BytesMut};
use hyper::body::{Frame, SizeHint};
use tokio::sync::mpsc;

use super::response::ConnectionCloser;
use super::{Body, Parts, Response};

/// Bodies below this size are never compressed.
const GZIP_MINIMUM: usize = 1024;

/// Bytes of a file that are read at once, and pieces that wait for the client.
const FILE_PIECE: usize = 256 * 1024;
const FILE_PIECES: usize = 2;

/// A body in the shape that hyper asks for.
pub(crate) enum Sent {
    Bytes(Bytes),
    Parts { pieces: std::vec::IntoIter<Bytes>, left: u64 },
    Pieces { pieces: mpsc::Receiver<Bytes>, connection: ConnectionCloser },
    File { pieces: mpsc::Receiver<io::Result<Bytes>>, left: u64 },
}

impl Sent {
    /// The answer as it goes to the client; `gzip` tells whether it takes compressed bodies.
    pub(crate) async fn of(response: Response, gzip: bool) -> hyper::Response<Sent> {
        let Response { status, mut headers, body } = response;
        let sent = match body {
            Body::Bytes(bytes) if !gzip || bytes.len() < GZIP_MINIMUM => Sent::Bytes(bytes),
            Body::Bytes(bytes) => in_parts(bytes.into(), gzip, &mut headers).await,
            Body::Parts(parts) => in_parts(parts, gzip, &mut headers).await,
            Body::Stream(receiver) => Sent::Pieces { pieces: receiver.pieces, connection: receiver.connection },
            Body::Path(path) => match open(&path).await {
                Some(sent) => sent,
                None => return Box::pin(Sent::of(Response::not_found(), gzip)).await,
            },
            Body::File(file) => match stream(file.into()).await {
                Some(sent) => sent,
                None => return Box::pin(Sent::of(Response::not_found(), gzip)).await,
            },
        };
        let mut sent = hyper::Response::new(sent);
        *sent.status_mut() = status;
        *sent.headers_mut() = headers;
        sent
    }
}

async fn in_parts(parts: Parts, gzip: bool, headers: &mut HeaderMap) -> Sent {
    let wanted = gzip && parts.length() >= GZIP_MINIMUM && !headers.contains_key(header::CONTENT_ENCODING);
    let compressed = if wanted { compress(parts.clone()).await } else { None };
    if compressed.is_some() {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    let pieces = compressed.unwrap_or_else(|| parts.plain());
    Sent::Parts { left: pieces.iter().map(|piece| piece.len() as u64).sum(), pieces: pieces.into_iter() }
}

/// Compresses large bodies away from the tasks that move messages.
async fn compress(parts: Parts) -> Option<Vec<Bytes>> {
    if parts.length() < 64 * 1024 {
        return parts.gzip();
    }
    tokio::task::spawn_blocking(move || parts.gzip()).await.ok()?
}

/// Opens a regular file; `None` for anything else.
async fn open(path: &Path) -> Option<Sent> {
    // Opening a FIFO must not wait for its writer.
    let mut options = tokio::fs::OpenOptions::new();
    stream(options.read(true).custom_flags(nix::libc::O_NONBLOCK).open(path).await.ok()?).await
}

async fn stream(file: tokio::fs::File) -> Option<Sent> {
    let metadata = file.metadata().await.ok()?;
    if !metadata.is_file() {
        return None;
    }
    let left = metadata.len();
    let file = Arc::new(file.into_std().await);
    let (sender, pieces) = mpsc::channel(FILE_PIECES);
    tokio::spawn(async move {
        let mut missing = usize::try_from(left).unwrap_or(usize::MAX);
        // The pieces that were sent are filled again: new pages cost more than the copy into them.
        let mut used = VecDeque::new();
        while missing > 0 {
            let free = used.pop_front_if(|piece: &mut Bytes| piece.is_unique());
            let buffer = free.map(BytesMut::from).unwrap_or_default();
            let read = read_piece(file.clone(), buffer, FILE_PIECE.min(missing)).await;
            missing -= read.as_ref().map_or(0, Bytes::len);
            used.extend(read.iter().cloned());
            let failed = read.is_err();
            if sender.send(read).await.is_err() || failed {
                return;
            }
        }
    });
    Some(Sent::File { pieces, left })
}

/// Up to `length` bytes, and at least one. tokio's files would copy each piece once more.
async fn read_piece(file: Arc<std::fs::File>, mut piece: BytesMut, length: usize) -> io::Result<Bytes> {
    let read = move || {
        piece.resize(length, 0);
        let count = loop {
            match (&*file).read(&mut piece) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => break result?,
            }
        };
        piece.truncate(count);
        Ok(piece.freeze())
    };
    tokio::task::spawn_blocking(read).await?
}

impl hyper::body::Body for Sent {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        match &mut *self {
            Sent::Bytes(bytes) if bytes.is_empty() => Poll::Ready(None),
            Sent::Bytes(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Sent::Parts { pieces, left } => Poll::Ready(pieces.find(|piece| !piece.is_empty()).map(|piece| {
                *left -= piece.len() as u64;
                Ok(Frame::data(piece))
            })),
            Sent::Pieces { pieces, .. } => pieces.poll_recv(cx).map(|piece| piece.map(|piece| Ok(Frame::data(piece)))),
            Sent::File { pieces, left } => pieces.poll_recv(cx).map(|piece| {
                piece.map(|piece| {
                    let piece = piece?;
                    *left = left.saturating_sub(piece.len() as u64);
                    Ok(Frame::data(piece))
                })
            }),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Sent::Bytes(bytes) => bytes.is_empty(),
            Sent::Pieces { .. } => false,
            Sent::Parts { left, .. } | Sent::File { left, .. } => *left == 0,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Sent::Bytes(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Sent::Pieces { .. } => SizeHint::default(),
            Sent::Parts { left, .. } | Sent::File { left, .. } => SizeHint::with_exact(*left),
        }
    }
}

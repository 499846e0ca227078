//! Turns a [`Response`] into what hyper sends: compression, files, streams.

use std::io;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use ::http::{HeaderValue, header};
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use tokio::io::AsyncReadExt as _;
use tokio::sync::mpsc;

use super::{Body, Response};

/// Bodies below this size are never compressed.
const GZIP_MINIMUM: usize = 1024;

/// Bytes of a file that are read at once, and pieces that wait for the client.
const FILE_PIECE: usize = 64 * 1024;
const FILE_PIECES: usize = 2;

/// A body in the shape that hyper asks for.
pub(crate) enum Sent {
    Bytes(Bytes),
    Pieces { pieces: mpsc::Receiver<Bytes> },
    File { pieces: mpsc::Receiver<io::Result<Bytes>>, left: u64 },
}

impl Sent {
    /// The answer as it goes to the client; `gzip` tells whether it takes compressed bodies.
    pub(crate) async fn of(response: Response, gzip: bool) -> hyper::Response<Sent> {
        let Response { status, mut headers, body } = response;
        let sent = match body {
            Body::Bytes(bytes) => {
                let wanted = gzip && bytes.len() >= GZIP_MINIMUM && !headers.contains_key(header::CONTENT_ENCODING);
                match if wanted { compress(bytes.clone()).await } else { None } {
                    Some(compressed) => {
                        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
                        Sent::Bytes(compressed)
                    }
                    None => Sent::Bytes(bytes),
                }
            }
            Body::Stream(receiver) => Sent::Pieces { pieces: receiver.pieces },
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

/// Compresses large bodies away from the tasks that move messages.
async fn compress(bytes: Bytes) -> Option<Bytes> {
    if bytes.len() < 64 * 1024 {
        return gzip(&bytes).ok();
    }
    tokio::task::spawn_blocking(move || gzip(&bytes)).await.ok()?.ok()
}

fn gzip(bytes: &[u8]) -> io::Result<Bytes> {
    let out = Vec::with_capacity(bytes.len() / 4);
    let mut encoder = flate2::write::GzEncoder::new(out, flate2::Compression::fast());
    io::Write::write_all(&mut encoder, bytes)?;
    Ok(encoder.finish()?.into())
}

/// Opens a regular file; `None` for anything else.
async fn open(path: &Path) -> Option<Sent> {
    // Opening a FIFO must not wait for its writer.
    let mut options = tokio::fs::OpenOptions::new();
    stream(options.read(true).custom_flags(nix::libc::O_NONBLOCK).open(path).await.ok()?).await
}

async fn stream(mut file: tokio::fs::File) -> Option<Sent> {
    let metadata = file.metadata().await.ok()?;
    if !metadata.is_file() {
        return None;
    }
    let left = metadata.len();
    let (sender, pieces) = mpsc::channel(FILE_PIECES);
    tokio::spawn(async move {
        let mut missing = usize::try_from(left).unwrap_or(usize::MAX);
        while missing > 0 {
            let mut piece = vec![0; FILE_PIECE.min(missing)];
            let read = match file.read(&mut piece).await {
                Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(count) => {
                    piece.truncate(count);
                    missing -= count;
                    Ok(piece.into())
                }
                Err(error) => Err(error),
            };
            let failed = read.is_err();
            if sender.send(read).await.is_err() || failed {
                return;
            }
        }
    });
    Some(Sent::File { pieces, left })
}

impl hyper::body::Body for Sent {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        match &mut *self {
            Sent::Bytes(bytes) if bytes.is_empty() => Poll::Ready(None),
            Sent::Bytes(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Sent::Pieces { pieces } => pieces.poll_recv(cx).map(|piece| piece.map(|piece| Ok(Frame::data(piece)))),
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
            Sent::File { left, .. } => *left == 0,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Sent::Bytes(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Sent::Pieces { .. } => SizeHint::default(),
            Sent::File { left, .. } => SizeHint::with_exact(*left),
        }
    }
}

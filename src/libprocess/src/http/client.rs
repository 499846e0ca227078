//! An HTTP client for the v1 APIs: one connection, streamed answers, and word when it is closed.
//!
//! Upstream: `http::Connection` in `3rdparty/libprocess/include/process/http.hpp`.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};

use ::http::{HeaderMap, Method, StatusCode, header};
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::{Frame, SizeHint};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, mpsc, watch};

use super::request::{BodyError, BodyReader};
use crate::BoxFuture;
use crate::stream::Stream;
use crate::tls::Tls;

/// Why a request got no answer.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("failed to connect to {0}: {1}")]
    Connect(String, #[source] io::Error),
    #[error("the request cannot be written: {0}")]
    Request(#[from] ::http::Error),
    /// The server closed the connection, or sent something that is not HTTP.
    #[error("the connection broke: {0}")]
    Connection(#[from] hyper::Error),
}

/// One connection to a server. Requests wait for each other until the answer's head is there and, for
/// the next one, its body was read or dropped; use a connection of its own for a stream.
pub struct Connection {
    sender: Mutex<hyper::client::conn::http1::SendRequest<Sent>>,
    closed: watch::Receiver<bool>,
    task: tokio::task::JoinHandle<()>,
    host: String,
    peer: SocketAddr,
}

/// The body of a request: known, or as it comes.
enum Sent {
    Whole(Full<Bytes>),
    Pieces(mpsc::Receiver<Bytes>),
}

impl hyper::body::Body for Sent {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        match self.get_mut() {
            Sent::Whole(body) => Pin::new(body).poll_frame(context),
            Sent::Pieces(pieces) => pieces.poll_recv(context).map(|piece| piece.map(|piece| Ok(Frame::data(piece)))),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Sent::Whole(body) => body.size_hint(),
            Sent::Pieces(_) => SizeHint::default(),
        }
    }
}

/// The head of an answer, and its body as it arrives.
#[derive(Debug)]
pub struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: BodyReader,
}

impl Answer {
    /// The whole body, if it is not larger than `limit`.
    pub async fn read_all(&mut self, limit: usize) -> Result<Bytes, BodyError> {
        self.body.read_all(limit).await
    }

    /// A header's text; `None` if it is absent or not text.
    pub fn header(&self, name: impl header::AsHeaderName) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }
}

async fn dial(authority: &str) -> io::Result<(Stream, SocketAddr)> {
    let Some(tls) = Tls::of_process()? else {
        let stream = TcpStream::connect(authority).await?;
        let peer = stream.peer_addr()?;
        return Ok((stream.into(), peer));
    };
    let nowhere = || io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    let address = tokio::net::lookup_host(authority).await?.next().ok_or_else(nowhere)?;
    let host = authority.rsplit_once(':').map(|(host, _)| host).filter(|host| host.parse::<IpAddr>().is_err());
    Ok((tls.connect(address, host).await?, address))
}

impl Connection {
    /// Connects to `host:port`, resolving the host if necessary; over TLS if the environment of this program says so.
    pub fn connect(authority: &str) -> BoxFuture<'_, Result<Connection, ClientError>> {
        Box::pin(async move {
            let failed = |error| ClientError::Connect(authority.to_owned(), error);
            let (stream, peer) = dial(authority).await.map_err(failed)?;
            Connection::handshake(stream, peer, authority).await
        })
    }

    /// Speaks HTTP on a stream that is already connected to `authority`.
    pub fn over(stream: Stream, peer: SocketAddr, authority: &str) -> BoxFuture<'_, Result<Connection, ClientError>> {
        Box::pin(Connection::handshake(stream, peer, authority))
    }

    async fn handshake(stream: Stream, peer: SocketAddr, authority: &str) -> Result<Connection, ClientError> {
        stream.disable_nagle();
        let io = hyper_util::rt::TokioIo::new(stream);
        let (sender, connection) =
            hyper::client::conn::http1::Builder::new().title_case_headers(true).handshake(io).await?;
        let (closing, closed) = watch::channel(false);
        let task = tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!("connection to {peer} ended: {error}");
            }
            closing.send_replace(true);
        });
        Ok(Connection { sender: Mutex::new(sender), closed, task, host: authority.to_owned(), peer })
    }

    pub fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// Sends a request and waits for the head of its answer. `Host` is filled in.
    pub async fn request(
        &self,
        method: Method,
        path_and_query: &str,
        headers: HeaderMap,
        body: impl Into<Bytes>,
    ) -> Result<Answer, ClientError> {
        self.send(method, path_and_query, headers, Sent::Whole(Full::new(body.into()))).await
    }

    fn send<'a>(&'a self, method: Method, path: &'a str, headers: HeaderMap, body: Sent) -> BoxFuture<'a, Result<Answer, ClientError>> {
        Box::pin(self.exchange(method, path, headers, body))
    }

    async fn exchange(&self, method: Method, path_and_query: &str, headers: HeaderMap, body: Sent) -> Result<Answer, ClientError> {
        let mut request = hyper::Request::builder().method(method).uri(path_and_query);
        if let Some(all) = request.headers_mut() {
            *all = headers;
        }
        let mut request = request.body(body)?;
        if !request.headers().contains_key(header::HOST) {
            let host = self.host.parse().map_err(::http::Error::from)?;
            request.headers_mut().insert(header::HOST, host);
        }
        let answer = {
            let mut sender = self.sender.lock().await;
            sender.ready().await?;
            sender.send_request(request)
        };
        let (head, body) = answer.await?.into_parts();
        Ok(Answer { status: head.status, headers: head.headers, body: BodyReader::new(body) })
    }

    /// Posts a body of this content type.
    pub async fn post(
        &self,
        path: &str,
        content_type: &str,
        mut headers: HeaderMap,
        body: impl Into<Bytes>,
    ) -> Result<Answer, ClientError> {
        headers.insert(header::CONTENT_TYPE, content_type.parse().map_err(::http::Error::from)?);
        self.request(Method::POST, path, headers, body).await
    }

    /// Posts a body that is sent as it comes, until the channel's last sender is gone. The answer may come before that.
    pub async fn post_stream(&self, path: &str, headers: HeaderMap, body: mpsc::Receiver<Bytes>) -> Result<Answer, ClientError> {
        self.send(Method::POST, path, headers, Sent::Pieces(body)).await
    }

    /// Completes when the connection is closed by either side.
    pub async fn closed(&self) {
        let mut closed = self.closed.clone();
        // An error means that the task which would tell us is gone, and the connection with it.
        let _ = closed.wait_for(|closed| *closed).await;
    }

    pub fn is_closed(&self) -> bool {
        *self.closed.borrow() || self.task.is_finished()
    }

    /// Closes the connection; answers that are still read are cut off.
    pub fn disconnect(&self) {
        self.task.abort();
    }
}

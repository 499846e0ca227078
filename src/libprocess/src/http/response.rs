//! What a handler answers.
//!
//! Upstream: `http::Response` and its kinds in `3rdparty/libprocess/include/process/http.hpp`.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use ::http::{HeaderMap, HeaderValue, StatusCode, header};
use bytes::Bytes;
use tokio::sync::{Notify, mpsc};

/// An answer. `Date` and the body's length are filled in when it is sent.
#[derive(Debug)]
pub struct Response {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Body,
}

/// The body of an answer.
#[derive(Debug)]
pub enum Body {
    /// Bytes that are there. From 1024 bytes on they are compressed for clients that allow it.
    Bytes(Bytes),
    /// The same in parts, which other responses may share.
    Parts(super::Parts),
    /// Bytes that come later, sent chunked as they come.
    Stream(BodyReceiver),
    /// A file, read while it is sent. 404 if it is not there or is a directory.
    Path(PathBuf),
    /// The same for a file that is open.
    File(std::fs::File),
}

/// The reading end of a streamed body, which the server owns.
#[derive(Debug)]
pub struct BodyReceiver {
    pub(crate) pieces: mpsc::Receiver<Bytes>,
    pub(crate) connection: ConnectionCloser,
}

/// Closes the connection that carries a streamed body. The server sets it when it begins the response.
pub(crate) type ConnectionCloser = Arc<OnceLock<Arc<Notify>>>;

/// The writing end of a streamed body. Dropping it ends the body.
#[derive(Clone, Debug)]
pub struct BodySender {
    pieces: mpsc::Sender<Bytes>,
    connection: ConnectionCloser,
}

/// The client has gone, or reads too slowly for [`BodySender::try_send`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Closed {
    #[error("the client has closed the connection")]
    Gone,
    #[error("the client does not read")]
    Full,
}

impl BodyReceiver {
    /// The next piece; `None` at the end of the body.
    pub async fn next(&mut self) -> Option<Bytes> {
        self.pieces.recv().await
    }
}

impl BodySender {
    /// Sends a piece as soon as there is room.
    pub async fn send(&self, piece: impl Into<Bytes>) -> Result<(), Closed> {
        self.pieces.send(piece.into()).await.map_err(|_| Closed::Gone)
    }

    /// Sends a piece if there is room now.
    pub fn try_send(&self, piece: impl Into<Bytes>) -> Result<(), Closed> {
        self.pieces.try_send(piece.into()).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => Closed::Full,
            mpsc::error::TrySendError::Closed(_) => Closed::Gone,
        })
    }

    /// Closes the connection and frees what it has not written. Dropping the sender would wait for the client to read that.
    pub fn disconnect(&self) {
        self.connection.get().inspect(|close| close.notify_one());
    }

    /// Completes when the client has gone.
    pub async fn closed(&self) {
        self.pieces.closed().await;
    }

    pub fn is_closed(&self) -> bool {
        self.pieces.is_closed()
    }
}

/// A body whose pieces are sent later; at most `capacity` pieces wait for the client.
pub fn body(capacity: usize) -> (BodySender, Body) {
    let (sender, receiver) = mpsc::channel(capacity.max(1));
    let connection = ConnectionCloser::default();
    (BodySender { pieces: sender, connection: connection.clone() }, Body::Stream(BodyReceiver { pieces: receiver, connection }))
}

const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

impl Response {
    /// An answer without a body.
    pub fn empty(status: StatusCode) -> Response {
        Response { status, headers: HeaderMap::new(), body: Body::Bytes(Bytes::new()) }
    }

    /// An answer with plain text.
    pub fn text(status: StatusCode, text: impl Into<String>) -> Response {
        let mut response = Response::empty(status);
        response.headers.insert(header::CONTENT_TYPE, TEXT);
        response.body = Body::Bytes(text.into().into());
        response
    }

    /// An answer with the text that this status has by default: `404 Not Found.`.
    pub fn plain(status: StatusCode) -> Response {
        let reason = status.canonical_reason().unwrap_or_default();
        Response::text(status, format!("{} {reason}.", status.as_u16()))
    }

    /// 200 without a body.
    pub fn ok() -> Response {
        Response::empty(StatusCode::OK)
    }

    /// 200 with a body of the given type.
    pub fn with_type(content_type: &str, body: impl Into<Bytes>) -> Response {
        let mut response = Response::ok();
        response.set(header::CONTENT_TYPE, content_type);
        response.body = Body::Bytes(body.into());
        response
    }

    /// 200 with JSON, wrapped in a call of `jsonp` if the client asked for that.
    pub fn json(json: impl Into<Bytes>, jsonp: Option<&str>) -> Response {
        let json = json.into();
        match jsonp {
            None => Response::with_type("application/json", json),
            Some(callback) => {
                let mut body = Vec::with_capacity(callback.len() + json.len() + 2);
                body.extend_from_slice(callback.as_bytes());
                body.push(b'(');
                body.extend_from_slice(&json);
                body.push(b')');
                Response::with_type("text/javascript", body)
            }
        }
    }

    /// The same for JSON in parts.
    pub fn json_in_parts(json: super::Parts, jsonp: Option<&str>) -> Response {
        match jsonp {
            None => Response { body: Body::Parts(json), ..Response::json("", None) },
            Some(_) => Response::json(json.to_bytes(), jsonp),
        }
    }

    /// 200 with a streamed body.
    pub fn stream(content_type: &str, capacity: usize) -> (BodySender, Response) {
        let (sender, body) = body(capacity);
        let mut response = Response::ok();
        response.set(header::CONTENT_TYPE, content_type);
        response.body = body;
        (sender, response)
    }

    /// 202 without a body.
    pub fn accepted() -> Response {
        Response::empty(StatusCode::ACCEPTED)
    }

    /// 307.
    pub fn temporary_redirect(location: &str) -> Response {
        let mut response = Response::empty(StatusCode::TEMPORARY_REDIRECT);
        response.set(header::LOCATION, location);
        response
    }

    pub fn bad_request(text: impl Into<String>) -> Response {
        Response::text(StatusCode::BAD_REQUEST, text)
    }

    /// 401 with the challenges in one header.
    pub fn unauthorized(challenges: &[String]) -> Response {
        let mut response = Response::plain(StatusCode::UNAUTHORIZED);
        response.set(header::WWW_AUTHENTICATE, &challenges.join(", "));
        response
    }

    /// 403 with the default text.
    pub fn forbidden() -> Response {
        Response::plain(StatusCode::FORBIDDEN)
    }

    /// 404 with the default text.
    pub fn not_found() -> Response {
        Response::plain(StatusCode::NOT_FOUND)
    }

    /// 405 that names the methods which are allowed and the one that came.
    pub fn method_not_allowed(allowed: &[&str], received: &str) -> Response {
        let text = format!(
            "405 Method Not Allowed. Expecting one of {{ '{}' }}, but received '{received}'.",
            allowed.join("', '")
        );
        let mut response = Response::text(StatusCode::METHOD_NOT_ALLOWED, text);
        response.set(header::ALLOW, &allowed.join(", "));
        response
    }

    pub fn not_acceptable(text: impl Into<String>) -> Response {
        Response::text(StatusCode::NOT_ACCEPTABLE, text)
    }

    pub fn conflict(text: impl Into<String>) -> Response {
        Response::text(StatusCode::CONFLICT, text)
    }

    pub fn unsupported_media_type(text: impl Into<String>) -> Response {
        Response::text(StatusCode::UNSUPPORTED_MEDIA_TYPE, text)
    }

    pub fn internal_server_error(text: impl Into<String>) -> Response {
        Response::text(StatusCode::INTERNAL_SERVER_ERROR, text)
    }

    /// 501 with the default text.
    pub fn not_implemented() -> Response {
        Response::plain(StatusCode::NOT_IMPLEMENTED)
    }

    pub fn service_unavailable(text: impl Into<String>) -> Response {
        Response::text(StatusCode::SERVICE_UNAVAILABLE, text)
    }

    /// Sets a header; a value that cannot stand in a header is left out.
    pub fn set(&mut self, name: header::HeaderName, value: &str) {
        match HeaderValue::from_str(value) {
            Ok(value) => {
                self.headers.insert(name, value);
            }
            Err(_) => tracing::warn!("value of header '{name}' cannot be sent"),
        }
    }

    /// The same answer with one more header.
    #[must_use]
    pub fn with_header(mut self, name: header::HeaderName, value: &str) -> Response {
        self.set(name, value);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text_of(response: Response) -> String {
        match response.body {
            Body::Bytes(bytes) => String::from_utf8(bytes.to_vec()).unwrap(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_405_names_the_allowed_methods() {
        let response = Response::method_not_allowed(&["POST", "PUT"], "GET");
        assert_eq!(response.headers["Allow"], "POST, PUT");
        assert_eq!(text_of(response), "405 Method Not Allowed. Expecting one of { 'POST', 'PUT' }, but received 'GET'.");
    }

    #[test]
    fn jsonp_wraps_the_json_in_a_call() {
        let response = Response::json("{}", Some("cb"));
        assert_eq!(response.headers["Content-Type"], "text/javascript");
        assert_eq!(text_of(response), "cb({})");
    }

    #[tokio::test]
    async fn the_writer_of_a_stream_learns_that_the_reader_is_gone() {
        let (sender, response) = Response::stream("application/json", 1);
        sender.try_send("a").unwrap();
        assert_eq!(sender.try_send("b"), Err(Closed::Full));
        drop(response);
        sender.closed().await;
        assert_eq!(sender.send("c").await, Err(Closed::Gone));
    }
}

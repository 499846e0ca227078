//! One HTTP connection to a master, and what its responses mean.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Builder;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use prost::Message as _;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::masters::Endpoint;
use super::types::scheduler::Call;
use super::{Error, Options, TlsTransport, disconnected};

pub(super) const STREAM_ID: &str = "Mesos-Stream-Id";
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(75);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);
const PROTOBUF: &str = "application/x-protobuf";
/// Bytes of a response that is not a stream.
const MAX_RESPONSE: usize = 1 << 20;

pub(super) type Connection = http1::SendRequest<Full<Bytes>>;

/// What all connections of a client have in common.
pub(super) struct Connector {
    authorization: Option<String>,
    /// Whether [`Options::tls`] is set.
    pub encrypts: bool,
    pub transport: Option<Box<dyn TlsTransport>>,
    #[cfg(feature = "tls")]
    tls: Option<openssl::ssl::SslConnector>,
}

impl Connector {
    pub fn new(options: &Options) -> Result<Self, Error> {
        #[cfg(not(feature = "tls"))]
        if options.tls.is_some() {
            return Err(super::missing_feature("tls"));
        }
        let pair = options
            .credential
            .as_ref()
            .map(|who| format!("{}:{}", who.principal, who.secret()));
        Ok(Self {
            authorization: pair.map(|pair| format!("Basic {}", STANDARD.encode(pair))),
            encrypts: options.tls.is_some(),
            transport: None,
            #[cfg(feature = "tls")]
            tls: options
                .tls
                .as_ref()
                .map(super::tls::connector)
                .transpose()?,
        })
    }

    pub async fn connect(&self, to: &Endpoint) -> Result<Connection, Error> {
        if let Some(transport) = &self.transport {
            let address = to.authority();
            let connecting = transport.connect(&address, to.advertised_name.as_deref());
            let socket = within(CONNECT_TIMEOUT, "connection", connecting).await?;
            return start(socket.map_err(disconnected)?).await;
        }
        if to.https && !self.encrypts {
            return Err(Error::Invalid(format!(
                "redirected to https://{}: name the master by that URL",
                to.authority()
            )));
        }
        let connecting = async {
            let stream = TcpStream::connect(to.authority())
                .await
                .map_err(disconnected)?;
            stream.set_nodelay(true).map_err(disconnected)?;
            #[cfg(feature = "tls")]
            if let Some(tls) = &self.tls {
                return start(super::tls::encrypt(tls, &to.host, stream).await?).await;
            }
            start(stream).await
        };
        within(CONNECT_TIMEOUT, "connection", connecting).await?
    }

    fn with_headers(&self, request: Builder, to: &Endpoint) -> Builder {
        let request = request.header(header::HOST, to.authority()).header(
            header::USER_AGENT,
            concat!("mesos-sdk/", env!("CARGO_PKG_VERSION")),
        );
        match &self.authorization {
            Some(authorization) => request.header(header::AUTHORIZATION, authorization),
            None => request,
        }
    }

    /// Asks a master who leads. Unlike SUBSCRIBE, this leaves an existing subscription alone.
    pub async fn leader_known_to(&self, master: &Endpoint) -> Option<Endpoint> {
        let request = self.with_headers(Request::get(master.redirect_path()), master);
        let mut connection = self.connect(master).await.ok()?;
        let response = connection
            .send_request(request.body(Full::default()).ok()?)
            .await
            .ok()?;
        location(&response).filter(|_| response.status() == StatusCode::TEMPORARY_REDIRECT)
    }

    /// Sends a call and waits for the head of its response.
    pub async fn post(
        &self,
        connection: &mut Connection,
        to: &Endpoint,
        stream_id: Option<&HeaderValue>,
        call: &Call,
    ) -> Result<Response<Incoming>, Error> {
        let mut request = self
            .with_headers(Request::post(&to.path), to)
            .header(header::CONTENT_TYPE, PROTOBUF)
            .header(header::ACCEPT, PROTOBUF);
        if let Some(stream_id) = stream_id {
            request = request.header(STREAM_ID, stream_id);
        }
        let request = request
            .body(call.encode_to_vec().into())
            .map_err(disconnected)?;
        within(
            RESPONSE_TIMEOUT,
            "response",
            connection.send_request(request),
        )
        .await?
        .map_err(broken)
    }
}

async fn start(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> Result<Connection, Error> {
    let (connection, driver) = http1::Builder::new()
        .title_case_headers(true)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(broken)?;
    // It ends with the connection and its last response, which is also given its error.
    tokio::spawn(driver);
    Ok(connection)
}

pub(super) fn broken(error: hyper::Error) -> Error {
    match std::error::Error::source(&error) {
        Some(cause) => disconnected(format!("{error}: {cause}")),
        None => disconnected(error),
    }
}

pub(super) async fn within<T>(
    limit: Duration,
    what: &str,
    work: impl Future<Output = T>,
) -> Result<T, Error> {
    tokio::time::timeout(limit, work)
        .await
        .map_err(|_| disconnected(format!("no {what} within {limit:?}")))
}

pub(super) fn location(response: &Response<Incoming>) -> Option<Endpoint> {
    Endpoint::parse(response.headers().get(header::LOCATION)?.to_str().ok()?)
}

/// The pause that a `Retry-After` header in seconds asks for; zero without one.
pub(super) fn retry_after(response: &Response<Incoming>) -> Duration {
    let value = response.headers().get(header::RETRY_AFTER);
    let seconds = value.and_then(|value| value.to_str().ok()?.parse().ok());
    Duration::from_secs(seconds.unwrap_or(0)).min(MAX_RETRY_AFTER)
}

/// Whether a proxy turned the request away for now, without forwarding it.
pub(super) fn is_deferred(status: StatusCode) -> bool {
    matches!(status.as_u16(), 408 | 421 | 425 | 429)
}

/// Reads a response to its end. What a new subscription may cure is [`Error::Disconnected`].
pub(super) async fn outcome(response: Response<Incoming>) -> Result<(), Error> {
    let status = response.status();
    let body = Limited::new(response.into_body(), MAX_RESPONSE).collect();
    let body = within(RESPONSE_TIMEOUT, "response", body)
        .await?
        .map_err(disconnected)?;
    let message = String::from_utf8_lossy(&body.to_bytes()).into_owned();
    let unsubscribed =
        ["Framework is not subscribed", "Framework cannot be found"].contains(&message.as_str());
    // 404: a master that has just started has no routes yet. 501 and 505 are permanent.
    let transient =
        is_deferred(status) || matches!(status.as_u16(), 307 | 404 | 500 | 502..=504 | 506..);
    match status.as_u16() {
        200 | 202 => Ok(()),
        _ if transient => Err(disconnected(format!("{status} {message}").trim_end())),
        _ if unsubscribed => Err(Error::Disconnected(message)),
        status => Err(Error::Refused { status, message }),
    }
}

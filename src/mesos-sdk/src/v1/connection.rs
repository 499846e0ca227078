//! One HTTP connection to a master, and what its responses mean.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::header::{self, HeaderValue};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use prost::Message as _;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::masters::Endpoint;
use super::types::scheduler::Call;
use super::{Error, Options, disconnected};

pub(super) const STREAM_ID: &str = "Mesos-Stream-Id";
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(75);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const PROTOBUF: &str = "application/x-protobuf";
/// Bytes of a response that is not a stream.
const MAX_RESPONSE: usize = 1 << 20;

pub(super) type Connection = http1::SendRequest<Full<Bytes>>;

/// What all connections of a client have in common.
pub(super) struct Connector {
    authorization: Option<String>,
    pub encrypts: bool,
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
            #[cfg(feature = "tls")]
            tls: options
                .tls
                .as_ref()
                .map(super::tls::connector)
                .transpose()?,
        })
    }

    pub async fn connect(&self, to: &Endpoint) -> Result<Connection, Error> {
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

    /// Sends a call and waits for the head of its response.
    pub async fn post(
        &self,
        connection: &mut Connection,
        to: &Endpoint,
        stream_id: Option<&HeaderValue>,
        call: &Call,
    ) -> Result<Response<Incoming>, Error> {
        let mut request = Request::post(&to.path)
            .header(header::HOST, to.authority())
            .header(
                header::USER_AGENT,
                concat!("mesos-sdk/", env!("CARGO_PKG_VERSION")),
            )
            .header(header::CONTENT_TYPE, PROTOBUF)
            .header(header::ACCEPT, PROTOBUF);
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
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
    match status.as_u16() {
        200 | 202 => Ok(()),
        // 404: a master that has just started has no routes yet.
        307 | 404 | 502..=504 => Err(disconnected(format!("{status} {message}").trim_end())),
        _ if unsubscribed => Err(Error::Disconnected(message)),
        status => Err(Error::Refused { status, message }),
    }
}

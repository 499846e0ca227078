//! HTTP to masters and agents: follows the leader, authenticates, keeps time limits, and says who failed.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_api::ContentType;
use libprocess::http::client::{Answer, ClientError, Connection};
use libprocess::http::{HeaderMap, HeaderValue, Method, StatusCode};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use crate::calls::{Encoded, Read, Write};
use crate::{Connector, Failure, Kind, tls};

/// Default limit for finding the leader and for connecting.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Default limit for silence after a request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The state of a very large cluster.
pub const LARGEST_RESPONSE: usize = 4 << 30;
const MOST_REDIRECTS: usize = 3;
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The pauses before a read is repeated.
const PAUSES: [Duration; 3] = [
    Duration::from_millis(20),
    Duration::from_millis(100),
    Duration::from_millis(400),
];

/// Whether a request may be sent twice.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Effect {
    Read,
    Write,
}

/// Who we are to a daemon, and how long we wait for it.
#[derive(Clone, Default)]
pub struct Access {
    pub credential: Option<(String, String)>,
    pub timeout: Option<Duration>,
    pub tls: Option<Connector>,
}

/// A master or an agent.
#[derive(Clone)]
pub struct Server {
    /// Moves to the leader with a redirect.
    address: Arc<Mutex<String>>,
    /// An agent that shares its address with a master (`mesos-local`) has its endpoints only below this name.
    pub process: String,
    pub access: Access,
    /// An address and its advertised host name, which the certificate may have in its place.
    hostname: Option<(String, String)>,
    is_password_on_demand: bool,
    /// See [`Server::on_one_connection`].
    kept: Option<Arc<Mutex<Option<Connection>>>>,
}

impl std::fmt::Display for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "The {} at {}", self.kind(), self.address())
    }
}

impl Server {
    /// `pid` is `process@host:port`, or a master's `host:port`.
    pub fn new(pid: &str, access: Access) -> Self {
        let (process, address) = pid.split_once('@').unwrap_or(("master", pid));
        Self {
            address: Arc::new(Mutex::new(address.to_owned())),
            process: process.to_owned(),
            access,
            hostname: None,
            is_password_on_demand: false,
            kept: None,
        }
    }

    pub fn with_hostname(mut self, hostname: &str) -> Self {
        self.hostname = Some((self.address(), hostname.to_owned()));
        self
    }

    /// Reads send the password only if the daemon refuses without it.
    ///
    /// Agents choose the addresses that the master lists, and the address of a dead agent may belong to another program by now.
    pub fn with_password_on_demand(mut self) -> Self {
        self.is_password_on_demand = true;
        self
    }

    /// Its requests share a connection, which is closed with its last clone.
    ///
    /// Only for a series of reads whose responses are read at once: a stream would block the rest.
    pub fn on_one_connection(&self) -> Self {
        Self {
            kept: Some(Arc::default()),
            ..self.clone()
        }
    }

    /// Stores `next` for the next request, and returns the stored connection if it is still open.
    fn swap_kept(&self, next: Option<Connection>) -> Option<Connection> {
        let kept = self.kept.as_ref()?;
        let mut kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *kept, next).filter(|connection| !connection.is_closed())
    }

    pub(crate) fn kind(&self) -> &str {
        if self.process == "master" {
            "master"
        } else {
            "agent"
        }
    }

    pub fn address(&self) -> String {
        self.address
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Where the v1 API is.
    pub fn api(&self) -> String {
        format!("/{}/api/v1", self.process)
    }

    /// Headers that say who asks.
    pub fn headers(&self) -> Result<HeaderMap, Failure> {
        let mut headers = HeaderMap::new();
        headers.insert("User-Agent", HeaderValue::from_static("mesos-cli"));
        if let Some((principal, secret)) = &self.access.credential {
            let basic = format!("Basic {}", STANDARD.encode(format!("{principal}:{secret}")));
            headers.insert(
                "Authorization",
                basic.parse().map_err(|_| {
                    Failure::new("The principal or secret cannot be encoded as an HTTP header")
                })?,
            );
        }
        Ok(headers)
    }

    fn silent(&self, limit: Duration) -> Failure {
        Kind::Unreachable.because(format!("{self} does not answer within {limit:?}"))
    }

    fn tls_failure(&self, cause: impl std::fmt::Display) -> Failure {
        Kind::Unreachable.because(format!(
            "{self} cannot be reached over TLS: {cause}. Check the address, --ca, --cert and --key"
        ))
    }

    /// Whether the server answers a TLS handshake. No request or credential is sent.
    pub async fn speaks_tls(&self) -> bool {
        let limit = self.access.timeout.unwrap_or(CONNECT_TIMEOUT);
        timeout(limit, tls::is_spoken_at(&self.address())).await == Ok(true)
    }

    fn broken(&self, error: &ClientError) -> Failure {
        // With TLS 1.3, the server refuses a client's certificate after the client's handshake.
        if let ClientError::Connection(error) = error
            && let Some(alert) = tls::alert_in(error)
        {
            return self.tls_failure(alert).tls_refusal_if(true);
        }

        let cause = match error {
            ClientError::Connect(_, error)
                if self.access.tls.is_some() && error.raw_os_error().is_none() =>
            {
                return self
                    .tls_failure(error)
                    .tls_refusal_if(tls::is_refusal(error));
            }
            ClientError::Connect(_, error) => stout::strerror(error),
            ClientError::Connection(_) if self.access.tls.is_none() => {
                format!("{error}. If it requires TLS, use --ca")
            }
            ClientError::Request(_) | ClientError::Connection(_) => error.to_string(),
        };
        Kind::Unreachable
            .because(format!("{self} does not answer: {cause}"))
            .transient_if(matches!(error, ClientError::Connection(_)))
    }

    pub fn malformed(&self, error: impl std::fmt::Display) -> Failure {
        Failure::new(format!("{self} sent an invalid response: {error}"))
    }

    pub fn response_timeout(&self) -> Duration {
        self.access.timeout.unwrap_or(RESPONSE_TIMEOUT)
    }

    async fn dial(&self) -> Result<Connection, ClientError> {
        let address = self.address();
        let Some(tls) = &self.access.tls else {
            return Connection::connect(&address).await;
        };

        // After a redirect, the name is that of another machine.
        let named = self.hostname.as_ref().filter(|(of, _)| *of == address);
        let hostname = named.map(|(_, name)| name.as_str());
        match tls.connect(&address, hostname).await {
            Ok((stream, peer)) => Connection::over(stream, peer, &address).await,
            Err(error) => Err(ClientError::Connect(address, error)),
        }
    }

    /// A connection of its own: responses that are streams keep it.
    pub async fn connect(&self) -> Result<Connection, Failure> {
        let limit = self.access.timeout.unwrap_or(CONNECT_TIMEOUT);
        let connected = timeout(limit, self.dial()).await;
        connected
            .map_err(|_| self.silent(limit))?
            .map_err(|error| self.broken(&error))
    }

    /// The head of the response to a GET, whatever its status.
    pub async fn probe(&self, path: &str, headers: HeaderMap) -> Result<Answer, Failure> {
        self.exchange(Effect::Read, path, headers, Bytes::new())
            .await
    }

    /// The head of the response to a POST that is never repeated, whatever its status. For sessions and the scheduler API.
    pub async fn post_once(
        &self,
        path: &str,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<Answer, Failure> {
        self.exchange(Effect::Write, path, headers, body).await
    }

    /// Follows redirects to the leader. A read waits for an election or a recovery to end.
    async fn exchange(
        &self,
        effect: Effect,
        path: &str,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<Answer, Failure> {
        let method = if body.is_empty() {
            Method::GET
        } else {
            Method::POST
        };
        let deadline = Instant::now() + self.access.timeout.unwrap_or(CONNECT_TIMEOUT);
        let (limit, mut redirects) = (self.response_timeout(), 0);
        loop {
            let connection = match self.swap_kept(None) {
                Some(connection) => connection,
                None => self.connect().await.map_err(|failure| match redirects {
                    0 => failure,
                    _ => failure.and("Another master names it as the leader"),
                })?,
            };
            let response = timeout(
                limit,
                connection.request(method.clone(), path, headers.clone(), body.clone()),
            )
            .await;
            let response = response
                .map_err(|_| self.silent(limit))?
                .map_err(|error| self.broken(&error))?;
            match response.status {
                StatusCode::SERVICE_UNAVAILABLE
                    if effect == Effect::Read && Instant::now() < deadline =>
                {
                    sleep(RETRY_INTERVAL).await
                }
                StatusCode::TEMPORARY_REDIRECT if self.process == "master" => {
                    let leader = response
                        .header("Location")
                        .and_then(|url| url.split("//").nth(1)?.split('/').next());
                    let Some(leader) = leader.filter(|_| redirects < MOST_REDIRECTS) else {
                        return Err(
                            Kind::Unreachable.because("The masters do not agree on a leader")
                        );
                    };
                    *self.address.lock().unwrap_or_else(PoisonError::into_inner) =
                        leader.to_owned();
                    redirects += 1;
                }
                _ => {
                    self.swap_kept(Some(connection));
                    return Ok(response);
                }
            }
        }
    }

    /// The next piece of a body, unless the server is silent for `limit`.
    pub async fn piece(
        &self,
        response: &mut Answer,
        limit: Duration,
    ) -> Result<Option<Bytes>, Failure> {
        let piece = timeout(limit, response.body.read())
            .await
            .map_err(|_| self.silent(limit))?;
        piece.transpose().map_err(|_| {
            Kind::Unreachable
                .because(format!(
                    "{self} closed the connection before the response was complete"
                ))
                .transient_if(true)
        })
    }

    pub async fn body(&self, mut response: Answer) -> Result<Vec<u8>, Failure> {
        let mut body = Vec::new();
        while let Some(piece) = self.piece(&mut response, self.response_timeout()).await? {
            body.extend_from_slice(&piece);
            if body.len() > LARGEST_RESPONSE {
                return Err(self.malformed("it is larger than 4 GB"));
            }
        }
        Ok(body)
    }

    /// Repeats a read after transient errors, and with the password if that is demanded.
    pub(crate) async fn with_retries<T, F>(&self, attempt: impl Fn(Self) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let deadline = Instant::now() + self.access.timeout.unwrap_or(CONNECT_TIMEOUT);
        let (mut server, mut pauses) = (self.clone(), PAUSES.into_iter());
        let mut withheld = server
            .access
            .credential
            .take_if(|_| self.is_password_on_demand);
        loop {
            let failure = match attempt(server.clone()).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };
            if failure.kind == Kind::Denied && withheld.is_some() {
                server.access.credential = withheld.take();
                continue;
            }
            match pauses.next() {
                Some(pause) if failure.is_transient && Instant::now() + pause < deadline => {
                    sleep(pause).await
                }
                _ => return Err(failure),
            }
        }
    }

    async fn open_once(&self, what: &str, path: &str) -> Result<Answer, Failure> {
        let response = self.probe(path, self.headers()?).await?;
        self.accepted(what, response).await
    }

    /// The head of a successful GET. `what` names the request in a failure.
    pub async fn open(&self, what: &str, path: &str) -> Result<Answer, Failure> {
        self.with_retries(|server| async move { server.open_once(what, path).await })
            .await
    }

    /// The body of a successful GET. `what` names the request in a failure.
    pub async fn read_as(&self, what: &str, path: &str) -> Result<Vec<u8>, Failure> {
        Ok(self.read_with_headers(what, path).await?.1)
    }

    /// Like [`Server::read_as`], with the response's headers.
    pub async fn read_with_headers(
        &self,
        what: &str,
        path: &str,
    ) -> Result<(HeaderMap, Vec<u8>), Failure> {
        let attempt = |server: Self| async move {
            let mut response = server.open_once(what, path).await?;
            let headers = std::mem::take(&mut response.headers);
            Ok((headers, server.body(response).await?))
        };
        self.with_retries(attempt).await
    }

    pub async fn read(&self, path: &str) -> Result<Vec<u8>, Failure> {
        self.read_as(path.split('?').next().unwrap_or(path), path)
            .await
    }

    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        self.parse(&self.read(path).await?)
    }

    /// Apache Mesos passes on names that are not UTF-8.
    pub fn parse<T: DeserializeOwned>(&self, json: &[u8]) -> Result<T, Failure> {
        serde_json::from_str(&String::from_utf8_lossy(json)).map_err(|error| self.malformed(error))
    }

    /// The response is JSON: in protobuf, Apache Mesos leaves out the tasks of completed frameworks.
    pub(crate) async fn post(&self, effect: Effect, call: Encoded) -> Result<Answer, Failure> {
        let mut headers = self.headers()?;
        headers.insert(
            "Content-Type",
            HeaderValue::from_static(ContentType::Json.as_str()),
        );
        headers.insert(
            "Accept",
            HeaderValue::from_static(ContentType::Json.as_str()),
        );
        if let Some((name, value)) = call.header {
            headers.insert(name, value);
        }
        let path = self.api() + &call.query;
        let response = self
            .exchange(effect, &path, headers, call.body.into())
            .await?;
        self.accepted(call.name, response).await
    }

    /// Sends the call once, apart from redirects to the leader.
    pub async fn write(&self, call: Write<'_>) -> Result<(), Failure> {
        self.write_encoded(call.encode()).await
    }

    pub(crate) async fn write_encoded(&self, call: Encoded) -> Result<(), Failure> {
        match self.post(Effect::Write, call).await {
            Err(failure) if failure.kind == Kind::Unreachable => {
                Err(failure.and("Check whether the change was made"))
            }
            answered => answered.map(drop),
        }
    }

    /// The head of the master's event stream. The caller subscribes again when it breaks.
    pub async fn subscribe(&self) -> Result<Answer, Failure> {
        self.post(Effect::Read, Encoded::new("SUBSCRIBE", None))
            .await
    }

    /// The same, but the first event may have only what concerns services and their ports.
    pub async fn subscribe_for_ports(&self) -> Result<Answer, Failure> {
        let mut call = Encoded::new("SUBSCRIBE", None);
        call.query = "?brief=ports".to_owned();
        self.post(Effect::Read, call).await
    }

    /// The whole response, as a message.
    pub async fn call<M: prost::Name + Default>(&self, call: Read<'_>) -> Result<M, Failure> {
        self.message(&self.response_to(call).await?)
    }

    /// For a response of which only some fields are needed.
    pub async fn query<T: DeserializeOwned>(&self, call: Read<'_>) -> Result<T, Failure> {
        self.parse(&self.response_to(call).await?)
    }

    async fn response_to(&self, call: Read<'_>) -> Result<Vec<u8>, Failure> {
        let attempt = |server: Self| async move {
            let response = server.post(Effect::Read, call.encode()).await?;
            server.body(response).await
        };
        self.with_retries(attempt).await
    }

    pub fn message<M: prost::Name + Default>(&self, json: &[u8]) -> Result<M, Failure> {
        proto::json::from_str(String::from_utf8_lossy(json).as_bytes())
            .map_err(|error| self.malformed(error))
    }
}

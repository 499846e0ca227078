//! The master's side: a session for each peer that wants to prove who it is, and who has (upstream:
//! `src/authentication/cram_md5/authenticator.cpp`; `Master::authenticate`).

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use libprocess::http::passwords::Passwords;
use libprocess::{Event, Mailbox, Node, Upid};
use prost::{Message, Name};
use proto::mesos::internal as m;

use crate::sessions::{self, Closed, SessionId, Sessions};
use crate::{MECHANISM, digest, timeout};

/// Peers that may be authenticating or authenticated at once. At this limit, the oldest that are not registered are forgotten.
const MOST: usize = 200_000;

/// The process that links to registered peers, and reports their exits to [`Authenticator::forget`].
const MASTER: &str = "master";

/// How long the connection to an authenticated peer stays open for its registration, which links to it.
const REGISTRATION: Duration = Duration::from_secs(60);

/// How long the connection to a refused peer stays open, so that the refusal is delivered.
const REFUSAL: Duration = Duration::from_secs(5);

/// What is known of the peers. Clones share it.
#[derive(Clone)]
pub struct Authenticator(Arc<Inner>);

struct Inner {
    credentials: Passwords,
    /// How long a session may take.
    timeout: Duration,
    peers: Mutex<HashMap<Upid, Peer>>,
    /// Locked after `peers`.
    sessions: Mutex<Sessions>,
    on_failure: OnceLock<FailureObserver>,
}

type FailureObserver = Box<dyn Fn(&Upid, &dyn std::error::Error) + Send + Sync>;

enum Peer {
    /// The number of its latest session.
    Authenticating(SessionId),
    Authenticated(SessionId, String),
}

/// One exchange with a peer.
struct Session {
    node: Node,
    number: SessionId,
    /// The ID of its process.
    id: String,
    client: Upid,
    peer: Upid,
}

/// Why a session did not authenticate its peer.
#[derive(Debug, thiserror::Error)]
enum Failure {
    /// With the principal that the peer has claimed.
    #[error("invalid credentials for principal '{}'", stout::strings::untrusted(.0))]
    Credentials(String),
    /// With the text that the peer gets.
    #[error("{0}")]
    Protocol(&'static str),
    #[error("authentication timed out")]
    Timeout,
    #[error("the connection to it failed or was closed")]
    Disconnected,
    /// The same happens to a session that a later one replaces, which is not logged.
    #[error("too many other authentications are in progress")]
    Evicted,
}

impl Authenticator {
    /// Knows these secrets by principal.
    pub fn new(credentials: Passwords, timeout: Duration) -> Self {
        let sessions = Mutex::new(Sessions::new(sessions::default_limit()));
        Self(Arc::new(Inner { credentials, timeout, peers: Mutex::default(), sessions, on_failure: OnceLock::new() }))
    }

    /// Calls `observer` with the peer and the cause whenever a session fails. Only the first observer counts.
    pub fn on_failure(&self, observer: impl Fn(&Upid, &dyn std::error::Error) + Send + Sync + 'static) {
        let _ = self.0.on_failure.set(Box::new(observer));
    }

    /// The secrets that it accepts.
    pub fn passwords(&self) -> Passwords {
        self.0.credentials.clone()
    }

    /// Whether the principal still has a password.
    pub fn knows(&self, principal: &str) -> bool {
        self.0.credentials.any(principal, |_| true)
    }

    /// The authenticated peers and their principals. A change of passwords does not affect them while they are connected.
    pub fn authenticated(&self) -> Vec<(Upid, String)> {
        let peers: Vec<_> = self.peers().keys().cloned().collect();
        peers.into_iter().filter_map(|peer| self.principal(&peer).map(|principal| (peer, principal))).collect()
    }

    fn peers(&self) -> MutexGuard<'_, HashMap<Upid, Peer>> {
        self.0.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.0.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// As whom the peer has authenticated.
    pub fn principal(&self, peer: &Upid) -> Option<String> {
        match self.peers().get(peer) {
            Some(Peer::Authenticated(_, principal)) => Some(principal.clone()),
            Some(Peer::Authenticating(_)) | None => None,
        }
    }

    /// The peer is gone: it has to authenticate again. A session in progress continues, because it watches its own connection and
    /// the caller may be reporting an earlier one.
    pub fn forget(&self, peer: &Upid) {
        let mut peers = self.peers();
        if matches!(peers.get(peer), Some(Peer::Authenticated(..))) {
            peers.remove(peer);
        }
    }

    /// Everybody has to authenticate again.
    pub fn forget_all(&self) {
        self.peers().clear();
    }

    /// Begins a session with the process `client`, which speaks for `peer`. One that is under way for the same peer
    /// does not count any more. The session runs on the node's network thread and does not depend on the caller's.
    pub fn begin(&self, node: &Node, client: Upid, peer: Upid) {
        let mut peers = self.peers();
        if peers.len() >= MOST {
            evict_unregistered(&mut peers, node);
        }
        if peers.len() >= MOST && !peers.contains_key(&peer) {
            tracing::warn!("Not authenticating {peer}: there are too many others");
            return;
        }
        let id = node.generate_id("crammd5-authenticator-session");
        let Ok(mailbox) = node.spawn_process(&id) else { return };
        // Before the earlier session is closed, so that its connection is reused.
        let link = node.hold_link(&id, &client);
        send(node, &id, &client, &m::AuthenticationMechanismsMessage { mechanisms: vec![MECHANISM.to_owned()] });
        if let Some(Peer::Authenticating(earlier)) = peers.get(&peer) {
            self.sessions().close(*earlier);
        }
        let (number, closed) = self.sessions().open(link);
        peers.insert(peer.clone(), Peer::Authenticating(number));
        drop(peers);
        node.network_thread().spawn(self.clone().run(Session { node: node.clone(), number, id, client, peer }, mailbox, closed));
    }

    async fn run(self, session: Session, mailbox: Mailbox, mut closed: Closed) {
        let Session { node, number, id, client, peer } = &session;
        let result = tokio::select! {
            // An answer that has arrived counts, even if the timeout is over too.
            biased;
            _ = &mut closed => Err(Failure::Evicted),
            result = self.session(node, id, client, mailbox) => result,
            () = timeout::excluding_stalls(self.0.timeout, || node.is_handshake_paused(client.address)) => Err(Failure::Timeout),
        };
        node.terminate(id);
        // Known before it is told: the peer registers at once.
        let current = self.record(peer, *number, &result);
        if let (true, Err(why), Some(observer)) = (current, &result, self.0.on_failure.get()) {
            observer(peer, why);
        }
        match result {
            Ok(_) if current => {
                send(node, id, client, &m::AuthenticationCompletedMessage {});
                let _link = self.sessions().close(*number);
                return self.await_registration(&session).await;
            }
            Err(Failure::Credentials(_)) => send(node, id, client, &m::AuthenticationFailedMessage {}),
            Err(Failure::Protocol(error)) => send(node, id, client, &m::AuthenticationErrorMessage { error: Some(error.to_owned()) }),
            Ok(_) | Err(Failure::Timeout | Failure::Disconnected | Failure::Evicted) => return drop(self.sessions().close(*number)),
        }
        let _ = tokio::time::timeout(REFUSAL, closed).await;
        self.sessions().close(*number);
    }

    /// Forgets a peer that exits without having registered, for example because it was refused.
    async fn await_registration(&self, Session { node, number, id, client, peer }: &Session) {
        tokio::time::sleep(REGISTRATION).await;
        let mut peers = self.peers();
        let is_current = matches!(peers.get(peer), Some(Peer::Authenticated(latest, _)) if latest == number);
        // Links within a node are not listed.
        let exited = !node.has_link(id, client) && client.address != node.address();
        if is_current && exited && !node.is_linked(peer.address) {
            peers.remove(peer);
        }
    }

    /// Stores and logs the result of a session. Returns false, and does neither, if a later session has replaced it.
    fn record(&self, peer: &Upid, session: SessionId, result: &Result<String, Failure>) -> bool {
        let mut peers = self.peers();
        if !matches!(peers.get(peer), Some(Peer::Authenticating(latest)) if *latest == session) {
            return false;
        }
        match result {
            Ok(principal) => {
                tracing::info!(%principal, address = %peer.address, "Successfully authenticated principal '{principal}' at {peer}");
                peers.insert(peer.clone(), Peer::Authenticated(session, principal.clone()));
            }
            Err(why) => {
                tracing::warn!(call = "AUTHENTICATE", address = %peer.address, outcome = "refused", reason = %why, "Failed to authenticate {peer}: {why}");
                peers.remove(peer);
            }
        }
        true
    }

    /// Returns the principal whose secret the client knows.
    async fn session(&self, node: &Node, id: &str, client: &Upid, mut mailbox: Mailbox) -> Result<String, Failure> {
        let mut challenge = None;
        while let Some(Event::Message(message)) = mailbox.recv().await {
            if message.name == m::AuthenticationStartMessage::full_name() {
                if challenge.is_some() {
                    return Err(Failure::Protocol("Unexpected authentication 'start' received"));
                }
                let start: Result<m::AuthenticationStartMessage, _> = proto::decode(message.body);
                if start.is_ok_and(|start| start.mechanism != MECHANISM) {
                    return Err(Failure::Protocol("SASL(-4): no mechanism available: No worthy mechs found"));
                }
                let text = new_challenge();
                send(node, id, client, &m::AuthenticationStepMessage { data: text.clone().into_bytes().into() });
                challenge = Some(text);
            } else if message.name == m::AuthenticationStepMessage::full_name() {
                let Some(challenge) = challenge else {
                    return Err(Failure::Protocol("Unexpected authentication 'step' received"));
                };
                let step: Result<m::AuthenticationStepMessage, _> = proto::decode(message.body);
                return self.check(&step.unwrap_or_default().data, challenge.as_bytes());
            }
        }
        Err(Failure::Disconnected)
    }

    /// Who answered the challenge, if the answer is right.
    fn check(&self, answer: &[u8], challenge: &[u8]) -> Result<String, Failure> {
        let text = String::from_utf8_lossy(answer);
        let (principal, _) = text.rsplit_once(' ').unwrap_or_default();
        let matches = |secret: &str| digest::same(digest::response(principal, secret, challenge).as_bytes(), answer);
        self.0.credentials.any(principal, matches).then(|| principal.to_owned()).ok_or_else(|| Failure::Credentials(principal.to_owned()))
    }
}

/// Forgets the older half of the peers that have authenticated and are not registered.
fn evict_unregistered(peers: &mut HashMap<Upid, Peer>, node: &Node) {
    let unregistered = |pid: &Upid, peer: &Peer| match peer {
        Peer::Authenticated(session, _) if !node.has_link(MASTER, pid) => Some(*session),
        _ => None,
    };
    let mut sessions: Vec<_> = peers.iter().filter_map(|(pid, peer)| unregistered(pid, peer)).collect();
    sessions.sort_unstable();
    if let Some(median) = sessions.get(sessions.len().saturating_sub(1) / 2) {
        peers.retain(|pid, peer| unregistered(pid, peer).is_none_or(|session| session > *median));
    }
}

fn send<M: Message + Name>(node: &Node, id: &str, to: &Upid, message: &M) {
    node.send(id, to, &M::full_name(), message.encode_to_vec());
}

/// `<random.seconds@host>`
fn new_challenge() -> String {
    let (random, _) = uuid::Uuid::new_v4().as_u64_pair();
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let host = nix::unistd::gethostname().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    format!("<{random}.{seconds}@{host}>")
}

#[cfg(test)]
mod tests {
    use libprocess::Config;
    use proto::mesos::Credential;
    use tokio::io::AsyncReadExt as _;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    async fn attempt(secret: &str) -> (Result<bool, crate::AuthenticationError>, Option<String>) {
        let master = Node::bind(Config::loopback()).await.unwrap();
        let client = Node::bind(Config::loopback()).await.unwrap();
        let authenticator = Authenticator::new([("p".to_owned(), "s".to_owned())].into(), Duration::from_secs(10));
        let mut mailbox = master.spawn_process("master").unwrap();
        let (of_master, node) = (authenticator.clone(), master.clone());
        tokio::spawn(async move {
            while let Some(event) = mailbox.recv().await {
                let Event::Message(message) = event else { continue };
                let asked: m::AuthenticateMessage = proto::decode(message.body).unwrap();
                // From a thread without a runtime, which ends before the exchange does.
                std::thread::scope(|scope| drop(scope.spawn(|| of_master.begin(&node, message.from, asked.pid.parse().unwrap()))));
                // The end of an earlier link, reported late.
                of_master.forget(&asked.pid.parse().unwrap());
            }
        });
        let peer = client.upid("agent");
        let credential = Credential { principal: "p".to_owned(), secret: Some(secret.to_owned()) };
        let result = crate::authenticate(&client, &master.upid("master"), &peer, &credential).await;
        (result, authenticator.principal(&peer))
    }

    // upstream: CRAMMD5AuthenticationTest.Success
    // upstream: CRAMMD5AuthenticationTest.Failed1
    #[tokio::test]
    async fn who_knows_the_secret_is_known_by_its_principal() {
        assert_eq!(attempt("s").await, (Ok(true), Some("p".to_owned())));
        assert_eq!(attempt("other").await, (Ok(false), None));
    }

    /// Begins a session with a peer that never answers. Returns the peer and the master's connection to it.
    async fn silent_peer(authenticator: &Authenticator, master: &Node) -> (Upid, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let peer = Upid::new("agent", listener.local_addr().unwrap().to_string().parse().unwrap());
        authenticator.begin(master, peer.clone(), peer.clone());
        (peer, listener.accept().await.unwrap().0)
    }

    async fn until_closed(mut connection: TcpStream) {
        let _ = connection.read_to_end(&mut Vec::new()).await;
    }

    #[tokio::test]
    async fn a_full_table_admits_a_new_peer_and_keeps_registered_ones() {
        let (master, other) = (Node::bind(Config::loopback()).await.unwrap(), Node::bind(Config::loopback()).await.unwrap());
        let authenticator = Authenticator::new(Passwords::default(), Duration::from_secs(3600));
        let driver = |number: usize| other.upid(&number.to_string());
        authenticator.peers().extend((0..MOST).map(|number| (driver(number), Peer::Authenticated(SessionId::default(), "p".to_owned()))));
        master.link(MASTER, &driver(0), libprocess::LinkMode::Reuse);
        authenticator.begin(&master, driver(MOST), driver(MOST));
        assert_eq!([0, 1, MOST].map(|number| authenticator.peers().contains_key(&driver(number))), [true, false, true]);
    }

    #[tokio::test]
    async fn at_the_limit_the_oldest_session_loses_its_connection() {
        let master = Node::bind(Config::loopback()).await.unwrap();
        let authenticator = Authenticator::new(Passwords::default(), Duration::from_secs(3600));
        *authenticator.sessions() = Sessions::new(2);
        let (_, oldest) = silent_peer(&authenticator, &master).await;
        let later = [silent_peer(&authenticator, &master).await, silent_peer(&authenticator, &master).await];
        until_closed(oldest).await;
        assert!(later.iter().all(|(peer, _)| authenticator.peers().contains_key(peer)));
        assert_eq!((authenticator.peers().len(), master.processes().len()), (2, 2));
    }

    #[tokio::test]
    async fn the_timeout_closes_the_connection_unless_the_master_has_linked_to_the_peer() {
        let master = Node::bind(Config::loopback()).await.unwrap();
        let authenticator = Authenticator::new(Passwords::default(), Duration::from_millis(16));
        let linked = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let agent = Upid::new("agent", linked.local_addr().unwrap().to_string().parse().unwrap());
        authenticator.begin(&master, Upid::new("authenticatee", agent.address), agent.clone());
        master.link("master", &agent, libprocess::LinkMode::Reuse);
        until_closed(silent_peer(&authenticator, &master).await.1).await;
        while !authenticator.peers().is_empty() {
            tokio::task::yield_now().await;
        }
        master.send("master", &agent, "Later", Vec::new());
        let (mut connection, mut read) = (linked.accept().await.unwrap().0, Vec::new());
        while !String::from_utf8_lossy(&read).contains("Later") {
            assert!(connection.read_buf(&mut read).await.unwrap() > 0);
        }
    }
}

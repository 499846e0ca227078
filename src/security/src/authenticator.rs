//! The master's side: a session for each peer that wants to prove who it is, and who has (upstream:
//! `src/authentication/cram_md5/authenticator.cpp`; `Master::authenticate`).

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use libprocess::{Event, Node, Upid};
use prost::{Message, Name};
use proto::mesos::internal as m;

use crate::{MECHANISM, digest};

/// Peers that may be authenticating or authenticated at once; more are turned away.
const MOST: usize = 200_000;

/// What is known of the peers. Clones share it.
#[derive(Clone)]
pub struct Authenticator(Arc<Inner>);

struct Inner {
    /// Secrets by principal.
    credentials: Mutex<BTreeMap<String, String>>,
    /// How long a session may take.
    timeout: Duration,
    peers: Mutex<HashMap<Upid, Peer>>,
}

enum Peer {
    /// The number of its latest session.
    Authenticating(uuid::Uuid),
    Authenticated(String),
}

impl Authenticator {
    /// Knows these secrets by principal.
    pub fn new(credentials: BTreeMap<String, String>, timeout: Duration) -> Self {
        Self(Arc::new(Inner { credentials: Mutex::new(credentials), timeout, peers: Mutex::default() }))
    }

    /// Knows these secrets from now on. Who has authenticated stays so while connected.
    pub fn replace(&self, credentials: BTreeMap<String, String>) {
        *self.0.credentials.lock().unwrap_or_else(PoisonError::into_inner) = credentials;
    }

    fn peers(&self) -> MutexGuard<'_, HashMap<Upid, Peer>> {
        self.0.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// As whom the peer has authenticated.
    pub fn principal(&self, peer: &Upid) -> Option<String> {
        match self.peers().get(peer) {
            Some(Peer::Authenticated(principal)) => Some(principal.clone()),
            Some(Peer::Authenticating(_)) | None => None,
        }
    }

    /// The peer is gone: it has to authenticate again.
    pub fn forget(&self, peer: &Upid) {
        self.peers().remove(peer);
    }

    /// Begins a session with the process `client`, which speaks for `peer`. One that is under way for the same peer
    /// does not count any more. Must be called in a runtime.
    pub fn begin(&self, node: &Node, client: Upid, peer: Upid) {
        let session = uuid::Uuid::new_v4();
        {
            let mut peers = self.peers();
            if peers.len() >= MOST && !peers.contains_key(&peer) {
                tracing::warn!("Not authenticating {peer}: there are too many others");
                return;
            }
            peers.insert(peer.clone(), Peer::Authenticating(session));
        }
        let (this, node) = (self.clone(), node.clone());
        tokio::spawn(async move {
            let id = node.generate_id("crammd5-authenticator-session");
            let timeout = this.0.timeout;
            let ended = tokio::time::timeout(timeout, this.session(&node, &id, &client, &peer, session)).await;
            let mut peers = this.peers();
            let current = matches!(peers.get(&peer), Some(Peer::Authenticating(latest)) if *latest == session);
            if current {
                let why = if ended.is_err() { "it took too long" } else { "it did not prove who it is" };
                tracing::warn!(call = "AUTHENTICATE", address = %peer.address, outcome = "refused", reason = why, "Failed to authenticate {peer}: {why}");
                peers.remove(&peer);
            }
            drop(peers);
            node.terminate(&id);
        });
    }

    async fn session(&self, node: &Node, id: &str, client: &Upid, peer: &Upid, session: uuid::Uuid) {
        let Ok(mut mailbox) = node.spawn_process(id) else { return };
        send(node, id, client, &m::AuthenticationMechanismsMessage { mechanisms: vec![MECHANISM.to_owned()] });
        let mut challenge = None;
        while let Some(event) = mailbox.recv().await {
            let Event::Message(message) = event else { continue };
            let refuse = |error: &str| {
                send(node, id, client, &m::AuthenticationErrorMessage { error: Some(error.to_owned()) });
            };
            if message.name == m::AuthenticationStartMessage::full_name() {
                if challenge.is_some() {
                    return refuse("Unexpected authentication 'start' received");
                }
                let start: Result<m::AuthenticationStartMessage, _> = proto::decode(message.body);
                if start.is_ok_and(|start| start.mechanism != MECHANISM) {
                    return refuse("SASL(-4): no mechanism available: No worthy mechs found");
                }
                let text = new_challenge();
                send(node, id, client, &m::AuthenticationStepMessage { data: text.clone().into_bytes().into() });
                challenge = Some(text);
            } else if message.name == m::AuthenticationStepMessage::full_name() {
                let Some(challenge) = challenge else {
                    return refuse("Unexpected authentication 'step' received");
                };
                let step: Result<m::AuthenticationStepMessage, _> = proto::decode(message.body);
                let principal = step.ok().and_then(|step| self.check(&step.data, challenge.as_bytes()));
                let Some(principal) = principal else {
                    send(node, id, client, &m::AuthenticationFailedMessage {});
                    return;
                };
                // Known before it is told: the peer registers at once.
                let mut peers = self.peers();
                if matches!(peers.get(peer), Some(Peer::Authenticating(latest)) if *latest == session) {
                    tracing::info!(%principal, address = %peer.address, "Successfully authenticated principal '{principal}' at {peer}");
                    peers.insert(peer.clone(), Peer::Authenticated(principal));
                }
                drop(peers);
                send(node, id, client, &m::AuthenticationCompletedMessage {});
                return;
            }
        }
    }

    /// Who answered the challenge, if the answer is right.
    fn check(&self, answer: &[u8], challenge: &[u8]) -> Option<String> {
        let text = std::str::from_utf8(answer).ok()?;
        let (principal, _) = text.rsplit_once(' ')?;
        let credentials = self.0.credentials.lock().unwrap_or_else(PoisonError::into_inner);
        let secret = credentials.get(principal)?;
        let expected = digest::response(principal, secret, challenge);
        digest::same(expected.as_bytes(), answer).then(|| principal.to_owned())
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
                of_master.begin(&node, message.from, asked.pid.parse().unwrap());
            }
        });
        let peer = client.upid("agent");
        let credential = Credential { principal: "p".to_owned(), secret: Some(secret.to_owned()) };
        let result = crate::authenticate(&client, &master.upid("master"), &peer, &credential).await;
        (result, authenticator.principal(&peer))
    }

    // upstream: CRAMMD5AuthenticationTest.Success
    // upstream: CRAMMD5AuthenticationTest.Failed1
    #[tokio::test(flavor = "multi_thread")]
    async fn who_knows_the_secret_is_known_by_its_principal() {
        assert_eq!(attempt("s").await, (Ok(true), Some("p".to_owned())));
        assert_eq!(attempt("other").await, (Ok(false), None));
    }
}

//! Leaves a silent master as soon as another master names a different leader.
//!
//! A frozen or partitioned leader closes no connection. Silence alone is no reason to leave early: a leader that is
//! only slow would start the framework's `failover_timeout`.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::client::Shared;
use super::masters::Endpoint;
use super::types::MasterInfo;
use super::{Error, disconnected};

/// How long a master may take to answer SUBSCRIBE before the others are asked.
const SUBSCRIBE_GRACE: Duration = Duration::from_secs(10);
/// A heartbeat counts as missed after this many intervals.
const MISSED_AFTER: f64 = 1.2;
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Succession {
    shared: Arc<Shared>,
    listed: Vec<Endpoint>,
    /// Every `host:port` by which the current master is known.
    current: Vec<String>,
    grace: Duration,
    /// The master that named a new leader, and so the one to try next.
    pub informant: Option<Endpoint>,
}

impl Succession {
    pub fn new(shared: Arc<Shared>, listed: Vec<Endpoint>) -> Self {
        Self {
            shared,
            listed,
            current: Vec::new(),
            grace: SUBSCRIBE_GRACE,
            informant: None,
        }
    }

    pub fn subscribing_to(&mut self, endpoint: &Endpoint) {
        self.current = vec![endpoint.authority()];
        self.grace = SUBSCRIBE_GRACE;
    }

    pub fn subscribed_to(&mut self, leader: Option<&MasterInfo>, heartbeat_seconds: f64) {
        // Redirects name the leader by this host name.
        self.current
            .extend(leader.map(|leader| format!("{}:{}", leader.hostname(), leader.port)));
        self.grace =
            Duration::try_from_secs_f64(heartbeat_seconds * MISSED_AFTER).unwrap_or(Duration::MAX);
    }

    /// Waits for something from the current master. Fails if that is overdue and another master leads.
    pub async fn watch<T>(
        &mut self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            biased;
            result = work => result,
            Some(informant) = self.find_informant() => {
                self.informant = Some(informant);
                Err(disconnected("no response, and another master leads"))
            }
        }
    }

    async fn find_informant(&self) -> Option<Endpoint> {
        sleep(self.grace).await;
        let others = self
            .listed
            .iter()
            .filter(|master| !self.current.contains(&master.authority()));
        let mut probes: JoinSet<_> = others
            .map(|master| probe(self.shared.clone(), master.clone(), self.current.clone()))
            .collect();
        probes.join_next().await?.ok()
    }
}

/// Returns `master` once it names a leader other than `current`.
async fn probe(shared: Arc<Shared>, master: Endpoint, current: Vec<String>) -> Endpoint {
    loop {
        if let Ok(Some(leader)) =
            timeout(PROBE_TIMEOUT, shared.connector.leader_known_to(&master)).await
            && !current.contains(&leader.authority())
        {
            return master;
        }
        sleep(PROBE_INTERVAL).await;
    }
}

//! What all frameworks of one process share: the leader detector, and the readings of the master's lists.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use mesos_sdk::v1::Subscriber;
use service_core::capacity::{ListedAgents, ListedRoles};
use service_core::group::handover::PROBE_INTERVAL;
use service_core::lists::Lists;
use tokio::time::timeout;

use super::coalesced::Coalesced;
use super::relay::SharedRelay;
use super::{lists, refresh_leader};
use crate::mesos::client::Server;
use crate::mesos::cluster::Cluster;
use crate::mesos::output::time;
use crate::mesos::{Failure, Kind};

type Reading<T> = Coalesced<Result<Rc<T>, (Kind, String)>>;

pub struct SharedCluster {
    pub subscriber: Subscriber,
    pub relay: SharedRelay,
    cluster: RefCell<Cluster>,
    lists: Reading<Lists>,
    /// The services for which `lists` has been asked. One reading serves several of them.
    names: RefCell<BTreeSet<String>>,
    agents: Reading<ListedAgents>,
    roles: Reading<ListedRoles>,
    agent_timeout: Coalesced<Option<Duration>>,
}

impl SharedCluster {
    pub async fn new(cluster: Cluster) -> Result<Rc<Self>, Failure> {
        let subscriber = match cluster.settings.shared_detector() {
            Some(detector) => Subscriber::with_detector(detector),
            None => {
                let masters = cluster.settings.scheduler_address().await?;
                let parsed = Subscriber::new(&masters).await;
                parsed.map_err(|error| Failure::new(error.to_string()))?
            }
        };

        Ok(Rc::new(Self {
            subscriber,
            relay: SharedRelay::default(),
            cluster: RefCell::new(cluster),
            lists: Coalesced::default(),
            names: RefCell::default(),
            agents: Coalesced::default(),
            roles: Coalesced::default(),
            agent_timeout: Coalesced::default(),
        }))
    }

    /// With the master that last responded.
    pub fn cluster(&self) -> Cluster {
        self.cluster.borrow().clone()
    }

    /// Empty without credentials.
    pub fn principal(&self) -> String {
        let credential = self.cluster().master.access.credential;
        credential
            .map(|(principal, _)| principal)
            .unwrap_or_default()
    }

    /// Whether a master answers in time, and accepts this process's password.
    pub async fn is_reachable(&self) -> bool {
        let answers = |master: Server| async move {
            let result = timeout(PROBE_INTERVAL, lists::serves_schedulers(&master)).await;
            matches!(result, Ok(Ok(true)))
        };
        let mut cluster = self.cluster();
        if answers(cluster.master.clone()).await {
            return true;
        }

        // The known master may have died without closing its connections.
        let Ok(Ok(master)) = timeout(PROBE_INTERVAL * 2, cluster.settings.master()).await else {
            return false;
        };
        cluster.master = master.clone();
        self.cluster.replace(cluster);
        answers(master).await
    }

    /// With the tasks of these services. Waits for as long as no master leads, or the leader is
    /// recovering.
    pub async fn lists(
        &self,
        services: impl IntoIterator<Item = &String>,
    ) -> Result<Rc<Lists>, Failure> {
        self.names
            .borrow_mut()
            .extend(services.into_iter().cloned());
        let request = async {
            let (mut cluster, names) = (self.cluster(), self.names.borrow().clone());
            let names: Vec<_> = names.iter().map(String::as_str).collect();
            let lists = lists::read(&mut cluster, &names).await;
            self.cluster.replace(cluster);
            lists
        };
        share(&self.lists, request).await
    }

    pub async fn agents(&self) -> Result<Rc<ListedAgents>, Failure> {
        let request = async {
            let master = self.leader().await.master;
            let mut agents: ListedAgents = master.get("/master/slaves").await?;
            let silent = master.silent_agents().await?.into_iter().flatten();
            agents.remove(&silent.map(|agent| agent.id).collect());
            Ok(agents)
        };
        share(&self.agents, request).await
    }

    pub async fn roles(&self) -> Result<Rc<ListedRoles>, Failure> {
        let request = async { self.leader().await.master.get("/master/roles").await };
        share(&self.roles, request).await
    }

    /// `None` if the principal may not view the master's flags.
    pub async fn agent_timeout(&self) -> Option<Duration> {
        let request = async {
            let flags = self.leader().await.master.flags().await.ok()?;
            let interval = time::duration(flags.get("agent_ping_timeout")?).ok()?;
            interval.checked_mul(flags.get("max_agent_ping_timeouts")?.parse().ok()?)
        };
        self.agent_timeout.get(request).await
    }

    async fn leader(&self) -> Cluster {
        let mut cluster = self.cluster();
        refresh_leader(&mut cluster).await;
        self.cluster.replace(cluster.clone());
        cluster
    }
}

async fn share<T>(
    reading: &Reading<T>,
    request: impl Future<Output = Result<T, Failure>>,
) -> Result<Rc<T>, Failure> {
    let cloneable = async {
        let result = request.await.map(Rc::new);
        result.map_err(|failure| (failure.kind, failure.to_string()))
    };
    let result = reading.get(cloneable).await;
    result.map_err(|(kind, text)| kind.because(text))
}

//! What all frameworks of one process share: the leader detector, and the readings of the master's lists.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use mesos_sdk::v1::Subscriber;

use super::fresh::Fresh;
use super::refresh_leader;
use super::room::{ListedAgents, ListedRoles};
use super::takeover::{Lists, Response};
use crate::mesos::cluster::Cluster;
use crate::mesos::output::time;
use crate::mesos::{Failure, Kind};

type Reading<T> = Fresh<Result<Rc<T>, (Kind, String)>>;

pub struct SharedCluster {
    pub subscriber: Subscriber,
    cluster: RefCell<Cluster>,
    lists: Reading<Lists>,
    agents: Reading<ListedAgents>,
    roles: Reading<ListedRoles>,
    agent_timeout: Fresh<Option<Duration>>,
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
            cluster: RefCell::new(cluster),
            lists: Fresh::default(),
            agents: Fresh::default(),
            roles: Fresh::default(),
            agent_timeout: Fresh::default(),
        }))
    }

    /// With the master that last responded.
    pub fn cluster(&self) -> Cluster {
        self.cluster.borrow().clone()
    }

    /// Waits for as long as no master leads.
    pub async fn lists(&self) -> Result<Rc<Lists>, Failure> {
        let request = async {
            let mut cluster = self.cluster();
            let lists = Lists::read(&mut cluster).await;
            self.cluster.replace(cluster);
            lists
        };
        share(&self.lists, request).await
    }

    pub async fn agents(&self) -> Result<Rc<ListedAgents>, Failure> {
        let request = async {
            let master = self.leader().await.master;
            let mut agents: ListedAgents = master.get("/master/slaves").await?;
            agents.remove(&master.silent_agents().await?.unwrap_or_default());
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

impl Lists {
    pub async fn read_once(cluster: &Cluster) -> Result<Self, Failure> {
        // In this order, the second list has the tasks of every agent that is registered in the first.
        let agents = cluster.master.admitted_agents(None).await?.into_iter();
        let response: Response = cluster.master.get("/master/frameworks").await?;
        Ok(Self {
            agents: agents.map(|agent| (agent.id.clone(), agent)).collect(),
            frameworks: response.frameworks,
            completed: response.completed_frameworks,
        })
    }

    /// Looks for a leader until one responds.
    pub async fn read(cluster: &mut Cluster) -> Result<Self, Failure> {
        loop {
            match Self::read_once(cluster).await {
                Ok(lists) => return Ok(lists),
                Err(failure) => cluster.recover(failure).await?,
            }
        }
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

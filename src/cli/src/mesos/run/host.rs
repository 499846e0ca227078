//! Gives the runner the real clock, master, agents and log.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mesos_sdk::v1::Subscriber;
use mesos_sdk::v1::types::FrameworkInfo;
use serde::Deserialize;
use service_core::Definition;
use service_core::capacity::{ListedAgents, ListedRoles};
use service_core::group::handover::PROBE_INTERVAL;
use service_core::lists::{Agent, Lists};
use service_core::runner::{GroupEvent, Leadership, ServiceEvent, host};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::failure::RunFailure;
use super::group::Candidacy;
use super::reporting::events;
use super::reporting::service_log::Log;
use super::service::FAILOVER_TIMEOUT;
use super::subscription::{Subscription, framework_info};
use super::{lists, refresh_leader};
use crate::mesos::client::Server;
use crate::mesos::cluster::{Cluster, forgotten};
use crate::mesos::output::time;
use crate::mesos::{Failure, model};

/// With the start of the process.
#[derive(Clone, Copy)]
pub struct Clock(Instant);

pub struct Host {
    pub clock: Clock,
    /// Each line of a service then begins with its name.
    pub runs_files: bool,
    subscriber: Subscriber,
    cluster: RefCell<Cluster>,
}

/// An agent's `/state`. It has a framework until its last container there is destroyed.
#[derive(Deserialize)]
struct AgentList {
    frameworks: Vec<OnAgent>,
}

#[derive(Deserialize)]
struct OnAgent {
    id: String,
}

impl Host {
    pub async fn new(cluster: Cluster) -> Result<Self, Failure> {
        let subscriber = match cluster.settings.shared_detector() {
            Some(detector) => Subscriber::with_detector(detector),
            None => {
                let masters = cluster.settings.scheduler_address().await?;
                let parsed = Subscriber::new(&masters).await;
                parsed.map_err(|error| Failure::new(error.to_string()))?
            }
        };

        Ok(Self {
            clock: Clock(Instant::now()),
            runs_files: false,
            subscriber,
            cluster: RefCell::new(cluster),
        })
    }

    /// With the master that last responded.
    pub fn cluster(&self) -> Cluster {
        self.cluster.borrow().clone()
    }

    async fn leader(&self) -> Cluster {
        let mut cluster = self.cluster();
        refresh_leader(&mut cluster).await;
        self.cluster.replace(cluster.clone());
        cluster
    }

    fn log(&self, service: &str) -> Log {
        match self.runs_files {
            true => Log::of_file_service(service),
            false => Log::default(),
        }
    }
}

impl host::Clock for Clock {
    fn now(&self) -> Duration {
        self.0.elapsed()
    }

    async fn sleep(&self, time: Duration) {
        sleep(time).await;
    }
}

impl host::Clock for Host {
    fn now(&self) -> Duration {
        self.clock.now()
    }

    async fn sleep(&self, time: Duration) {
        self.clock.sleep(time).await;
    }
}

impl host::Host for Host {
    type Failure = RunFailure;
    type Subscription = Subscription;
    type Candidacy = Candidacy;
    /// It has one task, which ends when the set is dropped.
    type Task = JoinSet<()>;

    fn spawn(&self, work: impl Future<Output = ()> + 'static) -> JoinSet<()> {
        let mut task = JoinSet::new();
        task.spawn_local(work);
        task
    }

    fn wall_time(&self) -> i64 {
        time::now() as i64
    }

    fn unique_id(&self) -> String {
        uuid::Uuid::new_v4().to_string()
    }

    fn principal(&self) -> String {
        let credential = self.cluster().master.access.credential;
        credential
            .map(|(principal, _)| principal)
            .unwrap_or_default()
    }

    fn note(&self, service: &str, event: ServiceEvent<'_, RunFailure>) {
        events::of_service(&self.log(service), event);
    }

    fn note_group(&self, event: GroupEvent<'_, Self>) {
        events::of_group(event);
    }

    async fn is_reachable(&self) -> bool {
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

    async fn lists(&self, services: &[&str]) -> Result<Lists, RunFailure> {
        let mut cluster = self.cluster();
        let lists = lists::read(&mut cluster, services).await;
        self.cluster.replace(cluster);
        Ok(lists?)
    }

    async fn agents(&self) -> Result<ListedAgents, RunFailure> {
        let master = self.leader().await.master;
        let mut agents: ListedAgents = master.get("/master/slaves").await?;
        let silent = master.silent_agents().await?.into_iter().flatten();
        agents.remove(&silent.map(|agent| agent.id).collect());
        Ok(agents)
    }

    async fn roles(&self) -> Result<ListedRoles, RunFailure> {
        Ok(self.leader().await.master.get("/master/roles").await?)
    }

    /// `None` if the principal may not view the master's flags.
    async fn agent_timeout(&self) -> Option<Duration> {
        let flags = self.leader().await.master.flags().await.ok()?;
        let interval = time::duration(flags.get("agent_ping_timeout")?).ok()?;
        interval.checked_mul(flags.get("max_agent_ping_timeouts")?.parse().ok()?)
    }

    async fn is_listed(&self, agent: &Agent) -> bool {
        self.cluster().agent_of(&agent.id).await.is_ok()
    }

    async fn frameworks_on(&self, agent: &Agent) -> Result<Vec<String>, RunFailure> {
        let address = model::Agent {
            pid: agent.pid.clone(),
            hostname: agent.hostname.clone(),
            ..model::Agent::default()
        };
        let cluster = self.cluster();
        let (server, master) = (cluster.agent(&address), cluster.master.clone());
        let listed: AgentList = forgotten::read(server, master, &agent.id, "/state").await?;
        Ok(listed.frameworks.into_iter().map(|one| one.id).collect())
    }

    fn framework(&self, definition: &Definition) -> Result<FrameworkInfo, RunFailure> {
        let (cluster, name) = (self.cluster(), definition.name.clone());
        Ok(framework_info(
            &cluster,
            definition,
            name,
            FAILOVER_TIMEOUT,
        )?)
    }

    fn subscribe(
        &self,
        framework: &FrameworkInfo,
        leadership: Option<Arc<Leadership<Candidacy>>>,
    ) -> Result<Subscription, RunFailure> {
        let (cluster, log) = (self.cluster(), self.log(&framework.name));
        Ok(Subscription::start(
            &self.subscriber,
            cluster,
            log,
            framework,
            leadership,
        )?)
    }
}

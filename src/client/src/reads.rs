//! Typed reads of the read-only endpoints, which many clusters leave open while the v1 API requires credentials.

use std::collections::{BTreeMap, HashSet};

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use crate::model::{
    Agent, AgentReport, AgentState, Flags, Framework, Leader, Metrics, SilentAgent, Task, Version,
};
use crate::{Failure, Kind, Scope, Server};

pub const REGISTRY: &str = "/registrar(1)/registry";
/// A limit that no list of tasks reaches.
const ALL: &str = "1000000000";
/// Leaves out the long fields of agents and frameworks. Apache Mesos ignores it.
const BRIEF: (&str, Option<&str>) = ("brief", Some("true"));
/// The most bytes of names in a URL. Proxies commonly refuse a line of over 8 KB.
const LONGEST_NAMES: usize = 2000;

impl Server {
    pub async fn version(&self) -> Result<Version, Failure> {
        self.get("/version").await
    }

    pub async fn metrics(&self) -> Result<Metrics, Failure> {
        self.get("/metrics/snapshot").await
    }

    pub async fn flags(&self) -> Result<Flags, Failure> {
        self.flags_at(&format!("/{}/flags", self.process)).await
    }

    /// The flags of whichever daemon has this port.
    pub async fn daemon_flags(&self) -> Result<Flags, Failure> {
        self.flags_at("/flags").await
    }

    async fn flags_at(&self, path: &str) -> Result<Flags, Failure> {
        #[derive(Deserialize)]
        struct Listed {
            flags: Flags,
        }
        let listed: Listed = self.get(path).await?;
        Ok(listed.flags)
    }

    pub async fn agent_report(&self) -> Result<AgentReport, Failure> {
        self.get(&format!("/{}/state", self.process)).await
    }

    pub async fn leader(&self) -> Result<Leader, Failure> {
        self.get(&Scope::default().url("/master/state", &[BRIEF]))
            .await
    }

    /// The registered agents and those that a new leader waits for: all, or the one with this ID.
    pub async fn admitted_agents(&self, id: Option<&str>) -> Result<Vec<Agent>, Failure> {
        self.agents_at(Scope::default(), &[("slave_id", id)]).await
    }

    /// All admitted agents. Their reservations may be missing.
    pub async fn brief_agents(&self) -> Result<Vec<Agent>, Failure> {
        self.agents_at(Scope::default(), &[BRIEF]).await
    }

    /// At least the admitted agents with this part in their ID or host name, as brief ones.
    pub async fn agents_containing(&self, part: &str) -> Result<Vec<Agent>, Failure> {
        let part = Some(part).filter(|part| !part.is_empty());
        self.agents_at(Scope::default(), &[BRIEF, ("containing", part)])
            .await
    }

    /// At least the registered agents that have a reservation.
    pub async fn agents_with_reservations(&self) -> Result<Vec<Agent>, Failure> {
        self.agents_at(Scope::default(), &[("reserved", Some("true"))])
            .await
    }

    /// At least the admitted agents that have a task in this scope.
    pub async fn agents_in(&self, scope: Scope<'_>) -> Result<Vec<Agent>, Failure> {
        self.agents_at(scope, &[("slave_id", scope.agent)]).await
    }

    async fn agents_at(
        &self,
        scope: Scope<'_>,
        parameters: &[(&str, Option<&str>)],
    ) -> Result<Vec<Agent>, Failure> {
        #[derive(Deserialize)]
        struct Listed {
            slaves: Vec<Agent>,
            #[serde(default)]
            recovered_slaves: Vec<Agent>,
        }
        let listed: Listed = self.get(&scope.url("/master/slaves", parameters)).await?;
        let registered = listed.slaves.into_iter().map(Agent::registered);
        let mut agents: Vec<_> = registered.chain(listed.recovered_slaves).collect();
        agents.sort_by(|a, b| (&a.hostname, &a.id).cmp(&(&b.hostname, &b.id)));
        Ok(agents)
    }

    /// `None` if the leader does not serve this list, as is true of Apache Mesos.
    pub async fn silent_agents(&self) -> Result<Option<Vec<SilentAgent>>, Failure> {
        match self.get("/master/silent-agents").await {
            Err(failure) if failure.kind == Kind::NotFound => Ok(None),
            Err(failure) if failure.is_by_firewall_rule() => Ok(None),
            listed => listed.map(Some),
        }
    }

    /// Sets [`Agent::is_disconnected`] for the deactivated agents, if the leader can tell.
    pub async fn mark_disconnected<'a>(
        &self,
        agents: impl IntoIterator<Item = &'a mut Agent>,
    ) -> Result<(), Failure> {
        let agents: Vec<_> = agents.into_iter().filter(|one| one.deactivated).collect();
        if agents.is_empty() {
            return Ok(());
        }

        let silent = self.silent_agents().await?.into_iter().flatten();
        let ids: HashSet<_> = (silent.filter(|one| !one.connected).map(|one| one.id)).collect();
        for agent in agents {
            agent.is_disconnected = ids.contains(&agent.id);
        }
        Ok(())
    }

    /// The agents that are unreachable or gone. Apache Mesos keeps only their IDs, in the registry.
    pub async fn removed_agents(&self) -> Result<Vec<Agent>, Failure> {
        match self.get("/master/removed-agents").await {
            Err(failure) if failure.kind == Kind::NotFound => {}
            listed => return listed,
        }
        let registry: Value = self.get(REGISTRY).await?;
        let mut agents = Vec::new();
        for state in [AgentState::Unreachable, AgentState::Gone] {
            let listed = registry[state.as_str()]["slaves"]
                .as_array()
                .into_iter()
                .flatten();
            let ids = listed.filter_map(|agent| agent["id"]["value"].as_str());
            agents.extend(ids.map(|id| Agent {
                id: id.to_owned(),
                state: state.clone(),
                ..Agent::default()
            }));
        }
        Ok(agents)
    }

    /// All frameworks, the completed ones last. With `T` = [`Task`] they have their active tasks.
    pub async fn frameworks<T: DeserializeOwned + Default>(
        &self,
    ) -> Result<Vec<Framework<T>>, Failure> {
        self.frameworks_at("/master/frameworks").await
    }

    /// All frameworks, or the one with this ID. Their tasks are only counted.
    pub async fn brief_frameworks(&self, id: Option<&str>) -> Result<Vec<Framework>, Failure> {
        let url = Scope::default().url("/master/frameworks", &[BRIEF, ("framework_id", id)]);
        let mut frameworks: Vec<Framework> = self.frameworks_at(&url).await?;
        for framework in &mut frameworks {
            if let Some(count) = framework.task_count.take() {
                framework.tasks = vec![IgnoredAny; count];
            }
        }
        Ok(frameworks)
    }

    /// The response of `/frameworks`. Those with other names may have a `task_count` in place of
    /// their lists.
    pub async fn frameworks_with_tasks_of<T: DeserializeOwned>(
        &self,
        names: &[&str],
    ) -> Result<T, Failure> {
        let list = names.join(",");
        let fits = list.len() <= LONGEST_NAMES && !names.iter().any(|name| name.contains(','));
        let parameters = [BRIEF, ("in_full", Some(&*list))];
        let parameters = if fits { &parameters[..] } else { &[] };
        self.get(&Scope::default().url("/master/frameworks", parameters))
            .await
    }

    async fn frameworks_at<T: DeserializeOwned + Default>(
        &self,
        url: &str,
    ) -> Result<Vec<Framework<T>>, Failure> {
        #[derive(Deserialize)]
        struct Listed<F> {
            frameworks: Vec<F>,
            #[serde(default = "Vec::new")]
            completed_frameworks: Vec<F>,
        }
        let mut listed: Listed<Framework<T>> = self.get(url).await?;
        listed
            .frameworks
            .sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
        let current = listed.frameworks.into_iter().map(Framework::current);
        let completed = listed
            .completed_frameworks
            .into_iter()
            .map(Framework::completed);
        Ok(current.chain(completed).collect())
    }

    /// Tasks, the newest last; without an ID all that the master remembers.
    pub async fn tasks(&self, id: Option<&str>) -> Result<Vec<Task>, Failure> {
        self.tasks_at(Scope::default(), ("task_id", id), ALL).await
    }

    /// At least the tasks in this scope, the newest last.
    pub async fn tasks_in(&self, scope: Scope<'_>) -> Result<Vec<Task>, Failure> {
        self.tasks_at(scope, ("framework_id", scope.framework), ALL)
            .await
    }

    /// The number of all that the master remembers, by the name of their state.
    pub async fn task_counts(&self) -> Result<BTreeMap<String, usize>, Failure> {
        #[derive(Deserialize)]
        struct Counted {
            state: String,
        }
        /// Apache Mesos ignores `counts`, and lists the tasks.
        #[derive(Deserialize)]
        struct Listed {
            #[serde(default)]
            task_counts: BTreeMap<String, usize>,
            #[serde(default)]
            tasks: Vec<Counted>,
        }
        let path = format!("/master/tasks?limit={ALL}&counts=true");
        let mut listed: Listed = self.get(&path).await?;
        for task in listed.tasks {
            *listed.task_counts.entry(task.state).or_default() += 1;
        }
        Ok(listed.task_counts)
    }

    /// Whether the master remembers any task.
    pub async fn has_tasks(&self) -> Result<bool, Failure> {
        let first = self.tasks_at(Scope::default(), ("task_id", None), "1");
        Ok(!first.await?.is_empty())
    }

    /// `filter` is one that Apache Mesos has too.
    async fn tasks_at(
        &self,
        scope: Scope<'_>,
        filter: (&str, Option<&str>),
        limit: &str,
    ) -> Result<Vec<Task>, Failure> {
        #[derive(Deserialize)]
        struct Listed {
            tasks: Vec<Task>,
        }
        let parameters = [("limit", Some(limit)), ("order", Some("asc")), filter];
        let path = scope.url("/master/tasks", &parameters);
        Ok(self.get::<Listed>(&path).await?.tasks)
    }
}

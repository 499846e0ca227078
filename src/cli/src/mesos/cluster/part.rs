//! Reads the part of a cluster that a question about one agent, framework or service needs.

use super::{Cluster, Snapshot, add_names, names};
use crate::mesos::Failure;
use crate::mesos::client::Scope;
use crate::mesos::model::Agent;

impl Cluster {
    /// Like [`Cluster::all_agents`], but their reservations may be missing.
    pub async fn brief_agents(&self) -> Result<Vec<Agent>, Failure> {
        let mut agents = self.master.brief_agents().await?;
        agents.extend(self.master.removed_agents().await.unwrap_or_default());
        Ok(agents)
    }

    /// The agent that a typed name means. Its reservations may be missing.
    pub async fn find_agent(&self, typed: &str) -> Result<Agent, Failure> {
        names::find(&self.brief_agents().await?, typed).cloned()
    }

    /// All frameworks, and at least the tasks in this scope, their agents and the recovering ones.
    pub async fn snapshot_of(&self, scope: Scope<'_>) -> Result<Snapshot, Failure> {
        if scope == Scope::default() {
            return self.snapshot().await;
        }

        // The tasks come first, or the agent of one that is launched meanwhile would be missing.
        let mut tasks = self.master.tasks_in(scope).await?;
        let (mut agents, frameworks) =
            tokio::try_join!(self.master.agents_in(scope), self.frameworks())?;
        agents.extend(self.master.removed_agents().await.unwrap_or_default());
        add_names(&mut tasks, &agents, &frameworks);
        Ok(Snapshot {
            agents,
            frameworks,
            tasks,
        })
    }
}

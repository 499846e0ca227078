//! Reads the part of a cluster that a question about one agent, framework or service needs.

use super::{Cluster, Snapshot, add_names, names};
use crate::mesos::Failure;
use crate::mesos::client::Scope;
use crate::mesos::model::{Agent, Task};

impl Cluster {
    /// At least the agents with this part in their ID or host name, and the removed ones. Their
    /// reservations may be missing.
    pub async fn agents_containing(&self, part: &str) -> Result<Vec<Agent>, Failure> {
        let mut agents = self.master.agents_containing(part).await?;
        agents.extend(self.master.removed_agents().await.unwrap_or_default());
        Ok(agents)
    }

    /// Like [`Cluster::agents_containing`], with all that a typed name may mean.
    pub async fn agents_like(&self, typed: &str) -> Result<Vec<Agent>, Failure> {
        let agents = self.agents_containing(names::certain_part(typed)).await?;
        if names::has_match(&agents, typed) {
            return Ok(agents);
        }
        self.agents_containing("").await
    }

    /// The agent that a typed name means. Its reservations may be missing.
    pub async fn find_agent(&self, typed: &str) -> Result<Agent, Failure> {
        names::find(&self.agents_like(typed).await?, typed).cloned()
    }

    /// At least the tasks that a typed name may mean, or whose service it may mean.
    pub async fn tasks_like(&self, typed: &str) -> Result<Vec<Task>, Failure> {
        let scope = Scope::containing(names::certain_part(typed));
        self.master.tasks_in(scope).await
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

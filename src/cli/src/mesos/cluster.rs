//! A cluster as its leading master lists it.
//!
//! Start here. `names` decides what a typed name means, `part` reads only what concerns it, and
//! `diagnosis` asks doctor. The other modules ask agents for what the master does not know.

pub(super) mod diagnosis;
pub(crate) mod explanation;
pub(super) mod forgotten;
pub(super) mod launch_phase;
pub(super) mod launch_time;
pub(super) mod names;
mod part;
pub(super) mod reserved;
pub(super) mod usage;

use std::collections::{HashMap, HashSet};

use proto::mesos::v1::master::Response;

use super::client::{Read, Server};
pub use super::model::ClusterState as Snapshot;
use super::model::{Agent, Framework, Task};
use names::{Named as _, Prefix};
use super::settings::options::Options;
use super::output::{Format, note};
use super::settings::Settings;
use super::{Failure, Kind};

#[derive(Clone)]
pub struct Cluster {
    pub master: Server,
    pub format: Format,
    pub settings: Settings,
}

/// Makes `master` the leader, for endpoints that do not redirect. Unlike `/redirect` this keeps the address of a tunnel to it.
pub async fn follow_leader(master: &Server) -> Result<(), Failure> {
    master.read("/master/slaves?slave_id=none").await.map(drop)
}

impl Cluster {
    pub async fn find(options: &Options) -> Result<Self, Failure> {
        let settings = Settings::new(options)?;
        Ok(Self {
            master: settings.master().await?,
            format: options.output,
            settings,
        })
    }

    /// For commands that wait: passes over a master that does not answer, and looks for its successor.
    pub async fn recover(&mut self, failure: Failure) -> Result<(), Failure> {
        if failure.kind != Kind::Unreachable {
            return Err(failure);
        }
        note(&failure.and("Looking for the leader").to_string());
        loop {
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            let found = async {
                self.master = self.settings.master().await?;
                follow_leader(&self.master).await
            };
            match found.await {
                Err(failure) if failure.kind == Kind::Unreachable => {}
                answered => return answered,
            }
        }
    }

    /// Like [`Cluster::recover`], and also pauses after an error such as HTTP 500. For reads within a time limit.
    pub async fn outlast(&mut self, failure: Failure) -> Result<(), Failure> {
        match self.recover(failure).await {
            Err(failure) if failure.is_transient() => {
                note(&failure.and("Trying again").to_string());
                tokio::time::sleep(std::time::Duration::from_secs(1)).await;
                Ok(())
            }
            outcome => outcome,
        }
    }

    /// A reading call of the operator API.
    pub async fn ask(&self, call: Read<'_>) -> Result<Response, Failure> {
        self.master.call(call).await
    }

    /// The registered agents.
    pub async fn agents(&self) -> Result<Vec<Agent>, Failure> {
        let mut agents = self.master.admitted_agents(None).await?;
        agents.retain(|agent| !agent.pid.is_empty());
        Ok(agents)
    }

    /// With the removed ones, if they can be read.
    pub async fn all_agents(&self) -> Result<Vec<Agent>, Failure> {
        let mut agents = self.master.admitted_agents(None).await?;
        agents.extend(self.master.removed_agents().await.unwrap_or_default());
        Ok(agents)
    }

    /// All frameworks, the completed ones last.
    pub async fn frameworks(&self) -> Result<Vec<Framework>, Failure> {
        self.master.brief_frameworks(None).await
    }

    /// The task that a typed name means. Of ended tasks with one id, that is the latest.
    pub async fn task(&self, typed: &str, framework: Option<&str>) -> Result<Task, Failure> {
        self.find_task(typed, framework, Prefix::Accept).await
    }

    /// Like [`Cluster::task`], with a rule for prefixes of both names.
    pub async fn find_task(&self, typed: &str, framework: Option<&str>, prefix: Prefix) -> Result<Task, Failure> {
        let framework = match framework {
            Some(typed) => Some(prefix.find(&self.frameworks().await?, typed)?.id.clone()),
            None => None,
        };
        let wanted = |task: &Task| framework.as_ref().is_none_or(|id| task.framework_id == *id);
        let begins = |task: &Task| wanted(task) && (task.id.starts_with(typed) || task.name.starts_with(typed));
        let mut tasks = self.master.tasks(Some(typed)).await?;
        if !tasks.iter().any(wanted) {
            tasks = self.tasks_like(typed).await?;
            tasks.retain(wanted);
            if !names::has_match(&tasks, typed) {
                tasks = self.master.tasks(None).await?;
            }
        }
        if matches!(prefix, Prefix::Accept) && !tasks.iter().any(begins) {
            tasks.extend(forgotten::search(self, typed).await?);
        }
        let may_be_forgotten = matches!(prefix, Prefix::Accept) && !tasks.iter().any(begins);
        let mut seen = HashSet::new();
        tasks.reverse();
        tasks.retain(|task| wanted(task) && (task.is_current() || seen.insert(task.id.clone())));
        match prefix.find(&tasks, typed) {
            Err(failure) if may_be_forgotten => Err(failure.kind.because(format!("{failure}{}", forgotten::LIMIT))),
            found => found.cloned(),
        }
    }

    /// All agents, frameworks and tasks, each task with the names of the other two.
    pub async fn snapshot(&self) -> Result<Snapshot, Failure> {
        let (agents, frameworks, mut tasks) =
            tokio::try_join!(self.all_agents(), self.frameworks(), self.master.tasks(None))?;
        add_names(&mut tasks, &agents, &frameworks);
        Ok(Snapshot {
            agents,
            frameworks,
            tasks,
        })
    }

    /// How to talk to an agent.
    pub fn agent(&self, agent: &Agent) -> Server {
        Server::new(&agent.pid, self.settings.agent.clone()).with_hostname(&agent.hostname)
    }

    /// How to talk to the agent of this id.
    pub async fn agent_of(&self, id: &str) -> Result<Server, Failure> {
        let agents = self.master.admitted_agents(Some(id)).await?;
        let agent = agents
            .iter()
            .find(|agent| agent.id == id && !agent.pid.is_empty());
        let absent = || {
            Kind::Unreachable.because(format!("Unable to find agent '{id}': it is not registered"))
        };
        Ok(self.agent(agent.ok_or_else(absent)?))
    }
}

pub fn add_names(tasks: &mut [Task], agents: &[Agent], frameworks: &[Framework]) {
    let hostnames: HashMap<_, _> = agents
        .iter()
        .map(|agent| (agent.id(), agent.name()))
        .collect();
    let names: HashMap<_, _> = frameworks
        .iter()
        .map(|framework| (framework.id(), framework.name()))
        .collect();
    for task in tasks {
        task.service = task.service_name();
        task.hostname = hostnames
            .get(&*task.slave_id)
            .copied()
            .unwrap_or_default()
            .to_owned();
        task.framework_name = names
            .get(&*task.framework_id)
            .copied()
            .unwrap_or_default()
            .to_owned();
    }
}

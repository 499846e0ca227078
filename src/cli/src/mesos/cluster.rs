//! A cluster as its leading master lists it.
//!
//! Lists come from the read-only endpoints, which many clusters leave open while the v1 API requires credentials.

use std::collections::{HashMap, HashSet};

use libprocess::http::percent_encode;
use proto::mesos::v1::master::Response;
use serde::Deserialize;
use serde_json::Value;

use super::client::Server;
use super::model::{Agent, Framework, Task};
use super::names::{Named as _, Prefix};
use super::options::Options;
use super::output::{Format, note};
use super::settings::Settings;
use super::{Failure, Kind};

pub const REGISTRY: &str = "/registrar(1)/registry";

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

    /// A reading call of the operator API.
    pub async fn ask(&self, call: &str) -> Result<Response, Failure> {
        self.master.call(call, None).await
    }

    /// A changing call of the operator API.
    pub async fn change(&self, call: &str, part: Value) -> Result<(), Failure> {
        match self.master.post(call, Some(part)).await {
            Err(failure) if failure.kind == Kind::Unreachable => {
                Err(failure.and("Check whether the change was made"))
            }
            answered => answered.map(drop),
        }
    }

    /// The registered agents and those that a new leader waits for: all, or the one of this id.
    pub async fn admitted_agents(&self, id: Option<&str>) -> Result<Vec<Agent>, Failure> {
        #[derive(Deserialize)]
        struct Listed {
            slaves: Vec<Agent>,
            #[serde(default)]
            recovered_slaves: Vec<Agent>,
        }
        let only = id
            .map(|id| format!("?slave_id={}", percent_encode(id)))
            .unwrap_or_default();
        let listed: Listed = self.master.get(&format!("/master/slaves{only}")).await?;
        let registered = listed.slaves.into_iter().map(|agent| Agent {
            state: agent.registered_state().to_owned(),
            ..agent
        });
        let awaited = listed.recovered_slaves.into_iter().map(|agent| Agent {
            state: "recovering".to_owned(),
            ..agent
        });
        let mut agents: Vec<_> = registered.chain(awaited).collect();
        agents.sort_by(|a, b| (&a.hostname, &a.id).cmp(&(&b.hostname, &b.id)));
        Ok(agents)
    }

    /// The registered agents.
    pub async fn agents(&self) -> Result<Vec<Agent>, Failure> {
        let mut agents = self.admitted_agents(None).await?;
        agents.retain(|agent| !agent.pid.is_empty());
        Ok(agents)
    }

    /// With the removed ones, if they can be read.
    pub async fn all_agents(&self) -> Result<Vec<Agent>, Failure> {
        let mut agents = self.admitted_agents(None).await?;
        agents.extend(self.removed_agents().await.unwrap_or_default());
        Ok(agents)
    }

    /// Those that are unreachable or gone. Apache Mesos keeps only their IDs, in the registry.
    pub async fn removed_agents(&self) -> Result<Vec<Agent>, Failure> {
        match self.master.get("/master/removed-agents").await {
            Err(failure) if failure.kind == Kind::NotFound => {}
            listed => return listed,
        }
        let registry: Value = self.master.get(REGISTRY).await?;
        let mut agents = Vec::new();
        for state in ["unreachable", "gone"] {
            let listed = registry[state]["slaves"].as_array().into_iter().flatten();
            let ids = listed.filter_map(|agent| agent["id"]["value"].as_str());
            agents.extend(ids.map(|id| Agent {
                id: id.to_owned(),
                state: state.to_owned(),
                ..Agent::default()
            }));
        }
        Ok(agents)
    }

    /// All frameworks, the completed ones last.
    pub async fn frameworks(&self) -> Result<Vec<Framework>, Failure> {
        #[derive(Deserialize)]
        struct Listed {
            frameworks: Vec<Framework>,
            completed_frameworks: Vec<Framework>,
        }
        let Listed {
            mut frameworks,
            completed_frameworks,
        } = self.master.get("/master/frameworks").await?;
        frameworks.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
        let current = frameworks.len();
        frameworks.extend(completed_frameworks);
        for (index, framework) in frameworks.iter_mut().enumerate() {
            framework.roles.extend(framework.role.take());
            framework.state = String::from(match (framework.connected, framework.active) {
                _ if index >= current => "completed",
                (true, true) => "active",
                (true, false) => "inactive",
                (false, _) => "disconnected",
            });
        }
        Ok(frameworks)
    }

    /// Tasks, the newest last; without an id all that the master remembers.
    pub async fn tasks(&self, id: Option<&str>) -> Result<Vec<Task>, Failure> {
        #[derive(Deserialize)]
        struct Listed {
            tasks: Vec<Task>,
        }
        let only = id
            .map(|id| format!("&task_id={}", percent_encode(id)))
            .unwrap_or_default();
        let path = format!("/master/tasks?limit=1000000000&order=asc{only}");
        Ok(self.master.get::<Listed>(&path).await?.tasks)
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
        let mut tasks = self.tasks(Some(typed)).await?;
        if !tasks.iter().any(wanted) {
            tasks = self.tasks(None).await?;
        }
        let begins = |task: &Task| wanted(task) && (task.id.starts_with(typed) || task.name.starts_with(typed));
        if matches!(prefix, Prefix::Accept) && !tasks.iter().any(begins) {
            tasks.extend(super::forgotten::search(self, typed).await?);
        }
        let mut seen = HashSet::new();
        tasks.reverse();
        tasks.retain(|task| wanted(task) && (task.is_current() || seen.insert(task.id.clone())));
        prefix.find(&tasks, typed).cloned()
    }

    /// All agents, frameworks and tasks, each task with the names of the other two.
    pub async fn snapshot(&self) -> Result<Snapshot, Failure> {
        let (agents, frameworks, mut tasks) =
            tokio::try_join!(self.all_agents(), self.frameworks(), self.tasks(None))?;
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
        let agents = self.admitted_agents(Some(id)).await?;
        let agent = agents
            .iter()
            .find(|agent| agent.id == id && !agent.pid.is_empty());
        let absent = || {
            Kind::Unreachable.because(format!("Unable to find agent '{id}': it is not registered"))
        };
        Ok(self.agent(agent.ok_or_else(absent)?))
    }
}

pub struct Snapshot {
    pub agents: Vec<Agent>,
    pub frameworks: Vec<Framework>,
    pub tasks: Vec<Task>,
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
        task.service = super::service::of(&task.name, &task.id);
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

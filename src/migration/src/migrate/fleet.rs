//! The masters and agents of a cluster, and what each says about itself.

use std::net::SocketAddr;

use cli::mesos::cluster::{Cluster, follow_leader};
use cli::mesos::options::Options;
use client::model::Agent;
pub use client::model::Flags;
use client::{Failure, Kind, Server};
use daemon::forks::Daemon;

use super::build::{self, Build};
use super::survey;

/// A daemon. The same host can have a master and an agent.
pub struct Machine {
    pub name: String,
    pub role: Role,
    /// `None` for an agent that has not reregistered with a new leader.
    pub server: Option<Server>,
    pub build: Build,
    pub flags: Result<Flags, Failure>,
}

pub enum Role {
    Master {
        is_leader: bool,
        /// Whether its replica of the registry has caught up. `None` if that is unknown, or it has none.
        has_joined: Option<bool>,
    },
    Agent(Box<Agent>),
}

impl Machine {
    fn new(name: String, role: Role, server: Option<Server>) -> Self {
        let flags = Err(Kind::Unreachable.because("It has not reregistered with the leader"));
        Self {
            name,
            role,
            server,
            build: Build::Unknown,
            flags,
        }
    }

    pub fn daemon(&self) -> Daemon {
        match self.role {
            Role::Master { .. } => Daemon::Master,
            Role::Agent(_) => Daemon::Agent,
        }
    }

    pub fn agent(&self) -> Option<&Agent> {
        match &self.role {
            Role::Master { .. } => None,
            Role::Agent(agent) => Some(agent),
        }
    }

    pub fn is_leader(&self) -> bool {
        matches!(
            self.role,
            Role::Master {
                is_leader: true,
                ..
            }
        )
    }

    pub fn address(&self) -> Option<String> {
        self.server.as_ref().map(Server::address)
    }

    pub fn flag(&self, name: &str) -> Option<&str> {
        self.flags.as_ref().ok()?.get(name).map(String::as_str)
    }
}

/// The cluster that the options name. Its `master` is the leader.
pub async fn connect(options: &Options) -> Result<Cluster, Failure> {
    let cluster = Cluster::find(options).await?;
    follow_leader(&cluster.master).await?;
    Ok(cluster)
}

/// The masters that the options or ZooKeeper name, the leader, and then the agents that it has admitted.
pub async fn examine(cluster: &Cluster) -> Result<Vec<Machine>, Failure> {
    let mut machines = masters(cluster).await?;
    for agent in cluster.master.admitted_agents(None).await? {
        let server = (!agent.pid.is_empty()).then(|| cluster.agent(&agent));
        machines.push(Machine::new(
            agent.hostname.clone(),
            Role::Agent(Box::new(agent)),
            server,
        ));
    }
    let servers = machines
        .iter()
        .filter_map(|machine| machine.server.clone())
        .collect();
    let answers = survey::ask_all("Reading flags", servers, describe).await;
    for (machine, answer) in machines
        .iter_mut()
        .filter(|machine| machine.server.is_some())
        .zip(answers)
    {
        (machine.build, machine.flags) =
            answer.unwrap_or_else(|failure| (Build::Unknown, Err(failure)));
    }
    Ok(machines)
}

/// Fills in the release of each daemon of Mesos in Rust.
pub async fn add_releases<'a>(machines: impl IntoIterator<Item = &'a mut Machine>) {
    let (mut servers, mut releases) = (Vec::new(), Vec::new());
    for machine in machines {
        if let (Some(server), Build::Ours { release, .. }) = (&machine.server, &mut machine.build) {
            servers.push(server.clone());
            releases.push(release);
        }
    }
    for (release, answer) in releases
        .into_iter()
        .zip(survey::ask_all("Reading releases", servers, build::release).await)
    {
        *release = answer.ok().flatten();
    }
}

async fn describe(server: Server) -> Result<(Build, Result<Flags, Failure>), Failure> {
    let flags = match server.flags().await {
        Err(failure) if failure.kind == Kind::Unreachable => return Err(failure),
        answered => answered,
    };
    Ok((build::identify(&server, flags.as_ref().ok()).await, flags))
}

async fn masters(cluster: &Cluster) -> Result<Vec<Machine>, Failure> {
    let mut servers = cluster.settings.masters().await?;
    servers.push(cluster.master.clone());
    let ask = |server: Server| async move {
        let metrics = server.metrics().await.unwrap_or_default();
        let addresses = tokio::net::lookup_host(server.address())
            .await
            .into_iter()
            .flatten();
        Ok((
            metrics.is_set("master/elected"),
            metrics.is_set("registrar/log/recovered"),
            addresses.collect::<Vec<SocketAddr>>(),
        ))
    };
    let answers = survey::ask_all("Finding the masters", servers.clone(), ask).await;
    let mut answers: Vec<_> = answers.into_iter().map(Result::unwrap_or_default).collect();
    let of_leader = answers
        .last()
        .map(|(_, _, addresses)| addresses.clone())
        .unwrap_or_default();
    let (mut machines, mut seen) = (Vec::<Machine>::new(), Vec::new());
    for (server, (is_elected, has_joined, addresses)) in servers.into_iter().zip(answers.drain(..))
    {
        let name = server.address();
        // The options can name the leader by another name or address than its redirect does.
        let is_leader = is_elected == Some(true)
            || name == cluster.master.address()
            || addresses.iter().any(|one| of_leader.contains(one));
        let is_repeated = addresses.iter().any(|address| seen.contains(address))
            || machines.iter().any(|known| known.name == name);
        if !(is_repeated || is_leader && machines.iter().any(Machine::is_leader)) {
            seen.extend(addresses);
            machines.push(Machine::new(
                name,
                Role::Master {
                    is_leader,
                    has_joined,
                },
                Some(server),
            ));
        }
    }
    Ok(machines)
}

/// Says so if the leader's `--quorum` implies more masters than are known.
pub fn missing_masters(machines: &[Machine]) -> Option<String> {
    let leader = machines.iter().find(|machine| machine.is_leader())?;
    let known = machines
        .iter()
        .filter(|machine| machine.agent().is_none())
        .count();
    let has_replicas =
        leader.flag("zk").is_some() && leader.flag("registry") == Some("replicated_log");
    let quorum: usize = leader
        .flag("quorum")
        .filter(|_| has_replicas)?
        .parse()
        .ok()?;
    let expected = quorum.saturating_mul(2).saturating_sub(1);
    (known < expected).then(|| {
        format!(
            "--quorum={quorum} implies {expected} masters, but only {known} can be found. Start the others if they are down; \
             otherwise name all of them with --master=zk://... or --master=HOST:PORT,HOST:PORT"
        )
    })
}

#[cfg(test)]
impl Machine {
    pub fn example(name: &str, role: Role, build: Build, flags: &[(&str, &str)]) -> Self {
        let flags = flags
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Self {
            build,
            flags: Ok(flags.collect()),
            ..Self::new(name.to_owned(), role, None)
        }
    }
}

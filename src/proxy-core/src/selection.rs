//! Which replicas are the servers of a route.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use crate::Cluster;
use crate::replica::Replica;
use crate::routes::{PortChoice, Route};

pub type Servers = BTreeSet<SocketAddr>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    pub servers: Servers,
    pub problem: Option<Problem>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    NoTask,
    NoTaskWhileAgentsRecover,
    /// The name and ID of each framework that has the service.
    SeveralFrameworks(Vec<String>),
    /// Some healthy replicas lack the port. The others are servers.
    NoPort(PortChoice),
    NoneHealthy,
    /// The servers are stopping, or their agents or their scheduler are disconnected.
    LastResort,
}

/// A replica with its framework's ID.
type Candidate<'a> = (&'a str, &'a Replica);

struct Index<'a> {
    cluster: &'a Cluster,
    /// By role and service.
    candidates: HashMap<(&'a str, &'a str), Vec<Candidate<'a>>>,
    /// The tasks of any role whose agents are in contact with the leader.
    confirmed: HashMap<IpAddr, Vec<&'a Replica>>,
}

/// One selection for each route.
pub fn select(cluster: &Cluster, routes: &[Route]) -> Vec<Selection> {
    let services = routes.iter().map(|route| (&*route.role, &*route.service));
    let mut index = Index {
        cluster,
        candidates: services.map(|service| (service, Vec::new())).collect(),
        confirmed: HashMap::new(),
    };

    for (key, replica) in &cluster.replicas {
        let candidates = index.candidates.get_mut(&(&replica.role, &replica.service));
        // A job with a service's name would otherwise make the route ambiguous, and stop it.
        if let Some(candidates) = candidates.filter(|_| !replica.is_job) {
            candidates.push((&key.framework_id, replica));
        }
        if let Some(ip) = cluster.ips.get(&replica.agent_id)
            && index.is_confirmed(replica)
        {
            index.confirmed.entry(*ip).or_default().push(replica);
        }
    }

    let of_route = |route| match index.replicas(route) {
        Ok(replicas) => index.choose(&replicas, &route.port),
        Err(problem) => Selection {
            servers: Servers::new(),
            problem: Some(problem),
        },
    };
    routes.iter().map(of_route).collect()
}

impl<'a> Index<'a> {
    /// The replicas of the one framework that the route means.
    fn replicas(&self, route: &'a Route) -> Result<Vec<Candidate<'a>>, Problem> {
        let mut candidates = self.candidates[&(&*route.role, &*route.service)].clone();
        if let Some(wanted) = &route.framework {
            // Any framework can take another's ID as its name.
            let is_id = self.cluster.framework_names.contains_key(wanted);
            candidates.retain(|(id, _)| id == wanted || !is_id && self.name(id) == wanted);
        }

        let frameworks: BTreeSet<_> = candidates.iter().map(|(id, _)| *id).collect();
        match frameworks.len() {
            0 if self.cluster.recovering_agents.is_empty() => Err(Problem::NoTask),
            0 => Err(Problem::NoTaskWhileAgentsRecover),
            1 => Ok(candidates),
            _ => {
                let shown = |id| format!("{} ({id})", self.name(id));
                let frameworks = frameworks.into_iter().map(shown).collect();
                Err(Problem::SeveralFrameworks(frameworks))
            }
        }
    }

    fn name(&self, framework_id: &str) -> &str {
        let name = self.cluster.framework_names.get(framework_id);
        name.map_or("", String::as_str)
    }

    fn choose(&self, replicas: &[Candidate<'_>], port: &PortChoice) -> Selection {
        let (mut preferred, mut last_resort) = (Servers::new(), Servers::new());
        let mut problem = None;
        for (framework, replica) in replicas {
            // Without its scheduler, the news that it has recovered waits behind that of its failure.
            let may_have_recovered = replica.runs_after_failed_check()
                && self.cluster.absent_schedulers.contains(*framework);
            if !replica.can_serve() && !may_have_recovered {
                continue;
            }
            let Some(number) = replica.ports.find(port) else {
                problem = Some(Problem::NoPort(port.clone()));
                continue;
            };
            match self.address(replica, number) {
                Some(address) if may_have_recovered || self.is_doubtful(replica) => {
                    last_resort.insert(address)
                }
                Some(address) => preferred.insert(address),
                None => continue,
            };
        }

        // Without the last resort, restarting its agent would cut off a service's only replica.
        let (servers, shortage) = match (preferred.is_empty(), last_resort.is_empty()) {
            (false, _) => (preferred, None),
            (true, false) => (last_resort, Some(Problem::LastResort)),
            (true, true) => (preferred, Some(Problem::NoneHealthy)),
        };
        Selection {
            servers,
            problem: problem.or(shortage),
        }
    }

    fn address(&self, replica: &Replica, port: u16) -> Option<SocketAddr> {
        let ip = *self.cluster.ips.get(&replica.agent_id)?;

        // The machine may have returned, also as a new agent, and given the port to another task.
        // That task must not get this service's requests.
        let mut neighbors = self.confirmed.get(&ip).into_iter().flatten();
        let is_taken = !self.is_confirmed(replica) && neighbors.any(|one| one.ports.holds(port));
        (!is_taken).then_some(SocketAddr::new(ip, port))
    }

    fn is_confirmed(&self, replica: &Replica) -> bool {
        !replica.is_carried_over && !self.cluster.doubtful_agents.contains(&replica.agent_id)
    }

    fn is_doubtful(&self, replica: &Replica) -> bool {
        replica.is_stopping() || self.cluster.doubtful_agents.contains(&replica.agent_id)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoTask => f.write_str(
                "The master lists no such task with a port. If one runs, check 'role', \
                 'service' and 'framework', and the ACLs view_frameworks and view_tasks",
            ),
            Self::NoTaskWhileAgentsRecover => {
                f.write_str("The master lists no such task, but still waits for agents")
            }
            Self::SeveralFrameworks(frameworks) => write!(
                f,
                "Several frameworks have this service: {}. Name one with 'framework'",
                frameworks.join(", ")
            ),
            Self::NoPort(port) => write!(
                f,
                "A healthy replica has no TCP port of its agent {port}. Check 'port'"
            ),
            Self::NoneHealthy => f.write_str("No replica is healthy"),
            Self::LastResort => f.write_str(
                "Only replicas that are stopping, on a disconnected agent, or unhealthy when \
                 their scheduler last heard are left",
            ),
        }
    }
}

//! Which replicas are the servers of a route.
//!
//! Each replica gets a [`Verdict`]. Those that can serve have a rank, and a lower rank serves only
//! while HAProxy can connect to no server of a higher one:
//!
//! 1. Healthy.
//! 2. Stopping, or on an agent that is disconnected or draining. Without these, restarting its
//!    agent would cut off a service's only replica.
//! 3. Running after a failed check. Mesos tolerates several before it kills the replica.

mod reasons;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};

pub use self::reasons::{Problem, Verdict};
use crate::Cluster;
use crate::cluster::TaskKey;
use crate::haproxy::{Check, Checks};
use crate::replica::{Replica, View};
use crate::routes::{PortChoice, Route};

pub type Servers = BTreeSet<SocketAddr>;

const RANKS: [&[Verdict]; 3] = [
    &[Verdict::Healthy],
    &[Verdict::Stopping, Verdict::AgentAway],
    &[Verdict::FailedCheck],
];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    pub servers: Servers,
    /// Unreachable replicas that have a healthy successor. Their connections are to be closed.
    pub replaced: Servers,
    pub problem: Option<Problem>,
    /// Every task that has the route's role and service.
    pub tasks: Vec<Assessment>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assessment {
    pub task_id: String,
    pub address: Option<SocketAddr>,
    pub verdict: Verdict,
}

type Candidate<'a> = (&'a TaskKey, &'a Replica);

struct Index<'a> {
    cluster: &'a Cluster,
    checks: &'a Checks,
    /// By role and service.
    candidates: HashMap<(&'a str, &'a str), Vec<Candidate<'a>>>,
    /// The tasks of any role, on the machines that have more than one agent ID.
    on_shared_machines: HashMap<IpAddr, Vec<&'a Replica>>,
}

/// One selection for each route.
pub fn select(cluster: &Cluster, routes: &[Route], checks: &Checks) -> Vec<Selection> {
    let services = routes.iter().map(|route| (&*route.role, &*route.service));
    let mut index = Index {
        cluster,
        checks,
        candidates: services.map(|service| (service, Vec::new())).collect(),
        on_shared_machines: HashMap::new(),
    };

    let mut machines = HashSet::new();
    for ip in cluster.ips.values().filter(|ip| !machines.insert(**ip)) {
        index.on_shared_machines.insert(*ip, Vec::new());
    }
    for (key, replica) in &cluster.replicas {
        if let Some(candidates) = index.candidates.get_mut(&(&replica.role, &replica.service)) {
            candidates.push((key, replica));
        }
        let ip = cluster.ips.get(&replica.agent_id);
        if let Some(neighbors) = ip.and_then(|ip| index.on_shared_machines.get_mut(ip)) {
            neighbors.push(replica);
        }
    }
    routes.iter().map(|route| index.select(route)).collect()
}

/// The selections for the routes of several processes, which may have different files.
#[derive(Default, PartialEq, Eq)]
pub struct Plan(HashMap<Route, Selection>);

impl Plan {
    pub fn new<'a>(
        cluster: &Cluster,
        routes: impl Iterator<Item = &'a Route>,
        checks: &Checks,
    ) -> Self {
        let routes = Vec::from_iter(routes.collect::<HashSet<_>>().into_iter().cloned());
        let selections = select(cluster, &routes, checks);
        Self(routes.into_iter().zip(selections).collect())
    }

    pub fn of(&self, routes: &[Route]) -> Vec<Selection> {
        let selection = |route| self.0.get(route).cloned().unwrap_or_default();
        routes.iter().map(selection).collect()
    }
}

impl Assessment {
    pub(crate) fn can_serve(&self) -> bool {
        has_rank(self.verdict)
    }
}

fn has_rank(verdict: Verdict) -> bool {
    RANKS.iter().any(|rank| rank.contains(&verdict))
}

impl Selection {
    /// The servers, and the replicas that could become the last resort.
    pub fn possible_servers(&self) -> impl Iterator<Item = SocketAddr> {
        RANKS.iter().flat_map(|rank| self.addresses(rank))
    }

    fn addresses(&self, verdicts: &[Verdict]) -> impl Iterator<Item = SocketAddr> {
        let tasks = self.tasks.iter();
        let found = tasks.filter(|task| verdicts.contains(&task.verdict));
        found.filter_map(|task| task.address)
    }

    /// Servers that HAProxy cannot connect to stay, so that it goes on checking them.
    fn choose_servers(&mut self, checks: &Checks) -> Option<Problem> {
        let mut shortage = Some(Problem::NoneHealthy);
        for (number, rank) in RANKS.iter().enumerate() {
            let servers: Servers = self.addresses(rank).collect();
            if !servers.is_empty() {
                shortage = (number > 0).then_some(Problem::LastResort);
            }
            self.servers.extend(&servers);
            if servers.iter().any(|server| !checks.is_down(*server)) {
                break;
            }
        }
        shortage
    }

    /// What the operator must correct, even if other replicas serve.
    fn mistake(&self, port: &PortChoice) -> Option<Problem> {
        self.tasks.iter().find_map(|task| match task.verdict {
            Verdict::NoPort => Some(Problem::NoPort(port.clone())),
            Verdict::ExecutorHidden => Some(Problem::ExecutorHidden),
            _ => None,
        })
    }
}

impl<'a> Index<'a> {
    fn select(&self, route: &'a Route) -> Selection {
        let candidates = &self.candidates[&(&*route.role, &*route.service)];
        let framework = self.framework(route, candidates);
        let assess = |&(key, replica): &Candidate<'_>| {
            let (address, verdict) = match &framework {
                _ if replica.is_job => (None, Verdict::Job),
                Ok(id) if *id == key.framework_id => self.assess(key, replica, &route.port),
                _ => (None, Verdict::OtherFramework),
            };
            Assessment {
                task_id: key.task_id.clone(),
                address,
                verdict,
            }
        };
        let mut selection = Selection {
            tasks: candidates.iter().map(assess).collect(),
            ..Selection::default()
        };

        match framework {
            Ok(framework) => {
                let shortage = selection.choose_servers(self.checks);
                selection.problem = selection.mistake(&route.port).or(shortage);
                selection.replaced = self.replaced(route, framework, candidates, &selection.tasks);
            }
            Err(problem) => selection.problem = Some(problem),
        }
        selection
    }

    /// The ID of the one framework that the route means.
    fn framework(&self, route: &Route, candidates: &[Candidate<'a>]) -> Result<&'a str, Problem> {
        let is_wanted = |id: &str| {
            route.framework.as_ref().is_none_or(|wanted| {
                // Any framework can take another's ID as its name.
                let is_id = self.cluster.framework_names.contains_key(wanted);
                id == wanted || !is_id && self.name(id) == wanted
            })
        };
        // A job with a service's name, or a pod without a port, would otherwise make the route
        // ambiguous, and stop it.
        let with_ports = |has_ports: bool| {
            let tasks = candidates.iter().filter(|(_, one)| !one.is_job);
            let tasks = tasks.filter(|(_, one)| one.ports.is_empty() != has_ports);
            let ids = tasks.map(|(key, _)| key.framework_id.as_str());
            BTreeSet::from_iter(ids.filter(|id| is_wanted(id)))
        };
        let mut frameworks = with_ports(true);
        if frameworks.is_empty() {
            frameworks = with_ports(false);
        }

        match Vec::from_iter(frameworks).as_slice() {
            [] if self.cluster.recovering_agents.is_empty() => Err(Problem::NoTask),
            [] => Err(Problem::NoTaskWhileAgentsRecover),
            [id] => Ok(id),
            ids => {
                let shown = |id: &&str| format!("{} ({id})", self.name(id));
                Err(Problem::SeveralFrameworks(ids.iter().map(shown).collect()))
            }
        }
    }

    fn name(&self, framework_id: &str) -> &str {
        let name = self.cluster.framework_names.get(framework_id);
        name.map_or("", String::as_str)
    }

    fn assess(
        &self,
        key: &TaskKey,
        replica: &Replica,
        choice: &PortChoice,
    ) -> (Option<SocketAddr>, Verdict) {
        let ip = self.cluster.ips.get(&replica.agent_id).copied();
        let port = replica.ports.find(choice);
        let address = ip.zip(port).map(SocketAddr::from);

        let health = self.health(key, replica);
        let verdict = match (address, port, replica.lender()) {
            _ if !has_rank(health) => health,
            (Some(address), ..) => self.doubt_about(replica, address).unwrap_or(health),
            (None, Some(_), _) => Verdict::NoAddress,
            (None, None, Some(View::Unread)) => Verdict::ExecutorUnread,
            (None, None, Some(View::Hidden)) => Verdict::ExecutorHidden,
            (None, None, _) => Verdict::NoPort,
        };
        (address, verdict)
    }

    fn health(&self, key: &TaskKey, replica: &Replica) -> Verdict {
        if replica.runs_after_failed_check() {
            // Without its scheduler, the news that it has recovered waits behind that of its failure.
            let is_old_news = self.cluster.absent_schedulers.contains(&key.framework_id);
            return match replica.was_healthy() || is_old_news {
                true => Verdict::FailedCheck,
                false => Verdict::Unhealthy,
            };
        }
        match replica.can_serve() {
            false if replica.is_starting() => Verdict::Starting,
            false => Verdict::Unhealthy,
            true if replica.is_stopping() => Verdict::Stopping,
            true if self.cluster.doubtful_agents.contains(&replica.agent_id) => Verdict::AgentAway,
            true => Verdict::Healthy,
        }
    }

    /// Why the address may lead to another task, which must not get this service's requests.
    fn doubt_about(&self, replica: &Replica, address: SocketAddr) -> Option<Verdict> {
        // The machine may have returned as a new agent, and given the port to another task.
        let neighbors = self.on_shared_machines.get(&address.ip());
        let mut holders = neighbors.into_iter().flatten().filter(|other| {
            let may_hold = other.may_borrow(address.port()) && !self.is_confirmed(replica);
            other.agent_id != replica.agent_id && (other.ports.holds(address.port()) || may_hold)
        });
        if holders.any(|other| self.must_yield(replica, other)) {
            return Some(Verdict::PortTaken);
        }

        let mut suspects = replica.suspect_ports.iter();
        let suspect = suspects.find(|(port, _)| *port == address.port());
        suspect.map(|(_, verdict)| *verdict)
    }

    /// The newest holder has the port. If the evidence is mixed, both yield.
    fn must_yield(&self, replica: &Replica, other: &Replica) -> bool {
        let is_same_service = replica.role == other.role && replica.service == other.service;
        match (self.is_confirmed(replica), self.is_confirmed(other)) {
            (false, true) => true,
            (true, false) => other.since > replica.since && !other.is_carried_over,
            _ => other.since >= replica.since && !is_same_service,
        }
    }

    fn is_confirmed(&self, replica: &Replica) -> bool {
        !replica.is_carried_over && !self.cluster.doubtful_agents.contains(&replica.agent_id)
    }

    /// A client's pool could keep writing to these beside their successors. But while nothing else
    /// works, a replica that only the master cannot reach is better than none.
    fn replaced(
        &self,
        route: &Route,
        framework: &str,
        candidates: &[Candidate<'_>],
        tasks: &[Assessment],
    ) -> Servers {
        let works = |task: &Assessment| {
            let check = task.address.and_then(|address| self.checks.of(address));
            task.verdict == Verdict::Healthy && check == Some(Check::Passed)
        };
        let working = candidates.iter().zip(tasks).filter(|(_, task)| works(task));
        let launched = working.filter(|((_, replica), _)| !replica.has_returned);
        let newest = launched.map(|((_, replica), _)| replica.since).max();

        let replaced = self.cluster.unreachable.iter().filter(|(key, one)| {
            key.framework_id == framework
                && (&one.replica.role, &one.replica.service) == (&route.role, &route.service)
                && Some(one.since) <= newest
        });
        let addresses = replaced.map(|(_, one)| (one.ip, one.replica.ports.find(&route.port)));
        Servers::from_iter(addresses.filter_map(|(ip, port)| Some((ip, port?).into())))
    }
}

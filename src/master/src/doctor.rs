//! What is wrong with the cluster, for `mesos doctor` and the web UI.
//!
//! [`Doctor`] gathers a [`Survey`] of the other daemons. The modules `masters`, `machines` and `workload` turn it and a snapshot of the
//! state into findings, without I/O and off the master's loop. Any master reports on masters; only the leader knows the rest.

mod evidence;
mod machines;
mod masters;
pub(crate) mod probe;
pub mod report;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use daemon::vitals::Vitals;
use libprocess::{Address, Node, SpawnError};
use master_core::State;
use master_core::ids::AgentId;
use master_core::state::Agent;
use proto::mesos::MasterInfo;
use proto::mesos::internal::log::metadata::Status;
use tokio::sync::{Mutex, watch};

use crate::election::Leader;
use crate::membership::{Members, Membership};
use crate::shell::Handle;

/// A survey is reused for this long, plus [`REUSE_PER_AGENT`] for each agent.
const REUSE: Duration = Duration::from_secs(1);
const REUSE_PER_AGENT: Duration = Duration::from_millis(6);
/// How often a follower copies the host names of removed agents from the leader, and how many at most.
const COPY_INTERVAL: Duration = Duration::from_secs(5);
const COPIED_HOSTNAMES: usize = 2000;

/// What the other daemons have answered.
pub struct Survey {
    members: Members,
    replicas: BTreeMap<Address, Status>,
    vitals: BTreeMap<Address, Vitals>,
    expires: Instant,
}

pub struct Doctor {
    node: Node,
    handle: Handle,
    leader: Leader,
    membership: Membership,
    /// An offer that is older counts as hoarded.
    offer_age: Duration,
    survey: Mutex<Option<Arc<Survey>>>,
    /// Host names from earlier leaders, by agent ID.
    inherited: watch::Sender<BTreeMap<String, String>>,
}

fn master_address(info: &MasterInfo) -> Option<Address> {
    zookeeper::payload::pid_of(info).map(|pid| pid.address)
}

fn agent_address(agent: &Agent) -> Option<Address> {
    let std::net::SocketAddr::V4(address) = agent.pid.address else {
        return None;
    };
    Some(Address {
        ip: *address.ip(),
        port: address.port(),
    })
}

impl Doctor {
    pub fn start(
        node: &Node,
        handle: Handle,
        leader: Leader,
        membership: Membership,
        ping_timeout: Duration,
        work_dir: Option<PathBuf>,
    ) -> Result<Arc<Self>, SpawnError> {
        let doctor = Arc::new(Self {
            node: node.clone(),
            handle,
            leader,
            membership,
            offer_age: ping_timeout * 2,
            survey: Mutex::default(),
            inherited: watch::Sender::default(),
        });
        let answering = doctor.clone();
        daemon::vitals::serve(node, work_dir, move |asker| answering.vitals_for(asker))?;
        tokio::spawn(doctor.clone().copy_hostnames());
        Ok(doctor)
    }

    fn masters(&self, members: &Members) -> BTreeSet<Address> {
        let replicas = members.replicas.iter().map(|replica| replica.address);
        replicas
            .chain(members.candidates.iter().filter_map(master_address))
            .chain([self.node.address()])
            .collect()
    }

    fn vitals_for(&self, asker: Address) -> Option<Vitals> {
        let (members, state) = (self.membership.borrow().clone(), self.handle.state());
        let removed = state
            .unreachable_agents
            .keys()
            .chain(state.gone_agents.keys());
        let named = removed.filter_map(|id| Some((id.to_string(), self.hostname(&state, id)?)));
        self.masters(&members).contains(&asker).then(|| Vitals {
            quorum: members.quorum,
            hostnames: named.take(COPIED_HOSTNAMES).collect(),
            ..Vitals::default()
        })
    }

    /// The host name of an agent that was drained, deactivated or removed.
    pub fn hostname(&self, state: &State, id: &AgentId) -> Option<String> {
        state
            .hostnames
            .get(id)
            .map(ToString::to_string)
            .or_else(|| self.inherited.borrow().get(&id.to_string()).cloned())
    }

    async fn copy_hostnames(self: Arc<Self>) {
        loop {
            tokio::time::sleep(COPY_INTERVAL).await;
            let leader = self.leader.borrow().as_deref().and_then(master_address);
            if let Some(leader) = leader.filter(|leader| *leader != self.node.address()) {
                self.inherit(&probe::vitals(&self.node, [leader].into()).await, leader);
            }
        }
    }

    fn inherit(&self, vitals: &BTreeMap<Address, Vitals>, leader: Address) {
        if let Some(vitals) = vitals
            .get(&leader)
            .filter(|vitals| !vitals.hostnames.is_empty())
        {
            self.inherited.send_replace(vitals.hostnames.clone());
        }
    }

    /// Asks the masters and connected agents. Concurrent readers share one round.
    pub async fn survey(&self) -> Arc<Survey> {
        let mut latest = self.survey.lock().await;
        if let Some(survey) = latest
            .as_ref()
            .filter(|survey| survey.expires > Instant::now())
        {
            return survey.clone();
        }
        let (members, state) = (self.membership.borrow().clone(), self.handle.state());
        let mut daemons = self.masters(&members);
        daemons.extend(
            state
                .agents
                .values()
                .filter(|agent| agent.connected)
                .filter_map(|agent| agent_address(agent)),
        );
        let (replicas, vitals) = tokio::join!(
            probe::replicas(&self.node, &members.replicas),
            probe::vitals(&self.node, daemons)
        );
        if let Some(leader) = self.leader.borrow().as_deref().and_then(master_address) {
            self.inherit(&vitals, leader);
        }
        let expires = Instant::now() + REUSE + REUSE_PER_AGENT.mul_f64(state.agents.len() as f64);
        latest
            .insert(Arc::new(Survey {
                members,
                replicas,
                vitals,
                expires,
            }))
            .clone()
    }
}

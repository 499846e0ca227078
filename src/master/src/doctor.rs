//! What is wrong with the cluster, for `mesos doctor` and the web UI.
//!
//! [`Doctor`] gathers a [`Survey`] of the other daemons. The checks, which `report` lists with causes before symptoms, turn it and a snapshot
//! of the state into findings, without I/O and off the master's loop. Any master reports on masters; only the leader knows the rest.
//! `work` asks the crate `outcomes` whether work gets done, and `rounds` keeps the `history`.

mod blocked;
mod contact;
mod countdowns;
mod disks;
mod evidence;
mod faults;
mod handshakes;
mod history;
mod hosts;
mod jobs;
mod limits;
mod machines;
mod masters;
mod metrics;
mod notable;
mod observation;
mod overdue;
pub(crate) mod probe;
mod proxy;
mod quiet;
mod remedy;
pub(crate) mod report;
mod retired;
mod rounds;
mod sandbox_data;
mod scene;
mod schedulers;
mod settled;
mod silence;
mod starvation;
mod work;
mod workload;

pub(crate) use observation::{read_definition, read_task};

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use daemon::vitals::{Outages, Vitals};
use libprocess::http::passwords::Passwords;
use libprocess::metrics::Metrics;
use libprocess::{Address, Node, SpawnError};
use master_core::State;
use master_core::ids::AgentId;
use master_core::state::Agent;
use master_core::state::LastContact;
use proto::mesos::MasterInfo;
use proto::mesos::internal::log::metadata::Status;
use tokio::sync::{Mutex, watch};

pub(crate) use self::overdue::kill_times;
use self::silence::Silence;
use crate::election::Leader;
use crate::flags::MasterFlags;
use crate::membership::{Members, Membership};
use crate::shell::Handle;

/// A survey is reused for this long, plus [`REUSE_PER_AGENT`] for each agent.
const REUSE: Duration = Duration::from_secs(1);
const REUSE_PER_AGENT: Duration = Duration::from_millis(6);
/// How often a follower copies the host names of removed agents from the leader, and how many at most.
const COPY_INTERVAL: Duration = Duration::from_secs(5);
const COPIED_HOSTNAMES: usize = 2000;

/// What the other daemons have answered.
#[derive(Clone)]
pub struct Survey {
    members: Members,
    replicas: BTreeMap<Address, Status>,
    vitals: BTreeMap<Address, Vitals>,
    /// Of some of the daemons that did not reply.
    silences: BTreeMap<Address, Silence>,
    offers: Option<starvation::Offers>,
    /// When it began, in seconds since 1970.
    time: f64,
    expires: Instant,
}

pub struct Doctor {
    node: Node,
    handle: Handle,
    leader: Leader,
    membership: Membership,
    ping_timeout: Duration,
    adaptive_offers: bool,
    /// `--agent_removal_rate_limit`.
    removal_limit: Option<String>,
    history: watch::Sender<history::History>,
    /// The number of objects of each finding in the latest round.
    counts: watch::Sender<Vec<(&'static str, usize)>>,
    settled: watch::Sender<Option<settled::Settled>>,
    /// `--credentials`.
    passwords: Passwords,
    /// `--authenticate_http_readonly`.
    authenticates_readers: bool,
    /// `--agent_proxy`.
    agent_proxy: bool,
    outages: Outages,
    survey: Mutex<Option<Arc<Survey>>>,
    /// Host names from earlier leaders, by agent ID.
    inherited: watch::Sender<BTreeMap<String, String>>,
    /// Their [`Vitals::last_contacts`].
    inherited_contacts: watch::Sender<BTreeMap<String, (SocketAddr, bool)>>,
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
        flags: &MasterFlags,
        work_dir: Option<PathBuf>,
        (plugins, metrics, passwords): (&plugins::Host, &Metrics, Passwords),
    ) -> Result<Arc<Self>, SpawnError> {
        let doctor = Arc::new(Self {
            node: node.clone(),
            handle,
            leader,
            membership,
            ping_timeout: flags.agents.agent_ping_timeout.to_std(),
            adaptive_offers: flags.allocation.has_adaptive_offers(),
            removal_limit: flags.agents.agent_removal_rate_limit.clone(),
            history: watch::Sender::default(),
            counts: watch::Sender::default(),
            settled: watch::Sender::default(),
            passwords,
            authenticates_readers: flags.security.authenticate_http_readonly,
            agent_proxy: flags.security.agent_proxy,
            outages: Outages::watch(plugins, metrics),
            survey: Mutex::default(),
            inherited: watch::Sender::default(),
            inherited_contacts: watch::Sender::default(),
        });
        let answering = doctor.clone();
        let for_master = move |asker| answering.vitals_for(asker);
        let no_storage = || std::future::ready(Default::default());
        daemon::vitals::serve(node, work_dir, for_master, || None, no_storage)?;
        metrics::install(metrics, &doctor);
        tokio::spawn(doctor.clone().copy_hostnames());
        // The history has status messages only if every reader of the report may see them.
        let security = &flags.security;
        let shows_messages =
            security.authenticate_http_readonly || !security.authenticate_http_readwrite;
        tokio::spawn(doctor.clone().make_rounds(shows_messages));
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
        let contacts = state.unreachable_agents.keys().filter_map(|id| {
            let contact = self.last_contact(&state, id)?;
            Some((id.to_string(), (contact.address, contact.was_idle)))
        });
        self.masters(&members).contains(&asker).then(|| Vitals {
            quorum: members.quorum,
            agent_proxy: Some(self.agent_proxy),
            plugins: self.outages.current(),
            hostnames: named.take(COPIED_HOSTNAMES).collect(),
            last_contacts: contacts.take(COPIED_HOSTNAMES).collect(),
            principals_without_secret: security::principals_without_secret(
                &self.passwords.current(),
            ),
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

    /// What this leader or an earlier one last knew about an unreachable agent.
    fn last_contact(&self, state: &State, id: &AgentId) -> Option<LastContact> {
        state.unreachable_agents.get(id)?.last_contact.or_else(|| {
            let (address, was_idle) = *self.inherited_contacts.borrow().get(id.as_str())?;
            Some(LastContact { address, was_idle })
        })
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
            self.inherited_contacts
                .send_replace(vitals.last_contacts.clone());
        }
    }

    /// Asks the masters and the registered agents. Concurrent readers share one round.
    pub async fn survey(&self) -> Arc<Survey> {
        let mut latest = self.survey.lock().await;
        if let Some(survey) = latest
            .as_ref()
            .filter(|survey| survey.expires > Instant::now())
        {
            return survey.clone();
        }
        let (members, state) = (self.membership.borrow().clone(), self.handle.state());
        let (masters, time) = (self.masters(&members), daemon::vitals::time());
        let agents = state
            .agents
            .values()
            .filter_map(|agent| agent_address(agent));
        let (offers, replicas, vitals) = tokio::join!(
            starvation::examine(self),
            probe::replicas(&self.node, &members.replicas),
            probe::vitals(&self.node, agents.chain(masters.clone()).collect())
        );
        let connected = state.agents.values().filter(|agent| agent.connected);
        let expected = masters
            .into_iter()
            .chain(connected.filter_map(|agent| agent_address(agent)));
        let silent: Vec<_> = expected
            .filter(|address| !vitals.contains_key(address))
            .collect();
        let silences = silence::examine(silent, &sandbox_data::doubtful_agents(&state)).await;
        if let Some(leader) = self.leader.borrow().as_deref().and_then(master_address) {
            self.inherit(&vitals, leader);
        }
        let expires = Instant::now() + REUSE + REUSE_PER_AGENT.mul_f64(state.agents.len() as f64);
        latest
            .insert(Arc::new(Survey {
                members,
                replicas,
                vitals,
                silences,
                offers,
                time,
                expires,
            }))
            .clone()
    }

    /// A survey in which this agent's vitals are no older than the call. A reused survey would hide
    /// a fault that the reader has just caused there, such as a volume that could not be deleted.
    pub async fn survey_for(&self, agent: &str) -> Arc<Survey> {
        let asked = daemon::vitals::time();
        let survey = self.survey().await;
        let state = self.handle.state();
        let address = (state.agents.get(&AgentId::from(agent)))
            .and_then(|agent| agent_address(agent))
            .filter(|_| survey.time < asked);
        let Some(address) = address else {
            return survey;
        };

        let vitals = probe::vitals(&self.node, BTreeSet::from([address])).await;
        let mut survey = Arc::unwrap_or_clone(survey);
        survey.vitals.remove(&address);
        survey.vitals.extend(vitals);
        Arc::new(survey)
    }
}

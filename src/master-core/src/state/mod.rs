//! What the master knows, in persistent maps with shared entries: cloning a [`State`] costs a few
//! counters, so readers on other threads build their views from a snapshot and never stop the loop.
//!
//! Iteration is in key order everywhere, which keeps effects and views deterministic.

mod agent;
mod agent_info;
mod bounded;
mod counters;
mod framework;
mod offer;
mod operation;
mod operation_ids;
mod task;
pub(crate) mod trouble;

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use litemap::LiteMap;
use proto::mesos::quota::QuotaConfig;
use proto::mesos::{MachineInfo, MasterInfo, TimeInfo, maintenance};

pub use agent::{Agent, AgentCapabilities, AgentCapability};
pub use agent_info::AgentInfo;
pub use bounded::{BoundedMap, BoundedVec};
pub use counters::{Counters, FrameworkCounters, MessageCounters, ReasonKey};
pub use framework::{Connection, Framework, FrameworkCapabilities, FrameworkState, HttpConnection, roles_of};
pub use offer::{InverseOffer, Offer};
pub use operation::{Hold, Operation};
pub(crate) use operation_ids::OperationIds;
pub use resources::is_final;
pub use task::{Kill, Origin, Task, is_terminal};
pub use trouble::{Attempts, Link, RefusedAgent, Rejection, Silence, Trouble};

use crate::Resources;
use crate::ids::{AgentId, FrameworkId, MachineId, OfferId, TaskId};
use crate::time::WallTime;

/// An agent whose tasks are lost to sight.
#[derive(Clone, Debug, PartialEq)]
pub struct UnreachableAgent {
    /// Since when.
    pub since: TimeInfo,
    /// As it was when the agent was reachable.
    pub drain_info: Option<proto::mesos::DrainInfo>,
    /// Whether an operator had deactivated it.
    pub deactivated: bool,
    /// Known only if the agent was registered with this leader.
    pub last_contact: Option<LastContact>,
}

/// What the registry does not store about an unreachable agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastContact {
    pub address: std::net::SocketAddr,
    /// It had neither tasks nor persistent volumes.
    pub was_idle: bool,
}

/// A drain, deactivation, reactivation or removal of an agent.
#[derive(Clone, Debug)]
pub struct AgentEvent {
    pub time: WallTime,
    pub agent: AgentId,
    pub what: &'static str,
}

const MOST_AGENT_EVENTS: usize = 1000;

/// Whether this master leads, and whether it knows the registry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Leadership {
    /// Another master leads, or none.
    #[default]
    Follower,
    /// Elected; the registry is being read.
    Recovering,
    /// Elected, and at work.
    Leading,
}

/// The readable part of the master. See the module documentation for its cost.
#[derive(Clone, Debug)]
pub struct State {
    pub info: Arc<MasterInfo>,
    pub leadership: Leadership,
    pub start_time: WallTime,
    pub elected_time: Option<WallTime>,

    /// Registered agents, connected or not.
    pub agents: OrdMap<AgentId, Arc<Agent>>,
    /// An index of the operations in `agents`.
    pub(crate) operation_ids: OperationIds,
    /// Agents of the registry that did not come back since this master was elected.
    pub recovered_agents: OrdMap<AgentId, AgentInfo>,
    pub unreachable_agents: OrdMap<AgentId, Arc<UnreachableAgent>>,
    pub gone_agents: OrdMap<AgentId, TimeInfo>,
    /// Agents that were removed in this master's life (bounded).
    pub removed_agents: BoundedMap<AgentId, ()>,
    /// The latest ones, oldest first.
    pub agent_events: BoundedVec<AgentEvent>,
    /// The host names of the agents that had such an event.
    pub hostnames: BoundedMap<AgentId, Arc<str>>,
    pub trouble: Arc<Trouble>,

    /// Frameworks that are not completed: subscribed, disconnected, recovered.
    pub frameworks: OrdMap<FrameworkId, Arc<Framework>>,
    /// Removed frameworks, oldest first (bounded).
    pub completed_frameworks: BoundedMap<FrameworkId, Arc<Framework>>,
    /// For each role, the frameworks that subscribe to it or hold resources allocated to it.
    pub roles: OrdMap<Arc<str>, OrdSet<FrameworkId>>,
    pub weights: OrdMap<Arc<str>, f64>,
    /// Of the registry.
    pub quota_configs: Arc<Vec<QuotaConfig>>,
    /// At most one.
    pub maintenance_schedules: Arc<Vec<maintenance::Schedule>>,
    /// Machines that drain or are down.
    pub machines: OrdMap<MachineId, Arc<MachineInfo>>,

    /// Outstanding offers.
    pub offers: OrdMap<OfferId, Arc<Offer>>,
    /// Questions to leave an agent that were not answered.
    pub inverse_offers: OrdMap<OfferId, Arc<InverseOffer>>,
    /// How many filters of refused resources frameworks have, by role; roles without are absent.
    pub offer_filters: Arc<BTreeMap<Arc<str>, usize>>,

    pub counters: Counters,
}

impl State {
    /// A master that has just started.
    pub fn new(info: MasterInfo, config: &crate::Config, start_time: WallTime) -> Self {
        Self {
            info: Arc::new(info),
            leadership: Leadership::Follower,
            start_time,
            elected_time: None,
            agents: OrdMap::new(),
            operation_ids: OperationIds::default(),
            recovered_agents: OrdMap::new(),
            unreachable_agents: OrdMap::new(),
            gone_agents: OrdMap::new(),
            removed_agents: BoundedMap::new(config.max_removed_agents),
            agent_events: BoundedVec::new(MOST_AGENT_EVENTS),
            hostnames: BoundedMap::new(config.max_removed_agents),
            trouble: Arc::default(),
            frameworks: OrdMap::new(),
            completed_frameworks: BoundedMap::new(config.max_completed_frameworks),
            roles: OrdMap::new(),
            weights: OrdMap::new(),
            quota_configs: Arc::default(),
            maintenance_schedules: Arc::default(),
            machines: OrdMap::new(),
            offers: OrdMap::new(),
            inverse_offers: OrdMap::new(),
            offer_filters: Arc::default(),
            counters: Counters::default(),
        }
    }

    /// The framework's operation with this ID, on the given agent or on any.
    pub(crate) fn operation(&self, framework: &FrameworkId, id: &str, agent: Option<&AgentId>) -> Option<&Arc<Operation>> {
        let (agent, uuid) = self.operation_ids.find(framework, id, agent)?;
        self.agents.get(agent)?.operations.get(uuid)
    }

    /// The unreachable task with this ID, unless its agent is gone for good.
    pub(crate) fn unreachable_task(&self, framework: &FrameworkId, id: &TaskId) -> Option<&Task> {
        let task: &Task = self.frameworks.get(framework)?.unreachable_tasks.get(id)?;
        self.unreachable_agents.contains_key(&task.agent_id).then_some(task)
    }

    /// Whether this is the leading master and it knows the registry.
    pub fn is_leading(&self) -> bool {
        self.leadership == Leadership::Leading
    }
}

/// `a += b` on a map of resources, dropping empty entries.
pub(crate) fn add_to<K: Ord + Clone>(map: &mut LiteMap<K, Resources>, key: &K, amount: &Resources) {
    if amount.is_empty() {
        return;
    }
    match map.get_mut(key) {
        Some(present) => *present += amount,
        None => {
            map.insert(key.clone(), amount.clone());
        }
    }
}

/// `a -= b` on a map of resources, dropping empty entries.
pub(crate) fn subtract_from<K: Ord + Clone>(map: &mut LiteMap<K, Resources>, key: &K, amount: &Resources) {
    if let Some(present) = map.get_mut(key) {
        *present -= amount;
        if present.is_empty() {
            map.remove(key);
        }
    }
}

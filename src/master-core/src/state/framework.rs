//! One framework (upstream: src/master/master.hpp `struct Framework`, src/master/framework.cpp).
//!
//! ```text
//!   Recovered ──subscribe──▶ Connected ◀──subscribe── Disconnected
//!                               │  └──────exited──────────▲
//!                               └─(active or not: PID frameworks may deactivate)
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use allocator::{AgentOptions, OfferConstraints};
use imbl::{OrdMap, OrdSet};
use proto::mesos::{ExecutorInfo, FrameworkInfo, framework_info};

use super::bounded::{BoundedMap, BoundedVec};
use super::agent::Agent;
use super::task::Task;
use super::trouble::{Attempts, MOST_REJECTIONS, Rejection};
use crate::Resources;
use crate::event::ContentType;
use crate::ids::{AgentId, ConnectionId, ExecutorId, FrameworkId, OfferId, Pid, TaskId};
use crate::time::{Instant, WallTime};

use framework_info::capability::Type as Capability;

/// What a framework understands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FrameworkCapabilities {
    pub revocable_resources: bool,
    pub task_killing_state: bool,
    pub gpu_resources: bool,
    pub shared_resources: bool,
    pub partition_aware: bool,
    pub multi_role: bool,
    pub reservation_refinement: bool,
    pub region_aware: bool,
}

impl FrameworkCapabilities {
    /// From the framework's info.
    pub fn new(info: &FrameworkInfo) -> Self {
        let mut result = Self::default();
        for capability in &info.capabilities {
            match capability.r#type() {
                Capability::Unknown => {}
                Capability::RevocableResources => result.revocable_resources = true,
                Capability::TaskKillingState => result.task_killing_state = true,
                Capability::GpuResources => result.gpu_resources = true,
                Capability::SharedResources => result.shared_resources = true,
                Capability::PartitionAware => result.partition_aware = true,
                Capability::MultiRole => result.multi_role = true,
                Capability::ReservationRefinement => result.reservation_refinement = true,
                Capability::RegionAware => result.region_aware = true,
            }
        }
        result
    }
}

/// An open event stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConnection {
    pub connection: ConnectionId,
    /// What the `Mesos-Stream-Id` header of its calls must be.
    pub stream_id: String,
    pub content_type: ContentType,
    /// Of its SUBSCRIBE.
    pub claims: crate::ids::Claims,
}

/// How a framework is, or was last, reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Connection {
    /// Never, since this master leads. The pid may be known from agents.
    None,
    /// Over libprocess messages. Kept after a disconnection.
    Pid(Pid),
    /// Over an event stream, which is open.
    Http(HttpConnection),
    /// Was over an event stream, which is closed.
    HttpClosed,
}

/// Where a framework stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameworkState {
    /// Known from agents only, since the master failed over.
    Recovered,
    /// Lost its connection.
    Disconnected,
    /// Subscribed.
    Connected,
}

/// One framework.
#[derive(Clone, Debug)]
pub struct Framework {
    pub id: FrameworkId,
    /// `info.id` is set.
    pub info: Arc<FrameworkInfo>,
    pub capabilities: FrameworkCapabilities,
    pub roles: BTreeSet<String>,
    pub suppressed_roles: BTreeSet<String>,
    pub offer_constraints: Option<Arc<OfferConstraints>>,

    pub state: FrameworkState,
    /// Whether it may get offers.
    pub active: bool,
    /// It is inactive only because its credential was revoked.
    pub revoked: bool,
    pub connection: Connection,
    /// While disconnected: when it is removed.
    pub failover_deadline: Option<Instant>,

    /// 0 for one that is recovered.
    pub registered_time: WallTime,
    pub reregistered_time: WallTime,
    /// When each service's declared count last rose. `mesos doctor` allows time for the launches.
    pub counts_raised: OrdMap<String, WallTime>,
    /// Set when completed.
    pub unregistered_time: Option<WallTime>,

    /// Live tasks, and terminal ones whose last update is not acknowledged.
    pub tasks: OrdMap<TaskId, Arc<Task>>,
    /// Tasks whose latest update an agent had to repeat, until it is acknowledged.
    pub unacknowledged: OrdSet<TaskId>,
    /// By role; see [`super::State::offer_waits`].
    pub waits: OrdMap<String, Instant>,
    /// When it last left an offer of CPUs and memory unused.
    pub last_decline: Option<Instant>,
    /// When it last used an offer.
    pub last_launch: Option<Instant>,
    /// Its first REVIVE since it last used an offer or suppressed. After 12 hours, the next one replaces it.
    pub unused_revive: Option<Instant>,
    /// When it subscribed, or last received or responded to an offer of CPUs and memory.
    pub last_served: Instant,
    /// The offers that timed out since it last responded to one.
    pub expired_offers: Option<Attempts>,
    pub subscriptions: Option<Attempts>,
    /// By the fingerprint of a task's name or an operation's type, until a similar one is accepted.
    pub rejections: BoundedMap<u64, Rejection>,
    /// Its failover timeout has removed it.
    pub timed_out: bool,
    pub unreachable_tasks: BoundedMap<TaskId, Arc<Task>>,
    pub completed_tasks: BoundedVec<Arc<Task>>,
    pub executors: OrdMap<AgentId, OrdMap<ExecutorId, Arc<ExecutorInfo>>>,
    pub offers: OrdSet<OfferId>,
    pub inverse_offers: OrdSet<OfferId>,

    /// Used by live tasks and executors.
    pub total_used_resources: Resources,
    pub total_offered_resources: Resources,
}

impl Framework {
    /// Whether its offer constraints keep the agent from it in that role.
    pub fn excludes(&self, role: &str, agent: &Agent) -> bool {
        let options = || AgentOptions::from_info(&agent.info.without_resources(), &[]);
        self.offer_constraints.as_ref().is_some_and(|constraints| constraints.excludes(role, &options()))
    }

    /// A framework without a connection, tasks or resources.
    pub fn new(info: FrameworkInfo, id: FrameworkId, config: &crate::Config) -> Self {
        let mut info = info;
        info.id = Some(id.to_proto());
        Self {
            id,
            capabilities: FrameworkCapabilities::new(&info),
            roles: roles_of(&info),
            info: Arc::new(info),
            suppressed_roles: BTreeSet::new(),
            offer_constraints: None,
            state: FrameworkState::Recovered,
            active: false,
            revoked: false,
            connection: Connection::None,
            failover_deadline: None,
            registered_time: WallTime::default(),
            reregistered_time: WallTime::default(),
            counts_raised: OrdMap::new(),
            unregistered_time: None,
            tasks: OrdMap::new(),
            unacknowledged: OrdSet::new(),
            waits: OrdMap::new(),
            last_decline: None,
            last_launch: None,
            unused_revive: None,
            last_served: Instant::default(),
            expired_offers: None,
            subscriptions: None,
            rejections: BoundedMap::new(MOST_REJECTIONS),
            timed_out: false,
            unreachable_tasks: BoundedMap::new(config.max_unreachable_tasks_per_framework),
            completed_tasks: BoundedVec::new(config.max_completed_tasks_per_framework),
            executors: OrdMap::new(),
            offers: OrdSet::new(),
            inverse_offers: OrdSet::new(),
            total_used_resources: Resources::default(),
            total_offered_resources: Resources::default(),
        }
    }

    /// Whether it is subscribed now.
    pub fn connected(&self) -> bool {
        self.state == FrameworkState::Connected
    }

    /// Whether it is known from agents only.
    pub fn recovered(&self) -> bool {
        self.state == FrameworkState::Recovered
    }

    /// Its pid if it uses libprocess messages (also when disconnected).
    pub fn pid(&self) -> Option<&Pid> {
        match &self.connection {
            Connection::Pid(pid) => Some(pid),
            Connection::None | Connection::Http(_) | Connection::HttpClosed => None,
        }
    }

    /// Its open event stream.
    pub fn http(&self) -> Option<&HttpConnection> {
        match &self.connection {
            Connection::Http(http) => Some(http),
            Connection::None | Connection::Pid(_) | Connection::HttpClosed => None,
        }
    }

    /// Whether it has this executor on this agent.
    pub fn has_executor(&self, agent: &AgentId, executor: &ExecutorId) -> bool {
        self.executors.get(agent).is_some_and(|executors| executors.contains_key(executor))
    }
}

/// The roles of a framework: `roles` with MULTI_ROLE, else the old `role`.
pub fn roles_of(info: &FrameworkInfo) -> BTreeSet<String> {
    if FrameworkCapabilities::new(info).multi_role {
        info.roles.iter().cloned().collect()
    } else {
        #[allow(deprecated)]
        let role = info.role().to_owned();
        BTreeSet::from([role])
    }
}

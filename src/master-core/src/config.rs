//! What the master is told at start (upstream: src/master/flags.cpp, src/master/constants.hpp).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use allocator::PatternLimits;
pub use allocator::Work;
use authorizer::Authorizer;
use proto::mesos::{MasterInfo, RateLimits};
use validation::secrets::Secrets;

/// At most `permits` per `period` (`--agent_removal_rate_limit=1/10mins`).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RateLimit {
    /// How many.
    pub permits: u32,
    /// In how long.
    pub period: Duration,
}

/// The flags that decisions depend on; field names are the flags' names.
#[derive(Clone, Debug)]
pub struct Config {
    /// This master as it presents itself; `id` is the prefix of all ids that it gives out.
    pub info: MasterInfo,
    pub agent_ping_timeout: Duration,
    pub max_agent_ping_timeouts: u32,
    pub agent_reregister_timeout: Duration,
    pub agent_removal_rate_limit: Option<RateLimit>,
    /// `--recovery_agent_removal_limit` as a fraction (1.0 = 100%).
    pub recovery_agent_removal_limit: f64,
    pub allocation_interval: Duration,
    pub allocator_recovery_timeout: Duration,
    pub allocator_agent_recovery_factor: f64,
    /// `--min_allocatable_resources`: alternatives, each a list of `(name, amount)`.
    pub min_allocatable_resources: Vec<Vec<(String, f64)>>,
    pub filter_gpu_resources: bool,
    pub fair_sharing_excluded_resource_names: BTreeSet<String>,
    /// `--role_sorter=random`.
    pub random_role_sorter: bool,
    /// `--framework_sorter=random`.
    pub random_framework_sorter: bool,
    /// Where the allocator's sequence of shuffles starts.
    pub seed: u64,
    /// Whether the allocator serves agents in random order (tests do not want that).
    pub shuffle_agents: bool,
    /// How much is allocated between two batches of inputs.
    pub allocation_slice: Work,
    /// `--offer_policy=adaptive`.
    pub adaptive_offers: bool,
    pub offer_timeout: Option<Duration>,
    /// How many messages a second drivers may send.
    pub rate_limits: RateLimits,
    /// How large the regular expressions in offer constraints may be.
    pub offer_constraint_limits: PatternLimits,
    pub max_completed_frameworks: usize,
    pub max_completed_tasks_per_framework: usize,
    pub max_unreachable_tasks_per_framework: usize,
    pub max_executors_per_agent: Option<usize>,
    pub registry_gc_interval: Duration,
    pub registry_max_agent_age: Duration,
    pub registry_max_agent_count: usize,
    pub require_agent_domain: bool,
    pub root_submissions: bool,
    /// If `run_tasks` is also asked about the executors and checks of task groups: what the text of a refusal ends in.
    pub executor_user_guard: Option<String>,
    /// If erasing the maintenance schedule needs a permission: the text of a refusal.
    pub maintenance_guard: Option<String>,
    /// `--roles`: the only roles that frameworks may use, beside `*`.
    pub roles: Option<BTreeSet<String>>,
    /// `--weights`, used when the registry holds none.
    pub weights: BTreeMap<String, f64>,
    pub authenticate_frameworks: bool,
    pub authenticate_agents: bool,
    /// Principals by framework ID.
    pub framework_principals: BTreeMap<String, String>,
    /// `--acls`.
    pub authorizer: Authorizer,
    /// The guard `hidden_secrets`.
    pub secrets: Secrets,
    pub publish_per_framework_metrics: bool,
    /// Seconds between HEARTBEAT events on a scheduler's stream.
    pub heartbeat_interval: Duration,
    /// How many removed agents are remembered.
    pub max_removed_agents: usize,
    /// How many plug-ins `--hooks` names.
    pub hook_modules: usize,
}

impl Config {
    /// Upstream's defaults for a master that presents itself as `info`.
    pub fn new(info: MasterInfo) -> Self {
        const MINUTE: u64 = 60;
        Self {
            info,
            agent_ping_timeout: Duration::from_secs(15),
            max_agent_ping_timeouts: 5,
            agent_reregister_timeout: Duration::from_secs(10 * MINUTE),
            agent_removal_rate_limit: None,
            recovery_agent_removal_limit: 1.0,
            allocation_interval: Duration::from_secs(1),
            allocator_recovery_timeout: Duration::from_secs(10 * MINUTE),
            allocator_agent_recovery_factor: 0.8,
            min_allocatable_resources: vec![vec![("cpus".into(), 0.01)], vec![("mem".into(), 32.0)]],
            filter_gpu_resources: true,
            fair_sharing_excluded_resource_names: BTreeSet::new(),
            random_role_sorter: false,
            random_framework_sorter: false,
            seed: 0,
            shuffle_agents: true,
            allocation_slice: Work::SLICE,
            adaptive_offers: false,
            offer_timeout: None,
            rate_limits: RateLimits::default(),
            offer_constraint_limits: PatternLimits::default(),
            max_completed_frameworks: 50,
            max_completed_tasks_per_framework: 1000,
            max_unreachable_tasks_per_framework: 1000,
            max_executors_per_agent: None,
            registry_gc_interval: Duration::from_secs(15 * MINUTE),
            registry_max_agent_age: Duration::from_secs(14 * 24 * 60 * MINUTE),
            registry_max_agent_count: 100 * 1024,
            require_agent_domain: false,
            root_submissions: true,
            executor_user_guard: None,
            maintenance_guard: None,
            roles: None,
            weights: BTreeMap::new(),
            authenticate_frameworks: false,
            authenticate_agents: false,
            framework_principals: BTreeMap::new(),
            authorizer: Authorizer::default(),
            secrets: Secrets::Hidden,
            publish_per_framework_metrics: true,
            heartbeat_interval: Duration::from_secs(15),
            max_removed_agents: 100_000,
            hook_modules: 0,
        }
    }

    /// Whether a call may have to wait for a plug-in.
    pub(crate) fn holds_calls(&self) -> bool {
        self.hook_modules > 0
    }
}

//! From flags and the address that was bound to what the core works with (upstream: src/master/main.cpp,
//! `Master::initialize`).

use std::collections::{BTreeMap, BTreeSet};

use daemon::plan::{Errors, PlanError};
use libprocess::Address;
use master_core::{Config, PatternLimits, RateLimit};
use proto::mesos::{Address as ProtoAddress, MasterInfo, master_info};
use resources::ResourceQuantities;
use stout::number;

use super::security::Access;
use crate::flags::{AllocationFlags, MasterFlags, Sorter};

/// The core's configuration, but for what is known only once the master runs.
pub struct CorePlan(Config);

/// How many agents may be marked unreachable.
pub(super) struct Removal {
    pub rate: Option<stout::RateLimit>,
    /// After a failover, from 0 to 1.
    pub share: f64,
}

/// The allocation flags that have a syntax of their own.
pub(super) struct Allocation {
    roles: Option<BTreeSet<String>>,
    min_allocatable: Vec<Vec<(String, f64)>>,
    weights: BTreeMap<String, f64>,
}

/// How this master presents itself to agents, frameworks and operators.
pub fn master_info(flags: &MasterFlags, id: String, address: Address) -> MasterInfo {
    use master_info::capability::Type;
    let ip = address.ip;
    let hostname = daemon::hostname(
        flags.address.hostname.as_deref(),
        flags.address.hostname_lookup,
        ip,
    );
    let capability = |kind: Type| master_info::Capability {
        r#type: Some(kind as i32),
    };
    MasterInfo {
        id,
        // The four bytes in network order, read as a number of this machine.
        ip: u32::from_le_bytes(ip.octets()),
        port: u32::from(address.port),
        pid: Some(format!("master@{ip}:{}", address.port)),
        hostname: Some(hostname.clone()),
        version: Some(stout::MESOS_VERSION.to_string()),
        address: Some(ProtoAddress {
            hostname: Some(hostname),
            ip: Some(ip.to_string()),
            port: i32::from(address.port),
        }),
        domain: flags.address.domain.as_ref().map(|domain| domain.0.clone()),
        capabilities: vec![
            capability(Type::AgentUpdate),
            capability(Type::AgentDraining),
            capability(Type::QuotaV2),
        ],
    }
}

impl CorePlan {
    pub(super) fn new(
        flags: &MasterFlags,
        sorter: Sorter,
        removal: Removal,
        parsed: Allocation,
        access: Access,
    ) -> Self {
        let mut config = Config::new(MasterInfo::default());
        let agents = &flags.agents;
        config.agent_ping_timeout = agents.agent_ping_timeout.to_std();
        config.max_agent_ping_timeouts =
            u32::try_from(agents.max_agent_ping_timeouts).unwrap_or(u32::MAX);
        config.agent_reregister_timeout = agents.agent_reregister_timeout.to_std();
        config.agent_removal_rate_limit = removal.rate.map(|limit| RateLimit {
            permits: u32::try_from(limit.permits).unwrap_or(u32::MAX),
            period: limit.interval.to_std(),
        });
        config.recovery_agent_removal_limit = removal.share;
        config.require_agent_domain = agents.require_agent_domain;
        config.max_executors_per_agent = agents.max_executors_per_agent;

        let allocation = &flags.allocation;
        config.allocation_interval = allocation.allocation_interval.to_std();
        config.filter_gpu_resources = allocation.filter_gpu_resources;
        config.allocator_recovery_timeout = allocation.allocator_recovery_timeout.to_std();
        config.allocator_agent_recovery_factor = allocation.allocator_agent_recovery_factor;
        config.offer_timeout = allocation.offer_timeout.map(stout::Duration::to_std);
        config.offer_constraint_limits = PatternLimits {
            memory: allocation.offer_constraints_re2_max_mem.bytes(),
            program_size: u64::try_from(allocation.offer_constraints_re2_max_program_size)
                .unwrap_or(0),
        };
        config.min_allocatable_resources = parsed.min_allocatable;
        config.fair_sharing_excluded_resource_names = allocation
            .fair_sharing_excluded_resource_names
            .as_ref()
            .map(|names| names.0.clone())
            .unwrap_or_default();
        config.adaptive_offers = flags.allocation.has_adaptive_offers();
        let random = sorter == Sorter::Random;
        config.random_role_sorter = random;
        config.random_framework_sorter = random;
        config.roles = parsed.roles;
        config.weights = parsed.weights;
        config.framework_principals = access.framework_principals;
        config.authenticate_frameworks = flags.security.authenticate_frameworks;
        config.authenticate_agents = flags.security.authenticate_agents;
        config.root_submissions = flags.security.root_submissions;
        config.authorizer = access.authorizer;
        config.rate_limits = flags
            .security
            .rate_limits
            .as_deref()
            .cloned()
            .unwrap_or_default();

        let registry = &flags.registry;
        config.registry_gc_interval = registry.registry_gc_interval.to_std();
        config.registry_max_agent_age = registry.registry_max_agent_age.to_std();
        config.registry_max_agent_count = registry.registry_max_agent_count;

        let operation = &flags.operation;
        config.max_completed_frameworks = operation.max_completed_frameworks;
        config.max_completed_tasks_per_framework = operation.max_completed_tasks_per_framework;
        config.max_unreachable_tasks_per_framework = operation.max_unreachable_tasks_per_framework;
        config.publish_per_framework_metrics = operation.publish_per_framework_metrics;
        Self(config)
    }

    /// The whole configuration. It reads the guards' switches, which the start of the master sets.
    pub fn config(self, info: MasterInfo, hook_modules: usize) -> Config {
        let refusal = |guard: guards::Guard, cause| guard.is_on().then(|| guard.refusal(cause));
        let mut config = self.0;
        config.info = info;
        config.hook_modules = hook_modules;
        config.executor_user_guard = refusal(guards::Guard::ExecutorUser, "");
        config.maintenance_guard = refusal(
            guards::Guard::MaintenanceAcl,
            "Not authorized to erase the maintenance schedule",
        );
        config.secrets = daemon::hardening::secrets();
        config
    }
}

pub(super) fn allocation(flags: &AllocationFlags, errors: &mut Errors) -> Option<Allocation> {
    let roles = errors.keep(
        flags
            .roles
            .as_deref()
            .map(role_whitelist)
            .transpose()
            .map_err(PlanError::flag),
    );
    let min_allocatable =
        errors.keep(min_allocatable(&flags.min_allocatable_resources).map_err(PlanError::flag));
    let whitelist = roles.as_ref().and_then(Option::as_ref);
    let weights = errors.keep(
        weights(flags.weights.as_deref().unwrap_or_default(), whitelist).map_err(PlanError::flag),
    );
    Some(Allocation {
        roles: roles?,
        min_allocatable: min_allocatable?,
        weights: weights?,
    })
}

/// `cpus:0.01|mem:32`: alternatives, each of which makes an offer worth sending.
fn min_allocatable(text: &str) -> Result<Vec<Vec<(String, f64)>>, String> {
    let parse = |alternative: &str| {
        let quantities = ResourceQuantities::parse(alternative).map_err(|error| {
            format!("Error parsing min_allocatable_resources '{text}': {error}")
        })?;
        Ok(quantities
            .iter()
            .map(|(name, amount)| (name.as_str().to_owned(), amount.value()))
            .collect())
    };
    stout::strings::tokenize(text, "|")
        .into_iter()
        .map(parse)
        .collect()
}

fn role_whitelist(text: &str) -> Result<BTreeSet<String>, String> {
    let roles =
        resources::roles::parse(text).map_err(|error| format!("Failed to parse roles: {error}"))?;
    let mut whitelist: BTreeSet<String> = roles.into_iter().collect();
    whitelist.insert("*".to_owned());
    Ok(whitelist)
}

fn weights(
    text: &str,
    whitelist: Option<&BTreeSet<String>>,
) -> Result<BTreeMap<String, f64>, String> {
    let mut weights = BTreeMap::new();
    for token in stout::strings::tokenize(text, ",") {
        let pair = stout::strings::tokenize(token, "=");
        let [role, weight] = pair.as_slice() else {
            return Err(format!(
                "Invalid weight: '{token}'. --weights should be of the form 'role=weight,role=weight'"
            ));
        };
        let number = number::numify_f64(weight)
            .ok()
            .filter(|weight| *weight > 0.0);
        let Some(number) = number else {
            return Err(format!(
                "Invalid weight: '{token}'. Weights must be positive"
            ));
        };
        if whitelist.is_some_and(|roles| !roles.contains(*role)) {
            return Err(format!(
                "Invalid weight: '{token}'. {role} is not a valid role"
            ));
        }
        weights.insert((*role).to_owned(), number);
    }
    Ok(weights)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternatives_of_the_smallest_offer_are_parsed() {
        let found = min_allocatable("cpus:0.01|mem:32").unwrap();
        assert_eq!(
            found,
            vec![
                vec![("cpus".to_owned(), 0.01)],
                vec![("mem".to_owned(), 32.0)]
            ]
        );
        assert!(min_allocatable("nonsense").is_err());
    }

    #[test]
    fn weights_must_be_positive_numbers() {
        assert_eq!(
            weights("a=1.5,b=2", None).unwrap(),
            BTreeMap::from([("a".to_owned(), 1.5), ("b".to_owned(), 2.0)])
        );
        assert!(weights("a=0", None).is_err());
        assert!(weights("a", None).is_err());
    }

    #[test]
    fn the_address_in_a_master_info_is_in_network_order() {
        let flags = MasterFlags::unset();
        let address = "127.0.0.1:5050".parse().unwrap();
        let info = master_info(&flags, "id".to_owned(), address);
        assert_eq!(info.ip, 16_777_343);
        assert_eq!(info.pid.as_deref(), Some("master@127.0.0.1:5050"));
    }
}

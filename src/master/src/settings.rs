//! From flags and the address that was bound to what the core works with (upstream: src/master/main.cpp,
//! `Master::initialize`).

use std::collections::{BTreeMap, BTreeSet};

use libprocess::Address;
use master_core::{Config, PatternLimits, RateLimit};
use proto::mesos::{Address as ProtoAddress, MasterInfo, master_info};
use resources::ResourceQuantities;
use stout::number;

use crate::flags::{MasterFlags, Sorter};

/// A flag whose value is refused when the master is set up; logged as `EXIT with status 1: ` and the text.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct SettingsError(String);

/// How this master presents itself to agents, frameworks and operators.
pub fn master_info(flags: &MasterFlags, id: String, address: Address) -> MasterInfo {
    use master_info::capability::Type;
    let ip = address.ip;
    let hostname = daemon::hostname(flags.address.hostname.as_deref(), flags.address.hostname_lookup, ip);
    let capability = |kind: Type| master_info::Capability { r#type: Some(kind as i32) };
    MasterInfo {
        id,
        // The four bytes in network order, read as a number of this machine.
        ip: u32::from_le_bytes(ip.octets()),
        port: u32::from(address.port),
        pid: Some(format!("master@{ip}:{}", address.port)),
        hostname: Some(hostname.clone()),
        version: Some(stout::MESOS_VERSION.to_string()),
        address: Some(ProtoAddress { hostname: Some(hostname), ip: Some(ip.to_string()), port: i32::from(address.port) }),
        domain: flags.address.domain.as_ref().map(|domain| domain.0.clone()),
        capabilities: vec![capability(Type::AgentUpdate), capability(Type::AgentDraining), capability(Type::QuotaV2)],
    }
}

/// The core's configuration.
pub fn config(flags: &MasterFlags, info: MasterInfo) -> Result<Config, SettingsError> {
    let refuse = |text: String| SettingsError(text);
    let mut config = Config::new(info);
    let agents = &flags.agents;
    config.agent_ping_timeout = agents.agent_ping_timeout.to_std();
    config.max_agent_ping_timeouts = u32::try_from(agents.max_agent_ping_timeouts).unwrap_or(u32::MAX);
    config.agent_reregister_timeout = agents.agent_reregister_timeout.to_std();
    config.agent_removal_rate_limit = agents
        .removal_rate()
        .map_err(|error| refuse(error.to_string()))?
        .map(|limit| RateLimit { permits: u32::try_from(limit.permits).unwrap_or(u32::MAX), period: limit.interval.to_std() });
    config.recovery_agent_removal_limit = agents.recovery_removal_share().map_err(|error| refuse(error.to_string()))?;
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
        program_size: u64::try_from(allocation.offer_constraints_re2_max_program_size).unwrap_or(0),
    };
    config.min_allocatable_resources = min_allocatable(&allocation.min_allocatable_resources).map_err(refuse)?;
    config.fair_sharing_excluded_resource_names =
        allocation.fair_sharing_excluded_resource_names.as_ref().map(|names| names.0.clone()).unwrap_or_default();
    let random = allocation.sorter().map_err(|error| refuse(error.to_string()))? == Sorter::Random;
    config.random_role_sorter = random;
    config.random_framework_sorter = random;
    config.roles = match &allocation.roles {
        Some(text) => Some(role_whitelist(text).map_err(refuse)?),
        None => None,
    };
    config.weights = match &allocation.weights {
        Some(text) => weights(text, config.roles.as_ref()).map_err(refuse)?,
        None => BTreeMap::new(),
    };
    let assigned = flags.security.framework_principals.as_deref().unwrap_or_default();
    config.framework_principals = crate::flags::principals::parse(assigned).map_err(refuse)?;
    config.authenticate_frameworks = flags.security.authenticate_frameworks;
    config.authenticate_agents = flags.security.authenticate_agents;
    config.root_submissions = flags.security.root_submissions;
    let guard = guards::Guard::ExecutorUser;
    config.executor_user_guard = guard.is_on().then(|| guard.refusal(""));
    let guard = guards::Guard::MaintenanceAcl;
    config.maintenance_guard = guard.is_on().then(|| guard.refusal("Not authorized to erase the maintenance schedule"));
    config.secrets = daemon::hardening::secrets();
    config.authorizer = daemon::authorization::create(&flags.security.authorizers, flags.security.acls.as_deref()).map_err(refuse)?;
    config.rate_limits = flags.security.rate_limits.as_deref().cloned().unwrap_or_default();

    let registry = &flags.registry;
    config.registry_gc_interval = registry.registry_gc_interval.to_std();
    config.registry_max_agent_age = registry.registry_max_agent_age.to_std();
    config.registry_max_agent_count = registry.registry_max_agent_count;

    let operation = &flags.operation;
    config.max_completed_frameworks = operation.max_completed_frameworks;
    config.max_completed_tasks_per_framework = operation.max_completed_tasks_per_framework;
    config.max_unreachable_tasks_per_framework = operation.max_unreachable_tasks_per_framework;
    config.publish_per_framework_metrics = operation.publish_per_framework_metrics;
    Ok(config)
}

/// Everything that [`config`] refuses, but for what [`MasterFlags::check`] finds.
pub fn errors(flags: &MasterFlags) -> Vec<String> {
    let allocation = &flags.allocation;
    let roles = allocation.roles.as_deref().map(role_whitelist).transpose();
    let whitelist = roles.as_ref().ok().and_then(Option::as_ref);
    let results = [
        min_allocatable(&allocation.min_allocatable_resources).map(drop),
        allocation.weights.as_deref().map_or(Ok(()), |text| weights(text, whitelist).map(drop)),
        daemon::authorization::create(&flags.security.authorizers, flags.security.acls.as_deref()).map(drop),
    ];
    roles.err().into_iter().chain(results.into_iter().filter_map(Result::err)).collect()
}

/// `cpus:0.01|mem:32`: alternatives, each of which makes an offer worth sending.
fn min_allocatable(text: &str) -> Result<Vec<Vec<(String, f64)>>, String> {
    let parse = |alternative: &str| {
        let quantities = ResourceQuantities::parse(alternative)
            .map_err(|error| format!("Error parsing min_allocatable_resources '{text}': {error}"))?;
        Ok(quantities.iter().map(|(name, amount)| (name.as_str().to_owned(), amount.value())).collect())
    };
    stout::strings::tokenize(text, "|").into_iter().map(parse).collect()
}

fn role_whitelist(text: &str) -> Result<BTreeSet<String>, String> {
    let roles = resources::roles::parse(text).map_err(|error| format!("Failed to parse roles: {error}"))?;
    let mut whitelist: BTreeSet<String> = roles.into_iter().collect();
    whitelist.insert("*".to_owned());
    Ok(whitelist)
}

fn weights(text: &str, whitelist: Option<&BTreeSet<String>>) -> Result<BTreeMap<String, f64>, String> {
    let mut weights = BTreeMap::new();
    for token in stout::strings::tokenize(text, ",") {
        let pair = stout::strings::tokenize(token, "=");
        let [role, weight] = pair.as_slice() else {
            return Err(format!("Invalid weight: '{token}'. --weights should be of the form 'role=weight,role=weight'"));
        };
        let number = number::numify_f64(weight).ok().filter(|weight| *weight > 0.0);
        let Some(number) = number else {
            return Err(format!("Invalid weight: '{token}'. Weights must be positive"));
        };
        if whitelist.is_some_and(|roles| !roles.contains(*role)) {
            return Err(format!("Invalid weight: '{token}'. {role} is not a valid role"));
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
        assert_eq!(found, vec![vec![("cpus".to_owned(), 0.01)], vec![("mem".to_owned(), 32.0)]]);
        assert!(min_allocatable("nonsense").is_err());
    }

    #[test]
    fn weights_must_be_positive_numbers() {
        assert_eq!(weights("a=1.5,b=2", None).unwrap(), BTreeMap::from([("a".to_owned(), 1.5), ("b".to_owned(), 2.0)]));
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

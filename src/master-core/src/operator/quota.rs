//! UPDATE_QUOTA, and SET_QUOTA and REMOVE_QUOTA of before 1.9 (upstream: src/master/quota_handler.cpp,
//! src/master/quota.cpp).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use allocator::Quota;
use proto::mesos::quota::{QuotaConfig, QuotaRequest};
use proto::mesos::{Resource as ResourceMessage, value};
use resources::{ResourceLimits, ResourceQuantities, Resources, Scalar};

use super::permit::Permit;
use super::{Change, Checked, Refusal, bad};
use crate::master::Master;
use crate::registry::RegistryOperation;

/// A quota as the allocator knows it.
pub(crate) fn quota_of(config: &QuotaConfig) -> Quota {
    Quota {
        guarantees: ResourceQuantities::from_proto(&config.guarantees),
        limits: ResourceLimits::from_proto(&config.limits),
    }
}

/// A quota in the form of before 1.9, which was guaranteed and the most at once.
pub(crate) fn config_of(role: &str, guarantee: &[ResourceMessage]) -> QuotaConfig {
    let scalars = guarantee.iter().filter_map(|resource| Some((resource.name.clone(), resource.scalar?)));
    let amounts: BTreeMap<String, value::Scalar> = scalars.collect();
    QuotaConfig { role: role.to_owned(), guarantees: amounts.clone().into_iter().collect(), limits: amounts.into_iter().collect() }
}

fn validate(config: &QuotaConfig) -> Result<(), String> {
    const EXABYTE: f64 = 1024.0 * 1024.0 * 1024.0 * 1024.0;
    const TRILLION: f64 = 1e12;
    resources::roles::validate(&config.role).map_err(|text| format!("Invalid 'QuotaConfig.role': {text}"))?;
    for (field, amounts) in [("guarantees", &config.guarantees), ("limits", &config.limits)] {
        for (name, amount) in amounts {
            let (most, unit) = match name.as_str() {
                "mem" | "disk" => (EXABYTE, "exabyte"),
                _ => (TRILLION, "trillion"),
            };
            if amount.value > most {
                return Err(format!(
                    "Invalid 'QuotaConfig.{field}': {{'{name}': {}}} is invalid: values greater than 1 {unit} ({}) are \
                     not supported",
                    Scalar::from_f64(amount.value),
                    most
                ));
            }
        }
    }
    for (kind, amounts) in [("guarantee", &config.guarantees), ("limit", &config.limits)] {
        for (name, amount) in amounts {
            let wrong = match amount.value.classify() {
                std::num::FpCategory::Infinite => "Infinite values not supported",
                std::num::FpCategory::Nan => "NaN not supported",
                std::num::FpCategory::Subnormal => "Subnormal values not supported",
                std::num::FpCategory::Normal if amount.value < 0.0 => "Negative values not supported",
                std::num::FpCategory::Zero | std::num::FpCategory::Normal => continue,
            };
            let shown = Scalar::from_f64(amount.value);
            return Err(format!("Invalid {kind} configuration {{'{name}': {shown}}}: {wrong}"));
        }
    }
    let Quota { guarantees, limits } = quota_of(config);
    if !limits.contains_quantities(&guarantees) {
        return Err(format!(
            "'QuotaConfig.guarantees' {} is not contained within the 'QuotaConfig.limits' {}",
            amounts(&config.guarantees),
            amounts(&config.limits)
        ));
    }
    Ok(())
}

/// Amounts as upstream shows a map of them.
fn amounts<'a>(map: impl IntoIterator<Item = (&'a String, &'a value::Scalar)>) -> String {
    let parts: Vec<String> =
        map.into_iter().map(|(name, amount)| format!("{name}: {}", Scalar::from_f64(amount.value))).collect();
    format!("{{ {} }}", parts.join(", "))
}

impl Master {
    pub(super) fn update_quota(&mut self, configs: Vec<QuotaConfig>, force: bool, permit: Permit) -> Checked {
        for config in &configs {
            let role = &config.role;
            if self.config.roles.as_ref().is_some_and(|known| !known.contains(role)) {
                return Err(bad(format!("Invalid QuotaConfig: '{role}' is not on the roles whitelist")));
            }
            if role.contains('/') {
                return Err(bad(format!("Updating quota on nested role '{role}' is not supported yet")));
            }
            validate(config).map_err(|text| bad(format!("Invalid QuotaConfig: {text}")))?;
        }
        if !force {
            for config in &configs {
                let (limits, consumed) = (quota_of(config).limits, self.consumed_quota(&config.role));
                if !limits.contains_quantities(&consumed) {
                    return Err(bad(format!(
                        "Invalid QuotaConfig: Role '{}' is already consuming '{consumed}'; this is more than the \
                         requested limits '{limits}' (use 'force' flag to bypass this check)",
                        config.role
                    )));
                }
            }
            self.fits(&configs).map_err(|(guaranteed, capacity)| {
                bad(format!(
                    "Invalid QuotaConfig: total quota guarantees '{guaranteed}' exceed cluster capacity '{capacity}' \
                     (use 'force' flag to bypass this check)"
                ))
            })?;
        }
        permit.check()?;
        Ok(Some((RegistryOperation::UpdateQuota(configs.clone()), Change::Quota(configs))))
    }

    pub(super) fn set_quota(&mut self, request: &QuotaRequest, permit: Permit) -> Checked {
        const REQUEST: &str = "Failed to validate set quota request";
        resources::validate(&request.guarantee)
            .map_err(|text| bad(format!("{REQUEST}: QuotaInfo with invalid resource: {text}")))?;
        let role = request.role();
        validate_guarantee(role, &request.guarantee).map_err(|text| bad(format!("{REQUEST}: {text}")))?;
        if self.config.roles.as_ref().is_some_and(|known| !known.contains(role)) {
            return Err(bad(format!("{REQUEST}: Unknown role '{role}'")));
        }
        if self.state.quota_configs.iter().any(|config| config.role == role) {
            let text = format!("{REQUEST}: Cannot set quota for role '{role}' which already has quota");
            return Err(bad(text));
        }
        if let Some((parents, _)) = role.rsplit_once('/') {
            self.contains_guarantee(parents, &request.guarantee).map_err(|text| bad(format!("{REQUEST}: {text}")))?;
            return Err(bad(format!("Setting quota on nested role '{role}' is not supported yet")));
        }
        permit.check()?;
        let config = config_of(role, &request.guarantee);
        let configs = vec![config.clone()];
        if !request.force() {
            self.fits(&configs).map_err(|(guaranteed, capacity)| {
                let text = format!(
                    "Quota guarantees overcommit the cluster (use 'force' to bypass this check): Total quota guarantees \
                     '{guaranteed}' exceed cluster capacity '{capacity}'"
                );
                (409, text)
            })?;
        }
        Ok(Some((RegistryOperation::UpdateQuota(configs), Change::NewQuota(config))))
    }

    pub(super) fn remove_quota(&mut self, role: &str, permit: Permit) -> Checked {
        if self.state.quota_configs.iter().all(|config| config.role != role) {
            return Err(bad(format!("Failed to remove quota for path '/master/quota/{role}': Role '{role}' has no quota set")));
        }
        permit.check()?;
        let nothing = QuotaConfig { role: role.to_owned(), ..QuotaConfig::default() };
        Ok(Some((RegistryOperation::UpdateQuota(vec![nothing]), Change::NoQuota(role.to_owned()))))
    }

    /// By UPDATE_QUOTA.
    pub(super) fn quota_updated(&mut self, configs: &[QuotaConfig]) -> Result<(), Refusal> {
        self.keep_quota(configs);
        // What is offered was shared out by the old quota.
        for config in configs {
            self.rescind_for_quota(config);
        }
        Ok(())
    }

    /// By SET_QUOTA.
    pub(super) fn quota_set(&mut self, config: &QuotaConfig) -> Result<(), Refusal> {
        self.keep_quota(std::slice::from_ref(config));
        self.rescind_for_guarantee(config);
        Ok(())
    }

    /// By REMOVE_QUOTA.
    pub(super) fn quota_removed(&mut self, role: &str) -> Result<(), Refusal> {
        Arc::make_mut(&mut self.state.quota_configs).retain(|config| config.role != role);
        self.allocator.update_quotas([(role.to_owned(), Quota::default())]);
        self.record_quotas(&[config_of(role, &[])]);
        Ok(())
    }

    /// A role whose quota an update took back stays listed, without amounts, as long as this master leads.
    fn keep_quota(&mut self, configs: &[QuotaConfig]) {
        let mut all: BTreeMap<String, QuotaConfig> =
            self.state.quota_configs.iter().map(|config| (config.role.clone(), config.clone())).collect();
        for config in configs {
            let mut kept = config.clone();
            // To guarantee nothing is no guarantee; a limit of nothing is one.
            kept.guarantees.retain(|_, amount| Scalar::from_f64(amount.value) > Scalar::ZERO);
            all.insert(config.role.clone(), kept);
        }
        self.state.quota_configs = Arc::new(all.into_values().collect());
        self.allocator.update_quotas(configs.iter().map(|config| (config.role.clone(), quota_of(config))));
        self.record_quotas(configs);
    }

    /// Takes back offers of the role that are beyond its limits, then those of others as far as its guarantees lack.
    fn rescind_for_quota(&mut self, config: &QuotaConfig) {
        let Quota { guarantees, limits } = quota_of(config);
        let offers = self.state.offers.values().map(|offer| {
            let own = offer.role == config.role || resources::roles::is_strict_subrole_of(&offer.role, &config.role);
            (offer.id.clone(), offer.resources.quantities(), own)
        });
        let (own, others): (Vec<_>, Vec<_>) = offers.partition(|(_, _, own)| *own);
        let mut counted = self.consumed_quota(&config.role);
        own.iter().for_each(|(_, amount, _)| counted += amount);
        for (id, amount, _) in own {
            if limits.contains_quantities(&counted) {
                break;
            }
            counted -= &amount;
            self.rescind_offer(&id);
        }
        for (id, amount, _) in others {
            if counted.contains(&guarantees) {
                break;
            }
            counted += &amount;
            self.rescind_offer(&id);
        }
    }

    /// Takes back all offers of one agent after the other, until they had what is guaranteed and there is an agent for each
    /// framework of the role.
    fn rescind_for_guarantee(&mut self, config: &QuotaConfig) {
        let guarantees = quota_of(config).guarantees;
        let frameworks = self.state.roles.get(config.role.as_str()).into_iter().flatten();
        let active = frameworks.filter(|id| self.state.frameworks.get(*id).is_some_and(|framework| framework.active && framework.connected()));
        let mut agents_wanted = active.count();
        let mut rescinded = Resources::new();
        let agents: Vec<_> = self.state.agents.values().filter(|agent| agent.active && !agent.offers.is_empty()).cloned().collect();
        for agent in agents {
            if agents_wanted == 0 && rescinded.unreserved().quantities().contains(&guarantees) {
                break;
            }
            for id in &agent.offers {
                if let Some(offer) = self.state.offers.get(id) {
                    rescinded += offer.resources.unallocated();
                }
                self.rescind_offer(id);
            }
            agents_wanted = agents_wanted.saturating_sub(1);
        }
    }

    /// Whether the parent of a nested role is guaranteed as much as it would be. Nested roles are guaranteed nothing.
    fn contains_guarantee(&self, parent: &str, guarantee: &[ResourceMessage]) -> Result<(), String> {
        let of_parent = self.state.quota_configs.iter().find(|config| config.role == parent).map(|config| quota_of(config).guarantees);
        let (of_parent, of_child) = (of_parent.unwrap_or_default(), quota_of(&config_of("", guarantee)).guarantees);
        if of_parent.contains(&of_child) {
            return Ok(());
        }
        let name = parent.rsplit('/').next().unwrap_or_default();
        Err(format!(
            "Invalid quota configuration. Parent role '{name}' with guarantees ({of_parent}) does not contain the sum of its \
             children's guarantees ({of_child})"
        ))
    }

    /// Whether all agents together have what is guaranteed; otherwise both amounts.
    fn fits(&self, changed: &[QuotaConfig]) -> Result<(), (ResourceQuantities, ResourceQuantities)> {
        let roles: BTreeSet<&str> = changed.iter().map(|config| config.role.as_str()).collect();
        let others = self.state.quota_configs.iter().filter(|config| !roles.contains(config.role.as_str()));
        let mut guaranteed = ResourceQuantities::new();
        others.chain(changed).for_each(|config| guaranteed += &quota_of(config).guarantees);
        let mut capacity = ResourceQuantities::new();
        for agent in self.state.agents.values() {
            capacity += &agent.total_resources.non_revocable().scalar_quantities();
        }
        if capacity.contains(&guaranteed) { Ok(()) } else { Err((guaranteed, capacity)) }
    }

    /// Reservations of the role and its subroles, used or not, and what else they use.
    fn consumed_quota(&self, role: &str) -> ResourceQuantities {
        let mut consumed = ResourceQuantities::new();
        for agent in self.state.agents.values() {
            consumed += &agent.total_resources.reserved_to_role_subtree(role).quantities();
            let used: Resources = agent.total_used_resources().allocated_to_role_subtree(role).unreserved().non_revocable();
            consumed += &used.quantities();
        }
        consumed
    }
}

fn validate_guarantee(role: &str, guarantee: &[ResourceMessage]) -> Result<(), String> {
    resources::roles::validate(role).map_err(|text| format!("QuotaInfo with invalid role: {text}"))?;
    if guarantee.is_empty() {
        return Err("QuotaInfo with empty 'guarantee'".to_owned());
    }
    let mut names = BTreeSet::new();
    for resource in guarantee {
        #[allow(deprecated)] // The field in which reservations once stood.
        let of_role = resource.role.as_deref().is_some_and(|role| role != "*");
        if of_role || !resource.reservations.is_empty() {
            return Err("QuotaInfo must not contain any ReservationInfo".to_owned());
        }
        if resource.disk.is_some() {
            return Err("QuotaInfo must not contain DiskInfo".to_owned());
        }
        if resource.revocable.is_some() {
            return Err("QuotaInfo must not contain RevocableInfo".to_owned());
        }
        if resource.r#type() != value::Type::Scalar {
            return Err("QuotaInfo must not include non-scalar resources".to_owned());
        }
        if !names.insert(&resource.name) {
            return Err(format!("QuotaInfo contains duplicate resource name '{}'", resource.name));
        }
    }
    Ok(())
}

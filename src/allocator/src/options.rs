//! What the allocator is told about itself, frameworks and agents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use proto::mesos::{DomainInfo, Filters, FrameworkInfo, SlaveInfo, framework_info, slave_info};
use resources::{Attributes, ResourceQuantities};

use crate::OfferConstraints;

/// In which order clients are served.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SorterKind {
    /// The smallest dominant share first (`drf`).
    #[default]
    Drf,
    /// By chance in proportion to weight (`random`).
    Random,
}

/// The master's flags that concern allocation.
#[derive(Clone, Debug)]
pub struct Options {
    /// `--allocation_interval`: how often the driver calls [`crate::Allocator::interval_elapsed`]; no filter ends
    /// sooner.
    pub allocation_interval: Duration,
    /// `--min_allocatable_resources`: what is offered reaches one of these; no alternative means no minimum.
    pub min_allocatable_resources: Vec<ResourceQuantities>,
    /// `--fair_sharing_excluded_resource_names`: do not count for shares.
    pub fair_sharing_excluded_resource_names: BTreeSet<String>,
    /// `--filter_gpu_resources`: agents with GPUs only for frameworks that know of them.
    pub filter_gpu_resources: bool,
    /// The master's region; agents of others are remote.
    pub region: Option<String>,
    /// `--offer_policy=adaptive`.
    pub adaptive: bool,
    /// `--role_sorter`.
    pub role_sorter: SorterKind,
    /// `--framework_sorter`.
    pub framework_sorter: SorterKind,
    /// Where the sequence of shuffles starts; the same seed gives the same allocations.
    pub seed: u64,
    /// Agents are served in random order, so that no one's agents are always drained first. Tests turn it off
    /// and get the order of addition.
    pub shuffle_agents: bool,
}

impl Default for Options {
    fn default() -> Self {
        let minimum = |text| ResourceQuantities::parse(text).unwrap_or_default();
        Self {
            allocation_interval: Duration::from_secs(1),
            min_allocatable_resources: vec![minimum("cpus:0.01"), minimum("mem:32")],
            fair_sharing_excluded_resource_names: BTreeSet::new(),
            filter_gpu_resources: true,
            region: None,
            adaptive: false,
            role_sorter: SorterKind::Drf,
            framework_sorter: SorterKind::Drf,
            seed: 0,
            shuffle_agents: true,
        }
    }
}

/// What a framework can be offered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FrameworkCapabilities {
    pub multi_role: bool,
    pub region_aware: bool,
    pub gpu_resources: bool,
    pub shared_resources: bool,
    pub revocable_resources: bool,
    pub reservation_refinement: bool,
}

/// A framework as far as allocation is concerned.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FrameworkOptions {
    pub roles: BTreeSet<String>,
    /// Subscribed roles for which it wants no offers now.
    pub suppressed_roles: BTreeSet<String>,
    pub capabilities: FrameworkCapabilities,
    /// Per role, instead of [`Options::min_allocatable_resources`].
    pub min_allocatable_resources: BTreeMap<String, Vec<ResourceQuantities>>,
    /// Of which agents it wants offers.
    pub offer_constraints: Option<Arc<OfferConstraints>>,
}

impl FrameworkOptions {
    /// Reads roles (`role` or, if MULTI_ROLE capable, `roles`), capabilities and offer filters.
    pub fn from_info(
        info: &FrameworkInfo,
        suppressed_roles: BTreeSet<String>,
        offer_constraints: Option<Arc<OfferConstraints>>,
    ) -> Self {
        use framework_info::capability::Type;
        let has = |kind: Type| info.capabilities.iter().any(|capability| capability.r#type() == kind);
        let multi_role = has(Type::MultiRole);
        #[allow(deprecated)] // The field of frameworks that are not MULTI_ROLE capable.
        let roles = if multi_role {
            info.roles.iter().cloned().collect()
        } else {
            BTreeSet::from([info.role().to_owned()])
        };
        let min_allocatable_resources = info
            .offer_filters
            .iter()
            .filter_map(|(role, filters)| {
                let minimum = filters.min_allocatable_resources.as_ref()?;
                let alternatives = minimum.quantities.iter();
                let alternatives = alternatives.map(|q| ResourceQuantities::from_proto(&q.quantities)).collect();
                Some((role.clone(), alternatives))
            })
            .collect();
        Self {
            roles,
            suppressed_roles,
            capabilities: FrameworkCapabilities {
                multi_role,
                region_aware: has(Type::RegionAware),
                gpu_resources: has(Type::GpuResources),
                shared_resources: has(Type::SharedResources),
                revocable_resources: has(Type::RevocableResources),
                reservation_refinement: has(Type::ReservationRefinement),
            },
            min_allocatable_resources,
            offer_constraints,
        }
    }
}

/// An agent as far as allocation is concerned, beside its resources.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AgentOptions {
    pub hostname: String,
    /// The region of its fault domain.
    pub region: Option<String>,
    /// The zone of its fault domain.
    pub zone: Option<String>,
    pub attributes: Attributes,
    /// Understands frameworks with several roles.
    pub multi_role: bool,
    /// Understands roles such as `a/b`.
    pub hierarchical_role: bool,
}

impl AgentOptions {
    /// Reads host name, attributes and domain; the capabilities come beside the info on registration.
    pub fn from_info(info: &SlaveInfo, capabilities: &[slave_info::Capability]) -> Self {
        use slave_info::capability::Type;
        let has = |kind: Type| capabilities.iter().any(|capability| capability.r#type() == kind);
        Self {
            hostname: info.hostname.clone(),
            region: info.domain.as_ref().and_then(region),
            zone: info.domain.as_ref().and_then(zone),
            attributes: Attributes::from_proto(&info.attributes),
            multi_role: has(Type::MultiRole),
            hierarchical_role: has(Type::HierarchicalRole),
        }
    }
}

/// The name of a domain's region.
pub fn region(domain: &DomainInfo) -> Option<String> {
    domain.fault_domain.as_ref().map(|fault_domain| fault_domain.region.name.clone())
}

fn zone(domain: &DomainInfo) -> Option<String> {
    domain.fault_domain.as_ref().map(|fault_domain| fault_domain.zone.name.clone())
}

/// How long a framework refuses: `None` without filters or for zero seconds; five seconds by default and for
/// nonsense; 365 days at most.
pub fn refuse_timeout(filters: Option<&Filters>) -> Option<Duration> {
    const LONGEST: f64 = 365.0 * 24.0 * 3600.0;
    const DEFAULT: f64 = 5.0;
    let seconds = filters?.refuse_seconds();
    let seconds = if seconds >= 0.0 { seconds.min(LONGEST) } else { DEFAULT };
    let timeout = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::from_secs(5));
    (!timeout.is_zero()).then_some(timeout)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proto::mesos::Filters;

    use super::refuse_timeout;

    #[test]
    fn nonsense_refuses_for_five_seconds_and_nobody_for_more_than_a_year() {
        let timeout = |seconds| refuse_timeout(Some(&Filters { refuse_seconds: seconds }));
        assert_eq!(refuse_timeout(None), None);
        assert_eq!(timeout(None), Some(Duration::from_secs(5)));
        assert_eq!(timeout(Some(0.0)), None);
        assert_eq!(timeout(Some(-1.0)), Some(Duration::from_secs(5)));
        assert_eq!(timeout(Some(f64::NAN)), Some(Duration::from_secs(5)));
        assert_eq!(timeout(Some(f64::INFINITY)), Some(Duration::from_secs(31_536_000)));
        assert_eq!(timeout(Some(0.5)), Some(Duration::from_millis(500)));
    }
}

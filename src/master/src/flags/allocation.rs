//! Who gets which resources.

use stout::flags::{Context, FilePath, FlagValue, FlagsError, Strings};
use stout::{Bytes, Duration};

stout::flags! {
    /// Who gets which resources, and when.
    pub struct AllocationFlags {
        /// Allocator to use: `hierarchical`, or an allocation policy from `--modules`,
        /// which sets the order in which roles and frameworks get offers.
        allocator: String = "hierarchical", Implemented;
        /// Interval between periodic allocations of resources to frameworks.
        allocation_interval: Duration = Duration::from_secs(1), Implemented;
        /// Minimum resources in an offer. Separate alternatives with `|` and the
        /// quantities of one alternative with `;`. For example, `disk:1|cpus:1;mem:32`
        /// requires 1MB of disk, or 1 CPU and 32MB of memory. For ranges and sets, the
        /// quantity is the number of elements.
        min_allocatable_resources: String = "cpus:0.01|mem:32", Implemented;
        /// Policy that orders roles for allocation: `drf` (dominant resource fairness) or
        /// `random`.
        role_sorter: String = "drf", Implemented, deprecated "user_sorter";
        /// Policy that orders the frameworks of a role for allocation. Must equal
        /// `--role_sorter`.
        framework_sorter: String = "drf", Implemented;
        /// Comma-separated list of resources to ignore when computing fair shares. Useful
        /// for scarce resources such as `gpus`.
        fair_sharing_excluded_resource_names: Option<Strings>, Implemented;
        /// Offer agents that have GPUs only to frameworks with the capability
        /// `GPU_RESOURCES`.
        filter_gpu_resources: bool = true, Implemented;
        /// How offers are ordered and timed: `standard`, as in Apache Mesos, or `adaptive`,
        /// which keeps frameworks that decline or hold offers from starving the others. It
        /// may rescind offers, but never kills a task.
        offer_policy: OfferPolicy = OfferPolicy::Standard, Implemented, since Own;
        /// Time after which an unused offer is rescinded. By default, offers do not
        /// expire.
        offer_timeout: Option<Duration>, Implemented;
        /// Deprecated. Comma-separated list of the roles that frameworks may use. By
        /// default, any role is allowed.
        roles: Option<String>, Implemented;
        /// Deprecated. Role weights, as `role=weight,role=weight`. Use the endpoint
        /// `/weights` instead, which needs no restart.
        weights: Option<String>, Implemented;
        /// File with the host names of the agents whose resources are offered, one per
        /// line. It is reread periodically. By default, all agents are offered.
        whitelist: Option<FilePath>, Implemented, extension daemon::extensions::text_file;
        /// Fraction of the known agents that must reregister after a master failover
        /// before offers resume. See `--allocator_recovery_timeout`.
        allocator_agent_recovery_factor: f64 = 0.8, Implemented, since Apache(11);
        /// Maximum time that a new leader delays offers while it waits for agents to
        /// reregister. See `--allocator_agent_recovery_factor`.
        allocator_recovery_timeout: Duration = Duration::from_mins(10), Implemented, since Apache(11);
        /// Memory limit for one regular expression in a framework's offer constraints.
        /// Constraints that exceed it are rejected.
        offer_constraints_re2_max_mem: Bytes = Bytes::kilobytes(4), Implemented, since Apache(11);
        /// Maximum compiled size of one regular expression in a framework's offer
        /// constraints. Constraints that exceed it are rejected.
        offer_constraints_re2_max_program_size: i32 = 100, Implemented, since Apache(11);
    }
}

/// The order in which roles, and frameworks within a role, are served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sorter {
    /// Lowest dominant share first.
    Drf,
    /// At random, by weight.
    Random,
}

/// The values of `--offer_policy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OfferPolicy {
    Standard,
    Adaptive,
}

impl FlagValue for OfferPolicy {
    fn parse(text: &str, _: &mut Context<'_>) -> Result<Self, String> {
        match text {
            "standard" => Ok(Self::Standard),
            "adaptive" => Ok(Self::Adaptive),
            _ => Err("Expecting 'standard' or 'adaptive'".to_owned()),
        }
    }

    fn stringify(&self) -> String {
        match self {
            Self::Standard => "standard".to_owned(),
            Self::Adaptive => "adaptive".to_owned(),
        }
    }
}

impl AllocationFlags {
    pub fn has_adaptive_offers(&self) -> bool {
        self.offer_policy == OfferPolicy::Adaptive
    }

    /// The module that `--allocator` names, unless that is the built-in allocator.
    pub fn policy_module(&self) -> Option<&str> {
        Some(self.allocator.as_str()).filter(|name| !["hierarchical", "HierarchicalDRF"].contains(name))
    }

    /// The one sorter for roles and frameworks.
    pub fn sorter(&self) -> Result<Sorter, FlagsError> {
        match (self.role_sorter.as_str(), self.framework_sorter.as_str()) {
            ("drf", "drf") => Ok(Sorter::Drf),
            ("random", "random") => Ok(Sorter::Random),
            _ => Err(FlagsError::Invalid(format!(
                "Failed to create allocator '{}': Unsupported combination of 'role_sorter' and 'framework_sorter': \
                 must be equal (for now)",
                self.allocator
            ))),
        }
    }

    pub(crate) fn check(&self) -> Result<(), FlagsError> {
        match self.offer_timeout {
            Some(timeout) if timeout <= Duration::ZERO => Err(FlagsError::Invalid(format!(
                "Invalid value '{timeout}' for --offer_timeout: Must be greater than zero"
            ))),
            _ => Ok(()),
        }
    }
}

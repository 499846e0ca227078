//! What can keep an offer from a framework.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use resources::{ResourceLimits, ResourceQuantities, Resources};

use crate::FrameworkId;

/// The first thing that blocks an offer. The last two variants say that nothing does.
#[derive(Clone, Debug, PartialEq)]
pub enum Reason {
    /// The framework is deactivated.
    Inactive,
    /// The framework has suppressed the role.
    Suppressed,
    AgentDeactivated,
    NotWhitelisted,
    Mismatch(Mismatch),
    /// The whole agent is not enough.
    TooSmall {
        total: Resources,
        below_minimum: bool,
    },
    /// Tasks and executors leave too little. `unused` includes what is offered.
    InUse {
        unused: Resources,
        below_minimum: bool,
    },
    /// There would be enough without the reservations of these roles.
    Reserved {
        roles: BTreeSet<Arc<str>>,
    },
    /// There would be enough if the framework had this capability.
    Capability(ResourceCapability),
    QuotaLimit {
        limits: ResourceLimits,
        consumed: ResourceQuantities,
    },
    /// `withheld` is kept free for guarantees. `unmet` says what each guarantee of the cluster lacks.
    Headroom {
        withheld: ResourceQuantities,
        unmet: Arc<[(Arc<str>, ResourceQuantities)]>,
    },
    /// The framework declined the resources. The filter ends at the first allocation after `until`.
    Filtered {
        until: Duration,
    },
    /// An offer holds the resources: one of another framework or role, or else a partial one of this framework.
    /// `offer` is a position in the list given to [`crate::Explainer::new`].
    OfferedElsewhere {
        offer: usize,
    },
    /// The next allocation gives the resources to somebody else.
    Behind(Rival),
    /// The framework holds enough in offers, of which this is the oldest.
    Offered {
        offer: usize,
    },
    /// The next allocation makes the offer.
    Due,
}

/// Why an agent is never offered to a framework in a role, whatever it has free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// The agent has GPUs, and the framework lacks GPU_RESOURCES.
    Gpus,
    /// The agent is in another region, and the framework lacks REGION_AWARE.
    Region,
    /// The framework has MULTI_ROLE, and the agent does not.
    MultiRole,
    /// The role is nested, and the agent lacks HIERARCHICAL_ROLE.
    HierarchicalRole,
    /// The framework's offer constraints exclude the agent.
    Constraint,
}

/// A capability without which a framework is not offered one kind of resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceCapability {
    Shared,
    Revocable,
    Refinement,
}

/// Who is served first.
#[derive(Clone, Debug, PartialEq)]
pub struct Rival {
    pub framework: FrameworkId,
    pub role: Arc<str>,
    /// Whether its role is below its quota guarantee, which goes before any share.
    pub has_unmet_guarantee: bool,
    /// Whether the allocation policy ranks it higher, which overrides shares.
    pub is_preferred_by_policy: bool,
    /// The rival's weighted dominant share: the framework's if both are in one role, otherwise its role's.
    pub share: f64,
    /// The corresponding share of the framework in question.
    pub own_share: f64,
}

//! Decides which framework is offered which resources of which agent
//! (upstream: src/master/allocator/mesos/hierarchical.cpp).
//!
//! Pure: time is an argument (a [`Duration`](std::time::Duration) since any fixed origin), chance is a seed.
//!
//! # The contract with the driver
//!
//! 1. Tell every change by the method of its name. Ids that are not known are ignored, so that a late message
//!    about something removed needs no guard.
//! 2. While [`Allocator::is_allocation_due`] says so, call [`Allocator::allocate_slice`]. A round looks at the agents
//!    that the events since the last round concern. Any event may come between two slices.
//! 3. Every [`Options::allocation_interval`] call [`Allocator::interval_elapsed`]. Recovered resources and expired
//!    filters are offered again only then.
//! 4. Every [`Allocation`] counts as used by its framework from the moment it is returned, until
//!    [`Allocator::recover_resources`] gives it back. Whether it is offered or runs tasks makes no difference.
//! 5. After each round [`Allocator::inverse_offers`] tells who is asked to leave agents under maintenance.
//!
//! # How it finds its work
//!
//! For one agent the answer "nothing to offer" stays true until the agent, a filter on it or a framework's wishes
//! change. So the allocator keeps the agents that changed and the (role, framework) pairs that became eager since
//! they were last asked, and skips the rest: an idle cluster costs nothing per interval, whatever its size. Agents of
//! which quota held something back are asked again when what counts for quota has changed. Within a round it
//! skips the roles that are at their quota, and the agents that have too little left.

mod adaptive;
mod agents;
mod allocation;
mod allocator;
mod chance;
mod constraints;
mod consumption;
mod expirations;
pub mod explain;
mod filters;
mod frameworks;
mod ids;
mod inverse_offers;
mod invariants;
mod operations;
mod options;
mod order;
mod pattern;
mod quota;
mod round;
mod shared;
mod shortlist;
mod sorter;
mod tracking;
mod work;

pub use adaptive::{HeldOffer, Response};
pub use allocation::Allocation;
pub use allocator::Allocator;
pub use constraints::OfferConstraints;
pub use ids::{AgentId, FrameworkId};
pub use options::{
    AgentOptions, FrameworkCapabilities, FrameworkOptions, Options, SorterKind, refuse_timeout, region,
};
pub use order::Order;
pub use pattern::PatternLimits;
pub use quota::Quota;
pub use round::{Slice, Trigger};
pub use work::Work;

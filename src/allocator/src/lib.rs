//! Decides which framework is offered which resources of which agent
//! (upstream: src/master/allocator/mesos/hierarchical.cpp).
//!
//! Pure: time is an argument (a [`Duration`](std::time::Duration) since any fixed origin), chance is a seed.
//!
//! # The contract with the driver
//!
//! 1. Tell every change by the method of its name. Ids that are not known are ignored, so that a late message
//!    about something removed needs no guard.
//! 2. When [`Allocator::is_allocation_due`] says so after an event, call [`Allocator::allocate`]: it looks at the
//!    agents that the event concerns. Several events may share one call.
//! 3. Every [`Options::allocation_interval`] call [`Allocator::allocate_all`]. Recovered resources and expired
//!    filters are offered again only then.
//! 4. Every [`Allocation`] counts as used by its framework from the moment it is returned, until
//!    [`Allocator::recover_resources`] gives it back. Whether it is offered or runs tasks makes no difference.
//! 5. After each allocation [`Allocator::inverse_offers`] tells who is asked to leave agents under maintenance.
//!
//! # How it finds its work
//!
//! For one agent the answer "nothing to offer" stays true until the agent, a filter on it or a framework's wishes
//! change. So the allocator keeps the agents that changed and the (role, framework) pairs that became eager since
//! they were last asked, and skips the rest: an idle cluster costs nothing per interval, whatever its size. Agents of
//! which quota held something back are asked again when what counts for quota has changed.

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
mod shared;
mod sorter;
mod tracking;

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

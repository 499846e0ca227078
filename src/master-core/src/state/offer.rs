//! One outstanding offer, and one inverse offer.

use proto::mesos::Unavailability;

use crate::Resources;
use crate::ids::{AgentId, FrameworkId, OfferId};
use crate::time::{Instant, WallTime};

/// Resources of one agent, offered to one framework under one role.
#[derive(Clone, Debug)]
pub struct Offer {
    pub id: OfferId,
    pub framework_id: FrameworkId,
    pub agent_id: AgentId,
    /// With allocation info set.
    pub resources: Resources,
    /// The role of `allocation_info`.
    pub role: String,
    pub unavailability: Option<Unavailability>,
    pub made: WallTime,
    /// The same moment on the monotonic clock.
    pub since: Instant,
    /// `--offer_timeout`.
    pub deadline: Option<Instant>,
}

/// A question to one framework: will it leave an agent whose machine will be unavailable?
#[derive(Clone, Debug)]
pub struct InverseOffer {
    pub id: OfferId,
    pub framework_id: FrameworkId,
    pub agent_id: AgentId,
    /// Where the agent is reached.
    pub url: proto::mesos::Url,
    pub unavailability: Unavailability,
    /// `--offer_timeout`.
    pub deadline: Option<Instant>,
}

impl InverseOffer {
    /// As frameworks and operators see it. It speaks of the whole agent and so names no resources.
    pub fn to_proto(&self) -> proto::mesos::InverseOffer {
        proto::mesos::InverseOffer {
            id: self.id.to_proto(),
            url: Some(self.url.clone()),
            framework_id: self.framework_id.to_proto(),
            slave_id: Some(self.agent_id.to_proto()),
            unavailability: self.unavailability,
            resources: Vec::new(),
        }
    }
}

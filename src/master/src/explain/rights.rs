//! Which causes a caller may learn. A cause that depends on hidden reservations, allocations or quota is not named, because
//! questions for different amounts would measure them.

use authorizer::Approver;
use master_core::explain::{Cause, Reason};
use master_core::state::Agent;

use crate::views::viewer::Viewer;

pub struct Rights {
    pub viewer: Viewer,
    /// `get_quotas`.
    pub quotas: Approver,
}

impl Rights {
    pub(super) fn sees_quota(&self, role: &str) -> bool {
        self.viewer.sees_role(role) && self.quotas.approves(Some(role))
    }

    fn sees_all_resources(&self, agent: &Agent) -> bool {
        let all = [&agent.total_resources, &agent.offered_resources]
            .into_iter()
            .chain(agent.used_resources.values());
        self.viewer.sees_all_roles()
            || all
                .flat_map(|resources| resources.iter())
                .all(|resource| self.viewer.sees_resource(resource))
    }

    /// Whether the cause may be named. The caller may view the framework, and `role` is one of its roles.
    pub(super) fn shows(&self, cause: &Cause, role: &str, agent: &Agent) -> bool {
        let Cause::Allocator(reason) = cause else {
            return true;
        };
        match reason {
            Reason::TooSmall { .. }
            | Reason::InUse { .. }
            | Reason::Reserved { .. }
            | Reason::Capability(_)
            | Reason::OfferedElsewhere { .. } => self.sees_all_resources(agent),
            Reason::QuotaLimit { .. } => self.sees_quota(role),
            Reason::Headroom { withheld, unmet } => {
                super::evidence::guarantees_behind(withheld, unmet)
                    .any(|(role, _)| self.sees_quota(role))
            }
            Reason::Behind(rival) => self.viewer.sees_role(&rival.role),
            Reason::Inactive
            | Reason::Suppressed
            | Reason::AgentDeactivated
            | Reason::NotWhitelisted
            | Reason::Mismatch(_)
            | Reason::Filtered { .. }
            | Reason::Offered { .. }
            | Reason::Due => true,
        }
    }
}

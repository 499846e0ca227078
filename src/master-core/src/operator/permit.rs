//! Whether an operator may make a change. Each change asks at its own moment: after its form was found valid, mostly, and
//! before the cluster's state is looked at.

use authorizer::{Action, Subject};

use super::{Change, OperatorCall, Refusal};
use crate::agents::Continuation;
use crate::authorization::FORBIDDEN;
use crate::master::Master;

/// The authorizer's word on one call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Permit(bool);

impl Permit {
    /// Refuses what is not allowed.
    pub(super) fn check(self) -> Result<(), Refusal> {
        if self.0 { Ok(()) } else { Err((403, FORBIDDEN.to_owned())) }
    }
}

impl Master {
    pub(super) fn permit(&self, call: &OperatorCall, subject: Subject<'_>) -> Permit {
        let authorizer = &self.config.authorizer;
        let may = |action, object| authorizer.approves(subject, action, object);
        Permit(match call {
            OperatorCall::UpdateWeights(weights) if weights.is_empty() => may(Action::UpdateWeight, None),
            OperatorCall::UpdateWeights(weights) => weights.iter().all(|info| may(Action::UpdateWeight, Some(info.role().trim()))),
            OperatorCall::UpdateQuota { configs, .. } => configs.iter().all(|config| may(Action::UpdateQuota, Some(&config.role))),
            OperatorCall::SetQuota(request) => may(Action::UpdateQuota, Some(request.role())),
            OperatorCall::RemoveQuota(role) => may(Action::UpdateQuota, Some(role)),
            // Nothing is asked where no machine is named and none can be dropped: the registry may be storing a schedule.
            OperatorCall::UpdateSchedule { schedule, .. } => {
                let stored = |waiting: &Continuation| matches!(waiting, Continuation::Changed { change, .. } if matches!(**change, Change::Schedule(_)));
                let unplanned = self.state.machines.is_empty() && !self.tickets.values().any(stored);
                let unguarded = unplanned || self.config.maintenance_guard.is_none();
                (unguarded && schedule.windows.iter().all(|window| window.machine_ids.is_empty())) || may(Action::UpdateMaintenanceSchedule, None)
            }
            OperatorCall::StartMaintenance(_) => may(Action::StartMaintenance, None),
            OperatorCall::StopMaintenance(_) => may(Action::StopMaintenance, None),
            OperatorCall::Drain { config, .. } => {
                may(Action::DrainAgent, None) && (!config.mark_gone() || may(Action::MarkAgentGone, None))
            }
            OperatorCall::Deactivate(_) => may(Action::DeactivateAgent, None),
            OperatorCall::Reactivate(_) => may(Action::ReactivateAgent, None),
            OperatorCall::MarkGone(_) => may(Action::MarkAgentGone, None),
            OperatorCall::Teardown(id) => may(Action::TeardownFramework, self.framework(id).and_then(|framework| framework.info.principal.as_deref())),
            OperatorCall::KillTask(call) => {
                may(Action::TeardownFramework, self.remembered_framework(&call.framework).and_then(|framework| framework.info.principal.as_deref()))
            }
            // What it needs is known once its resources are.
            OperatorCall::Convert { .. } => true,
        })
    }
}

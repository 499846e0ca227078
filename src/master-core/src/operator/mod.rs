//! What operators change: weights, quota, maintenance, agents that drain or are gone, reservations and volumes.
//!
//! A call is checked, stored in the registry where it has to outlive this master, and answered when it is done. What
//! the registry has accepted is a [`Change`] that then enters the books.
//!
//! Upstream: src/master/http.cpp, src/master/maintenance.cpp, src/master/weights_handler.cpp.

mod describe;
mod drain;
mod force_kill;
mod gone;
mod kill;
mod maintenance;
mod permit;
mod quota;
mod resources;
mod weights;

use authorizer::{Permissions, Subject};
use proto::mesos::offer::Operation;
use proto::mesos::quota::{QuotaConfig, QuotaRequest};
use proto::mesos::{DrainConfig, MachineId as MachineMessage, TimeInfo, WeightInfo, maintenance::Schedule};

use crate::agents::Continuation;
use crate::authorization::subject;
use crate::ids::{AgentId, FrameworkId, Principal, RequestId};
use crate::master::Master;
use crate::registry::{OperationError, RegistryOperation, ScheduleVersion};

/// A call of the operator API that changes something.
#[derive(Clone, Debug, PartialEq)]
pub enum OperatorCall {
    /// Weights of roles; those that are not named stay.
    UpdateWeights(Vec<WeightInfo>),
    /// Quota of roles; those that are not named keep theirs. `force`: also if it cannot be fulfilled now.
    UpdateQuota { configs: Vec<QuotaConfig>, force: bool },
    /// Quota in the form of before 1.9, for a role without any.
    SetQuota(QuotaRequest),
    /// A role has no quota any more.
    RemoveQuota(String),
    /// Replaces the maintenance schedule. With `if_version`, only if it still has that version.
    UpdateSchedule { schedule: Schedule, if_version: Option<ScheduleVersion> },
    /// Machines of the schedule go down, with their agents.
    StartMaintenance(Vec<MachineMessage>),
    /// Machines that were down are up again.
    StopMaintenance(Vec<MachineMessage>),
    /// Ends what runs on an agent.
    Drain { id: AgentId, config: DrainConfig },
    /// No offers of an agent.
    Deactivate(AgentId),
    /// Offers of an agent again.
    Reactivate(AgentId),
    /// An agent never comes back.
    MarkGone(AgentId),
    /// RESERVE, UNRESERVE, CREATE, DESTROY, GROW_VOLUME or SHRINK_VOLUME on an agent.
    Convert { id: AgentId, operation: Box<Operation> },
    /// Removes a framework.
    Teardown(FrameworkId),
    /// Kills one task.
    KillTask(KillTask),
}

/// What the registry holds now.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    Weights(Vec<WeightInfo>),
    Quota(Vec<QuotaConfig>),
    NewQuota(QuotaConfig),
    NoQuota(String),
    Schedule(Schedule),
    Down(Vec<MachineMessage>),
    Up(Vec<MachineMessage>),
    Draining { id: AgentId, config: DrainConfig },
    Deactivated(AgentId),
    Reactivated(AgentId),
    Gone { id: AgentId, since: TimeInfo },
}

/// Status and text of a refusal.
type Refusal = (u16, String);

const PRECONDITION_FAILED: u16 = 412;

fn bad(text: impl Into<String>) -> Refusal {
    (400, text.into())
}

impl Master {
    pub(crate) fn operator_call(&mut self, request: RequestId, call: OperatorCall, principal: Option<&Principal>, permissions: Option<&Permissions>) {
        // During recovery `/teardown` finds no framework, as in 1.11.0.
        if !self.state.is_leading() && !matches!(call, OperatorCall::Teardown(_)) {
            self.respond(request, 503, "Master has not finished recovery");
            return;
        }
        let subject = permissions.map_or(subject(principal), Subject::Granted);
        let permit = self.permit(&call, subject);
        let checked = match call {
            OperatorCall::UpdateWeights(weights) => self.update_weights(weights, permit),
            OperatorCall::UpdateQuota { configs, force } => self.update_quota(configs, force, permit),
            OperatorCall::SetQuota(request) => self.set_quota(&request, permit),
            OperatorCall::RemoveQuota(role) => self.remove_quota(&role, permit),
            OperatorCall::UpdateSchedule { schedule, if_version } => self.update_schedule(schedule, if_version, permit),
            OperatorCall::StartMaintenance(machines) => self.start_maintenance(machines, permit),
            OperatorCall::StopMaintenance(machines) => self.stop_maintenance(machines, permit),
            OperatorCall::Drain { id, config } => self.drain(id, config, permit),
            OperatorCall::Deactivate(id) => permit.check().and_then(|()| self.deactivate(id)),
            OperatorCall::Reactivate(id) => permit.check().and_then(|()| self.reactivate(id)),
            OperatorCall::MarkGone(id) => permit.check().and_then(|()| self.mark_gone(id)),
            OperatorCall::Teardown(id) if self.framework(&id).is_none() => Err(bad("No framework found with specified ID")),
            OperatorCall::Teardown(id) => permit.check().map(|()| {
                self.remove_framework(&id);
                None
            }),
            OperatorCall::KillTask(call) => {
                let (Ok((status, text)) | Err((status, text))) = self.kill_for_operator(&call, permit);
                return self.respond(request, status, text);
            }
            OperatorCall::Convert { id, operation } => {
                match self.convert_for_operator(&id, *operation, principal, subject) {
                    Ok(()) => self.respond(request, 202, ""),
                    Err((status, text)) => self.respond(request, status, text),
                }
                return;
            }
        };
        match checked {
            Ok(Some((operation, change))) => {
                self.apply(operation, Continuation::Changed { request: Some(request), change: Box::new(change) });
            }
            Ok(None) => self.respond(request, 200, ""),
            Err((status, text)) => self.respond(request, status, text),
        }
    }

    /// The registry has accepted a change.
    pub(crate) fn changed(&mut self, request: Option<RequestId>, change: Change) {
        let done = match change {
            Change::Weights(weights) => self.weights_updated(&weights),
            Change::Quota(configs) => self.quota_updated(&configs),
            Change::NewQuota(config) => self.quota_set(&config),
            Change::NoQuota(role) => self.quota_removed(&role),
            Change::Schedule(schedule) => self.schedule_updated(schedule),
            Change::Down(machines) => self.machines_down(&machines),
            Change::Up(machines) => self.machines_up(&machines),
            Change::Draining { id, config } => self.draining(&id, config),
            Change::Deactivated(id) => self.deactivated(&id),
            Change::Reactivated(id) => self.reactivated(&id),
            Change::Gone { id, since } => self.gone(&id, since),
        };
        let (status, text) = done.err().unwrap_or((200, String::new()));
        if let Some(request) = request {
            self.respond(request, status, text);
        }
    }

    /// The registry has not.
    pub(crate) fn change_refused(&mut self, request: Option<RequestId>, change: &Change, error: &OperationError) {
        if let Change::Gone { id, .. } = change {
            self.pending.marking_gone.remove(id);
        }
        // A conflict is routine for clients that update the schedule at the same time.
        let status = if *error == OperationError::ScheduleChanged {
            PRECONDITION_FAILED
        } else {
            self.warn(format!("The registry refused what an operator asked for: {error}"));
            409
        };
        if let Some(request) = request {
            self.respond(request, status, error.to_string());
        }
    }
}

pub use force_kill::Force;
pub use kill::KillTask;
pub(crate) use quota::{config_of, quota_of};

/// What to store, and what is then true; nothing if it is true already.
type Checked = Result<Option<(RegistryOperation, Change)>, Refusal>;

//! The registrar has answered.

use record::{Field, warning};

use super::Continuation;
use crate::ids::Ticket;
use crate::master::Master;
use crate::registry::OperationError;

impl Master {
    pub(crate) fn applied(&mut self, ticket: Ticket, result: Result<bool, OperationError>) {
        let Some(continuation) = self.tickets.remove(&ticket) else { return };
        let returning = match &continuation {
            Continuation::Readmitted(back) | Continuation::Updated(back) => Some(back.agent.id.clone()),
            _ => None,
        };
        match result {
            Ok(_) => self.stored(continuation),
            Err(OperationError::Storage(text)) => {
                self.abort(format!("failed to store the registry: {text}"));
                return;
            }
            Err(
                error @ (OperationError::AlreadyAdmitted
                | OperationError::NotAdmitted
                | OperationError::AlreadyUnreachable
                | OperationError::AlreadyGone
                | OperationError::Gone
                | OperationError::NotDraining
                | OperationError::ScheduleChanged),
            ) => self.refused(continuation, &error),
        }
        if let Some(id) = returning {
            self.take_next_report(&id);
        }
    }

    fn stored(&mut self, continuation: Continuation) {
        match continuation {
            Continuation::Admitted(agent) => self.admitted(*agent),
            Continuation::Readmitted(back) => self.readmitted(*back),
            Continuation::Updated(back) => self.returned(*back),
            Continuation::MarkedUnreachable { info, since, during_failover, message } => {
                self.marked_unreachable(&info, since, during_failover, &message);
            }
            Continuation::Removed { id, cause, reason } => self.removed(&id, &cause, reason),
            Continuation::Pruned { unreachable, gone } => self.pruned(&unreachable, &gone),
            Continuation::WeightsStored | Continuation::Discarded(_) => {}
            Continuation::Drained(id) => self.drained(&id),
            Continuation::Changed { request, change } => self.changed(request, *change),
        }
    }

    /// The registry says that the change makes no sense: the attempt ends, the books stay as they are.
    fn refused(&mut self, continuation: Continuation, error: &OperationError) {
        let agent = match continuation {
            Continuation::Admitted(agent) => {
                self.pending.registering.remove(&agent.pid);
                agent.id.to_string()
            }
            Continuation::Readmitted(back) | Continuation::Updated(back) => {
                self.pending.reregistering.remove(&back.agent.id);
                back.agent.id.to_string()
            }
            Continuation::MarkedUnreachable { info, .. } => {
                let id = info.id.as_ref().map(crate::ids::AgentId::from);
                id.map(|id| {
                    self.pending.marking_unreachable.remove(&id);
                    id.to_string()
                })
                .unwrap_or_default()
            }
            Continuation::Removed { id, .. } => {
                self.pending.removing.remove(&id);
                id.to_string()
            }
            Continuation::Drained(id) => {
                self.pending.marking_drained.remove(&id);
                id.to_string()
            }
            Continuation::Changed { request, change } => {
                self.change_refused(request, &change, error);
                return;
            }
            Continuation::Discarded(id) => id.to_string(),
            Continuation::Pruned { .. } | Continuation::WeightsStored => String::new(),
        };
        warning!(self, [(Field::Agent, &agent)], "The registry refused a change for agent {agent}: {error}");
    }
}

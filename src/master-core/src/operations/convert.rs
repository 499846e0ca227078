//! An operation of an ACCEPT: checked, taken out of what is left of the offers, and sent on.

use authorizer::Subject;
use proto::mesos::offer::{Operation, operation::Type};
use resources::{consumed_resources, resource_conversions};

use crate::authorization;
use crate::calls::Budget;
use crate::ids::{AgentId, FrameworkId};
use crate::master::Master;
use crate::state::{Agent, AgentCapability};
use crate::validation::operation as validation;

impl Master {
    /// Performs one operation, or drops it with a reason.
    pub(crate) fn convert(&mut self, id: &FrameworkId, agent: &AgentId, operation: Operation, budget: &mut Budget) {
        let (Some(framework), Some(entry)) = (self.framework(id).cloned(), self.agent(agent).cloned()) else { return };
        let kind = operation.r#type();
        if matches!(kind, Type::CreateDisk | Type::DestroyDisk) && !entry.capabilities.has(AgentCapability::ResourceProvider) {
            let place = format!("{agent} at {} ({})", entry.pid, entry.info.hostname());
            let text = format!("Not supported on agent {place} because it does not have RESOURCE_PROVIDER capability");
            self.drop_operation(id, &operation, &text);
            return;
        }
        let principal = framework.info.principal.as_deref();
        if let Err(text) = validation::validate_in_series(&operation, &entry, principal, Some(&framework.info), &mut budget.series) {
            let place = format!("{agent} at {} ({})", entry.pid, entry.info.hostname());
            self.drop_operation(id, &operation, &format!("{text}; on agent {place}"));
            return;
        }
        if let Err(text) = authorization::operation(&self.authorizer_of(&framework), Subject::new(principal), &operation) {
            let principal = principal.unwrap_or_default();
            self.drop_operation(id, &operation, &format!("Principal '{principal}' no authorized to {text}"));
            return;
        }
        if operation.r#type() == Type::Destroy {
            self.rescind_offers_with(&entry, &operation);
        }
        let converted = match consumed_resources(&operation) {
            Some(held) => budget.hold(kind, &held).map(|()| entry.total_resources.clone()),
            None => resource_conversions(&operation)
                .and_then(|conversions| budget.convert(kind, conversions, || self.total_after(agent, &operation))),
        };
        match converted {
            Ok(total) => {
                self.note_acceptance(id, kind.as_str_name());
                self.apply_operation(Some(id), agent, operation, total);
            }
            Err(text) => self.drop_operation(id, &operation, &text),
        }
    }

    /// A shared volume may be offered to others; it must not be used any more.
    fn rescind_offers_with(&mut self, agent: &Agent, operation: &Operation) {
        let volumes = operation.destroy.as_ref().map_or(&[][..], |destroy| &destroy.volumes);
        let volumes: Vec<_> = volumes.iter().filter_map(resources::Resource::from_proto).collect();
        for id in &agent.offers {
            let offered = self.state.offers.get(id).map(|offer| offer.resources.clone()).unwrap_or_default();
            if volumes.iter().any(|volume| offered.contains_resource(volume)) {
                self.rescind_offer(id);
            }
        }
    }
}

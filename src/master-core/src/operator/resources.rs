//! Reservations and volumes that an operator makes on an agent (upstream: src/master/http.cpp `_reserve`,
//! `_createVolumes`, `_operation` and their like).

use authorizer::Subject;
use proto::mesos::Filters;
use proto::mesos::offer::{Operation, operation::Type};
use resources::resource_conversions;

use super::{Refusal, bad};
use crate::Resources;
use crate::authorization::{self, FORBIDDEN};
use crate::ids::{AgentId, Principal};
use crate::master::Master;
use crate::state::Agent;
use crate::validation::operation as validation;

impl Master {
    /// Takes back offers as far as the operation needs their resources, and performs it.
    pub(super) fn convert_for_operator(
        &mut self,
        id: &AgentId,
        mut operation: Operation,
        principal: Option<&Principal>,
        subject: Subject<'_>,
    ) -> Result<(), Refusal> {
        let Some(agent) = self.agent(id).cloned() else { return Err(bad("No agent found with specified ID")) };
        resources::validate_and_upgrade(&mut operation).map_err(bad)?;
        let kind = operation.r#type().as_str_name();
        let place = match operation.r#type() {
            Type::Unreserve | Type::Destroy => String::new(),
            _ => format!(" on agent {id} at {} ({})", agent.pid, agent.info.hostname()),
        };
        let name = principal.and_then(|principal| principal.value.as_deref());
        validation::validate(&operation, &agent, name, None)
            .map_err(|text| bad(format!("Invalid {kind} operation{place}: {text}")))?;
        authorization::operation(&self.config.authorizer, subject, &operation)
            .map_err(|_| (403, FORBIDDEN.to_owned()))?;
        let conversions = resource_conversions(&operation);
        let conversions = conversions.map_err(|text| bad(format!("Invalid {kind} operation: {text}")))?;
        let mut required = Resources::new();
        conversions.iter().for_each(|conversion| required += &conversion.consumed);
        self.take_back_offers(&agent, &operation, required);
        let total = self.total_after(id, &operation).map_err(|text| {
            // The error of 1.11.0 lists what is available.
            let available = self.allocator.agent_available(id).unwrap_or_default();
            (409, available.apply_operation(&operation).err().unwrap_or(text))
        })?;
        self.allocator.update_available(id, std::slice::from_ref(&operation)).map_err(|text| (409, text))?;
        self.apply_operation(None, id, operation, total);
        Ok(())
    }

    fn take_back_offers(&mut self, agent: &Agent, operation: &Operation, mut required: Resources) {
        let mut recovered = Resources::new();
        for id in &agent.offers {
            let Some(offered) = self.state.offers.get(id).map(|offer| offer.resources.unallocated()) else { continue };
            let rest = &required - &offered;
            if rest == required {
                continue;
            }
            required = rest;
            recovered += &offered;
            // For the usual 5 seconds.
            self.rescind_filtered(id, Some(&Filters::default()));
            if recovered.apply_operation(operation).is_ok() {
                break;
            }
        }
    }
}

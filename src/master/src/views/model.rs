//! Frameworks, agents, tasks and executors as messages of the operator API (upstream: src/master/http.cpp
//! `model`, src/common/protobuf_utils.cpp `createAgentResponse`).

use master_core::WallTime;
use master_core::ids::AgentId;
use master_core::state::{Agent, Framework, Offer, Operation, State};
use proto::Writer;
use proto::mesos::internal::update_slave_message;
use proto::mesos::master::response::{get_agents, get_frameworks};
use proto::mesos::{self, ExecutorInfo, resource};
use proto::numbers::mesos::master::response::get_agents::agent as number;
use resources::{Form, to_endpoint_format};

/// Writes a registered agent: a `GetAgents.Agent`.
pub fn agent(writer: &mut Writer, agent: &Agent) {
    writer.bytes(number::AGENT_INFO, agent.info.fields().rest());
    agent_session(writer, agent);
    agent.total_resources.encode(writer, number::TOTAL_RESOURCES, Form::Endpoint);
    agent.total_used_resources().encode(writer, number::ALLOCATED_RESOURCES, Form::Endpoint);
    agent.offered_resources.encode(writer, number::OFFERED_RESOURCES, Form::Endpoint);
    agent.capabilities.to_proto().iter().for_each(|capability| writer.made(number::CAPABILITIES, capability));
    let providers = agent.resource_providers.iter().filter_map(|(id, provider)| provider_of(agent, id, provider));
    providers.for_each(|provider| writer.made(number::RESOURCE_PROVIDERS, &provider));
    agent_drain(writer, agent);
}

/// The fields of [`agent`] before its resources.
pub(super) fn agent_session(writer: &mut Writer, agent: &Agent) {
    writer.bool(number::ACTIVE, agent.active);
    writer.string(number::VERSION, &agent.version);
    writer.string(number::PID, &agent.pid.to_string());
    time(writer, number::REGISTERED_TIME, Some(agent.registered_time));
    time(writer, number::REREGISTERED_TIME, agent.reregistered_time);
}

/// The last fields of [`agent`].
pub(super) fn agent_drain(writer: &mut Writer, agent: &Agent) {
    writer.bool(number::DEACTIVATED, agent.deactivated);
    agent.drain_info.iter().for_each(|drain| writer.made(number::DRAIN_INFO, drain));
    time(writer, number::ESTIMATED_DRAIN_START_TIME, agent.estimated_drain_start);
}

fn time(writer: &mut Writer, field: u32, time: Option<WallTime>) {
    time.iter().for_each(|time| writer.made(field, &time.to_time_info()));
}

/// A resource provider, with what it has after the operations that were accepted.
fn provider_of(agent: &Agent, id: &str, provider: &update_slave_message::ResourceProvider) -> Option<get_agents::agent::ResourceProvider> {
    Some(get_agents::agent::ResourceProvider {
        resource_provider_info: provider.info.clone()?,
        total_resources: agent.resources_of_provider(id).to_proto(),
    })
}

/// A framework, live or completed.
pub fn framework(framework: &Framework, state: &State) -> get_frameworks::Framework {
    let offers = framework.offers.iter().filter_map(|id| state.offers.get(id));
    let inverse = framework.inverse_offers.iter().filter_map(|id| state.inverse_offers.get(id));
    get_frameworks::Framework {
        offers: offers.map(|o| offer(o, state)).collect(),
        inverse_offers: inverse.map(|offer| offer.to_proto()).collect(),
        ..framework_without_offers(framework)
    }
}

/// A framework without its outstanding offers.
pub fn framework_without_offers(framework: &Framework) -> get_frameworks::Framework {
    // A recovered framework has not subscribed to this master yet.
    let subscribed = |time: WallTime| (time != WallTime::default()).then(|| time.to_time_info());
    let in_full = |resources: &resources::Resources| {
        let mut list = resources.to_proto();
        to_endpoint_format(&mut list);
        list
    };
    get_frameworks::Framework {
        framework_info: (*framework.info).clone(),
        active: framework.active,
        connected: framework.connected(),
        recovered: framework.recovered(),
        registered_time: subscribed(framework.registered_time),
        reregistered_time: subscribed(framework.reregistered_time),
        unregistered_time: framework.unregistered_time.map(|time| time.to_time_info()),
        offers: Vec::new(),
        inverse_offers: Vec::new(),
        allocated_resources: in_full(&framework.total_used_resources),
        offered_resources: in_full(&framework.total_offered_resources),
        offer_constraints: Some(framework.offer_constraints.as_ref().map(|constraints| constraints.stated().clone()).unwrap_or_default()),
    }
}

/// An outstanding offer, as the framework received it.
pub fn offer(offer: &Offer, state: &State) -> mesos::Offer {
    let agent = state.agents.get(&offer.agent_id);
    let info = agent.map(|agent| &agent.info);
    let framework = state.frameworks.get(&offer.framework_id);
    let executors = framework.and_then(|framework| framework.executors.get(&offer.agent_id));
    let executors = executors.map(|executors| executors.keys().map(|id| id.to_proto()).collect()).unwrap_or_default();
    mesos::Offer {
        id: offer.id.to_proto(),
        framework_id: offer.framework_id.to_proto(),
        slave_id: offer.agent_id.to_proto(),
        hostname: info.map(|info| info.hostname().into()).unwrap_or_default(),
        url: agent.map(|agent| agent.url()),
        domain: info.and_then(|info| info.domain()),
        resources: offer.resources.to_proto(),
        attributes: info.map(|info| info.attributes()).unwrap_or_default(),
        executor_ids: executors,
        unavailability: offer.unavailability,
        allocation_info: Some(resource::AllocationInfo { role: Some(offer.role.clone()) }),
    }
}

/// Every framework that the master remembers.
pub fn all_frameworks(state: &State) -> impl Iterator<Item = &Framework> {
    state.frameworks.values().chain(state.completed_frameworks.iter().map(|(_, f)| f)).map(|f| &**f)
}

/// Executors of live and completed frameworks, with their agents.
pub fn executors(state: &State) -> impl Iterator<Item = (&AgentId, &ExecutorInfo)> {
    let by_agent = all_frameworks(state).flat_map(|framework| &framework.executors);
    by_agent.flat_map(|(agent, executors)| executors.values().map(move |info| (agent, &**info)))
}

/// The operations that agents work on.
pub fn operations(state: &State) -> impl Iterator<Item = &Operation> {
    state.agents.values().flat_map(|agent| agent.operations.values()).map(|operation| &**operation)
}

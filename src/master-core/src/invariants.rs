//! What must hold between any two events. The simulator and the tests check it after each.

use std::collections::BTreeMap;

use litemap::LiteMap;
use resources::consumed_resources;

use crate::Resources;
use crate::ids::{AgentId, FrameworkId};
use crate::master::Master;
use crate::state::{Agent, Connection, Framework, FrameworkState, Hold};
use crate::tasks::is_over;

type Check = Result<(), String>;

/// Checks the books against each other. The error says what does not agree.
pub fn check(master: &Master) -> Check {
    let state = master.state();
    for agent in state.agents.values() {
        check_agent(master, agent).map_err(|text| format!("agent {}: {text}", agent.id))?;
    }
    for framework in state.frameworks.values() {
        check_framework(master, framework).map_err(|text| format!("framework {}: {text}", framework.id))?;
    }
    master.launches.check(state)?;
    check_offers(master)?;
    check_inverse_offers(master)?;
    let mut operation_ids = crate::state::OperationIds::default();
    state.agents.values().flat_map(|agent| agent.operations.values()).for_each(|operation| operation_ids.insert(operation));
    ensure(operation_ids == state.operation_ids, || "the index of operation IDs differs from the agents' operations".into())?;
    check_indexes(master)
}

fn ensure(holds: bool, text: impl FnOnce() -> String) -> Check {
    if holds { Ok(()) } else { Err(text()) }
}

fn same<K: Ord + Clone + std::fmt::Debug>(
    what: &str,
    expected: &BTreeMap<K, Resources>,
    found: &LiteMap<K, Resources>,
) -> Check {
    for (key, amount) in expected {
        let other = found.get(key).cloned().unwrap_or_default();
        ensure(other == *amount, || format!("{what} for {key:?}: {other} in the books, {amount} counted"))?;
    }
    match found.keys().find(|key| !expected.contains_key(key)) {
        Some(key) => Err(format!("{what} for {key:?} in the books, none counted")),
        None => Ok(()),
    }
}

fn add<K: Ord>(map: &mut BTreeMap<K, Resources>, key: K, amount: &Resources) {
    if !amount.is_empty() {
        *map.entry(key).or_default() += amount;
    }
}

/// What frameworks use for operations that are under way.
fn held(agent: &Agent) -> impl Iterator<Item = (&FrameworkId, Resources)> {
    let operations = agent.operations.values().filter(|operation| operation.hold == Hold::Used);
    operations.filter_map(|operation| Some((operation.framework_id.as_ref()?, consumed_resources(&operation.info)?)))
}

fn check_agent(master: &Master, agent: &Agent) -> Check {
    let state = master.state();
    for (elsewhere, text) in [
        (state.recovered_agents.contains_key(&agent.id), "recovered"),
        (state.unreachable_agents.contains_key(&agent.id), "unreachable"),
        (state.gone_agents.contains_key(&agent.id), "gone"),
        (state.removed_agents.contains(&agent.id), "removed"),
    ] {
        ensure(!elsewhere, || format!("registered and {text}"))?;
    }
    ensure(agent.connected || !agent.active, || "active but not connected".into())?;
    ensure(agent.active || agent.offers.is_empty(), || "inactive, with offers".into())?;
    ensure(agent.connected || agent.reregistration_deadline.is_some(), || "disconnected without deadline".into())?;
    ensure(master.observers.contains_key(&agent.observer), || "not observed".into())?;

    let mut used: BTreeMap<FrameworkId, Resources> = BTreeMap::new();
    for (id, tasks) in &agent.tasks {
        let framework = state.frameworks.get(id).ok_or_else(|| format!("tasks of unknown framework {id}"))?;
        for task in tasks {
            let task = framework.tasks.get(task).ok_or_else(|| format!("unknown task {task} of {id}"))?;
            ensure(task.agent_id == agent.id, || format!("task {} is on {}", task.id, task.agent_id))?;
            if !is_over(task.state) {
                add(&mut used, id.clone(), &task.resources);
            }
        }
    }
    for (id, executors) in &agent.executors {
        for (executor, info) in executors {
            let known = state.frameworks.get(id).is_none_or(|framework| framework.has_executor(&agent.id, executor));
            ensure(known, || format!("executor {executor} is unknown to framework {id}"))?;
            add(&mut used, id.clone(), &Resources::from_proto(&info.resources));
        }
    }
    for (id, held) in held(agent) {
        add(&mut used, id.clone(), &held);
    }
    for ((id, _), resources) in master.launches.strays(&agent.id) {
        add(&mut used, id.clone(), resources);
    }
    same("used", &used, &agent.used_resources)?;
    check_allocation(master, agent, used)
}

/// The allocator counts as allocated what is used and what is offered, nothing else.
fn check_allocation(master: &Master, agent: &Agent, mut expected: BTreeMap<FrameworkId, Resources>) -> Check {
    let mut offered = Resources::default();
    for offer in &agent.offers {
        let offer = master.state().offers.get(offer).ok_or_else(|| format!("unknown offer {offer}"))?;
        offered += &offer.resources;
        add(&mut expected, offer.framework_id.clone(), &offer.resources);
    }
    ensure(offered == agent.offered_resources, || {
        format!("offered: {} in the books, {offered} counted", agent.offered_resources)
    })?;
    let allocation = master.allocator.agent_allocation(&agent.id);
    let found = allocation.into_iter().flatten().map(|(id, amount)| (id.clone(), amount.clone())).collect();
    same("allocated", &expected, &found)?;
    let total = master.allocator.agent_total(&agent.id);
    ensure(total == Some(&agent.total_resources), || "the allocator knows another total".into())
}

fn check_framework(master: &Master, framework: &Framework) -> Check {
    let state = master.state();
    ensure(!state.completed_frameworks.contains(&framework.id), || "live and completed".into())?;
    ensure(framework.active || framework.offers.is_empty(), || "inactive, with offers".into())?;
    ensure(framework.connected() || !framework.active, || "active but not connected".into())?;
    let waits = framework.state == FrameworkState::Disconnected;
    ensure(waits == framework.failover_deadline.is_some(), || "failover deadline and state disagree".into())?;
    let connection = match (framework.state, &framework.connection) {
        (FrameworkState::Recovered, Connection::None) => true,
        (FrameworkState::Connected, Connection::Http(http)) => {
            master.connections.get(&http.connection) == Some(&framework.id)
        }
        (FrameworkState::Connected | FrameworkState::Disconnected, Connection::Pid(pid)) => {
            master.framework_pids.get(pid) == Some(&framework.id)
        }
        (FrameworkState::Disconnected, Connection::HttpClosed) => true,
        (FrameworkState::Recovered, Connection::Pid(_) | Connection::Http(_) | Connection::HttpClosed)
        | (FrameworkState::Connected, Connection::None | Connection::HttpClosed)
        | (FrameworkState::Disconnected, Connection::None | Connection::Http(_)) => false,
    };
    ensure(connection, || format!("{:?} over {:?}", framework.state, framework.connection))?;

    let mut used: BTreeMap<AgentId, Resources> = BTreeMap::new();
    for (id, task) in &framework.tasks {
        let agent = state.agents.get(&task.agent_id).ok_or_else(|| format!("task {id} on unknown agent"))?;
        let known = agent.tasks.get(&framework.id).is_some_and(|tasks| tasks.contains(id));
        ensure(known, || format!("task {id} is unknown to agent {}", task.agent_id))?;
        let record: proto::mesos::Task = task.fields().decode();
        let agrees = record.state() == task.state && Resources::from_proto(&record.resources) == task.resources;
        ensure(agrees, || format!("task {id} differs from its record"))?;
        if !is_over(task.state) {
            add(&mut used, task.agent_id.clone(), &task.resources);
        }
    }
    for (agent, executors) in &framework.executors {
        for (executor, info) in executors {
            let known = state.agents.get(agent).is_some_and(|agent| agent.has_executor(&framework.id, executor));
            ensure(known, || format!("executor {executor} is unknown to agent {agent}"))?;
            add(&mut used, agent.clone(), &Resources::from_proto(&info.resources));
        }
    }
    for agent in state.agents.values() {
        for (_, held) in held(agent).filter(|(id, _)| **id == framework.id) {
            add(&mut used, agent.id.clone(), &held);
        }
        for (_, resources) in master.launches.strays(&agent.id).filter(|((id, _), _)| *id == framework.id) {
            add(&mut used, agent.id.clone(), resources);
        }
    }
    let total: Resources = used.values().sum();
    // Ranges and sets of several agents may overlap, so that only scalars add up.
    ensure(total.scalars() == framework.total_used_resources.scalars(), || {
        format!("used in total: {} in the books, {total} counted", framework.total_used_resources)
    })?;
    let twice = framework.unreachable_tasks.iter().find(|(id, _)| framework.tasks.contains_key(*id));
    ensure(twice.is_none(), || "a task is live and unreachable".into())?;
    check_roles(master, framework)
}

fn check_roles(master: &Master, framework: &Framework) -> Check {
    let mut expected = framework.roles.clone();
    expected.extend(framework.total_used_resources.allocations().keys().map(|role| role.to_string()));
    for role in &expected {
        let tracked = master.state().roles.get(role.as_str()).is_some_and(|ids| ids.contains(&framework.id));
        ensure(tracked, || format!("not tracked under role {role}"))?;
    }
    let stray = master.state().roles.iter().find(|(role, ids)| {
        ids.contains(&framework.id) && !expected.contains(&***role)
    });
    ensure(stray.is_none(), || format!("tracked under {:?} without cause", stray.map(|(role, _)| role)))
}

fn check_offers(master: &Master) -> Check {
    let state = master.state();
    for (id, offer) in &state.offers {
        let framework = state.frameworks.get(&offer.framework_id);
        let agent = state.agents.get(&offer.agent_id);
        let known = framework.is_some_and(|framework| framework.offers.contains(id))
            && agent.is_some_and(|agent| agent.offers.contains(id));
        ensure(known, || format!("offer {id} is not with its framework and its agent"))?;
        let single = offer.resources.iter().all(|resource| {
            resource.allocation_role().is_some_and(|role| **role == *offer.role)
        });
        ensure(single, || format!("offer {id} is not allocated to role {} alone", offer.role))?;
    }
    for framework in state.frameworks.values() {
        let mut offered: BTreeMap<AgentId, Resources> = BTreeMap::new();
        for id in &framework.offers {
            let offer = state.offers.get(id).ok_or_else(|| format!("unknown offer {id} of {}", framework.id))?;
            add(&mut offered, offer.agent_id.clone(), &offer.resources);
        }
        let total: Resources = offered.values().sum();
        // Ranges and sets of several agents may overlap, so that only scalars add up.
        ensure(total.scalars() == framework.total_offered_resources.scalars(), || format!("offered in total to {}", framework.id))?;
    }
    Ok(())
}

fn check_inverse_offers(master: &Master) -> Check {
    let state = master.state();
    for (id, offer) in &state.inverse_offers {
        let framework = state.frameworks.get(&offer.framework_id).filter(|framework| framework.active);
        let agent = state.agents.get(&offer.agent_id).filter(|agent| agent.active);
        let known = framework.is_some_and(|framework| framework.inverse_offers.contains(id))
            && agent.is_some_and(|agent| agent.inverse_offers.contains(id));
        ensure(known, || format!("inverse offer {id} is not with an active framework and agent"))?;
        let counted = master.allocator.is_asked_to_leave(&offer.framework_id, &offer.agent_id);
        ensure(counted, || format!("the allocator does not know inverse offer {id}"))?;
    }
    let of_frameworks: usize = state.frameworks.values().map(|framework| framework.inverse_offers.len()).sum();
    let of_agents: usize = state.agents.values().map(|agent| agent.inverse_offers.len()).sum();
    let all = state.inverse_offers.len();
    ensure(of_frameworks == all && of_agents == all, || "unknown inverse offers".into())
}

fn check_indexes(master: &Master) -> Check {
    let state = master.state();
    for agent in state.agents.values() {
        let found = master.agent_pids.get(&agent.pid).is_some_and(|ids| ids.contains(&agent.id));
        ensure(found, || format!("agent {} is not found by pid", agent.id))?;
    }
    for (pid, ids) in &master.agent_pids {
        let right = |id| state.agents.get(id).is_some_and(|agent| agent.pid == *pid);
        ensure(!ids.is_empty() && ids.iter().all(right), || format!("pid {pid} leads to agents that are not there"))?;
    }
    for id in master.framework_pids.values().chain(master.connections.values()) {
        ensure(state.frameworks.contains_key(id), || format!("a connection leads to unknown framework {id}"))?;
    }
    let observers = master.observers.len();
    ensure(observers == state.agents.len(), || format!("{observers} observers"))?;
    for (role, ids) in &state.roles {
        let known = !ids.is_empty() && ids.iter().all(|id| state.frameworks.contains_key(id));
        ensure(known, || format!("role {role} is held by unknown frameworks"))?;
    }
    Ok(())
}

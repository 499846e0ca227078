//! `master/*` metrics: counters of the core, and gauges derived from its state (upstream: src/master/metrics.cpp).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libprocess::http::percent_encode;
use libprocess::metrics::Metrics;
use master_core::state::{Agent, Framework, Task, is_terminal};
use master_core::{Resources, State};
use proto::mesos::quota::QuotaConfig;
use proto::mesos::{OperationState, TaskState, offer, scheduler, task_status};

use resources::{Resource, ResourceQuantities, Scalar};

use crate::registrar::Registrar;
use crate::shell::Handle;
use crate::subscribers::Subscribers;
use crate::views::model::all_frameworks;
use crate::views::roles::{known_roles, reserving_agents};

/// Adds the source of all `master/*` metrics.
pub fn install(metrics: &Metrics, handle: &Handle, subscribers: &Subscribers, registrar: &Registrar, per_framework: bool) {
    let (handle, subscribers, registrar) = (handle.clone(), subscribers.clone(), registrar.clone());
    let added = metrics.source("master", move || {
        let (hits, waiting) = (handle.bodies.shared(), handle.waiting());
        let (handle, count, registrar) = (handle.clone(), subscribers.count(), registrar.clone());
        Box::pin(async move {
            handle.catch_up().await;
            let state = handle.state();
            let collected = tokio::task::spawn_blocking(move || {
                let mut values = collect(&state, count, per_framework);
                put(&mut values, "event_queue_messages", waiting as f64);
                put(&mut values, "http_cache_hits", hits as f64);
                of_registrar(&mut values, &registrar);
                values
            });
            collected.await.unwrap_or_default()
        })
    });
    if let Err(error) = added {
        tracing::warn!("Metrics of the master are not shown: {error}");
    }
}

fn of_registrar(values: &mut Values, registrar: &Registrar) {
    values.push(("registrar/queued_operations".to_owned(), registrar.queued() as f64));
    let size = registrar.registry().map_or(0, |registry| registry.text_length());
    values.push(("registrar/registry_size_bytes".to_owned(), size as f64));
    if let Some(status) = registrar.log_status() {
        values.push(("registrar/log/recovered".to_owned(), f64::from(u8::from(status.recovered))));
        values.push(("registrar/log/ensemble_size".to_owned(), status.ensemble_size as f64));
    }
}

type Values = Vec<(String, f64)>;

fn put(values: &mut Values, name: &str, value: f64) {
    values.push((format!("master/{name}"), value));
}

/// All values at one moment.
fn collect(state: &Arc<State>, subscribers: usize, per_framework: bool) -> Values {
    let mut values = Vec::new();
    put(&mut values, "uptime_secs", uptime(state));
    put(&mut values, "elected", f64::from(u8::from(state.elected_time.is_some())));
    put(&mut values, "operator_event_stream_subscribers", subscribers as f64);
    let registered: Vec<&Agent> = state.agents.values().map(|agent| &**agent).collect();
    let counts: Vec<TaskCounts> = all_frameworks(state).map(TaskCounts::of).collect();
    agents(&mut values, &registered, state);
    frameworks(&mut values, state);
    tasks(&mut values, &counts[..state.frameworks.len()]);
    resources(&mut values, &registered);
    allocator(&mut values, &registered, state);
    operations(&mut values, &registered, state);
    for (name, count) in state.counters.plain() {
        values.push((name.to_owned(), count as f64));
    }
    for ((state_number, source, reason), count) in &state.counters.reasons {
        if let Some(name) = reason_name(*state_number, *source, *reason) {
            put(&mut values, &name, *count as f64);
        }
    }
    for (principal, counters) in &state.counters.principals {
        values.push((format!("frameworks/{principal}/messages_received"), counters.received as f64));
        values.push((format!("frameworks/{principal}/messages_processed"), counters.processed as f64));
    }
    for name in ["event_queue_dispatches", "event_queue_http_requests"] {
        put(&mut values, name, 0.0);
    }
    // Upstream counts none of them either.
    for name in ["slave_shutdowns_scheduled", "slave_shutdowns_completed", "slave_shutdowns_canceled"] {
        put(&mut values, name, 0.0);
    }
    if per_framework {
        for (framework, counts) in all_frameworks(state).zip(&counts) {
            of_framework(&mut values, framework, counts, state);
        }
    }
    values
}

fn uptime(state: &State) -> f64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    now.as_secs_f64() - state.start_time.as_secs_f64()
}

fn agents(values: &mut Values, agents: &[&Agent], state: &State) {
    let total = agents.len();
    let connected = agents.iter().filter(|agent| agent.connected).count();
    let active = agents.iter().filter(|agent| agent.active).count();
    put(values, "slaves_connected", connected as f64);
    put(values, "slaves_disconnected", (total - connected) as f64);
    put(values, "slaves_active", active as f64);
    put(values, "slaves_inactive", (total - active) as f64);
    put(values, "slaves_unreachable", state.unreachable_agents.len() as f64);
}

fn frameworks(values: &mut Values, state: &State) {
    let count = |wanted: &dyn Fn(&Framework) -> bool| state.frameworks.values().filter(|f| wanted(f)).count() as f64;
    put(values, "frameworks_connected", count(&|f| f.connected()));
    put(values, "frameworks_disconnected", count(&|f| !f.connected()));
    put(values, "frameworks_active", count(&|f| f.active));
    put(values, "frameworks_inactive", count(&|f| !f.active));
    put(values, "outstanding_offers", state.offers.len() as f64);
}

/// The numbers of a framework's tasks, indexed by state.
struct TaskCounts {
    live: [u64; TASK_STATES],
    unreachable: [u64; TASK_STATES],
}

const TASK_STATES: usize = TaskState::TaskUnknown as usize + 1;

impl TaskCounts {
    fn of(framework: &Framework) -> Self {
        // From a list, because the processor can then wait for the memory of many tasks at once.
        let count = |tasks: Vec<&Task>| {
            let mut counts = [0; TASK_STATES];
            tasks.iter().for_each(|task| counts[task.state as usize] += 1);
            counts
        };
        Self {
            live: count(framework.tasks.values().map(|task| &**task).collect()),
            unreachable: count(framework.unreachable_tasks.iter().map(|(_, task)| &**task).collect()),
        }
    }
}

fn tasks(values: &mut Values, counts: &[TaskCounts]) {
    for state in [TaskState::TaskStaging, TaskState::TaskStarting, TaskState::TaskRunning, TaskState::TaskKilling] {
        let name = state.as_str_name().to_lowercase().replace("task_", "tasks_");
        put(values, &name, counts.iter().map(|counts| counts.live[state as usize]).sum::<u64>() as f64);
    }
    // Those of a framework that is not partition aware are lost.
    let unreachable: u64 = counts.iter().map(|counts| counts.unreachable[TaskState::TaskUnreachable as usize]).sum();
    put(values, "tasks_unreachable", unreachable as f64);
}

/// Sums of scalars. A shared resource counts once, however many use it.
#[derive(Default)]
struct ScalarSums {
    exclusive: ResourceQuantities,
    shared: Resources,
}

impl ScalarSums {
    fn add(&mut self, resource: &Resource) {
        match resource.as_scalar() {
            Some(_) if resource.is_shared() => self.shared += resource,
            Some(amount) => self.exclusive.add_amount(resource.name(), amount),
            None => {}
        }
    }

    fn get(&self, name: &str) -> f64 {
        (self.exclusive.get(name) + self.shared.scalar(name).unwrap_or(Scalar::ZERO)).value()
    }
}

fn resources(values: &mut Values, agents: &[&Agent]) {
    let [mut lent, mut used, mut used_revocable]: [ScalarSums; 3] = Default::default();
    let all = agents.iter().flat_map(|agent| agent.total_resources.iter());
    all.filter(|resource| resource.is_revocable()).for_each(|resource| lent.add(resource));
    let in_use: Vec<&Resources> = agents.iter().flat_map(|agent| agent.used_resources.values()).collect();
    for resource in in_use.into_iter().flat_map(Resources::iter) {
        if resource.is_revocable() { used_revocable.add(resource) } else { used.add(resource) }
    }
    let mut totals = [("cpus", 0.0), ("gpus", 0.0), ("mem", 0.0), ("disk", 0.0)];
    for (name, amount) in agents.iter().flat_map(|agent| agent.info.scalars()) {
        totals.iter_mut().filter(|total| total.0 == name).for_each(|total| total.1 += amount);
    }
    for (infix, lent, used) in [("", None, used), ("_revocable", Some(lent), used_revocable)] {
        for (name, stated) in totals {
            let (total, used) = (lent.as_ref().map_or(stated, |lent| lent.get(name)), used.get(name));
            put(values, &format!("{name}{infix}_total"), total);
            put(values, &format!("{name}{infix}_used"), used);
            put(values, &format!("{name}{infix}_percent"), if total == 0.0 { 0.0 } else { used / total });
        }
    }
}

/// What the allocator works with, per resource and per role.
fn allocator(values: &mut Values, agents: &[&Agent], state: &State) {
    let resources = agents.iter().flat_map(|agent| agent.total_resources.iter());
    let total: ResourceQuantities = resources.filter(|resource| resource.as_scalar().is_some()).collect();
    let mut taken = ResourceQuantities::new();
    let mut by_role: BTreeMap<Arc<str>, ResourceQuantities> = BTreeMap::new();
    for framework in state.frameworks.values() {
        for resources in [&framework.total_used_resources, &framework.total_offered_resources] {
            taken += &resources.scalar_quantities();
            for (role, allocated) in resources.allocations() {
                *by_role.entry(role).or_default() += &allocated.scalar_quantities();
            }
        }
    }
    // Three are always there, also without agents.
    let names: BTreeSet<&str> = total.iter().map(|(name, _)| name.as_str()).chain(["cpus", "mem", "disk"]).collect();
    for name in names {
        let prefix = format!("allocator/mesos/resources/{name}");
        values.push((format!("{prefix}/total"), total.get(name).value()));
        values.push((format!("{prefix}/offered_or_allocated"), taken.get(name).value()));
    }
    for role in state.roles.keys() {
        let share = by_role.get(role).map_or(0.0, |allocated| {
            total.iter().map(|(name, amount)| allocated.get(name.as_str()).value() / amount.value()).fold(0.0, f64::max)
        });
        values.push((format!("allocator/mesos/roles/{role}/shares/dominant"), share));
    }
    for role in known_roles(state).into_keys() {
        let filters = state.offer_filters.get(&*role).copied().unwrap_or(0);
        values.push((format!("allocator/mesos/offer_filters/roles/{role}/active"), filters as f64));
    }
    for config in state.quota_configs.iter() {
        quota(values, config, by_role.get(config.role.as_str()));
    }
    for (role, consumed) in consumed_by_role(state) {
        for (name, amount) in consumed.iter() {
            let name = format!("allocator/mesos/quota/roles/{role}/resources/{}/consumed", name.as_str());
            values.push((name, amount.value()));
        }
    }
    // There is no queue in front of the allocator.
    for name in ["event_queue_dispatches", "mesos/event_queue_dispatches"] {
        values.push((format!("allocator/{name}"), 0.0));
    }
}

/// What is guaranteed to a role and what limits it, and how much of that it has.
fn quota(values: &mut Values, config: &QuotaConfig, taken: Option<&ResourceQuantities>) {
    let prefix = format!("allocator/mesos/quota/roles/{}/resources", config.role);
    let stated = [("guarantee", &config.guarantees), ("limit", &config.limits)];
    for (kind, amounts) in stated {
        values.extend(amounts.iter().map(|(name, amount)| (format!("{prefix}/{name}/{kind}"), amount.value)));
    }
    let names: BTreeSet<&String> = stated.iter().flat_map(|(_, amounts)| amounts.keys()).collect();
    for name in names {
        let taken = taken.map_or(0.0, |taken| taken.get(name).value());
        values.push((format!("{prefix}/{name}/offered_or_allocated"), taken));
    }
}

/// The scalars that count against each role's quota; under the empty name, what all roles have together.
fn consumed_by_role(state: &State) -> BTreeMap<String, ResourceQuantities> {
    let mut result: BTreeMap<String, ResourceQuantities> = BTreeMap::new();
    let mut add = |role: &str, resources: &Resources| {
        let amount = resources.scalar_quantities();
        let holders = resources::roles::ancestors(role).into_iter().chain([role, ""]);
        holders.for_each(|holder| *result.entry(holder.to_owned()).or_default() += &amount);
    };
    for agent in reserving_agents(state) {
        agent.total_resources.reservations().iter().for_each(|(role, reserved)| add(role, reserved));
    }
    for framework in state.frameworks.values() {
        let used = framework.total_used_resources.unreserved().non_revocable();
        used.allocations().iter().for_each(|(role, allocated)| add(role, allocated));
    }
    result
}

/// Offer operations that change resources: how many agents work on, and how the others ended.
fn operations(values: &mut Values, agents: &[&Agent], state: &State) {
    use offer::operation::Type;
    const KINDS: [Type; 8] = [
        Type::Create,
        Type::CreateDisk,
        Type::Destroy,
        Type::DestroyDisk,
        Type::GrowVolume,
        Type::Reserve,
        Type::ShrinkVolume,
        Type::Unreserve,
    ];
    const STATES: [(&str, OperationState); 8] = [
        ("dropped", OperationState::OperationDropped),
        ("error", OperationState::OperationError),
        ("failed", OperationState::OperationFailed),
        ("finished", OperationState::OperationFinished),
        ("gone_by_operator", OperationState::OperationGoneByOperator),
        ("pending", OperationState::OperationPending),
        ("recovering", OperationState::OperationRecovering),
        ("unreachable", OperationState::OperationUnreachable),
    ];
    let live = agents.iter().filter(|agent| !agent.operations.is_empty()).flat_map(|agent| agent.operations.values());
    let pending: Vec<Type> = live
        .filter(|operation| operation.latest.state() == OperationState::OperationPending)
        .map(|operation| operation.info.r#type())
        .collect();
    let count = |kind: Type, state_of: OperationState| {
        let over = state.counters.operations_over.get(&(kind as i32, state_of as i32)).copied().unwrap_or(0);
        let under_way = pending.iter().filter(|pending| **pending == kind && state_of == OperationState::OperationPending);
        (over + under_way.count() as u64) as f64
    };
    for (name, state_of) in STATES {
        put(values, &format!("operations/{name}"), KINDS.iter().map(|kind| count(*kind, state_of)).sum());
    }
    let total = |kind: Type| STATES.iter().map(|(_, state_of)| count(kind, *state_of)).sum::<f64>();
    put(values, "operations/total", KINDS.iter().map(|kind| total(*kind)).sum());
    for kind in KINDS {
        let prefix = format!("operations/{}", kind.as_str_name().to_lowercase());
        for (name, state_of) in STATES {
            put(values, &format!("{prefix}/{name}"), count(kind, state_of));
        }
        put(values, &format!("{prefix}/total"), total(kind));
    }
}

/// `task_failed/source_executor/reason_command_executor_failed`
fn reason_name(state: i32, source: i32, reason: i32) -> Option<String> {
    let state = TaskState::try_from(state).ok()?.as_str_name().to_lowercase();
    let source = task_status::Source::try_from(source).ok()?.as_str_name().to_lowercase();
    let reason = task_status::Reason::try_from(reason).ok()?.as_str_name().to_lowercase();
    Some(format!("{state}/{source}/{reason}"))
}

fn of_framework(values: &mut Values, framework: &Framework, counts: &TaskCounts, state: &State) {
    let prefix = format!("frameworks/{}/{}/", percent_encode(&framework.info.name), framework.id);
    let counters = state.counters.frameworks.get(&framework.id);
    put(values, &format!("{prefix}subscribed"), f64::from(u8::from(framework.connected())));
    let by_number = |map: Option<&imbl::OrdMap<i32, u64>>, number: i32| map.and_then(|m| m.get(&number)).copied().unwrap_or(0) as f64;

    let calls = counters.map(|c| &c.calls);
    put(values, &format!("{prefix}calls"), calls.map_or(0, |c| c.values().sum::<u64>()) as f64);
    for kind in all_calls() {
        let name = kind.as_str_name().to_lowercase();
        put(values, &format!("{prefix}calls/{name}"), by_number(calls, kind as i32));
    }
    let events = counters.map(|c| &c.events);
    put(values, &format!("{prefix}events"), events.map_or(0, |c| c.values().sum::<u64>()) as f64);
    for kind in all_events() {
        let name = kind.as_str_name().to_lowercase();
        put(values, &format!("{prefix}events/{name}"), by_number(events, kind as i32));
    }
    for (name, count) in [
        ("offers/sent", counters.map(|c| c.offers_sent)),
        ("offers/accepted", counters.map(|c| c.offers_accepted)),
        ("offers/declined", counters.map(|c| c.offers_declined)),
        ("offers/rescinded", counters.map(|c| c.offers_rescinded)),
    ] {
        put(values, &format!("{prefix}{name}"), count.unwrap_or(0) as f64);
    }
    let ended = counters.map(|c| &c.tasks);
    for number in 0..=13 {
        let Ok(task_state) = TaskState::try_from(number) else { continue };
        let (kind, count) = match is_terminal(task_state) {
            true => ("terminal", by_number(ended, number)),
            false => ("active", (counts.live[task_state as usize] + counts.unreachable[task_state as usize]) as f64),
        };
        put(values, &format!("{prefix}tasks/{kind}/{}", task_state.as_str_name().to_lowercase()), count);
    }
    let operations = counters.map(|c| &c.operations);
    put(values, &format!("{prefix}operations"), operations.map_or(0, |c| c.values().sum::<u64>()) as f64);
    for number in 1..=14 {
        let Ok(kind) = offer::operation::Type::try_from(number) else { continue };
        put(values, &format!("{prefix}operations/{}", kind.as_str_name().to_lowercase()), by_number(operations, number));
    }
    for role in &framework.roles {
        let suppressed = framework.suppressed_roles.contains(role);
        put(values, &format!("{prefix}roles/{role}/suppressed"), f64::from(u8::from(suppressed)));
    }
}

fn all_calls() -> impl Iterator<Item = scheduler::call::Type> {
    (1..=17).filter_map(|number| scheduler::call::Type::try_from(number).ok())
}

fn all_events() -> impl Iterator<Item = scheduler::event::Type> {
    (1..=11).filter_map(|number| scheduler::event::Type::try_from(number).ok())
}

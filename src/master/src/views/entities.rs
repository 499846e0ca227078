//! One agent, framework, task or executor as the endpoints print it, key by key in upstream's order
//! (upstream: src/master/readonly_handler.cpp `SlaveWriter`, `FullFrameworkWriter`, src/common/http.cpp).

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use daemon::hardening::secrets;
use http_api::parts::{command, labels, status};
use master_core::{Fields, Resources};
use master_core::state::{Agent, AgentInfo, Connection, Framework, Offer, State, Task};
use proto::descriptor::MessageDescriptor;
use proto::json::{Array, Json, Object, Protobuf, print_wire, write_object};
use proto::mesos::{CommandInfo, DomainInfo, ExecutorInfo, TaskStatus};
use proto::numbers::mesos::{label, labels, task as number, task_status};
use proto::mesos;
use resources::{Attributes, Resource, Value, to_endpoint_format};

use super::cache::Cache;
use super::lists::Serialized;
use super::page::Page;
use super::viewer::Viewer;

/// The keys of an agent's info that every list of agents begins with.
pub fn slave_info(o: &mut Object<'_>, info: &AgentInfo) {
    let info = info.without_resources();
    o.field("id", info.id.as_ref().map_or("", |id| id.value.as_str()));
    o.field("hostname", &info.hostname);
    o.field("port", &info.port());
    o.field("attributes", &Attributes::from_proto(&info.attributes));
    domain(o, info.domain.as_ref());
}

/// `domain`, if set.
pub fn domain(o: &mut Object<'_>, domain: Option<&DomainInfo>) {
    if let Some(domain) = domain {
        o.field("domain", &Protobuf(domain));
    }
}

/// The registered agents as in `/state`, from the cache. `None` if the reader does not see all roles.
pub fn cached_agents<'a>(state: &'a State, viewer: &Viewer, cache: &Cache) -> Option<Serialized<'a, Agent, (), String>> {
    let all = state.agents.values().map(|agent| (agent, &()));
    let mut print = |out: &mut String, (agent, ()): (&Arc<Agent>, &())| write_object(out, |o| agent_fields(o, agent, viewer));
    viewer.sees_all_roles().then(|| cache.agents.serialize(("slaves", None), all, &mut print))
}

/// Appends the JSON object `text` with one or more further fields.
pub fn extended(out: &mut String, text: &str, more: impl FnOnce(&mut Object<'_>)) {
    out.push_str(text);
    // Two objects are joined: a comma replaces the braces between them.
    out.pop();
    let joint = out.len();
    write_object(out, more);
    out.replace_range(joint..=joint, ",");
}

/// A registered agent as in `/state`. Sums tell of all roles.
pub fn agent_fields(o: &mut Object<'_>, agent: &Agent, viewer: &Viewer) {
    slave_info(o, &agent.info);
    o.field("pid", &agent.pid.to_string());
    o.field("registered_time", &agent.registered_time.as_secs_f64());
    o.optional("reregistered_time", agent.reregistered_time.map(|time| time.as_secs_f64()));
    let total = &agent.total_resources;
    o.field("resources", total);
    o.field("used_resources", &agent.total_used_resources());
    o.field("offered_resources", &agent.offered_resources);
    o.object("reserved_resources", |o| {
        for (role, reserved) in total.reservations().into_iter().filter(|(role, _)| viewer.sees_role(role)) {
            o.field(&role, &reserved);
        }
    });
    o.field("unreserved_resources", &total.unreserved());
    o.field("active", &agent.active);
    o.field("deactivated", &agent.deactivated);
    o.field("version", &*agent.version);
    o.array("capabilities", |a| {
        for capability in agent.capabilities.iter() {
            a.element(capability.as_str_name());
        }
    });
    if let Some(drain) = &agent.drain_info {
        o.field("drain_info", &Protobuf(drain));
        o.optional("estimated_drain_start_time_seconds", agent.estimated_drain_start.map(|time| time.as_secs_f64()));
    }
}

/// The `_full` keys that `/slaves` adds.
pub fn agent_resources_in_full(o: &mut Object<'_>, agent: &Agent, viewer: &Viewer) {
    let total = viewer.resources(&agent.total_resources);
    o.object("reserved_resources_full", |o| {
        for (role, reserved) in total.reservations() {
            o.array(&role, |a| in_full(a, &reserved));
        }
    });
    o.array("unreserved_resources_full", |a| in_full(a, &total.unreserved()));
    o.array("used_resources_full", |a| in_full(a, &viewer.resources(&agent.total_used_resources())));
    o.array("offered_resources_full", |a| in_full(a, &viewer.resources(&agent.offered_resources)));
}

fn in_full(a: &mut Array<'_>, resources: &Resources) {
    for resource in resources.iter() {
        if resource.is_plain() && !matches!(resource.value(), Value::Set(_)) {
            a.object(|o| plain_in_full(o, resource));
        } else {
            a.element(&Protobuf(&in_endpoint_format(resource)));
        }
    }
}

fn in_endpoint_format(resource: &Resource) -> mesos::Resource {
    let mut message = resource.to_proto();
    to_endpoint_format(std::slice::from_mut(&mut message));
    message
}

/// The most common resources, without the detour through a message.
fn plain_in_full(o: &mut Object<'_>, resource: &Resource) {
    o.field("name", resource.name().as_str());
    o.field("type", resource.value().kind().as_str_name());
    match resource.value() {
        Value::Scalar(amount) => o.object("scalar", |o| o.field("value", &amount.value())),
        Value::Ranges(ranges) => o.object("ranges", |o| {
            o.array("range", |a| {
                for range in ranges.iter() {
                    a.object(|o| {
                        o.field("begin", &range.begin);
                        o.field("end", &range.end);
                    });
                }
            });
        }),
        Value::Set(_) => {}
    }
    o.field("role", "*");
    if let Some(role) = resource.allocation_role() {
        o.object("allocation_info", |o| o.optional("role", Some(&**role).filter(|role| !role.is_empty())));
    }
}

/// The keys of a framework that `/state-summary` and `/state` share.
pub fn framework_summary(o: &mut Object<'_>, framework: &Framework) {
    o.field("id", framework.id.as_str());
    o.field("name", &framework.info.name);
    // Only of frameworks that use libprocess messages.
    if let Connection::Pid(pid) = &framework.connection {
        o.field("pid", &pid.to_string());
    }
    o.field("used_resources", &framework.total_used_resources);
    o.field("offered_resources", &framework.total_offered_resources);
    o.array("capabilities", |a| {
        for capability in &framework.info.capabilities {
            a.element(capability.r#type().as_str_name());
        }
    });
    o.field("hostname", framework.info.hostname());
    o.field("webui_url", framework.info.webui_url());
    o.field("active", &framework.active);
    o.field("connected", &framework.connected());
    o.field("recovered", &framework.recovered());
}

/// A framework with the number of its tasks in place of its lists.
pub fn brief_framework(o: &mut Object<'_>, framework: &Framework, viewer: &Viewer) {
    framework_head(o, framework);
    let shown = framework.tasks.values().filter(|task| viewer.sees_task(task, &framework.info));
    o.field("task_count", &(shown.count() as u64));
    if let Some(list) = &framework.info.labels {
        labels(o, list);
    }
}

/// The keys of a framework that precede its lists.
fn framework_head(o: &mut Object<'_>, framework: &Framework) {
    framework_summary(o, framework);
    let info = &framework.info;
    o.field("user", &info.user);
    o.field("failover_timeout", &info.failover_timeout());
    o.field("checkpoint", &info.checkpoint());
    o.field("registered_time", &framework.registered_time.as_secs_f64());
    o.field("unregistered_time", &framework.unregistered_time.unwrap_or_default().as_secs_f64());
    if let Some(principal) = &info.principal {
        o.field("principal", principal);
    }
    let mut all = framework.total_used_resources.clone();
    all += &framework.total_offered_resources;
    o.field("resources", &all);
    if framework.registered_time != framework.reregistered_time {
        o.field("reregistered_time", &framework.reregistered_time.as_secs_f64());
    }
    if framework.capabilities.multi_role {
        o.field("roles", &info.roles);
    } else {
        #[allow(deprecated)]
        o.field("role", info.role());
    }
}

/// A framework as in `/state` and `/frameworks`.
pub fn framework(o: &mut Object<'_>, page: &mut Page, framework: &Framework, state: &State, viewer: &Viewer, cache: &Cache) {
    framework_head(o, framework);
    let info = &framework.info;
    let mut tasks = |name, tasks: &mut dyn Iterator<Item = &Arc<Task>>| {
        let (items, shown) = (tasks.map(|task| (task, &())), |task: &Task| viewer.sees_task(task, info));
        let list = cache.tasks.serialize((name, Some(&framework.id)), items, &mut |out, (t, ())| write_object(out, |o| task(o, t)));
        o.array(name, |a| list.write(a, Some(page), shown));
    };
    tasks("tasks", &mut framework.tasks.values());
    tasks("unreachable_tasks", &mut framework.unreachable_tasks.iter().map(|(_, task)| task));
    tasks("completed_tasks", &mut framework.completed_tasks.iter());
    o.array("offers", |a| {
        for offer in framework.offers.iter().filter_map(|id| state.offers.get(id)) {
            a.object(|o| self::offer(o, offer));
        }
    });
    let executors = framework.executors.iter().flat_map(|(agent, executors)| executors.values().map(move |info| (info, agent)));
    let shown = |executor: &ExecutorInfo| viewer.sees_executor(executor, info);
    let list = cache.executors.serialize(("executors", Some(&framework.id)), executors, &mut |out, (info, agent)| {
        write_object(out, |o| {
            executor(o, info);
            o.field("slave_id", agent.as_str());
        });
    });
    o.array("executors", |a| list.write(a, Some(page), shown));
    if let Some(list) = &info.labels {
        labels(o, list);
    }
    match &framework.offer_constraints {
        Some(constraints) => o.field("offer_constraints", &Protobuf(constraints.stated())),
        None => o.object("offer_constraints", |_| {}),
    }
}

/// An outstanding offer.
pub fn offer(o: &mut Object<'_>, offer: &Offer) {
    o.field("id", offer.id.as_str());
    o.field("framework_id", offer.framework_id.as_str());
    o.object("allocation_info", |o| o.field("role", &offer.role));
    o.field("slave_id", offer.agent_id.as_str());
    o.field("resources", &offer.resources);
}

/// A task.
pub fn task(o: &mut Object<'_>, task: &Task) {
    let mut fields = task.fields();
    o.field("id", task.id.as_str());
    o.field("name", fields.string(number::NAME).unwrap_or_default());
    o.field("framework_id", task.framework_id.as_str());
    o.field("executor_id", task.executor_id().unwrap_or_default());
    o.field("slave_id", task.agent_id.as_str());
    o.field("state", task.state.as_str_name());
    o.field("resources", &task.resources);
    let (statuses, labels) = (Fields::new(fields.all(number::STATUSES)), fields.message(number::LABELS));
    let (discovery, container) = (fields.bytes(number::DISCOVERY), fields.bytes(number::CONTAINER));
    let (user, health_check) = (fields.string(number::USER), fields.bytes(number::HEALTH_CHECK));
    let limits = fields.all(number::LIMITS);
    if !limits.is_empty() {
        o.field("limits", &Limits(&Fields::new(limits).decode::<mesos::Task>().limits));
    }
    o.field("role", task.role().unwrap_or_default());
    o.array("statuses", |a| statuses.messages(number::STATUSES).for_each(|fields| a.object(|o| status(o, &printed_of(fields)))));
    o.optional("user", user);
    if let Some(list) = labels {
        o.array("labels", |a| list.messages(labels::LABELS).for_each(|fields| a.object(|o| label(o, fields))));
    }
    static TYPES: LazyLock<[Option<MessageDescriptor>; 3]> =
        LazyLock::new(|| ["mesos.DiscoveryInfo", "mesos.ContainerInfo", "mesos.HealthCheck"].map(MessageDescriptor::find));
    for ((name, bytes), descriptor) in [("discovery", discovery), ("container", container), ("health_check", health_check)].into_iter().zip(*TYPES) {
        o.optional(name, descriptor.zip(bytes).map(|(descriptor, bytes)| Encoded(descriptor, bytes)));
    }
}

/// An encoded message of this type.
struct Encoded<'a>(MessageDescriptor, &'a [u8]);

impl Json for Encoded<'_> {
    fn write(&self, out: &mut String) {
        print_wire(out, self.0, self.1, false);
    }
}

/// The parts of a status that the endpoints print.
fn printed_of(mut status: Fields<'_>) -> TaskStatus {
    TaskStatus {
        state: status.integer(task_status::STATE).unwrap_or_default(),
        timestamp: status.double(task_status::TIMESTAMP),
        healthy: status.integer(task_status::HEALTHY).map(|healthy| healthy != 0),
        labels: status.message(task_status::LABELS).map(Fields::decode),
        container_status: status.message(task_status::CONTAINER_STATUS).map(Fields::decode),
        ..TaskStatus::default()
    }
}

fn label(o: &mut Object<'_>, mut fields: Fields<'_>) {
    o.optional("key", fields.string(label::KEY));
    o.optional("value", fields.string(label::VALUE));
}

struct Limits<'a>(&'a BTreeMap<String, proto::mesos::value::Scalar>);

impl Json for Limits<'_> {
    fn write(&self, out: &mut String) {
        write_object(out, |o| self.0.iter().for_each(|(name, scalar)| o.field(name, &scalar.value)));
    }
}

fn executor(o: &mut Object<'_>, info: &ExecutorInfo) {
    o.field("executor_id", &info.executor_id.value);
    o.field("name", info.name());
    o.field("framework_id", info.framework_id.as_ref().map_or("", |id| id.value.as_str()));
    let none = CommandInfo::default();
    o.object("command", |o| command(o, info.command.as_ref().unwrap_or(&none), secrets()));
    o.field("resources", &Resources::from_proto(&info.resources));
    if let Some(first) = info.resources.first() {
        o.field("role", first.allocation_info.as_ref().map_or("", |allocation| allocation.role()));
    }
    if let Some(list) = &info.labels {
        labels(o, list);
    }
    if info.r#type.is_some() {
        o.field("type", info.r#type().as_str_name());
    }
}

/// All tasks of a framework that the master still remembers: live, unreachable, completed.
pub fn all_tasks(framework: &Framework) -> impl Iterator<Item = &Task> {
    let live = framework.tasks.values();
    let unreachable = framework.unreachable_tasks.iter().map(|(_, task)| task);
    let completed = framework.completed_tasks.iter();
    live.chain(unreachable).chain(completed).map(|task| &**task)
}

#[cfg(test)]
mod tests {
    use proto::json;

    use super::*;

    #[test]
    fn resources_in_full_are_printed_as_their_messages() {
        let mut resources = Resources::parse_combined("cpus:1.5;cpus(a):0.001;mem:64;ports:[1-2,5-9];ports(a):[20-20];k:{x,y}", "*").unwrap();
        for role in [None, Some(""), Some("r")] {
            role.into_iter().for_each(|role| resources.allocate(role));
            let expected = json::array(|a| resources.iter().for_each(|resource| a.element(&Protobuf(&in_endpoint_format(resource)))));
            assert_eq!(json::array(|a| in_full(a, &resources)), expected);
        }
    }
}

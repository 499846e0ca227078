//! One framework, executor or task as `/state` prints it, key by key in upstream's order (upstream:
//! `FrameworkWriter`, `ExecutorWriter` in src/slave/http.cpp, src/common/http.cpp).

use agent_core::state::{Executor, Framework};
use daemon::hardening::secrets;
use http_api::parts::{command, labels, status};
use proto::json::{Object, Protobuf};
use proto::mesos::framework_info::capability::Type;
use proto::mesos::{Resource, Task, TaskInfo};
use resources::Resources;
use validation::secrets::Redact;

/// A framework.
#[allow(deprecated)] // FrameworkInfo.role
pub fn framework(o: &mut Object<'_>, framework: &Framework) {
    let info = &framework.info;
    o.field("id", framework.id.as_str());
    o.field("name", &info.name);
    o.field("user", &info.user);
    o.field("failover_timeout", &info.failover_timeout());
    o.field("checkpoint", &info.checkpoint());
    o.field("hostname", info.hostname());
    if let Some(principal) = &info.principal {
        o.field("principal", principal);
    }
    if info.capabilities.iter().any(|capability| capability.r#type() == Type::MultiRole) {
        o.field("roles", &info.roles);
    } else {
        o.field("role", info.role());
    }
    o.array("executors", |a| framework.executors.values().for_each(|e| a.object(|o| executor(o, e))));
    o.array("completed_executors", |a| framework.completed_executors.iter().for_each(|e| a.object(|o| executor(o, e))));
}

/// An executor with its tasks.
pub fn executor(o: &mut Object<'_>, executor: &Executor) {
    let info = &executor.info;
    o.field("id", executor.id.as_str());
    o.field("name", info.name());
    o.field("source", info.source());
    o.field("container", executor.container.as_str());
    o.field("directory", &executor.directory);
    o.field("resources", &executor.allocated_resources());
    if !info.resources.is_empty() {
        o.field("role", role(&info.resources));
    }
    if let Some(list) = &info.labels {
        labels(o, list);
    }
    if info.r#type.is_some() {
        o.field("type", info.r#type().as_str_name());
    }
    o.array("tasks", |a| executor.launched_tasks.values().for_each(|t| a.object(|o| task(o, t))));
    o.array("queued_tasks", |a| executor.queued_tasks.iter().for_each(|t| a.object(|o| queued_task(o, t))));
    o.array("completed_tasks", |a| {
        let done = executor.completed_tasks.iter().chain(executor.terminated_tasks.values());
        done.for_each(|t| a.object(|o| task(o, t)));
    });
}

/// The role that resources are allocated to; all of one owner are to the same.
fn role(resources: &[Resource]) -> &str {
    resources.first().and_then(|resource| resource.allocation_info.as_ref()).map_or("", |info| info.role())
}

fn task(o: &mut Object<'_>, task: &Task) {
    o.field("id", &task.task_id.value);
    o.field("name", &task.name);
    o.field("framework_id", &task.framework_id.value);
    o.field("executor_id", task.executor_id.as_ref().map_or("", |id| id.value.as_str()));
    o.field("slave_id", &task.slave_id.value);
    o.field("state", task.state().as_str_name());
    o.field("resources", &Resources::from_proto(&task.resources));
    if !task.limits.is_empty() {
        o.object("limits", |o| task.limits.iter().for_each(|(name, limit)| o.field(name, &limit.value)));
    }
    o.field("role", role(&task.resources));
    o.array("statuses", |a| task.statuses.iter().for_each(|s| a.object(|o| status(o, s))));
    if let Some(user) = &task.user {
        o.field("user", user);
    }
    if let Some(list) = &task.labels {
        labels(o, list);
    }
    o.optional("discovery", task.discovery.as_deref().map(Protobuf));
    o.optional("container", task.container.redacted(secrets()).as_deref().map(Protobuf));
    o.optional("health_check", task.health_check.redacted(secrets()).as_deref().map(Protobuf));
}

fn queued_task(o: &mut Object<'_>, task: &TaskInfo) {
    o.field("id", &task.task_id.value);
    o.field("name", &task.name);
    o.field("slave_id", &task.slave_id.value);
    o.field("resources", &Resources::from_proto(&task.resources));
    if !task.limits.is_empty() {
        o.object("limits", |o| task.limits.iter().for_each(|(name, limit)| o.field(name, &limit.value)));
    }
    o.field("role", role(&task.resources));
    if let Some(info) = &task.command {
        o.object("command", |o| command(o, info, secrets()));
    }
    if let Some(executor) = &task.executor {
        o.field("executor_id", &executor.executor_id.value);
    }
    o.optional("discovery", task.discovery.as_ref().map(Protobuf));
}

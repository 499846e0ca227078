//! Parts of tasks and executors that the old endpoints of master and agent print alike, key by key in upstream's
//! order (upstream: the `json(ObjectWriter*, ...)` functions of src/common/http.cpp).

use proto::json::{Object, Protobuf};
use proto::mesos::{CommandInfo, ContainerStatus, Labels, NetworkInfo, TaskStatus};
use validation::secrets::{Redact, Secrets};

/// One status of a task.
pub fn status(o: &mut Object<'_>, status: &TaskStatus) {
    o.field("state", status.state().as_str_name());
    o.field("timestamp", &status.timestamp());
    if let Some(list) = &status.labels {
        labels(o, list);
    }
    if let Some(container) = &status.container_status {
        o.object("container_status", |o| container_status(o, container));
    }
    o.optional("healthy", status.healthy);
}

/// What is known of the container of a status.
pub fn container_status(o: &mut Object<'_>, status: &ContainerStatus) {
    o.optional("container_id", status.container_id.as_ref().map(Protobuf));
    if !status.network_infos.is_empty() {
        o.array("network_infos", |a| status.network_infos.iter().for_each(|info| a.object(|o| network_info(o, info))));
    }
    o.optional("cgroup_info", status.cgroup_info.as_ref().map(Protobuf));
}

/// One network of a container.
pub fn network_info(o: &mut Object<'_>, info: &NetworkInfo) {
    if !info.groups.is_empty() {
        o.field("groups", &info.groups);
    }
    if let Some(list) = &info.labels {
        labels(o, list);
    }
    if !info.ip_addresses.is_empty() {
        o.array("ip_addresses", |a| info.ip_addresses.iter().for_each(|address| a.element(&Protobuf(address))));
    }
    if let Some(name) = &info.name {
        o.field("name", name);
    }
    if !info.port_mappings.is_empty() {
        o.array("port_mappings", |a| info.port_mappings.iter().for_each(|mapping| a.element(&Protobuf(mapping))));
    }
}

/// `labels`, as a bare array.
pub fn labels(o: &mut Object<'_>, labels: &Labels) {
    o.array("labels", |a| labels.labels.iter().for_each(|label| a.element(&Protobuf(label))));
}

/// A command, in an executor or a queued task.
pub fn command(o: &mut Object<'_>, command: &CommandInfo, secrets: Secrets) {
    o.optional("shell", command.shell);
    if let Some(value) = &command.value {
        o.field("value", value);
    }
    o.field("argv", &command.arguments);
    o.optional("environment", command.environment.redacted(secrets).as_ref().map(Protobuf));
    o.array("uris", |a| {
        for uri in &command.uris {
            a.object(|o| {
                o.field("value", &uri.redacted(secrets).value);
                o.field("executable", &uri.executable());
            });
        }
    });
}

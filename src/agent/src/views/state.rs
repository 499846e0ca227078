//! `/state` (upstream: `Http::state` in src/slave/http.cpp).

use std::sync::Arc;

use agent_core::Snapshot;
use proto::json::{self, Array, Object, Protobuf, V1};
use resources::{Attributes, Resources, to_endpoint_format};

use super::viewer::Viewer;
use super::{allocated_resources, entities};
use crate::http::Context;

/// The whole body. `master_hostname` is what the leading master's address resolves to.
pub fn state(snapshot: &Arc<Snapshot>, viewer: &Viewer, context: &Context, master_hostname: Option<&str>) -> String {
    let shown = viewer.frameworks(snapshot);
    json::object(|o| {
        identity(o, snapshot, context);
        resources(o, snapshot, viewer);
        o.array("resource_providers", |a| {
            viewer.resource_providers(snapshot).iter().for_each(|provider| a.element(&V1(provider)));
        });
        o.field("attributes", &Attributes::from_proto(&snapshot.info.attributes));
        if let Some(hostname) = master_hostname {
            o.field("master_hostname", hostname);
        }
        if let Some(directory) = &context.log_dir {
            o.field("log_dir", directory);
        }
        if let Some(file) = &context.external_log_file {
            o.field("external_log_file", file);
        }
        if viewer.flags {
            o.object("flags", |o| daemon::reload::in_force(&context.flags).iter().for_each(|(name, value)| o.field(name, value)));
        }
        o.array("frameworks", |a| {
            shown.frameworks.values().for_each(|f| a.object(|o| entities::framework(o, f)));
        });
        o.array("completed_frameworks", |a| {
            shown.completed_frameworks.iter().for_each(|f| a.object(|o| entities::framework(o, f)));
        });
    })
}

fn identity(o: &mut Object<'_>, snapshot: &Snapshot, context: &Context) {
    let version = &context.version;
    o.field("version", &version.version);
    o.optional("git_sha", version.git_sha.as_ref());
    o.optional("git_branch", version.git_branch.as_ref());
    o.optional("git_tag", version.git_tag.as_ref());
    o.field("build_date", &version.build_date);
    o.field("build_time", &version.build_time);
    o.field("build_user", &version.build_user);
    o.field("start_time", &context.start_time);
    o.field("id", snapshot.slave_id.as_ref().map_or("", |id| id.as_str()));
    o.field("pid", &context.pid);
    o.field("hostname", &snapshot.info.hostname);
    o.array("capabilities", |a| snapshot.capabilities.iter().for_each(|c| a.element(c.r#type().as_str_name())));
    if let Some(domain) = &snapshot.info.domain {
        o.field("domain", &Protobuf(domain));
    }
    if let Some(config) = &snapshot.drain_config {
        o.field("drain_config", &Protobuf(&**config));
        o.optional("estimated_drain_start_time_seconds", snapshot.drain_start.map(|time| time.0 / 1_000_000_000));
    }
}

fn resources(o: &mut Object<'_>, snapshot: &Snapshot, viewer: &Viewer) {
    let total = Resources::from_proto(&snapshot.total_resources);
    let shown = |resources: &Resources| {
        let mut reservations = resources.reservations();
        reservations.retain(|role, _| viewer.sees_role(role));
        reservations
    };
    o.field("resources", &total);
    o.object("reserved_resources", |o| {
        shown(&total).iter().for_each(|(role, reserved)| o.field(role, reserved));
    });
    o.field("unreserved_resources", &total.unreserved());
    o.object("reserved_resources_full", |o| {
        shown(&total).iter().for_each(|(role, reserved)| o.array(role, |a| in_full(a, reserved)));
    });
    o.array("unreserved_resources_full", |a| in_full(a, &total.unreserved()));
    let allocated = allocated_resources(snapshot);
    o.object("reserved_resources_allocated", |o| {
        shown(&allocated).iter().for_each(|(role, reserved)| o.field(role, reserved));
    });
    o.field("unreserved_resources_allocated", &allocated.unreserved());
}

fn in_full(a: &mut Array<'_>, resources: &Resources) {
    let mut list = resources.to_proto();
    to_endpoint_format(&mut list);
    list.iter().for_each(|resource| a.element(&Protobuf(resource)));
}

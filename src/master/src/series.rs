//! The series that come from a master's `/state`: those for each agent, as mesos_exporter makes
//! them, and those for each service and job. A scrape gets what its principal would see there.

mod jobs;
mod services;

use std::sync::Arc;

use daemon::authorization::{SharedAuthorizer, subject};
use daemon::series::Wanted;
use libprocess::metrics::Metrics;
use libprocess::metrics::exposition::{Exposition, Kind, Labels};
use master_core::Resources;

use self::services::Services;
use crate::shell::Handle;
use crate::views::cache::Cache;
use crate::views::viewer::Viewer;

/// A resource, the end of its series' names, what its amount is multiplied by, and the unit that comes of it.
const RESOURCES: [(&str, &str, f64, &str); 4] = [
    ("cpus", "", 1.0, "in cores"),
    ("mem", "_bytes", 1024.0, KIB),
    ("disk", "_bytes", 1024.0, KIB),
    ("ports", "", 1.0, "as their number"),
];

const KIB: &str = "in KiB despite the name, as from mesos_exporter";

/// Adds them, and those of every daemon.
pub(crate) fn install(metrics: &Metrics, handle: Handle, quorum: Option<usize>) {
    if let Some(quorum) = quorum {
        metrics.collector(None, move |_, all| {
            all.family(
                "mesos_registrar_log_quorum",
                Kind::Gauge,
                "The master's --quorum.",
            )
            .set(Labels::default(), quorum as f64);
        });
    }
    daemon::series::install(metrics);
    handle.dropped_fields.install(metrics);
    metrics.collector(Some(("master", "/state")), move |request, all| {
        if request.query.get("details") == Some("false") {
            return;
        }
        let attributes = Wanted::by(request, "attributes");
        for agent in handle.state().agents.values() {
            let pid = agent.pid.to_string();
            let labels = Labels::new([("slave", &pid)]);
            add(all, &labels, ("", "All"), &agent.total_resources);
            add(
                all,
                &labels,
                ("_used", "Used"),
                &agent.total_used_resources(),
            );
            add(
                all,
                &labels,
                ("_unreserved", "Unreserved"),
                &agent.total_resources.unreserved(),
            );
            attributes.add_attributes(all, Some(pid), &agent.info.attributes());
        }
    });
}

/// Only a leader that has read its registry has them.
pub(crate) fn install_services(
    metrics: &Metrics,
    handle: Handle,
    authorizer: SharedAuthorizer,
    cache: Arc<Cache>,
) {
    metrics.collector(Some(("master", "/state")), move |request, all| {
        let state = &*handle.state();
        if !state.is_leading() {
            return;
        }
        let viewer = &Viewer::new(&authorizer.current(), subject(request.principal.as_deref()));
        for framework in state.frameworks.values() {
            if viewer.sees_framework(&framework.info) {
                let services = Services {
                    state,
                    framework,
                    viewer,
                };
                services.add(all, &cache.labeled.of(framework));
                jobs::add(all, framework);
            }
        }
        for (_, framework) in state.completed_frameworks.iter() {
            if viewer.sees_framework(&framework.info) {
                jobs::add(all, framework);
            }
        }
    });
}

fn add(all: &mut Exposition, labels: &Labels, (part, which): (&str, &str), resources: &Resources) {
    let amounts = resources.non_revocable().quantities();
    for (name, end, factor, unit) in RESOURCES {
        let about = || (Kind::Gauge, format!("{which} {name} of the agent, {unit}."));
        all.family_with(format!("mesos_slave_{name}{part}{end}"), about)
            .set(labels.clone(), amounts.get(name).value() * factor);
    }
}

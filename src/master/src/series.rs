//! The series for each agent that mesos_exporter makes of a master's `/state`. Everybody who may read that sees these amounts.

use daemon::series::Wanted;
use libprocess::metrics::Metrics;
use libprocess::metrics::exposition::{Exposition, Kind, Labels};
use master_core::Resources;

use crate::shell::Handle;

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

fn add(all: &mut Exposition, labels: &Labels, (part, which): (&str, &str), resources: &Resources) {
    let amounts = resources.non_revocable().quantities();
    for (name, end, factor, unit) in RESOURCES {
        let about = || (Kind::Gauge, format!("{which} {name} of the agent, {unit}."));
        all.family_with(format!("mesos_slave_{name}{part}{end}"), about)
            .set(labels.clone(), amounts.get(name).value() * factor);
    }
}

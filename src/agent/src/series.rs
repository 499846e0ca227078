//! The series for each executor and task that mesos_exporter makes of an agent's `/monitor/statistics` and `/state`. A scrape gets what
//! its principal would see there.

use agent_core::Snapshot;
use agent_core::state::ExecutorState;
use authorizer::Action;
use containerizer::Containerizer;
use daemon::authorization::{SharedAuthorizer, subject};
use daemon::series::Wanted;
use libprocess::Config;
use libprocess::metrics::Metrics;
use libprocess::metrics::exposition::Kind::{self, Counter, Gauge};
use libprocess::metrics::exposition::{Exposition, Labels};
use proto::mesos::ResourceStatistics;

use crate::flags::AgentFlags;
use crate::gpu_usage::GpuUsage;
use crate::shell::{Handle, PROCESS_ID};
use crate::views::live_executors;
use crate::views::viewer::Viewer;

const STATISTICS: &str = "/monitor/statistics";

/// Adds them, those of every daemon, and the number of stuck containers.
pub(crate) fn install(
    metrics: &Metrics,
    handle: &Handle,
    containerizer: &Containerizer,
    authorizer: &SharedAuthorizer,
) {
    daemon::series::install(metrics);
    let counted = containerizer.clone();
    metrics.collector(None, move |_, all| {
        let help = "Containers whose launch, update or cleanup is blocked.";
        all.family("mesos_containers_stuck", Gauge, help)
            .set(Labels::default(), counted.stuck().len() as f64);
    });
    let (agent, acls, containerizer) = (handle.clone(), authorizer.clone(), containerizer.clone());
    metrics.collector(Some((PROCESS_ID, STATISTICS)), move |request, all| {
        let allowed = acls.approves(
            subject(request.principal.as_deref()),
            Action::GetEndpoint,
            Some(STATISTICS),
        );
        if allowed && request.query.get("details") != Some("false") {
            executors(all, &agent.state(), &containerizer);
        }
    });
    let (agent, acls) = (handle.clone(), authorizer.clone());
    metrics.collector(Some((PROCESS_ID, "/state")), move |request, all| {
        if request.query.get("details") != Some("false") {
            let shown = Viewer::new(&acls.current(), subject(request.principal.as_deref()))
                .frameworks(&agent.state());
            tasks(all, &shown, &Wanted::by(request, "task_labels"));
            Wanted::by(request, "attributes").add_attributes(all, None, &shown.info.attributes);
        }
    });
}

/// Adds the expiry of the certificate in `--executor_environment_variables`. Each new executor
/// reads the files itself, so each scrape does too.
pub(crate) fn watch_executor_certificate(metrics: &Metrics, flags: &AgentFlags) {
    let variables = flags.executors.environment().into_iter().flatten();
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let Ok(Config { tls, .. }) = Config::from_vars(variables) else {
        return;
    };

    // A relative path names a file in each sandbox.
    let is_on_host = tls.cert_file.iter().any(|path| path.starts_with('/'));
    if !tls.enabled || !is_on_host {
        return;
    }

    metrics.collector(None, move |_, all| {
        if let Some(expiry) = tls.certificate_expiry() {
            let help =
                "Earliest expiry in the TLS certificate chain in use, in seconds since 1970.";
            all.family("mesos_tls_certificate_expiry_time_seconds", Gauge, help)
                .set(Labels::new([("certificate", "executors")]), expiry as f64);
        }
    });
}

fn tasks(all: &mut Exposition, snapshot: &Snapshot, wanted: &Wanted) {
    let family = all.family(
        "mesos_slave_task_labels",
        Gauge,
        "Always 1; the labels say which task runs in which executor.",
    );
    for executor in live_executors(snapshot) {
        for task in executor.launched_tasks.values() {
            let fixed = [
                ("source", executor.info.source()),
                ("framework_id", executor.framework.as_str()),
                ("executor_id", executor.id.as_str()),
                ("task_id", task.task_id.value.as_str()),
                ("task_name", task.name.as_str()),
            ];
            let chosen = task
                .labels
                .iter()
                .flat_map(|labels| &labels.labels)
                .filter(|label| wanted.has(&label.key));
            family.set(
                Labels::new(
                    fixed
                        .into_iter()
                        .chain(chosen.map(|label| (label.key.as_str(), label.value()))),
                ),
                1.0,
            );
        }
    }
}

fn executors(all: &mut Exposition, snapshot: &Snapshot, containerizer: &Containerizer) {
    let live: Vec<_> = live_executors(snapshot)
        .filter(|executor| executor.state != ExecutorState::Terminated)
        .collect();
    let statistics = containerizer.usage(live.iter().map(|executor| executor.container.as_str()));
    for (executor, used) in live.iter().zip(statistics) {
        let identity = [
            ("id", executor.id.as_str()),
            ("framework_id", executor.framework.as_str()),
            ("source", executor.info.source()),
        ];
        GpuUsage::of(containerizer, executor.container.as_str()).expose(all, identity);

        let labels = Labels::new(identity);
        for (name, kind, value, help) in used.iter().flat_map(usage) {
            let about = || {
                (
                    kind,
                    format!("{help}, by executor; 0 where no isolator measures it."),
                )
            };
            all.family_with(format!("mesos_agent_{name}"), about)
                .set(labels.clone(), value);
        }
    }
}

#[rustfmt::skip]
fn usage(used: &ResourceStatistics) -> [(&'static str, Kind, f64, &'static str); 30] {
    [
        ("processes", Gauge, used.processes().into(), "Processes"),
        ("threads", Gauge, used.threads().into(), "Threads"),
        ("cpus_limit", Gauge, used.cpus_limit(), "Limit of processors, in cores"),
        ("cpu_user_seconds_total", Counter, used.cpus_user_time_secs(), "Time in user mode, in seconds"),
        ("cpu_system_seconds_total", Counter, used.cpus_system_time_secs(), "Time in the kernel, in seconds"),
        ("cpu_throttled_seconds_total", Counter, used.cpus_throttled_time_secs(), "Time held back by the limit, in seconds"),
        ("cpu_nr_periods_total", Counter, used.cpus_nr_periods().into(), "Scheduler periods"),
        ("cpu_nr_throttled_total", Counter, used.cpus_nr_throttled().into(), "Scheduler periods that reached the limit"),
        ("mem_limit_bytes", Gauge, used.mem_limit_bytes() as f64, "Limit of memory, in bytes"),
        ("mem_total_bytes", Gauge, used.mem_total_bytes() as f64, "All memory, in bytes"),
        ("mem_rss_bytes", Gauge, used.mem_rss_bytes() as f64, "Resident memory, in bytes"),
        ("mem_anon_bytes", Gauge, used.mem_anon_bytes() as f64, "Anonymous memory, in bytes"),
        ("mem_cache_bytes", Gauge, used.mem_cache_bytes() as f64, "Page cache, in bytes"),
        ("mem_file_bytes", Gauge, used.mem_file_bytes() as f64, "Memory backed by files, in bytes"),
        ("mem_mapped_file_bytes", Gauge, used.mem_mapped_file_bytes() as f64, "Mapped files, in bytes"),
        ("mem_swap_bytes", Gauge, used.mem_swap_bytes() as f64, "Swap, in bytes"),
        ("mem_unevictable_bytes", Gauge, used.mem_unevictable_bytes() as f64, "Locked memory, in bytes"),
        ("disk_limit_bytes", Gauge, used.disk_limit_bytes() as f64, "Limit of disk, in bytes"),
        ("disk_used_bytes", Gauge, used.disk_used_bytes() as f64, "Used disk, in bytes"),
        ("mem_low_pressure_counter", Counter, used.mem_low_pressure_counter() as f64, "Events of low memory pressure"),
        ("mem_medium_pressure_counter", Counter, used.mem_medium_pressure_counter() as f64, "Events of medium memory pressure"),
        ("critical_low_pressure_counter", Counter, used.mem_critical_pressure_counter() as f64, "Events of critical memory pressure"),
        ("network_receive_bytes_total", Counter, used.net_rx_bytes() as f64, "Incoming bytes"),
        ("network_receive_packets_total", Counter, used.net_rx_packets() as f64, "Incoming packets"),
        ("network_receive_dropped_total", Counter, used.net_rx_dropped() as f64, "Incoming packets that were dropped"),
        ("network_receive_errors_total", Counter, used.net_rx_errors() as f64, "Incoming packets with errors"),
        ("network_transmit_bytes_total", Counter, used.net_tx_bytes() as f64, "Outgoing bytes"),
        ("network_transmit_packets_total", Counter, used.net_tx_packets() as f64, "Outgoing packets"),
        ("network_transmit_dropped_total", Counter, used.net_tx_dropped() as f64, "Outgoing packets that were dropped"),
        ("network_transmit_errors_total", Counter, used.net_tx_errors() as f64, "Outgoing packets with errors"),
    ]
}

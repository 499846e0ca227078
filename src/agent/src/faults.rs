//! The agent's lasting faults, for doctor, the metrics and the log. They decide nothing.
//!
//! In `mesos_fault_duration_seconds`, the label `cause` is `error`, `hang` or `reboot`.

mod docker;
mod former_id;

use std::sync::Arc;
use std::time::{Duration, Instant};

use containerizer::docker::Settings;
use containerizer::gpu::Gpus;
use daemon::vitals::{Fault, Faults};
use libprocess::metrics::Metrics;
use libprocess::metrics::exposition::{Kind, Labels};

use self::docker::DockerMonitor;
use self::former_id::IdMonitor;
pub(crate) use self::former_id::Predecessor;
use crate::shell::Handle;
use crate::storage::Health;

/// How often the agent looks for a hung write, and how often at most it logs one.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Never blocks.
#[derive(Clone)]
pub(crate) struct Monitor {
    disks: Health,
    docker: DockerMonitor,
    id: IdMonitor,
    gpus: Option<Arc<Gpus>>,
}

impl Monitor {
    /// Its tasks end with the agent's loop.
    pub(crate) fn start(
        handle: &Handle,
        disks: Health,
        docker: Option<Settings>,
        predecessor: Option<Predecessor>,
        gpus: Option<Arc<Gpus>>,
    ) -> Self {
        tokio::spawn(log_hangs(handle.clone(), disks.clone()));
        Self {
            disks,
            docker: DockerMonitor::start(handle, docker),
            id: IdMonitor::start(handle, predecessor),
            gpus,
        }
    }

    pub(crate) fn current(&self) -> Faults {
        Faults {
            docker: self.docker.outage(),
            former_id: self.id.former(),
            gpus: self.gpus.iter().flat_map(|gpus| gpus.faults()).collect(),
            ..self.disks.faults(Instant::now())
        }
    }

    /// Adds the series `mesos_fault_duration_seconds`, which also serves under Apache's master.
    pub(crate) fn install(&self, metrics: &Metrics) {
        let monitor = self.clone();
        metrics.collector(None, move |_, all| {
            let help = "For how long the agent has had this finding of 'mesos doctor', or else 0.";
            let family = all.family("mesos_fault_duration_seconds", Kind::Gauge, help);
            for (finding, cause, seconds) in series(&monitor.current()) {
                let labels = Labels::new([("finding", finding), ("cause", cause)]);
                family.set(labels, seconds.unwrap_or(0.0));
            }
        });
    }
}

fn duration(fault: Option<&Fault>, is_hang: bool) -> Option<f64> {
    let fault = fault.filter(|fault| fault.is_hang == is_hang)?;
    Some(fault.seconds)
}

/// The labels `finding` and `cause` of each series, and its value.
fn series(faults: &Faults) -> [(&'static str, &'static str, Option<f64>); 8] {
    let (work_dir, data_disk) = (faults.work_dir.as_ref(), faults.data_disk.as_ref());
    let undeleted = faults.undeleted.first();
    let docker = faults.docker.as_ref().map(|outage| &outage.fault);
    let new_id = faults.former_id.as_ref().map(|former| former.seconds);
    [
        ("disk_read_only", "error", duration(work_dir, false)),
        ("disk_read_only", "hang", duration(work_dir, true)),
        ("data_disk_failing", "error", duration(data_disk, false)),
        ("data_disk_failing", "hang", duration(data_disk, true)),
        ("volumes_undeleted", "error", duration(undeleted, false)),
        ("docker_down", "error", duration(docker, false)),
        ("docker_down", "hang", duration(docker, true)),
        ("agent_id_changed", "reboot", new_id),
    ]
}

fn is_running(handle: &Handle) -> bool {
    !handle.inputs().is_closed()
}

/// A lane logs its own errors, but cannot log while it hangs.
async fn log_hangs(handle: Handle, disks: Health) {
    while is_running(&handle) {
        let faults = disks.faults(Instant::now());
        let work_dir = faults.work_dir.filter(|fault| fault.is_hang);
        let data_disk = faults.data_disk.filter(|fault| fault.is_hang);

        if let Some(Fault { seconds, .. }) = &work_dir {
            tracing::error!(
                "A write to the work directory has hung for {seconds:.0} s. Tasks keep running; \
                 see docs/runbooks/disk-full.md"
            );
        }
        if let Some(fault) = &data_disk {
            tracing::error!(
                "Creating the persistent volume at '{}' has hung for {:.0} s. Later operations \
                 wait; see docs/runbooks/disk-full.md",
                fault.detail,
                fault.seconds
            );
        }

        let has_logged = work_dir.is_some() || data_disk.is_some();
        let pause = if has_logged {
            LOG_INTERVAL
        } else {
            CHECK_INTERVAL
        };
        tokio::time::sleep(pause).await;
    }
}

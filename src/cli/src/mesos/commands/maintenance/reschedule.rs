//! `mesos maintenance schedule` and `cancel`. The API replaces the whole schedule, so these must
//! keep the windows that ACLs hide, and those that another command stores at the same time.

use std::time::Duration;

use proto::mesos::v1::maintenance::{Schedule, Window};
use serde_json::Value;

use super::{Machine, read_schedule, read_status, scheduled};
use crate::mesos::client::REGISTRY;
use crate::mesos::cluster::Cluster;
use crate::mesos::output::plan::Preview;
use crate::mesos::{Failure, Kind};

/// Each conflict means that another update succeeded, so this many commands can run at once.
const MAX_ATTEMPTS: u32 = 100;
/// The longest pause after the first conflict. It grows with each attempt, up to `MAX_PAUSE`.
const PAUSE_STEP: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);

const HIDDEN: &str = "Part of the schedule is hidden by ACLs and would be lost. \
    Ask for the permission get_maintenance_schedules";
const UNGUARDED: &str = "The schedule changed while this command ran, and this master cannot \
    check an update for conflicts. Nothing was changed: run such commands one at a time";

/// Moves the machines out of their windows, into `window` if there is one.
pub(super) async fn run(
    cluster: &Cluster,
    machines: &[Machine],
    window: Option<Window>,
    preview: Preview,
) -> Result<(), Failure> {
    let master = &cluster.master;
    for attempt in 1..=MAX_ATTEMPTS {
        // A master gives a version only to a whole schedule.
        let shown = master.maintenance_schedule().await?;
        if shown.version.is_none() {
            check_whole(cluster, &shown.schedule, preview).await?;
        }

        let schedule = moved(shown.schedule, machines, window.clone());
        if master.replace_schedule(schedule, shown.version).await? {
            return Ok(());
        }
        tokio::time::sleep(random_pause(attempt)).await;
    }

    Err(Failure::new(format!(
        "Other clients changed the schedule during each of {MAX_ATTEMPTS} attempts. \
         Nothing was changed: try again"
    )))
}

/// Commands that were refused together must not return together.
fn random_pause(attempt: u32) -> Duration {
    let [random, ..] = uuid::Uuid::new_v4().into_bytes();
    MAX_PAUSE.min(PAUSE_STEP * attempt) * u32::from(random) / u32::from(u8::MAX)
}

fn moved(mut schedule: Schedule, machines: &[Machine], window: Option<Window>) -> Schedule {
    for window in &mut schedule.windows {
        window
            .machine_ids
            .retain(|id| !machines.contains(&Machine::of(id)));
    }
    schedule
        .windows
        .retain(|window| !window.machine_ids.is_empty());

    schedule.windows.extend(window);
    schedule
}

/// ACLs can hide windows, and writing back what was shown would delete them.
async fn check_whole(cluster: &Cluster, shown: &Schedule, preview: Preview) -> Result<(), Failure> {
    const PATH: &str = "/master/maintenance/schedule";
    let response = cluster.master.open(PATH, PATH).await;
    if response.is_ok_and(|response| response.headers.contains_key("mesos-filtered")) {
        return Err(Kind::Denied.because(HIDDEN));
    }

    // Apache Mesos does not send that header.
    let in_status = read_status(cluster)
        .await
        .map(|status| status.draining_machines.len() + status.down_machines.len());
    let in_registry = cluster.master.get(REGISTRY).await.map(count_machines);
    let known = in_status.iter().chain(&in_registry).max();

    if known.is_some_and(|count| *count > scheduled(shown).count()) {
        // A retry could overwrite the other command's window, so the user must hear of it.
        if read_schedule(cluster).await? != *shown {
            return Err(Failure::new(UNGUARDED));
        }
        return Err(Kind::Denied.because(HIDDEN));
    }
    if in_registry.is_err() && shown.windows.is_empty() && !preview.yes {
        let text = "The schedule is empty or hidden by ACLs: --yes replaces it";
        return Err(Kind::Denied.because(text));
    }
    Ok(())
}

fn count_machines(registry: Value) -> usize {
    let machines = registry["machines"]["machines"].as_array();
    machines.map_or(0, Vec::len)
}

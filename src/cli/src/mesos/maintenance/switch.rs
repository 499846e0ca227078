//! `mesos maintenance down` and `up`. The master refuses to repeat either; these commands succeed.

use proto::mesos::v1::maintenance::Schedule;
use serde_json::json;

use super::{Machine, scheduled};
use crate::mesos::client::to_json;
use crate::mesos::cluster::Cluster;
use crate::mesos::{Failure, Kind};

/// What masters say of a machine that is neither scheduled nor down. Their status is 400 for every refusal.
const NOT_DOWN: [&str; 2] = [
    "is not part of a maintenance schedule",
    "is not in DOWN mode",
];

async fn send(cluster: &Cluster, call: &str, machines: &[Machine]) -> Result<(), Failure> {
    let ids = Vec::from_iter(machines.iter().map(|machine| to_json(&machine.message())));
    cluster.change(call, json!({ "machines": ids })).await
}

fn is_scheduled(machine: &Machine, schedule: &Schedule) -> bool {
    scheduled(schedule).any(|one| one == *machine)
}

pub(super) async fn down(
    cluster: &Cluster,
    machines: &[Machine],
    schedule: &Schedule,
) -> Result<(), Failure> {
    // If the status is hidden, the master decides.
    let response = cluster
        .ask("GET_MAINTENANCE_STATUS")
        .await
        .unwrap_or_default();
    let status = response.get_maintenance_status.unwrap_or_default().status;
    let mut machines = machines.to_vec();
    machines.retain(|machine| {
        !status
            .down_machines
            .iter()
            .any(|id| Machine::of(id) == *machine)
    });
    if machines.is_empty() {
        return Ok(());
    }
    let unscheduled = machines
        .iter()
        .find(|machine| !is_scheduled(machine, schedule));
    send(cluster, "START_MAINTENANCE", &machines)
        .await
        .map_err(|failure| match unscheduled {
            Some(machine) if failure.kind == Kind::Other => failure.and(&format!(
                "Run 'mesos maintenance schedule {}' first",
                machine.hostname
            )),
            _ => failure,
        })
}

pub(super) async fn up(
    cluster: &Cluster,
    machines: &[Machine],
    schedule: &Schedule,
) -> Result<(), Failure> {
    let (listed, others): (Vec<_>, Vec<_>) = machines
        .iter()
        .cloned()
        .partition(|machine| is_scheduled(machine, schedule));
    if !listed.is_empty() {
        send(cluster, "STOP_MAINTENANCE", &listed).await?;
    }
    // These are up already, unless ACLs hide their windows. Only the master's refusal tells which.
    for machine in others {
        match send(cluster, "STOP_MAINTENANCE", &[machine]).await {
            Err(failure) if NOT_DOWN.iter().any(|text| failure.is_refusal(text)) => {}
            sent => sent?,
        }
    }
    Ok(())
}

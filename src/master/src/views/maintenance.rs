//! What the registry holds for operators: the maintenance schedule, its machines, quota (upstream: src/master/http.cpp
//! `_getMaintenanceSchedule`, `_getMaintenanceStatus`; src/master/quota_handler.cpp `_status`).

use std::collections::BTreeMap;

use master_core::State;
use master_core::ids::MachineId;
use proto::mesos::allocator::InverseOfferStatus;
use proto::mesos::maintenance::{ClusterStatus, Schedule, cluster_status::DrainingMachine};
use proto::mesos::quota::{QuotaInfo, QuotaStatus};
use proto::mesos::{Resource, machine_info::Mode, value};

/// The schedule; an empty one if there is none.
pub fn schedule(state: &State) -> Schedule {
    state.maintenance_schedules.first().cloned().unwrap_or_default()
}

/// Machines that drain, with what frameworks answered to leaving them, and machines that are down.
pub fn status(state: &State) -> ClusterStatus {
    let mut status = ClusterStatus::default();
    let mut answers: BTreeMap<MachineId, Vec<InverseOfferStatus>> = BTreeMap::new();
    for agent in state.agents.values().filter(|agent| !agent.answers.is_empty()) {
        let machine = MachineId::of_agent(agent.info.hostname(), &agent.pid);
        answers.entry(machine).or_default().extend(agent.answers.values().cloned());
    }
    for (id, machine) in &state.machines {
        match machine.mode() {
            Mode::Draining => {
                let statuses = answers.remove(id).unwrap_or_default();
                status.draining_machines.push(DrainingMachine { id: machine.id.clone(), statuses });
            }
            Mode::Down => status.down_machines.push(machine.id.clone()),
            Mode::Up => {}
        }
    }
    status
}

/// Quota of the roles that are shown, in the old form and the new.
#[allow(deprecated)] // `infos`
pub fn quota(state: &State, shown: impl Fn(&str) -> bool) -> QuotaStatus {
    let configs: Vec<_> = state.quota_configs.iter().filter(|config| shown(&config.role)).cloned().collect();
    let scalar = |(name, amount): (&String, &value::Scalar)| Resource {
        name: name.clone(),
        r#type: value::Type::Scalar as i32,
        scalar: Some(*amount),
        ..Resource::default()
    };
    let infos = configs.iter().map(|config| QuotaInfo {
        role: Some(config.role.clone()),
        principal: None,
        guarantee: config.guarantees.iter().map(scalar).collect(),
    });
    QuotaStatus { infos: infos.collect(), configs }
}

//! StopMaintenance: machines are up again, and leave the schedule.

use super::{Contents, OperationError};
use crate::ids::MachineId;

pub(super) fn apply(registry: &mut Contents, up: &[MachineId]) -> Result<bool, OperationError> {
    let Some(listed) = &mut registry.rest.machines else { return Ok(false) };
    let before = listed.machines.len();
    listed.machines.retain(|machine| !up.contains(&MachineId::from(&machine.info.id)));
    let mutated = listed.machines.len() != before;
    // Nothing may change that is not stored.
    if mutated {
        leave(&mut registry.rest.schedules, up);
    }
    Ok(mutated)
}

/// Takes machines out of schedules; windows and schedules that are then empty go.
pub(crate) fn leave(schedules: &mut Vec<proto::mesos::maintenance::Schedule>, up: &[MachineId]) {
    for schedule in &mut *schedules {
        for window in &mut schedule.windows {
            window.machine_ids.retain(|id| !up.contains(&MachineId::from(id)));
        }
        schedule.windows.retain(|window| !window.machine_ids.is_empty());
    }
    schedules.retain(|schedule| !schedule.windows.is_empty());
}

//! UpdateMaintenanceSchedule: replaces the schedule; its machines drain, unless they are down already.

use std::collections::BTreeMap;

use proto::mesos::internal::registry;
use proto::mesos::{MachineInfo, machine_info, maintenance};

use super::{Contents, OperationError, ScheduleVersion};
use crate::ids::MachineId;

pub(super) fn apply(
    registry: &mut Contents,
    schedule: &maintenance::Schedule,
    if_version: Option<&ScheduleVersion>,
) -> Result<bool, OperationError> {
    // Only here are the updates that were queued before this one visible.
    if if_version.is_some_and(|version| *version != ScheduleVersion::of(&registry.rest.schedules)) {
        return Err(OperationError::ScheduleChanged);
    }

    let windows = schedule.windows.iter();
    let scheduled = windows.flat_map(|window| window.machine_ids.iter().map(move |id| (id, window.unavailability)));
    let mut scheduled: BTreeMap<MachineId, _> = scheduled.map(|(id, when)| (MachineId::from(id), (id, when))).collect();
    if scheduled.is_empty() && registry.rest.machines.is_none() {
        registry.rest.schedules = vec![schedule.clone()];
        return Ok(true);
    }
    let machines = &mut registry.rest.machines.get_or_insert_default().machines;
    machines.retain_mut(|machine| match scheduled.remove(&MachineId::from(&machine.info.id)) {
        Some((_, when)) => {
            machine.info.unavailability = Some(when);
            true
        }
        None => false,
    });
    for (id, when) in scheduled.into_values() {
        let mode = Some(machine_info::Mode::Draining as i32);
        let info = MachineInfo { id: id.clone(), mode, unavailability: Some(when) };
        machines.push(registry::Machine { info });
    }
    registry.rest.schedules = vec![schedule.clone()];
    Ok(true)
}

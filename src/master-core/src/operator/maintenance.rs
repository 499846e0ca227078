//! The maintenance schedule, and machines that go down and come up by it.
//!
//! ```text
//! up ──UPDATE_MAINTENANCE_SCHEDULE──▶ draining ──START_MAINTENANCE──▶ down ──STOP_MAINTENANCE──▶ up
//!  ▲──────not in the new schedule────────┘
//! ```
//!
//! Offers of a draining machine say when it will be unavailable, and frameworks are asked to leave it.
//!
//! Upstream: src/master/maintenance.cpp; src/master/http.cpp `_updateMaintenanceSchedule`, `_startMaintenance`,
//! `_stopMaintenance`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use imbl::OrdMap;
use proto::json::{Json as _, Protobuf};
use proto::mesos::{MachineId as Message, MachineInfo, Unavailability, internal as m, machine_info, maintenance::Schedule};
use record::info;

use super::permit::Permit;
use super::{Change, Checked, PRECONDITION_FAILED, Refusal, bad};
use crate::agents::RemovalReason;
use crate::ids::{AgentId, MachineId};
use crate::master::Master;
use crate::registry::{OperationError, RegistryOperation, ScheduleVersion};
use crate::state::Agent;

/// A machine as error texts name it.
fn shown(id: &Message) -> String {
    let mut text = String::new();
    Protobuf(id).write(&mut text);
    text
}

fn validate(ids: &[Message], seen: &mut BTreeSet<MachineId>) -> Result<(), String> {
    for id in ids {
        if id.hostname().is_empty() && id.ip().is_empty() {
            return Err("Both 'hostname' and 'ip' for a machine are empty".to_owned());
        }
        if !id.ip().is_empty() && id.ip().parse::<Ipv4Addr>().is_err() {
            return Err(format!("Failed to parse IPv4: {}", id.ip()));
        }
        if !seen.insert(MachineId::from(id)) {
            return Err(format!("Machine '{}' appears more than once in the schedule", shown(id)));
        }
    }
    Ok(())
}

impl Master {
    pub(super) fn update_schedule(&mut self, schedule: Schedule, if_version: Option<ScheduleVersion>, permit: Permit) -> Checked {
        // The registry decides. But an outdated schedule can also lack a machine that is down by
        // now, and its sender must be told to retry, not that the schedule is invalid.
        if let Some(version) = &if_version
            && *version != ScheduleVersion::of(&self.state.maintenance_schedules)
        {
            permit.check()?;
            return Err((PRECONDITION_FAILED, OperationError::ScheduleChanged.to_string()));
        }

        let mut scheduled = BTreeSet::new();
        for window in &schedule.windows {
            if window.machine_ids.is_empty() {
                return Err(bad("List of machines in the maintenance window is empty"));
            }
            if window.unavailability.duration.is_some_and(|duration| duration.nanoseconds < 0) {
                return Err(bad("Unavailability 'duration' is negative"));
            }
            validate(&window.machine_ids, &mut scheduled).map_err(bad)?;
        }
        for (id, machine) in &self.state.machines {
            if machine.mode() == machine_info::Mode::Down && !scheduled.contains(id) {
                let text = format!("Machine '{}' is deactivated and cannot be removed from the schedule", shown(&machine.id));
                return Err(bad(text));
            }
        }
        let erasing = self.config.maintenance_guard.as_ref().filter(|_| schedule.windows.is_empty());
        permit.check().map_err(|(status, text)| (status, erasing.cloned().unwrap_or(text)))?;
        let update = RegistryOperation::UpdateMaintenanceSchedule { schedule: schedule.clone(), if_version };
        Ok(Some((update, Change::Schedule(schedule))))
    }

    pub(super) fn schedule_updated(&mut self, schedule: Schedule) -> Result<(), Refusal> {
        let windows = schedule.windows.iter();
        let scheduled: BTreeMap<MachineId, (&Message, Unavailability)> = windows
            .flat_map(|window| window.machine_ids.iter().map(|id| (MachineId::from(id), (id, window.unavailability))))
            .collect();
        let before = std::mem::take(&mut self.state.machines);
        for (key, (id, when)) in &scheduled {
            let mode = before.get(key).map_or(machine_info::Mode::Draining, |machine| machine.mode());
            let info = MachineInfo { id: (*id).clone(), mode: Some(mode as i32), unavailability: Some(*when) };
            self.state.machines.insert(key.clone(), Arc::new(info));
        }
        // Upstream begins anew with every machine, whether or not it was or is in a schedule.
        for id in self.agents_where(|key| before.contains_key(key) || scheduled.contains_key(key)) {
            self.plan_anew(&id);
        }
        self.state.maintenance_schedules = Arc::new(vec![schedule]);
        Ok(())
    }

    /// Offers say when their agent will be gone, and inverse offers ask for that time: both are made anew.
    fn plan_anew(&mut self, id: &AgentId) {
        self.rescind_offers_of_agent(id);
        self.rescind_inverse_offers_of_agent(id);
        let Some(agent) = self.agent_mut(id) else { return };
        agent.answers = OrdMap::new();
        let planned = self.agent(id).and_then(|agent| self.unavailability(agent));
        match planned {
            Some(when) => info!(
                self,
                [id],
                "Updating unavailability of agent {}, starting at {}",
                self.agent_name(id),
                stout::Duration::from_nanos(when.start.nanoseconds)
            ),
            None => info!(self, [id], "Removing unavailability of agent {}", self.agent_name(id)),
        }
        self.allocator.update_unavailability(id, planned.is_some());
    }

    /// Machines that are to go from one mode to the next.
    fn machines_in(&self, ids: &[Message], mode: machine_info::Mode, to: &str, permit: Permit) -> Result<Vec<MachineId>, Refusal> {
        if ids.is_empty() {
            return Err(bad("List of machines is empty"));
        }
        validate(ids, &mut BTreeSet::new()).map_err(bad)?;
        for id in ids {
            let key = MachineId::from(id);
            let present = match self.state.machines.get(&key) {
                Some(machine) => machine.mode(),
                // It has agents, and so is known to be up.
                None if !self.agents_where(|machine| *machine == key).is_empty() => machine_info::Mode::Up,
                None => return Err(bad(format!("Machine '{}' is not part of a maintenance schedule", shown(id)))),
            };
            if present != mode {
                let mode = mode.as_str_name();
                return Err(bad(format!("Machine '{}' is not in {mode} mode and cannot be brought {to}", shown(id))));
            }
            permit.check()?;
        }
        Ok(ids.iter().map(MachineId::from).collect())
    }

    pub(super) fn start_maintenance(&mut self, ids: Vec<Message>, permit: Permit) -> Checked {
        let machines = self.machines_in(&ids, machine_info::Mode::Draining, "down", permit)?;
        Ok(Some((RegistryOperation::StartMaintenance(machines), Change::Down(ids))))
    }

    pub(super) fn machines_down(&mut self, ids: &[Message]) -> Result<(), Refusal> {
        let down: BTreeSet<MachineId> = ids.iter().map(MachineId::from).collect();
        for key in &down {
            if let Some(machine) = self.state.machines.get_mut(key) {
                Arc::make_mut(machine).mode = Some(machine_info::Mode::Down as i32);
            }
        }
        for id in self.agents_where(|machine| down.contains(machine)) {
            self.remove_if_down(&id);
        }
        Ok(())
    }

    /// Shuts down and removes an agent whose machine is down. That can also happen while the registry admits the agent.
    pub(crate) fn remove_if_down(&mut self, id: &AgentId) {
        const CAUSE: &str = "Operator initiated 'Machine DOWN'";
        let Some(agent) = self.agent(id).filter(|_| !self.state.machines.is_empty()).cloned() else { return };
        if self.is_down(&MachineId::of_agent(agent.info.hostname(), &agent.pid)) {
            self.send(&agent.pid, m::ShutdownMessage { message: Some(CAUSE.to_owned()) });
            self.remove_agent(id, CAUSE, RemovalReason::Maintenance);
        }
    }

    pub(super) fn stop_maintenance(&mut self, ids: Vec<Message>, permit: Permit) -> Checked {
        let machines = self.machines_in(&ids, machine_info::Mode::Down, "up", permit)?;
        Ok(Some((RegistryOperation::StopMaintenance(machines), Change::Up(ids))))
    }

    pub(super) fn machines_up(&mut self, ids: &[Message]) -> Result<(), Refusal> {
        let up: Vec<MachineId> = ids.iter().map(MachineId::from).collect();
        up.iter().for_each(|key| drop(self.state.machines.remove(key)));
        crate::registry::leave(Arc::make_mut(&mut self.state.maintenance_schedules), &up);
        for id in self.agents_where(|key| up.contains(key)) {
            self.plan_anew(&id);
        }
        Ok(())
    }

    /// Whether agents of the machine are refused.
    pub(crate) fn is_down(&self, id: &MachineId) -> bool {
        self.state.machines.get(id).is_some_and(|machine| machine.mode() == machine_info::Mode::Down)
    }

    /// When the agent's machine will be down.
    pub(crate) fn unavailability(&self, agent: &Agent) -> Option<Unavailability> {
        if self.state.machines.is_empty() {
            return None;
        }
        self.state.machines.get(&MachineId::of_agent(agent.info.hostname(), &agent.pid))?.unavailability
    }

    /// The agents on machines of that kind.
    fn agents_where(&self, machine: impl Fn(&MachineId) -> bool) -> Vec<AgentId> {
        let here = |agent: &&Arc<Agent>| machine(&MachineId::of_agent(agent.info.hostname(), &agent.pid));
        self.state.agents.values().filter(here).map(|agent| agent.id.clone()).collect()
    }
}

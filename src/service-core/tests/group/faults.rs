//! What goes wrong, and what the operator does meanwhile.

use std::time::Duration;

use proto::mesos::v1::TaskState;

use crate::files::{AGENTS, DB, Table, WEB};
use crate::simulation::Simulation;
use crate::world::{TERMINAL, World};

pub type Fault = fn(&mut Simulation);

/// The limits of the time between two faults, in seconds.
const PAUSES: &[usize] = &[1, 4, 20, 50];

/// Each with its weight.
const FAULTS: &[(usize, Fault)] = &[
    (5, |all| all.world().fail_over()),
    (4, Simulation::restart_beside_master),
    (3, Simulation::fail_over_without_agents),
    (4, Simulation::restart_process),
    (3, Simulation::pause_process),
    (3, Simulation::cut_off_from_master),
    (3, Simulation::cut_off_from_zookeeper),
    (1, Simulation::delete_records),
    (6, |all| all.world().partition_agent()),
    (2, |all| all.world().reboot_agent()),
    (2, |all| all.world().reboot_all_agents()),
    (2, |all| all.world().drain_agent()),
    (4, |all| all.world().harm_replica()),
    (12, Simulation::change_files),
    (1, Simulation::tear_down_service),
    (2, Simulation::toggle_command_line),
];

/// Those that need no service.
pub const OUTAGES: &[Fault] = &[
    |all| all.world().fail_over(),
    Simulation::restart_beside_master,
    Simulation::restart_process,
    Simulation::restart_process,
    Simulation::pause_process,
    Simulation::cut_off_from_master,
    Simulation::cut_off_from_zookeeper,
    Simulation::stop_zookeeper,
    |all| all.world().partition_agent(),
    |all| all.world().partition_agent(),
    |all| all.world().reboot_agent(),
    |all| all.world().drain_agent(),
    |all| all.world().harm_replica(),
];
pub const LOSS_OF_RECORDS: Fault = Simulation::delete_records;

impl World {
    pub fn random_scale(&mut self, name: &str) -> usize {
        1 + self.below(if name == DB { 2 } else { AGENTS })
    }

    /// Short outages are more frequent, and the longest outlast every timeout.
    fn end_of_outage(&mut self) -> Duration {
        let limit = self.pick(&[5, 20, 60, 250]);
        self.within(limit)
    }

    fn partition_agent(&mut self) {
        let (agent, until) = (self.below(AGENTS), self.end_of_outage());
        self.disconnect_agent(agent, until);
    }

    fn reboot_agent(&mut self) {
        let (agent, until) = (self.below(AGENTS), self.within(40));
        self.reboot(agent, until);
    }

    /// After a loss of power, they register one after the other.
    fn reboot_all_agents(&mut self) {
        for agent in 0..AGENTS {
            let until = self.within(20);
            self.reboot(agent, until);
        }
    }

    fn drain_agent(&mut self) {
        let (agent, until) = (self.below(AGENTS), self.within(60));
        self.drain(agent, until);
    }

    fn toggle_deactivation(&mut self) {
        let agent = self.below(AGENTS);
        let is_deactivated = !self.deactivated.remove(&agent) && self.deactivated.insert(agent);
        self.log(format_args!("node{agent} is deactivated: {is_deactivated}"));
    }

    fn harm_replica(&mut self) {
        let (index, kind) = (self.below(self.replicas.len().max(1)), self.below(4));
        let Some(replica) = self.replicas.get_mut(index) else {
            return;
        };
        match kind {
            0 => drop(replica.change(TaskState::TaskFailed, None)),
            1 => drop(replica.change(TaskState::TaskKilled, None)),
            _ => replica.fail_check(kind == 2),
        }
        let (id, state) = (replica.id.clone(), replica.state);
        self.log(format_args!("{id} is harmed, and is {state:?}"));
    }
}

impl Simulation {
    pub fn inject_faults(&mut self) {
        self.deploy_everywhere(&self.latest_commit());
        // Each seed leaves some kinds of fault out, so that the others meet more often.
        let mut faults = Vec::new();
        for (weight, fault) in FAULTS {
            if !self.world().one_in(4) {
                faults.extend(std::iter::repeat_n(*fault, *weight));
            }
        }

        if self.varies_machines {
            faults.extend([(|all| all.world().toggle_deactivation()) as Fault; 5]);
        }

        let count = 6 + self.world().below(14);
        for _ in 0..if faults.is_empty() { 0 } else { count } {
            self.pass_time(PAUSES);
            let fault = self.world().pick(&faults);
            fault(self);
        }
        self.pass_time(PAUSES);

        // Only a broken version that is still applied at the end lets `recovery` test restoration.
        let mut tables = self.latest_commit();
        if let Some(web) = tables.iter_mut().find(|table| table.name == WEB)
            && self.world().one_in(3)
        {
            (web.release, web.is_broken) = (self.world().serial(), true);
            self.deploy_everywhere(&tables);
            self.pass_time(PAUSES);
        }
    }

    /// One of the `limits` applies, in seconds.
    pub fn pass_time(&mut self, limits: &[usize]) {
        let mut world = self.world();
        let limit = world.pick(limits);
        let time = world.within(limit) - world.now;
        drop(world);
        self.run_for(time);
    }

    /// Mostly the leader's.
    pub fn pick_machine(&self) -> usize {
        let mut world = self.world();
        let leader = (0..self.size).find(|machine| world.leads(*machine));
        let any = world.below(self.size);
        leader.filter(|_| !world.one_in(4)).unwrap_or(any)
    }

    /// The master does not notice a loss of power until the machine is back.
    fn restart_process(&mut self) {
        let machine = self.pick_machine();
        let kind = self.world().below(3);
        let start = self.world().within(if kind == 0 { 30 } else { 3 });
        if kind == 0 {
            self.world().machines[machine].without_master_until = start;
        }
        self.restart(machine, kind == 1, start);
    }

    /// The processes often run on the masters' machines.
    fn restart_beside_master(&mut self) {
        let machine = self.pick_machine();
        self.world().fail_over();
        let is_graceful = self.world().one_in(2);
        let start = self.world().within(3);
        self.restart(machine, is_graceful, start);
    }

    /// The new master knows a service only from old labels, or not at all. That is also when an
    /// operator is tempted to change the hosts.
    fn fail_over_without_agents(&mut self) {
        let odds = self.world().pick(&[2, 8]);
        for agent in 0..AGENTS {
            let mut world = self.world();
            if !world.one_in(odds) {
                let until = world.end_of_outage();
                world.disconnect_agent(agent, until);
            }
        }
        let steps: [Fault; 4] = [
            Self::change_files,
            |all| all.world().fail_over(),
            Self::change_files,
            Self::restart_process,
        ];
        for (index, step) in steps.into_iter().enumerate() {
            if index == 1 || self.world().one_in(2) {
                step(self);
                self.pass_time(&[1, 4, 20]);
            }
        }
        self.pass_time(&[20, 250]);
    }

    fn pause_process(&mut self) {
        let machine = self.pick_machine();
        let mut world = self.world();
        let machine = world.pick(&[machine, machine, machine, TERMINAL]);
        let until = world.within(30);
        world.log(format_args!("p{machine} is paused until {until:?}"));
        world.machines[machine].paused_until = until;
    }

    fn cut_off_from_master(&mut self) {
        let machine = self.pick_machine();
        let mut world = self.world();
        let until = world.within(70);
        world.log(format_args!("p{machine} reaches no master until {until:?}"));
        world.machines[machine].without_master_until = until;
    }

    fn cut_off_from_zookeeper(&mut self) {
        let machine = self.pick_machine();
        let mut world = self.world();
        let machines = match world.one_in(4) {
            true => 0..self.size,
            false => machine..machine + 1,
        };
        let until = world.within(30);
        world.log(format_args!("p{machines:?} lose ZooKeeper until {until:?}"));
        for machine in &mut world.machines[machines] {
            machine.without_zookeeper_until = until;
        }
    }

    fn stop_zookeeper(&mut self) {
        let mut world = self.world();
        let until = world.end_of_outage();
        world.log(format_args!("ZooKeeper is down until {until:?}"));
        for machine in &mut world.machines {
            machine.without_zookeeper_until = until;
        }
    }

    fn delete_records(&mut self) {
        let mut world = self.world();
        if world.has_election {
            world.log(format_args!("Somebody deletes the records"));
            world.zookeeper.records.clear();
            world.note_loss_of_records();
        }
    }

    pub fn latest_commit(&self) -> Vec<Table> {
        self.commits.last().unwrap().clone()
    }

    /// A deployment can miss machines, which then keep old files.
    fn change_files(&mut self) {
        let mut tables = self.latest_commit();
        let mut world = self.world();
        let index = world.below(tables.len());
        let table = &mut tables[index];
        let kind = world.below(9);
        match kind {
            0..4 => (table.release, table.is_broken) = (world.serial(), kind >= 2),
            4 => *table = self.commits[world.below(self.commits.len())][index],
            5 | 6 => {
                table.replicas = world.random_scale(table.name);
                table.is_stopped = world.one_in(3);
                table.is_per_host ^= self.varies_machines && table.name != DB && world.one_in(2);
                table.surge = world.pick(&[0, 1, 1, 3]);
            }
            _ if table.name == DB => table.move_to_other_hosts(),
            _ => {}
        }
        let machines: Vec<_> = (0..self.size).filter(|_| !world.one_in(6)).collect();
        // After the refusal of a move, the operator usually reverts it.
        let is_kept = kind < 7 || world.one_in(4);
        drop(world);

        self.deploy(&tables, &machines);
        if is_kept {
            self.commits.push(tables);
        }
    }

    /// An agent that missed a teardown would bring the framework back to the next master, so the
    /// operator waits until the service's agents are connected.
    fn tear_down_service(&mut self) {
        let tables = self.latest_commit();
        let mut world = self.world();
        let name = world.pick(&tables).name;
        let mut frameworks = world.master.frameworks.values();
        let found = frameworks.find(|one| one.info.name == name);
        let Some(id) = found.map(|one| one.info.id.clone()) else {
            return;
        };
        if world
            .replicas_of(name)
            .all(|one| world.is_connected(one.agent) && one.framework.id == id)
        {
            world.log(format_args!("TEARDOWN of {name}, {id}"));
            world.tear_down(&id);
            world.note_teardown(name);
        }
    }

    fn toggle_command_line(&mut self) {
        if !self.stop_command_line() {
            let mut table = self.world().pick(&self.latest_commit());
            (table.release, table.is_broken) = (self.world().serial(), false);
            self.run_by_hand(table);
        }
    }
}

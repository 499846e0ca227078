//! Ends the faults, and checks that the services converge.
//!
//! The operator reloads once, as the manual demands after a deployment that may have been missed.
//! That restarts no scheduler that already has the applied definition.

use std::time::Duration;

use outcomes::declared;
use outcomes::version::FAILED_VERSION_LABEL;
use proto::mesos::v1::TaskState;
use service_core::template::Template;

use crate::cluster::Replica;
use crate::files::{self, AGENTS, DB, Table, WEB};
use crate::simulation::Simulation;
use crate::world::{Path, TERMINAL, World, seconds};
use crate::zookeeper::SESSION_TIMEOUT;

/// Far longer than an update of four replicas after the longest backoff.
const DEADLINE: Duration = seconds(400);
/// Longer than the interval of reconciliation, and than a new replica needs to prove itself.
const QUIET_TIME: Duration = seconds(20);
/// The longest backoff, the wait for a better agent, and the time to notice the loss.
const RESTORATION_TIME: Duration = seconds(120);

impl Simulation {
    pub fn recover(&mut self) {
        if !self.world().outcome.violations.is_empty() {
            return;
        }
        self.stop_command_line();
        self.world().heal();
        if let Err(violation) = self.converge() {
            self.world().fail(violation);
        }
    }

    fn converge(&mut self) -> Result<(), String> {
        self.run_until(DEADLINE, World::is_whole);
        // Requests that the faults have delayed end first.
        self.run_for(seconds(8));
        let mut tables = self.reload_applied_files()?;
        if tables.iter().any(|one| one.name == WEB && one.is_broken) {
            self.check_restoration()?;
        }
        if tables.iter().any(|table| table.is_broken) {
            tables.iter_mut().for_each(|table| table.is_broken = false);
            self.reload_without_refusal(&tables)?;
        }

        let files = files::parse(&tables);
        let versions = files.values().map(|one| Template::new(one).version);
        let goals: Vec<_> = std::iter::zip(tables, versions).collect();
        let defect = |world: &World| {
            let mut goals = goals.iter();
            goals.find_map(|(table, version)| Some((table.name, world.defect(table, version)?)))
        };

        // A delayed kill or a replica that is already failing can still end the first quiet time.
        for _ in 0..3 {
            if !self.run_until(DEADLINE, |world| defect(world).is_none()) {
                break;
            }
            if !self.run_until(QUIET_TIME, |world| defect(world).is_some()) {
                self.world().took(Path::Converged);
                return Ok(());
            }
        }
        let (name, defect) = defect(&self.world()).unwrap();
        Err(format!("{name} does not converge: {defect}"))
    }

    /// A start without an election applies any files, and the service then refuses a move. The
    /// operator returns to the earlier hosts.
    fn reload_applied_files(&mut self) -> Result<Vec<Table>, String> {
        let mut tables = self.latest_commit();
        for table in &mut tables {
            *table = self.world().facts[table.name].applied.unwrap_or(*table);
        }
        if self.reload(&tables)? == [DB] {
            tables[0].move_to_other_hosts();
            self.reload_without_refusal(&tables)?;
        }
        Ok(tables)
    }

    /// Returns the services that the leader refuses.
    fn reload(&mut self, tables: &[Table]) -> Result<Vec<String>, String> {
        self.world().refused = None;
        self.deploy_everywhere(tables);
        self.run_until(DEADLINE, |world| world.refused.is_some());
        let refused = self.world().refused.take();
        refused.ok_or_else(|| "no leader answers a reload".to_owned())
    }

    fn reload_without_refusal(&mut self, tables: &[Table]) -> Result<(), String> {
        match self.reload(tables)?.first() {
            Some(name) => Err(format!("a valid reload of {name} is refused")),
            None => Ok(()),
        }
    }

    /// After a failed update, an old replica is lost, and must return with its version.
    fn check_restoration(&mut self) -> Result<(), String> {
        let has_failed = |world: &World| world.has_failed_update(WEB);
        if !self.run_until(seconds(60), has_failed) {
            return Ok(());
        }
        self.run_for(QUIET_TIME * 2);

        let is_unattended = self.world().has_election && self.world().one_in(2);
        if is_unattended {
            self.interrupt_leadership();
        }
        let Some((version, count)) = self.world().lose_old_replica(is_unattended) else {
            self.run_for(QUIET_TIME);
            return Ok(());
        };
        self.run_for(seconds(1));
        let is_back = |world: &World| world.serving(&version).count() >= count;
        if self.run_until(RESTORATION_TIME, is_back) {
            self.world().took(Path::CheckedRestoration);
        } else if self.world().facts[WEB].known_versions.contains(&version) {
            return Err("a lost old replica does not return with its version".to_owned());
        }
        self.world().heal();
        Ok(())
    }

    /// Returns at a time when no process leads.
    fn interrupt_leadership(&mut self) {
        let until = self.world().now + SESSION_TIMEOUT * 2;
        for machine in &mut self.world().machines {
            machine.without_zookeeper_until = until;
        }
        self.run_for(SESSION_TIMEOUT + seconds(1));
    }
}

impl World {
    fn heal(&mut self) {
        self.log(format_args!("THE FAULTS END"));
        (self.has_delays, self.lost_calls) = (false, None);
        for machine in &mut self.machines {
            machine.paused_until = self.now;
            machine.without_master_until = self.now;
            machine.without_zookeeper_until = self.now;
        }
        self.deactivated.clear();
        for agent in &mut self.agents {
            (agent.away_until, agent.drained_until) = (self.now, self.now);
        }
    }

    fn is_whole(&self) -> bool {
        let has_leader = (0..TERMINAL).any(|machine| self.leads(machine));
        has_leader && (0..AGENTS).all(|agent| self.is_connected(agent))
    }

    fn has_failed_update(&self, name: &str) -> bool {
        let frameworks = self.master.frameworks.values();
        let own = frameworks.filter(|one| one.info.name == name && one.stream.is_some());
        let mut labels = own.flat_map(|one| &one.info.labels);
        labels.any(|label| label.key == FAILED_VERSION_LABEL)
    }

    fn serving(&self, version: &str) -> impl Iterator<Item = &Replica> {
        let serving = self
            .replicas
            .iter()
            .filter(|one| one.serving_since.is_some());
        serving.filter(move |one| one.version() == version)
    }

    /// Returns its version, and how many replicas had that. The scheduler must know the version,
    /// and a healthy replica of it must remain.
    fn lose_old_replica(&mut self, is_unattended: bool) -> Option<(String, usize)> {
        let facts = &self.facts[WEB];
        let index = self.replicas.iter().position(|one| {
            let is_known = facts
                .known_versions
                .iter()
                .any(|known| known == one.version());
            let is_elsewhere = |other: &Replica| other.agent != one.agent;
            let is_good = one.serving_since.is_some() && one.ends_at.is_none();
            is_good && is_known && self.serving(one.version()).any(is_elsewhere)
        })?;
        let applied = facts.applied?;
        let slots = if applied.is_unique {
            1
        } else {
            self.capacity[0]
        };
        let has_spare_agent = !applied.is_per_host && slots * (AGENTS - 1) >= applied.replicas;
        let (id, agent) = (self.replicas[index].id.clone(), self.replicas[index].agent);
        let version = self.replicas[index].version().to_owned();
        let count = self.serving(&version).count();

        self.log(format_args!("The old replica {id} is lost"));
        let too_late = self.now + RESTORATION_TIME * 2;
        // The master reports an unreachable task only to a scheduler that knows of it.
        let kinds = if has_spare_agent {
            5 - usize::from(is_unattended)
        } else {
            3
        };
        match self.below(kinds) {
            0 => drop(self.replicas[index].change(TaskState::TaskFailed, None)),
            1 => self.replicas[index].fail_check(true),
            2 => self.reboot(agent, self.now + seconds(10)),
            3 => self.drain(agent, too_late),
            _ => self.disconnect_agent(agent, too_late),
        }
        Some((version, count))
    }

    fn has_shared_host(&self, name: &str) -> bool {
        let mut hosts = std::collections::BTreeSet::new();
        !self.replicas_of(name).all(|one| hosts.insert(one.agent))
    }

    /// What keeps the service from being as its table says.
    fn defect(&self, table: &Table, version: &str) -> Option<&'static str> {
        let name = table.name;
        let replicas = || self.replicas_of(name);
        let frameworks = self.master.frameworks.values();
        let mut connected = frameworks.filter(|one| one.info.name == name && one.stream.is_some());
        let Some(framework) = connected.next() else {
            return Some("it has no scheduler");
        };
        // A crash of a good version also ends an update.
        let may_be_old =
            self.has_failed_update(name) && self.facts[name].failed_versions.contains(version);
        let mut labels = framework.info.labels.iter();
        let count = labels.find(|label| label.key == declared::framework_key(name));

        if connected.next().is_some() || replicas().any(|one| one.framework.id != framework.info.id)
        {
            Some("it has two frameworks")
        } else if replicas().count() != table.wanted() {
            Some("it has too many or too few replicas")
        } else if !replicas().all(|one| one.is_healthy() && one.ends_at.is_none()) {
            Some("a replica is not healthy")
        } else if !may_be_old && replicas().any(|one| one.version() != version) {
            Some("an old replica remains")
        } else if name == DB && replicas().any(|one| !table.hosts().contains(&one.agent)) {
            Some("a replica is on a host that is not named")
        } else if table.is_unique && !may_be_old && self.has_shared_host(name) {
            Some("two replicas share a host")
        } else if table.is_per_host && self.has_shared_host(name) {
            Some("a host has no replica")
        } else if count.is_none_or(|label| label.value != table.wanted().to_string()) {
            Some("its label has another count")
        } else if !framework.is_suppressed || self.has_offers() {
            Some("it still gets offers")
        } else {
            None
        }
    }
}

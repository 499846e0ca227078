//! What must hold at every moment, judged by the true state and not by a process's view.
//!
//! * At most one process leads, and it launches and kills only for the applied definition.
//! * A service has one framework.
//! * A volume has one replica, and a service with data never starts on only empty volumes.
//! * A healthy replica is killed only for an update or as a surplus, and while enough others serve.
//! * No service is hurried to an agent that has just got all replicas of another.

mod kills;

use std::collections::BTreeSet;
use std::time::Duration;

use proto::mesos::v1::Resource;
use service_core::Definition;
use service_core::definition::Definitions;
use service_core::group::rules::{Record, State};
use service_core::lists::{Framework, Lists};
use service_core::placement::LIST_INTERVAL;

pub use self::kills::Witness;
use crate::cluster::{Replica, Standing};
use crate::files::{DB, Table, hostname};
use crate::world::{Path, TERMINAL, World};

/// The true history of one service.
#[derive(Default)]
pub struct Facts {
    /// By the last reload, or by a start without an election.
    pub applied: Option<Table>,
    /// The hashes for which the group may launch and kill.
    permitted: BTreeSet<String>,
    /// The hashes that a framework's labels have ever had.
    subscribed: BTreeSet<String>,
    /// The versions that its latest scheduler knows.
    pub known_versions: Vec<String>,
    /// The versions of which a replica has failed.
    pub failed_versions: BTreeSet<String>,
    /// The framework that has launched last.
    framework_id: Option<String>,
    pub has_recorded_id: bool,
    was_run_by_hand: bool,
    /// The hosts of each definition that has launched a replica with a volume.
    data_hosts: BTreeSet<usize>,
}

/// What was true of a service when a process read the master's frameworks.
#[derive(Clone, Copy, Default)]
pub struct Evidence {
    /// No failover came between the requests of this reading.
    is_of_one_master: bool,
    /// A replica ran on an agent that the master had not given up.
    has_admitted_replica: bool,
    /// Neither the master nor such an agent knew the framework that had launched last.
    is_forgotten: bool,
    /// The master had the labels of an agent that had missed later ones.
    has_old_labels: bool,
}

impl World {
    pub fn facts_of(&mut self, name: &str) -> &mut Facts {
        self.facts.get_mut(name).unwrap()
    }

    pub fn replicas_of(&self, name: &str) -> impl Iterator<Item = &Replica> {
        let own = self.replicas.iter();
        own.filter(move |replica| replica.framework.name == name)
    }

    /// All definitions then count as applied.
    pub fn note_start_without_election(&mut self, definitions: &Definitions) {
        for (name, definition) in definitions {
            self.note_applied(definition, &Record::default());
            self.facts_of(name).has_recorded_id = false;
        }
    }

    fn note_applied(&mut self, definition: &Definition, record: &Record) {
        let facts = self.facts_of(&definition.name);
        if facts.was_run_by_hand {
            // A reload that takes a service back from a command line removes the recorded ID.
            facts.has_recorded_id &= record.framework_id.is_some();
        }
        facts.applied = Some(Table::of(definition));
        facts.permitted = [definition.hash()].into();
    }

    /// A member has written its record, or a reload that has `applied` a definition.
    pub fn note_record(&mut self, name: &str, record: &Record, applied: Option<&Definition>) {
        self.log(format_args!("The record of {name} is {record:?}"));
        if let Some(job) = &record.job {
            return self.note_ledger(job);
        }
        if let Some(definition) = applied {
            return self.note_applied(definition, record);
        }
        let facts = self.facts_of(name);
        facts.has_recorded_id = record.state != State::Ended && record.framework_id.is_some();
        if record.state != State::Running {
            facts.permitted.clear();
        }
    }

    /// Without a record, a leader adopts a framework whose labels match its files.
    pub fn note_loss_of_records(&mut self) {
        for facts in self.facts.values_mut() {
            facts.has_recorded_id = false;
            facts.permitted.extend(facts.subscribed.iter().cloned());
        }
    }

    /// A teardown is the deliberate way to other volumes.
    pub fn note_teardown(&mut self, name: &str) {
        let facts = self.facts_of(name);
        facts.data_hosts.clear();
        facts.framework_id = None;
    }

    pub fn note_failure(&mut self, replica: &Replica) {
        if let Some(facts) = self.facts.get_mut(&*replica.framework.name) {
            facts.failed_versions.insert(replica.version().to_owned());
        }
    }

    /// `term` is that of the master that answered the first request of the reading.
    pub fn evidence(&self, name: &str, term: u64) -> Evidence {
        let Some(facts) = self.facts.get(name) else {
            return Evidence::default();
        };
        let is_admitted = |one: &&Replica| self.agents[one.agent].standing != Standing::Unreachable;
        let admitted = || self.replicas_of(name).filter(is_admitted);
        let is_unlisted = |id: &String| !self.master.frameworks.contains_key(id);
        let mut listed = self.master.frameworks.values().map(|one| &one.info);
        Evidence {
            has_old_labels: listed.any(|info| info.name == name && info.is_outdated.get()),
            is_of_one_master: term == self.master.term,
            has_admitted_replica: admitted().any(Replica::is_alive),
            is_forgotten: facts.framework_id.as_ref().is_some_and(is_unlisted)
                && admitted().next().is_none(),
        }
    }

    /// A member has decided to subscribe as `id`, or as a new framework.
    pub fn check_decision(
        &mut self,
        name: &str,
        id: Option<&str>,
        lists: &Lists,
        evidence: Evidence,
    ) {
        let Some(id) = id else {
            // Lists from two masters can mislead, which is why the claim follows.
            if evidence.is_of_one_master && evidence.has_admitted_replica {
                self.fail(format!("{name} gets a second framework"));
            }
            return self.excuse_forgotten_data(name, evidence);
        };
        match lists.frameworks.iter().find(|one| one.id == id) {
            None => self.took(Path::ResumedUnlisted),
            Some(found) if found.connected && found.group().is_none() => {
                self.fail(format!("the group takes {name} from a command line"));
            }
            Some(_) => {}
        }
        self.note_adoption(name, id, evidence);
    }

    /// A member has decided that somebody took the service over, and will wait for a reload.
    ///
    /// Limit: an agent can bring the labels of an earlier scheduler to a new master. If that was a
    /// command line, or an earlier process without an election, they look like a takeover.
    pub fn check_release(&mut self, found: &Framework, evidence: Evidence) {
        if evidence.has_old_labels {
            self.took(Path::LimitOfOldLabels);
        } else if found.hostname != format!("p{TERMINAL}") {
            self.fail(format!("{} is released to nobody", found.name));
        }
    }

    /// A process will launch as the framework `id`.
    ///
    /// Limit: if no record names the service's framework, and a new master
    /// has given up all of its agents, a second framework gets the name. The seed then ends.
    pub fn note_adoption(&mut self, name: &str, id: &str, evidence: Evidence) {
        let is_other = |replica: &Replica| replica.framework.id != id;
        if self.is_untraceable(name, evidence) && self.replicas_of(name).any(is_other) {
            self.took(Path::LimitOfForgottenReplicas);
        }
        if self.facts[name].framework_id.as_deref() != Some(id) {
            self.excuse_forgotten_data(name, evidence);
        }
    }

    /// Limit: only a framework's labels and a record say which volumes a service has used. If a
    /// failover leaves neither, as when no replica runs, a start cannot notice a move.
    fn excuse_forgotten_data(&mut self, name: &str, evidence: Evidence) {
        if self.is_untraceable(name, evidence) && name == DB {
            self.took(Path::LimitOfForgottenData);
            self.facts_of(name).data_hosts.clear();
        }
    }

    fn is_untraceable(&self, name: &str, evidence: Evidence) -> bool {
        evidence.is_forgotten && !self.facts[name].has_recorded_id
    }

    pub fn check_leaders(&mut self) {
        let leaders = (0..TERMINAL).filter(|machine| self.leads(*machine));
        if self.has_election && leaders.count() > 1 {
            self.fail("two processes lead".to_owned());
        }
    }

    /// The process is sending a SUBSCRIBE, a launch or a kill.
    pub fn check_lease(&mut self, machine: usize) {
        if !self.leads(machine) {
            self.fail("a process acts without a lease".to_owned());
        }
    }

    /// A service asks for the rest of an offer. After one that has all its replicas on one agent,
    /// the others must first have the time to notice an agent that registers a little later.
    pub fn check_hurry(&mut self, name: &str, stacked_at: Option<Duration>) {
        self.took(Path::AskedForLeftovers);
        if stacked_at.is_some_and(|time| self.now < time + LIST_INTERVAL) {
            self.fail(format!(
                "{name} is hurried after a launch without redundancy"
            ));
        }
    }

    /// `replica` is about to start.
    pub fn check_launch(&mut self, replica: &Replica, definition: &Definition) {
        let (name, id) = (&*replica.framework.name, &replica.framework.id);
        if !self.launched.insert(replica.id.clone()) {
            self.fail(format!("{name} reuses a task ID"));
        }
        if definition.is_pinned() {
            self.check_volume(replica, definition);
        }
        if !self.facts.contains_key(name) {
            return;
        }

        let is_rival = |other: &Replica| other.is_alive() && other.framework.id != *id;
        if self.replicas_of(name).any(is_rival) {
            self.fail(format!("{name} has replicas in two frameworks"));
        }
        self.facts_of(name).framework_id = Some(id.clone());
        if name == DB {
            self.check_data(Table::of(definition));
        }
    }

    fn check_volume(&mut self, replica: &Replica, definition: &Definition) {
        let is_usable = |volume: &Resource| {
            let path = &volume
                .disk
                .as_ref()
                .unwrap()
                .volume
                .as_ref()
                .unwrap()
                .container_path;
            volume.reservations[0].role() == definition.role && !path.contains('/')
        };
        let mut volumes = replica
            .task
            .resources
            .iter()
            .filter(|one| one.disk.is_some());
        if replica.volume() != definition.persistence_ids().next()
            || !volumes.all(is_usable)
            || !definition.hosts().contains(&*hostname(replica.agent))
        {
            self.fail(format!("{} starts without its volume", definition.name));
        }

        let is_writer = |other: &Replica| {
            other.is_alive() && other.agent == replica.agent && other.volume() == replica.volume()
        };
        let stopping = self.stopping.iter().map(|(replica, _)| replica);
        if self.replicas.iter().chain(stopping).any(is_writer) {
            self.fail("a volume has two replicas".to_owned());
        }
    }

    fn check_data(&mut self, table: Table) {
        let data = &mut self.facts_of(DB).data_hosts;
        let has_moved = !data.is_empty() && !table.hosts().any(|host| data.contains(&host));
        data.extend(table.hosts());
        if has_moved {
            self.fail("db has data, but starts on only empty volumes".to_owned());
        }
    }

    /// A process may tear down only the new framework that has lost its claim.
    pub fn check_own_teardown(&mut self, id: &str) {
        let is_victim = |replica: &Replica| replica.is_alive() && replica.framework.id == id;
        if self.replicas.iter().any(is_victim) {
            self.fail("a process tears down a framework that has replicas".to_owned());
        }
    }
}

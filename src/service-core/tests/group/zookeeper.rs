//! The group's nodes in ZooKeeper. Each member's node stands for its session.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use service_core::group::handover::{self, Standby};
use service_core::group::lease::{Position, position};

use crate::world::{World, seconds};

pub const SESSION_TIMEOUT: Duration = seconds(10);

/// Those of the definitions of one process.
pub type Hashes = BTreeSet<String>;

#[derive(Default)]
pub struct ZooKeeper {
    pub members: BTreeMap<String, Node>,
    /// In JSON, by the name of the service.
    pub records: BTreeMap<String, String>,
}

pub struct Node {
    last_heard: Duration,
    /// Set while its standby says that it reaches a master.
    pub hashes: Option<Hashes>,
}

impl World {
    pub fn reaches_zookeeper(&self, machine: usize) -> bool {
        self.now >= self.machines[machine].without_zookeeper_until
    }

    /// A client pings while its process runs.
    pub fn advance_zookeeper(&mut self) {
        for machine in &self.machines {
            if self.now >= machine.paused_until.max(machine.without_zookeeper_until)
                && let Some(name) = &machine.node
                && let Some(node) = self.zookeeper.members.get_mut(name)
            {
                node.last_heard = self.now;
            }
        }
        let members = &mut self.zookeeper.members;
        members.retain(|_, node| self.now < node.last_heard + SESSION_TIMEOUT);
    }

    pub fn join(&mut self, machine: usize) {
        let name = format!("{machine}-{:010}", self.serial());
        let node = Node {
            last_heard: self.now,
            hashes: None,
        };
        self.zookeeper.members.insert(name.clone(), node);
        self.machines[machine].node = Some(name);
    }

    /// `None` once the session has expired.
    pub fn node_of(&mut self, machine: usize) -> Option<&mut Node> {
        let name = self.machines[machine].node.as_ref()?;
        self.zookeeper.members.get_mut(name)
    }

    pub fn position_of(&self, machine: usize) -> Position {
        let members: Vec<_> = self.zookeeper.members.keys().cloned().collect();
        let own = self.machines[machine].node.as_deref();
        position(&members, own.unwrap_or_default())
    }

    pub fn has_successor(&self, leader: usize, hashes: &Hashes) -> bool {
        let own = self.machines[leader].node.as_ref();
        let others = self
            .zookeeper
            .members
            .iter()
            .filter(|(name, _)| Some(*name) != own);
        let standbys = others.filter_map(|(name, node)| {
            Some(Standby {
                member: name.clone(),
                hashes: node.hashes.clone()?,
            })
        });
        let records = self.zookeeper.records.values();
        let records: Vec<_> = records
            .map(|json| serde_json::from_str(json).unwrap())
            .collect();
        handover::has_successor(&standbys.collect::<Vec<_>>(), &records, hashes)
    }

    /// If ZooKeeper does not hear of it, the node stays until the session expires.
    pub fn resign(&mut self, machine: usize) {
        self.machines[machine].lease = None;
        if let Some(name) = self.machines[machine].node.take()
            && self.reaches_zookeeper(machine)
        {
            self.zookeeper.members.remove(&name);
        }
    }
}

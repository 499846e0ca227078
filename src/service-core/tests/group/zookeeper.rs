//! The group's nodes in ZooKeeper. Each member's node stands for its session.

use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use crate::world::{World, seconds};

pub const SESSION_TIMEOUT: Duration = seconds(10);

#[derive(Default)]
pub struct ZooKeeper {
    pub members: BTreeMap<String, Node>,
    /// In JSON, by the name of the service.
    pub records: BTreeMap<String, Vec<u8>>,
}

pub struct Node {
    last_heard: Duration,
    machine: usize,
    client: Weak<String>,
    pub content: Vec<u8>,
}

impl World {
    pub fn reaches_zookeeper(&self, machine: usize) -> bool {
        self.now >= self.machines[machine].without_zookeeper_until
    }

    /// A client pings while its process runs.
    pub fn advance_zookeeper(&mut self) {
        for node in self.zookeeper.members.values_mut() {
            let machine = &self.machines[node.machine];
            let is_heard = self.now >= machine.paused_until.max(machine.without_zookeeper_until);
            if is_heard && node.client.strong_count() > 0 {
                node.last_heard = self.now;
            }
        }
        let members = &mut self.zookeeper.members;
        members.retain(|_, node| self.now < node.last_heard + SESSION_TIMEOUT);
    }

    /// Returns the name of the new node, which stands for its client.
    pub fn join(&mut self, machine: usize) -> Rc<String> {
        let name = Rc::new(format!("{machine}-{:010}", self.serial()));
        let node = Node {
            last_heard: self.now,
            machine,
            client: Rc::downgrade(&name),
            content: Vec::new(),
        };
        self.zookeeper.members.insert(name.to_string(), node);
        name
    }

    /// If ZooKeeper does not hear of that, a node stays until its session expires.
    pub fn close_sessions(&mut self, machine: usize) {
        if self.reaches_zookeeper(machine) {
            self.zookeeper
                .members
                .retain(|_, node| node.machine != machine);
        }
    }
}

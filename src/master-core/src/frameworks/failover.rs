//! A framework's connection is replaced by another (upstream: src/master/master.cpp
//! `failoverFramework`).

use record::info;

use super::FrameworkMessage;
use crate::ids::FrameworkId;
use crate::master::Master;
use crate::state::Connection;

impl Master {
    /// The old scheduler, if it is another one and still connected, is told; its offers go back.
    pub(super) fn fail_over(&mut self, id: &FrameworkId, connection: Connection) {
        let Some(framework) = self.framework(id).cloned() else { return };
        info!(self, [id], "Framework {framework} failed over");
        let same_pid = matches!((&framework.connection, &connection),
            (Connection::Pid(old), Connection::Pid(new)) if old == new);
        if framework.connected() && !same_pid {
            self.notify(id, FrameworkMessage::Error("Framework failed over".into()));
        }
        let wall = self.now.wall;
        if let Some(framework) = self.framework_mut(id) {
            framework.reregistered_time = wall;
        }
        self.connect(id, connection);
        self.discard_offers_of_framework(id);
        self.activate_framework(id);
        self.send_registered(id);
    }
}

//! A connected scheduler loses its credential, or gets it back.
//!
//! It stays connected: a disconnection would start its failover timeout, and a typo in a file could then kill its tasks.

use record::{info, warning};

use crate::OperatorEvent;
use crate::master::Master;
use crate::reconciliation::Destination;

impl Master {
    pub(crate) fn credential_changed(&mut self, scheduler: &Destination, valid: bool) {
        let id = match scheduler {
            Destination::Stream(connection) => self.connections.get(connection),
            Destination::Driver(pid) => self.framework_pids.get(pid),
        };
        let Some(framework) = id.and_then(|id| self.framework(id)).cloned() else {
            return;
        };
        let id = &framework.id;
        if valid && framework.revoked {
            info!(
                self,
                [id],
                "Resuming offers to framework {framework}: its credential is valid again"
            );
            self.activate_framework(id);
        } else if !valid && framework.active {
            warning!(
                self,
                [id],
                "Stopping offers to framework {framework}: its credential was revoked. Its tasks keep running"
            );
            self.deactivate_framework(id, true);
            if let Some(framework) = self.framework_mut(id) {
                framework.revoked = true;
            }
        } else {
            return;
        }
        if let Some(framework) = self.framework(id).cloned() {
            self.publish(OperatorEvent::FrameworkUpdated(framework));
        }
    }
}

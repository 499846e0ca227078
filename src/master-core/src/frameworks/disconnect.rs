//! A framework goes away, perhaps to come back (upstream: src/master/master.cpp `exited`, `_exited`,
//! `disconnect`, `deactivate`, `frameworkFailoverTimeout`).

use proto::mesos::internal as m;
use record::{info, warning};

use super::FrameworkMessage;
use crate::ids::{FrameworkId, Pid};
use crate::master::Master;
use crate::records::ALLOCATOR;
use crate::state::FrameworkState;
use crate::timers::Timer;
use crate::validation;

impl Master {
    /// The link to a driver broke: it is told over a new connection, since it may be alive.
    pub(crate) fn framework_exited(&mut self, id: &FrameworkId) {
        self.notify(id, FrameworkMessage::Error("Framework disconnected".into()));
        self.framework_disconnected(id);
    }

    /// The framework cannot be reached: it has `failover_timeout` to come back.
    pub(crate) fn framework_disconnected(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework(id).cloned() else { return };
        info!(self, [id], "Framework {framework} disconnected");
        if framework.connected() {
            self.disconnect_framework(id);
        }
        // Validated at subscription; what an agent reported may be anything.
        let timeout = validation::framework::failover_timeout(&framework.info).unwrap_or_default();
        // One that is disconnected already does not get more time.
        if framework.failover_deadline.is_none() {
            info!(self, [id, timeout], "Giving framework {framework} {} to failover", validation::text::duration(timeout));
            if timeout.is_zero() {
                self.hint_on_no_failover(&framework);
            }
            let deadline = self.now.instant + timeout;
            if let Some(framework) = self.framework_mut(id) {
                framework.failover_deadline = Some(deadline);
            }
            self.timers.set(deadline, Timer::Failover(id.clone()));
        }
    }

    /// A timer: the framework did not come back in time.
    pub(crate) fn failover_timeout(&mut self, id: &FrameworkId) {
        let Some(framework) = self.framework(id) else { return };
        if framework.connected() || framework.failover_deadline.is_none_or(|at| at > self.now.instant) {
            return;
        }
        info!(self, [id], "Framework failover timeout, removing framework {framework}");
        if let Some(framework) = self.framework_mut(id) {
            framework.timed_out = true;
        }
        self.remove_framework(id);
    }

    fn disconnect_framework(&mut self, id: &FrameworkId) {
        info!(self, [id], "Disconnecting framework {}", self.framework_name(id));
        self.deactivate_framework(id, true);
        // A pid is kept, and found again by it; a stream is gone.
        if self.framework(id).is_some_and(|framework| framework.http().is_some()) {
            self.forget_connection(id);
        }
        if let Some(framework) = self.framework_mut(id) {
            framework.state = FrameworkState::Disconnected;
        }
    }

    /// No offers any more; those it has are rescinded, or taken back without a word.
    pub(super) fn deactivate_framework(&mut self, id: &FrameworkId, rescind: bool) {
        let Some(framework) = self.framework_mut(id) else { return };
        framework.revoked = false;
        if !framework.active {
            return;
        }
        framework.active = false;
        self.allocator.deactivate_framework(id);
        info!(self, [id], "Deactivating framework {}", self.framework_name(id));
        info!(self, in ALLOCATOR, [id], "Deactivated framework {id}");
        if rescind {
            self.rescind_offers_of_framework(id);
        } else {
            self.discard_offers_of_framework(id);
        }
    }

    /// DeactivateFrameworkMessage: a driver was aborted.
    pub(crate) fn deactivate_framework_message(&mut self, from: &Pid, message: &m::DeactivateFrameworkMessage) {
        self.state.counters.messages_deactivate_framework += 1;
        let id = FrameworkId::from(&message.framework_id);
        let Some(framework) = self.framework(&id) else {
            warning!(self, [id], "Ignoring deactivation of unknown framework {id}");
            return;
        };
        if framework.pid() != Some(from) || !framework.connected() {
            warning!(self, [id, from], "Ignoring deactivation of framework {id} from {from}");
            return;
        }
        self.deactivate_framework(&id, true);
    }
}

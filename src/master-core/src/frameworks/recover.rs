//! A framework that this master did not see subscribe: agents run its tasks, or it brings an id
//! (upstream: src/master/master.cpp `recoverFramework`).

use proto::mesos::FrameworkInfo;
use record::info;

use crate::effect::OperatorEvent;
use crate::ids::FrameworkId;
use crate::master::Master;
use crate::state::Framework;

impl Master {
    /// Enters the framework without connection or timer.
    pub(crate) fn recover_framework(&mut self, info: &FrameworkInfo) {
        let Some(id) = info.id.as_ref().map(FrameworkId::from) else { return };
        if self.framework(&id).is_some() {
            return;
        }
        info!(self, [id], "Recovering framework {id}");
        self.add_framework(Framework::new(info.clone(), id.clone(), &self.config));
        if let Some(framework) = self.framework(&id).cloned() {
            self.publish(OperatorEvent::FrameworkAdded(framework));
        }
    }
}

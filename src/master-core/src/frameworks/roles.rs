//! Which frameworks stand under which role: those that subscribe to it, and those that hold resources
//! allocated to it (upstream: src/master/framework.cpp `trackUnderRole`).

use std::sync::Arc;

use crate::Resources;
use crate::ids::FrameworkId;
use crate::master::Master;

impl Master {
    pub(crate) fn track_under_role(&mut self, id: &FrameworkId, role: &str) {
        self.state.roles.entry(Arc::from(role)).or_default().insert(id.clone());
    }

    /// Tracks the framework under each role that the resources are allocated to.
    pub(crate) fn track_allocation(&mut self, id: &FrameworkId, resources: &Resources) {
        for (role, _) in resources.each_allocation() {
            if !self.state.roles.get(&role).is_some_and(|frameworks| frameworks.contains(id)) {
                self.track_under_role(id, &role);
            }
        }
    }

    /// Ends the tracking under roles that the resources were allocated to, where nothing else holds it.
    pub(crate) fn untrack_allocation(&mut self, id: &FrameworkId, resources: &Resources) {
        for (role, _) in resources.each_allocation() {
            self.untrack_unless_used(id, &role);
        }
    }

    pub(crate) fn untrack_unless_used(&mut self, id: &FrameworkId, role: &str) {
        let used = self.framework(id).is_some_and(|framework| {
            framework.roles.contains(role) || framework.total_used_resources.has_allocation(role)
        });
        if !used {
            self.untrack_role(id, role);
        }
    }

    pub(crate) fn untrack_role(&mut self, id: &FrameworkId, role: &str) {
        if let Some(frameworks) = self.state.roles.get_mut(role) {
            frameworks.remove(id);
            if frameworks.is_empty() {
                self.state.roles.remove(role);
            }
        }
    }
}

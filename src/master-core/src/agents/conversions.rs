//! Reservations and volumes that cross an agent's reregistration on the wire.

use proto::mesos::TaskState;
use proto::mesos::task_status::Reason;

use super::add::NewAgent;
use crate::Resources;
use crate::launches::is_launching;
use crate::master::Master;
use crate::state::{Agent, is_final};
use crate::tasks::MasterUpdate;

/// Whether the agent would still accept launches and operations that were sent before its report. They can arrive even
/// after a broken link, because the master uses a new connection before it handles the break.
pub(super) fn has_same_version(agent: &Agent, told: &NewAgent) -> bool {
    told.resource_version.is_some() && agent.resource_version == told.resource_version
}

/// Whether the agent has yet to confirm a change of its own resources.
pub(super) fn awaits_conversion(agent: &Agent) -> bool {
    let mut own = agent
        .operations
        .values()
        .filter(|operation| resources::resource_provider(&operation.info).is_none());
    own.any(|operation| !is_final(operation.latest.state()))
}

/// A reservation or volume on the agent's own resources. A re-registration does not list those of resource providers.
fn is_own_conversion(resource: &resources::Resource) -> bool {
    resource.provider_id().is_none() && resources::needs_checkpointing(resource)
}

impl Master {
    /// Drops the launches that rely on a reservation or volume that never reached the agent. The agent would refuse
    /// them, but until then their disk space would also be offered in its original form.
    pub(super) fn drop_launches_beyond(&mut self, agent: &Agent, total: &Resources) {
        for (id, tasks) in &agent.tasks {
            let Some(framework) = self.framework(id).cloned() else {
                continue;
            };
            let state = if framework.capabilities.partition_aware {
                TaskState::TaskDropped
            } else {
                TaskState::TaskLost
            };
            let verdict = MasterUpdate::new(
                state,
                Reason::ResourcesUnknown,
                "The checkpointed resources being used by the task are unknown to the agent",
            );
            let launching = tasks
                .iter()
                .filter_map(|task| framework.tasks.get(task))
                .filter(|task| is_launching(task));
            for task in launching.filter(|task| {
                !total.contains(&task.resources.unallocated().filter(is_own_conversion))
            }) {
                let update = self.update_for_task(task, &verdict);
                self.update_task(id, &task.id, &update);
                self.remove_task(id, &task.id, false);
                if framework.connected() {
                    self.forward_own(id, update);
                }
            }
        }
    }
}

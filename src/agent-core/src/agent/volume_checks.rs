//! Checks of CREATE and DESTROY against the agent's own state.
//!
//! The master makes the same checks, but it forgets tasks and operations when it loses contact with the agent.

use std::collections::BTreeSet;

use proto::mesos::offer::{Operation, operation::Type};
use resources::{Resource, Resources};

use super::Agent;
use crate::state::{ExecutorState, FrameworkState};

/// The persistence ID and the role, which together name a volume's directory.
type Key<'a> = (&'a str, Option<&'a str>);

fn key(volume: &Resource) -> Option<Key<'_>> {
    let id = volume.persistence_id()?;
    let is_own = volume.provider_id().is_none();
    is_own.then(|| (id, volume.reservation_role()))
}

fn keys(volumes: &Resources) -> BTreeSet<Key<'_>> {
    volumes.iter().filter_map(key).collect()
}

/// The ID of a volume that is in both.
fn common_volume(keys: &BTreeSet<Key<'_>>, others: &Resources) -> Option<String> {
    let mut others = others.iter().filter_map(key);
    let (id, _) = others.find(|volume| keys.contains(volume))?;
    Some(id.to_owned())
}

impl Agent {
    pub(super) fn check_volumes(&self, operation: &Operation) -> Result<(), String> {
        let refusal = match (operation.r#type(), &operation.create, &operation.destroy) {
            // Two volumes with one ID would share a directory, and neither could be destroyed.
            (Type::Create, Some(create), _) => {
                let volumes = Resources::from_proto(&create.volumes);
                common_volume(&keys(&volumes), &self.checkpointed_resources)
                    .map(|id| format!("Persistence ID '{id}' is not unique"))
            }
            (Type::Destroy, _, Some(destroy)) => {
                let volumes = Resources::from_proto(&destroy.volumes);
                let destroyed = keys(&volumes);
                self.resources_in_use()
                    .find_map(|used| common_volume(&destroyed, &used))
                    .map(|id| format!("Persistent volume '{id}' is in use"))
            }
            _ => None,
        };
        refusal.map_or(Ok(()), Err)
    }

    /// Executors that are shutting down do not count: the master frees their volumes as soon as it removes their framework.
    fn resources_in_use(&self) -> impl Iterator<Item = Resources> {
        self.frameworks
            .values()
            .filter(|framework| framework.state == FrameworkState::Running)
            .flat_map(|framework| framework.executors.values())
            .filter(|executor| {
                matches!(
                    executor.state,
                    ExecutorState::Registering | ExecutorState::Running
                )
            })
            .map(|executor| executor.allocated_resources())
    }
}

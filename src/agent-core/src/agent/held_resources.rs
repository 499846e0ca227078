//! The write that deletes a volume waits for executors that are shutting down with it.
//!
//! The master frees a volume as soon as it removes its framework, so a DESTROY can be valid while the task still runs. Later
//! writes of resources wait behind that one, and so do the launches that need their result. A restart loses these writes,
//! and the master then learns that their operations were dropped.

use std::collections::BTreeSet;

use record::info;
use resources::Resources;

use super::Agent;
use crate::effect::{Effect, Write};
use crate::ids::{ContainerId, Ticket};

#[derive(Debug)]
pub(super) struct HeldResources {
    /// They have a destroyed volume.
    containers: BTreeSet<ContainerId>,
    writes: Vec<(Ticket, Write)>,
    /// The reservations and volumes that none of these writes changes.
    unchanged: Resources,
}

impl Agent {
    /// To be called before `next` replaces the checkpointed resources.
    pub(super) fn hold_deletions(&mut self, next: &Resources) {
        let removed = &self.checkpointed_resources - next;
        let deleted = &removed - &removed.volumes_with_ids_of(next);
        for executor in self.ending_users(&deleted) {
            info!(
                self,
                [executor],
                "Changes of reservations and volumes wait for the exit of executor {executor}, which has a destroyed volume"
            );
            let held = self.held_resources.get_or_insert_with(|| HeldResources {
                containers: BTreeSet::new(),
                writes: Vec::new(),
                unchanged: self.checkpointed_resources.clone(),
            });
            held.containers.insert(executor.container.clone());
        }
        if let Some(held) = &mut self.held_resources {
            held.unchanged -= &removed;
        }
    }

    pub(super) fn write_resources(&mut self, ticket: Ticket, write: Write) {
        if let Some(held) = &mut self.held_resources {
            return held.writes.push((ticket, write));
        }
        self.effects.push(Effect::Store {
            ticket,
            writes: vec![write],
        });
        self.storing_resources = Some(ticket);
    }

    /// The container has exited.
    pub(super) fn release_deletions(&mut self, container: &ContainerId) {
        let released = self
            .held_resources
            .take_if(|held| held.containers.remove(container) && held.containers.is_empty());
        for (ticket, write) in released.into_iter().flat_map(|held| held.writes) {
            self.write_resources(ticket, write);
        }
    }

    /// The write that a launch has to wait for. `needed` gives its reservations and volumes.
    pub(super) fn awaited_resources(&self, needed: impl Fn() -> Resources) -> Option<Ticket> {
        match &self.held_resources {
            Some(held)
                if !needed()
                    .iter()
                    .all(|one| held.unchanged.contains_resource(one)) =>
            {
                held.writes.last().map(|(ticket, _)| *ticket)
            }
            _ => self.storing_resources.filter(|_| !needed().is_empty()),
        }
    }
}

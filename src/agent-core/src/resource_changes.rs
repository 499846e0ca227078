//! Which unfinished write of reservations and volumes a launch depends on.
//!
//! Each write has all resources, and the writes finish in order. One that cannot be carried out
//! must not hold up the launches whose resources were stored before it.

use std::collections::BTreeMap;

use resources::{Resource, Resources};

use crate::ids::Ticket;

#[derive(Debug)]
struct Change {
    before: Resources,
    added: Resources,
}

impl Change {
    fn adds_to(&self, needed: &Resource) -> bool {
        let needed = Resources::from(needed.clone());
        &needed - &self.added != needed
    }
}

#[derive(Debug, Default)]
pub(crate) struct ResourceChanges {
    /// The resources of the last write, if they have changed since.
    changed_from: Option<Resources>,
    /// `None` for a write that changes only the list of operations.
    unfinished: BTreeMap<Ticket, Option<Change>>,
}

impl ResourceChanges {
    /// To be called before the checkpointed resources change.
    pub(crate) fn change_from(&mut self, current: &Resources) {
        self.changed_from.get_or_insert_with(|| current.clone());
    }

    /// Replaces an earlier write with this ticket, which was rolled back.
    pub(crate) fn begin(&mut self, ticket: Ticket, resources: &Resources) {
        let change = self.changed_from.take().map(|before| Change {
            added: resources - &before,
            before,
        });
        self.unfinished.insert(ticket, change);
    }

    /// Returns whether it was a write of resources.
    pub(crate) fn finish(&mut self, ticket: Ticket) -> bool {
        self.unfinished.remove(&ticket).is_some()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.unfinished.is_empty()
    }

    /// The last write without which `needed` would be missing after a crash. `in_use` returns the
    /// resources of all other tasks and executors.
    pub(crate) fn awaited(
        &self,
        needed: &Resources,
        in_use: impl Fn() -> Resources,
    ) -> Option<Ticket> {
        let mut used = None;
        for (ticket, change) in self.unfinished.iter().rev() {
            let Some(change) = change else { continue };

            for one in needed.iter().filter(|one| change.adds_to(one)) {
                if !change.before.contains_resource(one) {
                    return Some(*ticket);
                }

                // Reservations with the same role and labels merge, so only the amount tells
                // whether the launch needs the new part.
                let used = used.get_or_insert_with(&in_use);
                if !(&change.before - &*used).contains_resource(one) {
                    return Some(*ticket);
                }
            }
        }
        None
    }
}

//! Which launches are under way, and which wait. Frameworks take turns, so that a burst of one delays the others by one
//! launch at most; those of one framework keep their order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::ids::{ContainerId, FrameworkId};

#[derive(Debug, Default)]
pub(crate) struct Turns {
    taken: BTreeSet<ContainerId>,
    /// No queue is empty.
    queues: BTreeMap<FrameworkId, VecDeque<ContainerId>>,
    /// The frameworks that have a queue, the next one first.
    order: VecDeque<FrameworkId>,
}

impl Turns {
    pub(crate) fn wait(&mut self, framework: &FrameworkId, container: ContainerId) {
        let queue = self.queues.entry(framework.clone()).or_default();
        if queue.is_empty() {
            self.order.push_back(framework.clone());
        }
        queue.push_back(container);
    }

    /// Gives the next launch its turn, unless `most` are under way.
    pub(crate) fn grant(&mut self, most: usize) -> Option<ContainerId> {
        if self.taken.len() >= most {
            return None;
        }
        let framework = self.order.pop_front()?;
        let mut queue = self.queues.remove(&framework)?;
        let container = queue.pop_front()?;
        if !queue.is_empty() {
            self.queues.insert(framework.clone(), queue);
            self.order.push_back(framework);
        }
        self.taken.insert(container.clone());
        Some(container)
    }

    pub(crate) fn end(&mut self, container: &ContainerId) {
        self.taken.remove(container);
    }

    pub(crate) fn taken(&self) -> impl Iterator<Item = &ContainerId> {
        self.taken.iter()
    }
}

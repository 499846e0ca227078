//! Which container holds which GPUs.
//!
//! A top-level container takes its GPUs from the machine. A nested container with cgroups of its own takes them from the
//! nearest ancestor that is a holder. Other nested containers are not holders: they share the GPUs of their ancestor.

use std::collections::{BTreeSet, HashMap};

use crate::ContainerId;

/// A set of GPUs, by minor number.
pub type Minors = BTreeSet<u32>;

#[derive(Debug)]
struct Holder {
    minors: Minors,
    /// The same GPUs, in the order in which the container got them.
    order: Vec<u32>,
    /// Less than the number held while a nested container keeps a GPU that its parent should release.
    wanted: usize,
    /// The master does not know the container, and may have given its resources to others.
    orphan: bool,
}

/// Too few GPUs are free. The text is upstream's.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("Requested {requested} gpus but only {available} available")]
pub struct Shortage {
    requested: usize,
    available: usize,
}

/// The allocations of one agent.
#[derive(Debug)]
pub struct Allocator {
    offered: Minors,
    /// Those among them on which no task can compute.
    unusable: Minors,
    holders: HashMap<ContainerId, Holder>,
}

impl Allocator {
    pub fn new(offered: Minors, unusable: Minors) -> Allocator {
        Allocator {
            offered,
            unusable,
            holders: HashMap::new(),
        }
    }

    /// The GPUs of a container, if it is a holder.
    pub fn held(&self, id: &ContainerId) -> Option<&Minors> {
        self.holders.get(id).map(|holder| &holder.minors)
    }

    /// The GPUs that a container can open, which may be those of its ancestor.
    pub fn open_to(&self, id: &ContainerId) -> Minors {
        let held = self.held(id).or_else(|| self.held(self.source(id)?));
        held.cloned().unwrap_or_default()
    }

    /// The GPUs that any container holds.
    pub fn all_held(&self) -> Minors {
        &self.taken(None, false) | &self.taken(None, true)
    }

    fn order(&self, id: &ContainerId) -> &[u32] {
        self.holders.get(id).map_or(&[], |holder| &holder.order)
    }

    /// The number of GPUs in the resources of a holder.
    pub fn wanted(&self, id: &ContainerId) -> Option<usize> {
        self.holders.get(id).map(|holder| holder.wanted)
    }

    /// The holder that a container takes its GPUs from; `None` for the machine.
    pub fn source<'a>(&self, id: &'a ContainerId) -> Option<&'a ContainerId> {
        let mut ancestors = std::iter::successors(id.parent.as_deref(), |id| id.parent.as_deref());
        ancestors.find(|ancestor| self.holders.contains_key(*ancestor))
    }

    /// The GPUs that holders have taken from `source`, either by orphans or by the others.
    fn taken(&self, source: Option<&ContainerId>, orphan: bool) -> Minors {
        let takers = self
            .holders
            .iter()
            .filter(|(id, holder)| holder.orphan == orphan && self.source(id) == source);
        takers
            .flat_map(|(_, holder)| holder.minors.iter().copied())
            .collect()
    }

    /// The GPUs that a container should hold if it wants `count`. Changes nothing.
    pub fn plan(&self, id: &ContainerId, count: usize) -> Result<Minors, Shortage> {
        let held = self.held(id).cloned().unwrap_or_default();
        if count == held.len() {
            return Ok(held);
        }
        if count < held.len() {
            // The newest go first: the older tasks of a pod have never seen them.
            let in_use = self.taken(Some(id), false);
            let mut newest = Vec::from_iter(self.order(id).iter().rev().copied());
            newest.sort_by_key(|minor| !self.unusable.contains(minor));
            let released = newest
                .into_iter()
                .filter(|minor| !in_use.contains(minor))
                .take(held.len() - count)
                .collect();
            return Ok(&held - &released);
        }
        let source = self.source(id);
        let pool = source
            .and_then(|source| self.held(source))
            .unwrap_or(&self.offered);
        let free = &(pool - &self.taken(source, false)) - &held;
        let requested = count - held.len();
        if free.len() < requested {
            return Err(Shortage {
                requested,
                available: free.len(),
            });
        }
        // Orphans are being destroyed, so their GPUs are a last resort rather than a reason to fail a launch.
        let of_orphans = self.taken(source, true);
        let mut candidates = Vec::from_iter(free);
        candidates.sort_by_key(|minor| (self.unusable.contains(minor), of_orphans.contains(minor)));
        candidates.truncate(requested);
        Ok(held.into_iter().chain(candidates).collect())
    }

    /// Records what a container holds and wants.
    pub fn assign(&mut self, id: &ContainerId, minors: Minors, wanted: usize) {
        let before = self.order(id);
        let kept = before.iter().filter(|minor| minors.contains(minor));
        let order = kept
            .chain(minors.iter().filter(|minor| !before.contains(minor)))
            .copied()
            .collect();
        self.holders.insert(
            id.clone(),
            Holder {
                minors,
                order,
                wanted,
                orphan: false,
            },
        );
    }

    /// Records what a container held before the agent restarted.
    pub fn recover(&mut self, id: &ContainerId, minors: Minors, orphan: bool) {
        if !minors.is_empty() {
            tracing::info!("Container {id} holds the GPUs with the minor numbers {minors:?}");
        }
        let (order, wanted) = (minors.iter().copied().collect(), minors.len());
        self.holders.insert(
            id.clone(),
            Holder {
                minors,
                order,
                wanted,
                orphan,
            },
        );
    }

    /// Frees the GPUs of a container. Returns whether it was a holder.
    pub fn release(&mut self, id: &ContainerId) -> bool {
        self.holders.remove(id).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resize(allocator: &mut Allocator, id: &str, count: usize) -> Result<Vec<u32>, String> {
        let id = ContainerId::parse(id);
        let minors = allocator
            .plan(&id, count)
            .map_err(|error| error.to_string())?;
        allocator.assign(&id, minors.clone(), count);
        Ok(Vec::from_iter(minors))
    }

    // upstream: NvidiaGpuTest.NVIDIA_GPU_Allocator
    #[test]
    fn a_gpu_has_one_holder_until_it_is_released() {
        let gpus = &mut Allocator::new([0, 1, 4].into(), Minors::new());
        assert_eq!(resize(gpus, "a", 1), Ok(vec![0]));
        assert_eq!(resize(gpus, "b", 1), Ok(vec![1]));
        assert_eq!(resize(gpus, "a", 2), Ok(vec![0, 4]));
        assert_eq!(
            resize(gpus, "c", 1).unwrap_err(),
            "Requested 1 gpus but only 0 available"
        );
        assert_eq!(resize(gpus, "a", 1), Ok(vec![0]));
        gpus.release(&ContainerId::parse("b"));
        assert_eq!(resize(gpus, "c", 2), Ok(vec![1, 4]));
    }

    #[test]
    fn an_unusable_gpu_is_taken_last_and_released_first() {
        let gpus = &mut Allocator::new([0, 1, 4].into(), [0].into());
        assert_eq!(resize(gpus, "other", 1), Ok(vec![1]));
        assert_eq!(resize(gpus, "pod", 2), Ok(vec![0, 4]));
        assert_eq!(resize(gpus, "pod", 1), Ok(vec![4]));
    }

    #[test]
    fn the_newest_gpu_is_released_first() {
        let gpus = &mut Allocator::new([0, 1].into(), Minors::new());
        assert_eq!(resize(gpus, "other", 1), Ok(vec![0]));
        assert_eq!(resize(gpus, "pod", 1), Ok(vec![1]));
        gpus.release(&ContainerId::parse("other"));
        assert_eq!(resize(gpus, "pod", 2), Ok(vec![0, 1]));
        assert_eq!(resize(gpus, "pod", 1), Ok(vec![1]));
    }

    #[test]
    fn a_pod_keeps_the_gpus_of_its_running_tasks() {
        let gpus = &mut Allocator::new([0, 1, 2].into(), Minors::new());
        assert_eq!(resize(gpus, "pod", 2), Ok(vec![0, 1]));
        assert_eq!(resize(gpus, "pod.a", 1), Ok(vec![0]));
        assert_eq!(resize(gpus, "pod.b", 1), Ok(vec![1]));
        assert!(resize(gpus, "pod.c", 1).is_err());
        assert_eq!(resize(gpus, "pod", 1), Ok(vec![0, 1]));
        gpus.release(&ContainerId::parse("pod.a"));
        assert_eq!(resize(gpus, "pod", 1), Ok(vec![1]));
    }

    #[test]
    fn the_gpu_of_an_orphan_is_taken_last() {
        let gpus = &mut Allocator::new([0, 1].into(), Minors::new());
        gpus.recover(&ContainerId::parse("orphan"), [0].into(), true);
        assert_eq!(resize(gpus, "a", 1), Ok(vec![1]));
        assert_eq!(resize(gpus, "b", 1), Ok(vec![0]));
        gpus.release(&ContainerId::parse("orphan"));
        assert!(resize(gpus, "c", 1).is_err());
    }
}

//! The containers that ran out of memory most recently.
//!
//! An executor's last status update can arrive after the container's cgroup, with its counters, has been removed.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use proto::mesos::slave::ContainerLimitation;

use crate::ContainerId;

const CAPACITY: usize = 256;
/// Executors repeat their statuses right after recovery. A later failure has another cause.
const UNWATCHED_VALIDITY: Duration = Duration::from_secs(60);

/// A bounded record of limitations, oldest first.
#[derive(Debug, Default)]
pub struct Exceeded(Mutex<VecDeque<(ContainerId, ContainerLimitation)>>);

impl Exceeded {
    fn entries(&self) -> MutexGuard<'_, VecDeque<(ContainerId, ContainerLimitation)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The recorded limitation of a container, or else the one that `look` finds, which is then recorded.
    pub fn get_or_look(
        &self,
        id: &ContainerId,
        look: impl FnOnce() -> Option<ContainerLimitation>,
    ) -> Option<ContainerLimitation> {
        // The lock is held while looking, so that no other thread removes the cgroup between the look and the record.
        let mut entries = self.entries();
        if let Some((_, limitation)) = entries.iter().find(|(other, _)| other == id) {
            return Some(limitation.clone());
        }
        let limitation = look()?;
        if entries.len() == CAPACITY {
            entries.pop_front();
        }
        entries.push_back((id.clone(), limitation.clone()));
        Some(limitation)
    }

    /// Forgets an ID that is used again.
    pub fn forget(&self, id: &ContainerId) {
        self.entries().retain(|(other, _)| other != id);
    }
}

/// The limitations that recovery has found in the counters of cgroups v1. Their notifications went to nobody.
#[derive(Debug, Default)]
pub struct Unwatched {
    found: Exceeded,
    found_at: OnceLock<Instant>,
}

impl Unwatched {
    pub fn record(&self, id: &ContainerId, limitation: ContainerLimitation) {
        self.found_at.get_or_init(Instant::now);
        self.found.get_or_look(id, || Some(limitation));
    }

    pub fn get(&self, id: &ContainerId) -> Option<ContainerLimitation> {
        let is_recent = self.found_at.get()?.elapsed() < UNWATCHED_VALIDITY;
        self.found.get_or_look(id, || None).filter(|_| is_recent)
    }

    pub fn forget(&self, id: &ContainerId) {
        self.found.forget(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limitation_outlives_its_cgroup_until_the_id_is_reused_or_many_others_came() {
        let exceeded = Exceeded::default();
        let id = |number: usize| ContainerId::top_level(number.to_string());
        let is_recorded = |number| exceeded.get_or_look(&id(number), || None).is_some();
        assert!(!is_recorded(0));
        for number in 0..=CAPACITY {
            exceeded.get_or_look(&id(number), || Some(ContainerLimitation::default()));
        }
        exceeded.forget(&id(2));
        assert_eq!(
            [0, 1, 2, CAPACITY].map(is_recorded),
            [false, true, false, true]
        );
    }
}

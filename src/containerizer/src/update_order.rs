//! Keeps the resource updates of one container in order, although each runs on a thread of its own.
//!
//! An older update that ran last would take back a GPU that the master has already offered, or revoke one that a new task needs.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use proto::mesos::{Resource, value};

use crate::{Containerizer, Error, with_retries};

/// Numbers the updates of one container.
#[derive(Debug, Default)]
pub(crate) struct UpdateOrder {
    issued: AtomicU64,
    applied: Mutex<u64>,
}

impl UpdateOrder {
    fn issue(&self) -> u64 {
        self.issued.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Runs `update`, unless a newer one has succeeded. Updates carry totals, so the newer one covers it.
    fn apply(&self, number: u64, update: impl FnOnce() -> Result<(), Error>) -> Result<(), Error> {
        let mut applied = self.applied.lock().unwrap_or_else(PoisonError::into_inner);
        if number > *applied {
            update()?;
            *applied = number;
        }
        Ok(())
    }
}

impl Containerizer {
    /// Returns a blocking job that runs [`Containerizer::update`] with retries. Of the jobs for one container, the one that
    /// was created last decides, in whatever order they run.
    pub fn update_job(
        &self,
        id: &str,
        resources: Vec<Resource>,
        limits: BTreeMap<String, value::Scalar>,
    ) -> impl FnOnce() -> Result<(), Error> + Send + use<> {
        let container = self.shared.containers().get(id).cloned();
        let numbered = container.map(|container| (container.updates.issue(), container));
        let containerizer = self.clone();
        move || {
            let Some((number, container)) = numbered else {
                return Ok(());
            };
            let update = || containerizer.update(&container.id, resources.clone(), limits.clone());
            container.updates.apply(number, || with_retries(update))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_is_skipped_only_after_a_newer_one_has_succeeded() {
        let order = UpdateOrder::default();
        let [first, second, third] = [(); 3].map(|()| order.issue());
        let fails = || Err("failed".into());
        assert!(order.apply(third, fails).is_err());
        assert!(order.apply(second, fails).is_err());
        assert_eq!(order.apply(second, || Ok(())), Ok(()));
        assert_eq!(order.apply(first, fails), Ok(()));
    }
}

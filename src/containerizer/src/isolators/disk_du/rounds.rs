//! Decides which paths `disk/du` measures in each interval.
//!
//! A round first measures the path whose turn it is, as Apache Mesos does. While its time budget lasts, it then refreshes the
//! oldest figures. PATH and MOUNT disks can hang, so a round waits for them only until its budget is spent.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak, mpsc};
use std::time::{Duration, Instant};

use super::{Disks, Quota, Shared, measure};
use crate::ContainerId;

/// A round's budget, unless a tenth of the interval is less.
const BUDGET: Duration = Duration::from_millis(300);
/// A path is not refreshed until this multiple of its last measurement's duration has passed.
pub(super) const REST_FACTOR: u32 = 50;

/// Which measurements kill a container that exceeds its quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Enforcement {
    /// None.
    Off,
    /// One in each interval, so that a brief excess is noticed no more often than by Apache Mesos.
    InTurn,
    /// All, and they also count image volumes and the images of nested containers.
    Fast,
}

type Target = (ContainerId, PathBuf, Disks);

/// The measurements that outlasted their round. Each disconnects its channel when it ends.
#[derive(Default)]
struct Rounds(HashMap<Disks, mpsc::Receiver<()>>);

/// Runs until the isolator is gone.
pub(super) fn run(shared: &Weak<Shared>, interval: Duration, enforcement: Enforcement) {
    let mut rounds = Rounds::default();
    while let Some(shared) = shared.upgrade() {
        rounds.round(&shared, BUDGET.min(interval / 10), enforcement);
        drop(shared.ended.wait_timeout(shared.containers(), interval));
    }
}

impl Rounds {
    fn round(&mut self, shared: &Arc<Shared>, budget: Duration, enforcement: Enforcement) {
        self.0
            .retain(|_, running| running.try_recv() == Err(mpsc::TryRecvError::Empty));
        let start = Instant::now();
        let Some(first) = self
            .waiting(shared, start, |quota| Some(quota.queued))
            .into_iter()
            .next()
        else {
            return;
        };
        if let Some(quota) = shared
            .containers()
            .get_mut(&first.0)
            .and_then(|container| container.paths.get_mut(&first.1))
        {
            quota.queued = start;
        }
        self.measure(shared, first, enforcement != Enforcement::Off, budget);
        // A long measurement would delay the next one that enforces.
        let stale_at = |quota: &Quota| {
            (enforcement != Enforcement::InTurn || quota.took <= budget).then_some(quota.stale_at)
        };
        for target in self.waiting(shared, start, stale_at) {
            let Some(left) = budget.checked_sub(start.elapsed()) else {
                break;
            };
            self.measure(shared, target, enforcement == Enforcement::Fast, left);
        }
    }

    /// The paths on free disks whose `time` has come, the earliest first.
    fn waiting(
        &self,
        shared: &Shared,
        now: Instant,
        time: impl Fn(&Quota) -> Option<Instant>,
    ) -> Vec<Target> {
        let mut found = Vec::new();
        for (id, container) in shared.containers().iter() {
            let paths = container.paths.iter();
            found.extend(paths.map(|(path, quota)| {
                (
                    time(quota),
                    (id.clone(), path.clone(), container.disks(path)),
                )
            }));
        }
        found.retain(|(time, (.., disks))| {
            time.is_some_and(|time| time <= now) && !self.0.contains_key(disks)
        });
        found.sort_unstable();
        found.into_iter().map(|(_, target)| target).collect()
    }

    fn measure(
        &mut self,
        shared: &Arc<Shared>,
        (id, path, disks): Target,
        enforce: bool,
        budget: Duration,
    ) {
        if disks.is_empty() {
            return measure(shared, &id, &path, enforce);
        }
        let (shared, (sender, running)) = (Arc::clone(shared), mpsc::channel());
        let thread = std::thread::Builder::new().spawn(move || {
            measure(&shared, &id, &path, enforce);
            drop(sender);
        });
        if let Err(error) = thread {
            tracing::error!("Failed to start a thread for checking disk usage: {error}");
        } else if running.recv_timeout(budget) == Err(mpsc::RecvTimeoutError::Timeout) {
            self.0.insert(disks, running);
        }
    }
}

#[cfg(test)]
mod tests {
    use resources::Resources;

    use super::super::DiskDu;
    use super::super::tests::update;
    use super::*;
    use crate::isolator::Isolator;

    #[test]
    fn a_round_measures_within_its_budget_and_enforces_in_turn() {
        let temporary = tempfile::tempdir().unwrap();
        let sandbox = temporary.path().to_owned();
        std::fs::write(sandbox.join("file"), vec![1; 2 << 20]).unwrap();
        let resources = Resources::parse("disk:1", "*").unwrap();
        for (rounds, budget, enforcement, measured_and_killed) in [
            (1, Duration::MAX, Enforcement::Off, (3, 0)),
            (1, Duration::MAX, Enforcement::InTurn, (3, 1)),
            (2, Duration::MAX, Enforcement::InTurn, (3, 2)),
            (1, Duration::MAX, Enforcement::Fast, (3, 3)),
            (2, Duration::ZERO, Enforcement::Fast, (2, 2)),
        ] {
            let isolator = DiskDu(Arc::default());
            for id in ["a", "b", "c"] {
                isolator
                    .update(&ContainerId::top_level(id), &update(&sandbox, &resources))
                    .unwrap();
            }
            (0..rounds).for_each(|_| Rounds::default().round(&isolator.0, budget, enforcement));
            let containers = isolator.0.containers();
            let measured = containers
                .values()
                .filter(|one| one.paths[&sandbox].used.is_some());
            let killed = containers
                .values()
                .filter(|one| one.exceeded.borrow().is_some());
            assert_eq!(
                (measured.count(), killed.count()),
                measured_and_killed,
                "{enforcement:?}"
            );
        }
    }
}

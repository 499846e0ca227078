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

/// A path whose size has not changed is refreshed in only one of this many rounds. Each measurement
/// starts a process, which is most of what an idle task costs.
const STEADY_ROUNDS: u64 = 4;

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

#[derive(Default)]
struct Rounds {
    /// The measurements that outlasted their round. Each disconnects its channel when it ends.
    running: HashMap<Disks, mpsc::Receiver<()>>,
    count: u64,
}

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
        self.count += 1;
        self.running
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
        let skips_steady =
            enforcement != Enforcement::Fast && !self.count.is_multiple_of(STEADY_ROUNDS);
        let stale_at = |quota: &Quota| {
            // A long measurement would delay the next one that enforces.
            let is_too_long = enforcement == Enforcement::InTurn && quota.took > budget;
            let rests = skips_steady && quota.is_steady;
            (!is_too_long && !rests).then_some(quota.stale_at)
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
            time.is_some_and(|time| time <= now) && !self.running.contains_key(disks)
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
            self.running.insert(disks, running);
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

    /// How many of three idle sandboxes each of eight rounds measures.
    fn measurements(enforcement: Enforcement) -> [usize; 8] {
        let sandbox = tempfile::tempdir().unwrap();
        let resources = Resources::parse("disk:1", "*").unwrap();
        let (isolator, mut rounds) = (DiskDu(Arc::default()), Rounds::default());
        for id in ["a", "b", "c"].map(ContainerId::top_level) {
            let update = update(sandbox.path(), &resources);
            isolator.update(&id, &update).unwrap();
        }

        [(); 8].map(|()| {
            rounds.round(&isolator.0, Duration::MAX, enforcement);
            let mut containers = isolator.0.containers();
            let quotas = containers.values_mut();
            let mut count = 0;
            for quota in quotas.flat_map(|one| one.paths.values_mut()) {
                count += usize::from(!std::mem::take(&mut quota.took).is_zero());
                quota.stale_at = Instant::now();
            }
            count
        })
    }

    #[test]
    fn an_unchanged_path_rests_unless_every_measurement_enforces() {
        assert_eq!(measurements(Enforcement::InTurn), [3, 3, 1, 3, 1, 1, 1, 3]);
        assert_eq!(measurements(Enforcement::Fast), [3; 8]);
    }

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

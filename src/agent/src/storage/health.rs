//! Notices writes that fail or hang, and data that could not be deleted.
//!
//! It observes the writes that the agent makes anyway, and never accesses a disk itself, so it can
//! be read while a disk hangs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use agent_core::write_queue::WriteError;
use daemon::vitals::{Fault, Faults};

/// A disk that stalls or is full for less than this is not reported.
const LASTING: Duration = Duration::from_secs(30);
/// Nothing repeats the write of a launch, so its failure is evidence only for this long.
const LAUNCH_MEMORY: Duration = Duration::from_secs(300);
const MOST_UNDELETED: usize = 100;

/// What a lane is doing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Access {
    WorkDirectory,
    /// It creates the volume at this path, on a PATH or MOUNT disk.
    DataDisk(PathBuf),
    /// It deletes a volume, which may take any time.
    Deletion,
}

#[derive(Debug)]
struct Failure {
    since: Instant,
    /// That of the latest attempt.
    message: String,
}

impl Failure {
    fn after(earlier: Option<Failure>, error: &WriteError) -> Failure {
        Failure {
            since: earlier.map_or_else(Instant::now, |earlier| earlier.since),
            message: error.message.clone(),
        }
    }

    fn fault(&self, now: Instant) -> Fault {
        Fault {
            seconds: (now - self.since).as_secs_f64(),
            is_hang: false,
            detail: self.message.clone(),
        }
    }
}

#[derive(Debug, Default)]
struct Facts {
    /// The access in progress, and its start.
    access: Option<(Access, Instant)>,
    work_dir: Option<Failure>,
    /// Of the launches since the last one that could write, with the time of the latest.
    launches: Option<(Failure, Instant)>,
    data_disk: Option<Failure>,
    undeleted: BTreeMap<PathBuf, Failure>,
}

impl Facts {
    /// The access that has not returned for long.
    fn hang(&self, now: Instant) -> Option<(&Access, Fault)> {
        let (access, since) = self.access.as_ref()?;
        let fault = Fault {
            seconds: (now - *since).as_secs_f64(),
            is_hang: true,
            detail: String::new(),
        };
        (now - *since >= LASTING).then_some((access, fault))
    }

    fn work_dir_fault(&self, now: Instant) -> Option<Fault> {
        if let Some((Access::WorkDirectory, fault)) = self.hang(now) {
            return Some(fault);
        }

        let held = self.work_dir.as_ref();
        let held = held.filter(|failure| now - failure.since >= LASTING);
        Some(held.or_else(|| self.failing_launches(now))?.fault(now))
    }

    /// An agent may hold no write, because it is idle or its frameworks do not checkpoint.
    fn failing_launches(&self, now: Instant) -> Option<&Failure> {
        let (failure, latest) = self.launches.as_ref()?;
        (*latest - failure.since >= LASTING && now - *latest < LAUNCH_MEMORY).then_some(failure)
    }

    fn data_disk_fault(&self, now: Instant) -> Option<Fault> {
        match self.hang(now) {
            Some((Access::DataDisk(path), fault)) => Some(Fault {
                detail: path.display().to_string(),
                ..fault
            }),
            _ => self.data_disk.as_ref().map(|failure| failure.fault(now)),
        }
    }
}

/// The observer of one lane.
#[derive(Debug, Clone, Default)]
pub struct Observer(Arc<Mutex<Facts>>);

impl Observer {
    fn facts(&self) -> MutexGuard<'_, Facts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The previous access has returned, and the next one begins.
    pub(super) fn begin(&self, access: Access) {
        self.facts().access = Some((access, Instant::now()));
    }

    /// The lane waits for work.
    pub(super) fn idle(&self) {
        self.facts().access = None;
    }

    /// A write has failed in the latest access, and is held.
    pub(super) fn write_failed(&self, error: &WriteError) {
        let mut facts = self.facts();
        let earlier = facts.work_dir.take();

        // A bad data disk or an undeletable file is no fault of the work directory.
        if matches!(facts.access, Some((Access::WorkDirectory, _))) {
            facts.work_dir = Some(Failure::after(earlier, error));
        }
    }

    /// No write is held any more.
    pub(super) fn all_written(&self) {
        self.facts().work_dir = None;
    }

    /// The disk has refused the first write of a launch.
    pub(super) fn launch_failed(&self, error: &WriteError, now: Instant) {
        let mut facts = self.facts();
        let earlier = facts.launches.take();
        let failure = Failure {
            since: earlier.map_or(now, |(earlier, _)| earlier.since),
            message: error.message.clone(),
        };
        facts.launches = Some((failure, now));
    }

    pub(super) fn launch_written(&self) {
        self.facts().launches = None;
    }

    pub(super) fn data_disk_failed(&self, error: &WriteError) {
        let mut facts = self.facts();
        facts.data_disk = Some(Failure::after(facts.data_disk.take(), error));
    }

    /// Every volume that the agent is to have has been created.
    pub(super) fn volumes_created(&self) {
        self.facts().data_disk = None;
    }

    pub(super) fn deletion_failed(&self, path: &Path, error: &WriteError) {
        let mut facts = self.facts();
        let failure = Failure::after(facts.undeleted.remove(path), error);
        facts.undeleted.insert(path.to_owned(), failure);
    }

    /// Forgets the failed deletions for which `remains` is false.
    pub(super) fn retain_undeleted(&self, remains: impl Fn(&Path) -> bool) {
        self.facts().undeleted.retain(|path, _| remains(path));
    }
}

/// The observers of both lanes.
#[derive(Debug, Clone, Default)]
pub struct Health {
    pub(super) checkpoints: Observer,
    /// Recovery uses it too, because that repeats failed changes of volumes.
    pub(crate) resources: Observer,
}

impl Health {
    /// The faults of disks.
    pub(crate) fn faults(&self, now: Instant) -> Faults {
        let of_checkpoints = self.checkpoints.facts().work_dir_fault(now);
        let resources = self.resources.facts();

        let mut undeleted: Vec<_> = resources.undeleted.values().collect();
        undeleted.sort_by_key(|failure| failure.since);
        undeleted.truncate(MOST_UNDELETED);

        Faults {
            work_dir: of_checkpoints.or_else(|| resources.work_dir_fault(now)),
            data_disk: resources.data_disk_fault(now),
            undeleted: undeleted.iter().map(|one| one.fault(now)).collect(),
            ..Faults::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use agent_core::write_queue::WriteErrorKind;

    use super::*;

    fn error(message: &str) -> WriteError {
        WriteError {
            kind: WriteErrorKind::Other,
            message: message.to_owned(),
        }
    }

    fn after(health: &Health, seconds: u64) -> Faults {
        health.faults(Instant::now() + Duration::from_secs(seconds))
    }

    #[test]
    fn only_a_lasting_access_is_a_hang() {
        let health = Health::default();
        health.checkpoints.begin(Access::WorkDirectory);
        assert_eq!(after(&health, 5).work_dir, None);
        assert!(after(&health, 30).work_dir.unwrap().is_hang);

        health.checkpoints.idle();
        assert_eq!(after(&health, 3600).work_dir, None);
    }

    #[test]
    fn a_long_deletion_is_no_fault() {
        let health = Health::default();
        health.resources.begin(Access::Deletion);

        let faults = after(&health, 3600);
        assert_eq!((faults.work_dir, faults.data_disk), (None, None));
        assert_eq!(faults.undeleted, []);
    }

    #[test]
    fn a_failure_has_its_latest_cause_until_all_is_written() {
        let health = Health::default();
        for message in ["first", "second"] {
            health.checkpoints.begin(Access::WorkDirectory);
            health.checkpoints.write_failed(&error(message));
            health.checkpoints.idle();
        }
        assert_eq!(after(&health, 5).work_dir, None);
        assert_eq!(after(&health, 30).work_dir.unwrap().detail, "second");

        health.checkpoints.all_written();
        assert_eq!(after(&health, 30).work_dir, None);
    }

    #[test]
    fn launches_count_if_they_keep_failing() {
        let health = Health::default();
        let start = Instant::now();
        let fail_after = |seconds| {
            let now = start + Duration::from_secs(seconds);
            health.checkpoints.launch_failed(&error("broken"), now);
        };

        fail_after(0);
        fail_after(5);
        assert_eq!(after(&health, 60).work_dir, None);

        fail_after(60);
        assert_eq!(after(&health, 60).work_dir.unwrap().detail, "broken");
        assert_eq!(after(&health, 360).work_dir, None);

        health.checkpoints.launch_written();
        fail_after(70);
        assert_eq!(after(&health, 70).work_dir, None);
    }

    #[test]
    fn a_data_disk_is_not_taken_for_the_work_directory() {
        let health = Health::default();
        health.resources.begin(Access::DataDisk("/data/a".into()));
        assert_eq!(after(&health, 5).data_disk, None);
        assert_eq!(after(&health, 30).data_disk.unwrap().detail, "/data/a");

        health.resources.data_disk_failed(&error("full"));
        health.resources.write_failed(&error("full"));
        health.resources.idle();
        assert_eq!(after(&health, 0).data_disk.unwrap().detail, "full");
        assert_eq!(after(&health, 30).work_dir, None);
    }
}

//! The persistent volumes that Apache Mesos does not give to its tasks.
//!
//! Such a task runs without an error, and writes somewhere else. After a switch its next launch
//! gets the empty volume or fails, and after a rollback it does not get the full one.

use resources::unmounted::is_mountable;

use super::{Lack, Launch, Origin, Wanted};
use crate::workload::{Volume, is_within};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    ExecutorInDocker,
    /// Its `container_path` is not a plain name.
    Path,
    /// The tasks of a group get their volumes as PARENT volumes.
    NoParentVolumes,
    /// Its executor has another volume at that path, and only one of the two is mounted.
    SamePath,
}

#[derive(Debug, Clone)]
pub struct Skipped {
    pub id: String,
    /// Where the task expects it.
    pub path: String,
    pub cause: Cause,
    /// Where the task's writes go instead.
    place: String,
}

impl Skipped {
    /// For a volume whose task is unknown.
    pub fn by_path(volume: &Volume) -> Option<Skipped> {
        let place = match volume.path.starts_with('/') {
            true => "its container, or on the host",
            false => "its sandbox",
        };
        (!is_mountable(&volume.path)).then(|| Skipped {
            id: volume.id.clone(),
            path: volume.path.clone(),
            cause: Cause::Path,
            place: place.to_owned(),
        })
    }

    pub fn lack(&self, origin: Origin) -> Lack {
        // The checkpoints do not say which program wrote them.
        let condition = match (self.cause, origin) {
            (Cause::SamePath, _) => Some("Apache Mesos has given that path to the other volume"),
            (_, Origin::Unknown) => Some("Apache Mesos started its task"),
            _ => None,
        };
        Lack {
            volume: Wanted::persistent(&self.id, &self.path),
            place: self.place.clone(),
            condition,
        }
    }
}

impl Launch<'_> {
    /// Those of the executor, and then those of the task.
    pub fn skipped(&self) -> Vec<Skipped> {
        let group = self.group;
        let common = if group.executor.is_some() && self.is_docker() {
            Some(Cause::ExecutorInDocker)
        } else {
            let lacks_isolator = group.is_pod() && !self.agent.running.parent_volumes;
            lacks_isolator.then_some(Cause::NoParentVolumes)
        };

        let of_executor = group.executor_volumes().iter();
        let of_executor = of_executor.filter_map(|volume| self.of_executor(volume, common));
        let of_task = self.task_volumes().iter();
        of_executor
            .chain(of_task.filter_map(|volume| self.judge(volume, &volume.path, common)))
            .collect()
    }

    /// The default executor writes nothing itself, so only its tasks can miss its volume.
    fn of_executor(&self, volume: &Volume, common: Option<Cause>) -> Option<Skipped> {
        let mut path = volume.path.as_str();
        if common == Some(Cause::NoParentVolumes) && is_mountable(path) {
            let entrance = volume.entrances(self.nested.as_ref()?).next()?;
            path = entrance["container_path"].as_str()?;
        }
        self.judge(volume, path, common)
    }

    /// The task expects the volume at `path`. `common` applies to all volumes of the group.
    fn judge(&self, volume: &Volume, path: &str, common: Option<Cause>) -> Option<Skipped> {
        // With a common cause, no other persistent volume is mounted either.
        let mut mounted = (self.group.volumes())
            .filter(|other| common.is_none() && other.id != volume.id && is_mountable(&other.path));
        let outer = mounted.find(|other| is_within(&volume.path, &other.path));

        let cause = match common {
            Some(Cause::ExecutorInDocker) => Cause::ExecutorInDocker,
            _ if !is_mountable(&volume.path) => Cause::Path,
            Some(cause) => cause,
            None => outer.map(|_| Cause::SamePath)?,
        };
        Some(Skipped {
            id: volume.id.clone(),
            path: path.to_owned(),
            cause,
            place: outer.map_or_else(|| self.place_of(path), named),
        })
    }
}

pub(super) fn named(outer: &Volume) -> String {
    format!("the volume '{}'", outer.id.escape_debug())
}

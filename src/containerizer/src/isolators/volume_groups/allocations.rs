//! Which volume has which group ID, checkpointed in the file that Apache Mesos uses.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use proto::mesos::internal::slave::volume_gid_info::Type;
use proto::mesos::internal::slave::{VolumeGidInfo, VolumeGidInfos};

use crate::config::id_range::IdRange;
use crate::error::Error;
use crate::files::checkpoint::{self, ReadError};

const CHECKPOINT: &str = "meta/volume_gid_manager/volume_gids";

/// The group of one volume.
#[derive(Debug)]
pub struct Allocation {
    pub gid: u32,
    kind: Type,
    /// How often it has been handed out again.
    uses: AtomicU64,
    changing: Mutex<()>,
}

impl Allocation {
    fn new(gid: u32, kind: Type) -> Arc<Allocation> {
        Arc::new(Allocation {
            gid,
            kind,
            uses: AtomicU64::new(0),
            changing: Mutex::default(),
        })
    }

    /// Held while the volume's files are changed, so that only launches with the same volume wait.
    pub fn lock(&self) -> MutexGuard<'_, ()> {
        self.changing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

type Table = BTreeMap<PathBuf, Arc<Allocation>>;

fn used(table: &Table) -> BTreeSet<u32> {
    table.values().map(|allocation| allocation.gid).collect()
}

fn is_gone(path: &Path) -> bool {
    path.try_exists().is_ok_and(|exists| !exists)
}

/// The group IDs of one agent.
#[derive(Debug)]
pub struct Allocations {
    range: IdRange,
    checkpoint: PathBuf,
    table: Mutex<Table>,
}

impl Allocations {
    pub fn load(work_dir: &Path, range: IdRange) -> Result<Allocations, String> {
        let path = work_dir.join(CHECKPOINT);
        let stored = match checkpoint::read_sound::<VolumeGidInfos>(&path) {
            Ok(stored) => stored,
            Err(error @ ReadError::Io(_)) => {
                return Err(format!(
                    "Failed to read volume gid infos from '{}': {error}",
                    path.display()
                ));
            }
            Err(error) => {
                checkpoint::report_damage(
                    &path,
                    &error,
                    "each volume's group is read from the volume when it is next used",
                );
                None
            }
        };
        let table = stored.iter().flat_map(|stored| &stored.infos).map(|info| {
            (
                PathBuf::from(&info.path),
                Allocation::new(info.gid, info.r#type()),
            )
        });
        Ok(Allocations {
            range,
            checkpoint: path,
            table: Mutex::new(table.collect()),
        })
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn save(&self, table: &Table) -> io::Result<()> {
        let info = |(path, allocation): (&PathBuf, &Arc<Allocation>)| VolumeGidInfo {
            r#type: Some(allocation.kind as i32),
            path: path.to_string_lossy().into_owned(),
            gid: allocation.gid,
        };
        checkpoint::write_synced(
            &self.checkpoint,
            &checkpoint::record(&VolumeGidInfos {
                infos: table.iter().map(info).collect(),
            }),
        )
    }

    /// The size of the range, and how much of it is free.
    pub fn total_and_free(&self) -> (u64, u64) {
        (
            self.range.total(),
            self.range.free(used(&self.table()).into_iter()),
        )
    }

    pub fn is_allocated(&self, gid: u32) -> bool {
        self.table()
            .values()
            .any(|allocation| allocation.gid == gid)
    }

    pub fn paths(&self, kind: Type) -> Vec<PathBuf> {
        self.table()
            .iter()
            .filter(|(_, allocation)| allocation.kind == kind)
            .map(|(path, _)| path.clone())
            .collect()
    }

    /// The group of a volume. A new one is the volume's `current` group if that is free, or else the lowest free one.
    pub fn allocate(
        &self,
        path: &Path,
        kind: Type,
        current: u32,
    ) -> Result<Arc<Allocation>, Error> {
        if self.total_and_free().1 == 0 && !self.table().contains_key(path) {
            self.reclaim();
        }
        let mut table = self.table();
        if let Some(allocation) = table.get(path) {
            allocation.uses.fetch_add(1, Ordering::Relaxed);
            return Ok(Arc::clone(allocation));
        }
        let used = used(&table);
        let mut candidates = Some(current)
            .filter(|gid| self.range.contains(*gid))
            .into_iter()
            .chain(self.range.iter());
        let gid = candidates.find(|gid| !used.contains(gid)).ok_or_else(|| {
            Error::system(format!("Failed to allocate gid to the volume path '{}' because the free gid range is exhausted", path.display()))
        })?;
        let allocation = Allocation::new(gid, kind);
        table.insert(path.to_owned(), Arc::clone(&allocation));
        if let Err(error) = self.save(&table) {
            table.remove(path);
            return Err(Error::io(
                "Failed to save state of volume gid infos",
                &error,
            ));
        }
        tracing::info!(
            "Allocating gid {gid} to the volume path '{}'",
            path.display()
        );
        Ok(allocation)
    }

    pub fn release(&self, paths: &[PathBuf]) {
        self.release_if(paths, |_| true);
    }

    /// Frees the groups of persistent volumes that were destroyed.
    pub fn reclaim(&self) {
        let uses = |allocation: &Allocation| allocation.uses.load(Ordering::Relaxed);
        for path in self.paths(Type::Persistent) {
            let Some(found) = self.table().get(&path).cloned() else {
                continue;
            };
            let before = uses(&found);
            // Not under the lock, because the volume may hang. It may be created again and given to a task meanwhile.
            if is_gone(&path) {
                self.release_if(&[path], |now| {
                    Arc::ptr_eq(now, &found) && uses(now) == before
                });
            }
        }
    }

    fn release_if(&self, paths: &[PathBuf], condition: impl Fn(&Arc<Allocation>) -> bool) {
        if paths.is_empty() {
            return;
        }
        let mut table = self.table();
        for path in paths {
            let Some(allocation) = table.get(path).cloned().filter(&condition) else {
                continue;
            };
            table.remove(path);
            tracing::info!(
                "Deallocated gid {} for the volume path '{}'",
                allocation.gid,
                path.display()
            );
        }
        // An entry that stays in the file is released again after a restart.
        if let Err(error) = self.save(&table) {
            tracing::warn!(
                "Failed to save state of volume gid infos: {}",
                stout::strerror(&error)
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_kept_across_restarts_and_freed_when_its_volume_is_gone() {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("root");
        let [one, two, three] = ["one", "two", "three"].map(|name| root.join(name));
        [&one, &two, &three]
            .into_iter()
            .try_for_each(std::fs::create_dir_all)
            .unwrap();
        let load = || Allocations::load(&root, IdRange::parse("[10-11]").unwrap()).unwrap();
        let gid = |path: &Path, current| {
            load()
                .allocate(path, Type::Persistent, current)
                .map(|allocation| allocation.gid)
        };
        assert_eq!(
            [gid(&one, 11), gid(&two, 11), gid(&one, 0)],
            [Ok(11), Ok(10), Ok(11)]
        );
        assert!(
            gid(&three, 0)
                .unwrap_err()
                .to_string()
                .ends_with("the free gid range is exhausted")
        );
        std::fs::remove_dir(&one).unwrap();
        assert_eq!(gid(&three, 0), Ok(11));
        std::fs::write(root.join(CHECKPOINT), "x").unwrap();
        assert_eq!(gid(&three, 11), Ok(11));
    }
}

//! Which directory has which project ID. The IDs on disk are the only record, so there is no checkpoint.
//!
//! An ID stays in use until its directory is deleted, because the files of a finished task still count against it.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::kernel::{self, Filesystem};
use crate::config::id_range::IdRange;
use crate::error::Error;

/// A sandbox or volume with its project ID. It is not reclaimed while a container holds it.
#[derive(Debug)]
pub struct Project {
    pub id: u32,
    pub directory: PathBuf,
    pub filesystem: Filesystem,
}

impl Project {
    /// Moves a directory into this project.
    pub fn label(&self, directory: &Path) -> Result<(), Error> {
        let what = format!(
            "Failed to assign project {} to '{}'",
            self.id,
            directory.display()
        );
        kernel::set_project(directory, self.id).map_err(|error| Error::io(what, &error))
    }

    /// Whether the directory was deleted, and perhaps created again.
    fn is_gone(&self) -> bool {
        match kernel::project_of(&self.directory) {
            Ok(id) => id != Some(self.id),
            Err(error) => error.kind() == ErrorKind::NotFound,
        }
    }
}

#[derive(Debug, Default)]
struct Table {
    /// Directories from before a restart can share an ID, for example on different disks.
    used: BTreeMap<u32, Vec<Arc<Project>>>,
    /// By device number.
    filesystems: BTreeMap<u64, Filesystem>,
}

impl Table {
    fn add(&mut self, id: u32, directory: &Path, filesystem: Filesystem) -> Arc<Project> {
        let projects = self.used.entry(id).or_default();
        if let Some(known) = projects
            .iter()
            .find(|project| project.directory == directory)
        {
            return Arc::clone(known);
        }
        let project = Arc::new(Project {
            id,
            directory: directory.to_owned(),
            filesystem,
        });
        projects.push(Arc::clone(&project));
        project
    }

    /// The projects with the ID of `project`, unless a container holds it.
    fn idle(&mut self, project: &Arc<Project>) -> Option<&mut Vec<Arc<Project>>> {
        // One reference is the table's, and one the caller's.
        self.used
            .get_mut(&project.id)
            .filter(|_| Arc::strong_count(project) == 2)
    }
}

fn unreadable(directory: &Path, error: &io::Error) -> Error {
    Error::io(
        format_args!("Failed to get the project ID of '{}'", directory.display()),
        error,
    )
}

/// The project IDs of one agent.
#[derive(Debug)]
pub struct Projects {
    range: IdRange,
    /// No disk is accessed under this lock, which metrics take on a runtime thread.
    table: Mutex<Table>,
    /// The references of one pass would make the projects look busy to another.
    reclaiming: Mutex<()>,
}

impl Projects {
    pub fn new(range: IdRange) -> Projects {
        Projects {
            range,
            table: Mutex::default(),
            reclaiming: Mutex::default(),
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn filesystem(&self, directory: &Path) -> Result<Filesystem, Error> {
        let device = directory
            .metadata()
            .map_err(|error| unreadable(directory, &error))?
            .dev();
        if let Some(known) = self.table().filesystems.get(&device) {
            return Ok(known.clone());
        }
        let found =
            Filesystem::of(directory).map_err(|error| Error::new(error.to_string(), &error))?;
        Ok(self
            .table()
            .filesystems
            .entry(device)
            .or_insert(found)
            .clone())
    }

    /// Forgets a project unless a container holds it. Its limits are cleared before its ID is free.
    fn release(&self, project: &Arc<Project>) {
        let shares_limits = |other: &Arc<Project>| {
            !Arc::ptr_eq(other, project) && other.filesystem == project.filesystem
        };
        let is_last = self
            .table()
            .idle(project)
            .is_some_and(|sharing| !sharing.iter().any(shares_limits));
        if is_last && let Err(error) = project.filesystem.clear_limits(project.id) {
            tracing::warn!(
                "Failed to clear quota for project ID {}: {}",
                project.id,
                stout::strerror(&error)
            );
        }
        let mut table = self.table();
        let Some(sharing) = table.idle(project) else {
            return;
        };
        sharing.retain(|other| !Arc::ptr_eq(other, project));
        if sharing.is_empty() {
            table.used.remove(&project.id);
            tracing::info!("Reclaimed project ID {}", project.id);
        }
    }

    /// The size of the range, and how much of it is free.
    pub fn total_and_free(&self) -> (u64, u64) {
        (
            self.range.total(),
            self.range.free(self.table().used.keys().copied()),
        )
    }

    /// The project that a directory already has, even if its ID is outside the range.
    pub fn adopt(&self, directory: &Path) -> Result<Option<Arc<Project>>, Error> {
        let filesystem = self.filesystem(directory)?;
        let id = kernel::project_of(directory).map_err(|error| unreadable(directory, &error))?;
        Ok(id.map(|id| self.table().add(id, directory, filesystem)))
    }

    /// Gives a directory a new project without limits.
    pub fn assign(&self, directory: &Path) -> Result<Arc<Project>, Error> {
        let mut project = self.reserve(directory)?;
        if project.is_none() {
            self.reclaim();
            project = self.reserve(directory)?;
        }
        let project = project.ok_or(
            "Failed to assign project ID, range exhausted: widen --xfs_project_range, or lower --gc_delay to delete sandboxes sooner",
        )?;
        // A directory that was deleted while no agent ran leaves its limits behind.
        let cleared = project.filesystem.clear_limits(project.id);
        cleared.map_err(|error| {
            Error::io(
                format_args!("Failed to clear quota for project {}", project.id),
                &error,
            )
        })?;
        project.label(directory)?;
        tracing::info!(
            "Assigned project {} to '{}'",
            project.id,
            directory.display()
        );
        Ok(project)
    }

    /// Prefers an ID that has no files, such as those of another agent on the same file system.
    fn reserve(&self, directory: &Path) -> Result<Option<Arc<Project>>, Error> {
        let filesystem = self.filesystem(directory)?;
        let free = || {
            self.range
                .iter()
                .filter(|id| !self.table().used.contains_key(id))
        };
        let has_files = |id: u32| filesystem.usage(id).is_ok_and(|usage| usage.inodes > 0);
        let mut candidates = free().filter(|id| !has_files(*id)).chain(free());
        Ok(candidates.find_map(|id| {
            let mut table = self.table();
            (!table.used.contains_key(&id)).then(|| table.add(id, directory, filesystem.clone()))
        }))
    }

    /// Frees the IDs of deleted directories.
    pub fn reclaim(&self) {
        let _alone = self
            .reclaiming
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let is_idle = |project: &&Arc<Project>| Arc::strong_count(project) == 1;
        let idle: Vec<Arc<Project>> = self
            .table()
            .used
            .values()
            .flatten()
            .filter(is_idle)
            .cloned()
            .collect();
        for project in idle.into_iter().filter(|project| project.is_gone()) {
            self.release(&project);
        }
    }
}

//! Finds hidden mounts, and the *diverted writes* that went to a mount point instead of its volume or disk. Changes nothing.
//!
//! Releases up to 0.5.0 bound the work directory over itself, which hid the mounts below it. The mount tables show that only
//! until a reboot, so `volumes` also reads from the checkpoints where volumes were mounted. `monitor` reports the findings and
//! keeps their sandboxes from garbage collection.

mod monitor;
mod view;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use containerizer::{ContainerId, paths, shared_mounts};
use linux::mounts::{self, Mount};

pub use self::monitor::Monitor;
use self::view::{Expected, View};
use self::volumes::MountPoint;
use crate::recovery::directories;

/// Where operators find the repair.
pub const REMEDY: &str = "see docs/operate/hidden-volumes.md before you restart its task or reboot";

/// The components of `AGENT/frameworks/ID/executors/ID/runs/ID`.
const SANDBOX_DEPTH: usize = 7;

/// Something that an operator must repair.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Finding {
    /// A mount point that has files of its own.
    DivertedWrites(PathBuf),
    /// A mount, of the host or of a container, to which its path no longer leads.
    HiddenMount(PathBuf),
}

impl fmt::Display for Finding {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Finding::DivertedWrites(path) => write!(
                formatter,
                "{path:?} holds diverted writes, which are not on its volume or disk"
            ),
            Finding::HiddenMount(path) => write!(formatter, "the mount at {path:?} is hidden"),
        }
    }
}

/// The agent's directories, without symbolic links.
#[derive(Debug, Clone)]
pub struct Places {
    work_dir: PathBuf,
    runtime_dir: PathBuf,
    sandboxes: PathBuf,
    checkpoints: PathBuf,
    mounts_volumes: bool,
}

impl Places {
    /// Those of an agent with these settings.
    pub fn of(config: &containerizer::Config) -> Places {
        let resolve = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let work_dir = resolve(&config.work_dir);
        Places {
            runtime_dir: resolve(&config.runtime_dir),
            sandboxes: resolve(&work_dir.join("slaves")),
            checkpoints: work_dir.join("meta/slaves"),
            work_dir,
            mounts_volumes: shared_mounts::mounts_volumes(config),
        }
    }

    /// The executor's sandbox that contains `path`, relative to the directory of all sandboxes, and the rest of the path.
    pub fn split(&self, path: &Path) -> Option<(PathBuf, PathBuf)> {
        let mut names = path.strip_prefix(&self.sandboxes).ok()?.iter();
        let sandbox: PathBuf = names.by_ref().take(SANDBOX_DEPTH).collect();
        let rest: PathBuf = names.collect();
        (!rest.as_os_str().is_empty()).then_some((sandbox, rest))
    }

    /// Including those of earlier agent IDs. Lazy, because a list of all would take megabytes.
    fn all_sandboxes(&self) -> impl Iterator<Item = PathBuf> {
        self.directories_in(PathBuf::new())
            .flat_map(|agent| self.directories_in(agent.join("frameworks")))
            .flat_map(|framework| self.directories_in(framework.join("executors")))
            .flat_map(|executor| self.directories_in(executor.join("runs")))
    }

    /// `parent` and the results are relative to the directory of all sandboxes.
    fn directories_in(&self, parent: PathBuf) -> impl Iterator<Item = PathBuf> {
        let names = directories(&self.sandboxes.join(&parent));
        names.into_iter().map(move |name| parent.join(name))
    }

    fn may_be_running(&self, sandbox: &Path) -> bool {
        let container = sandbox.file_name().unwrap_or_default();
        paths::containers(&self.runtime_dir)
            .join(container)
            .exists()
    }
}

/// The sandboxes that hold diverted writes, or may yet get some. Those of later tasks cannot.
#[derive(Debug)]
pub struct Survey {
    places: Places,
    /// For each sandbox, the mounts in it that were hidden on the host or in a container.
    suspects: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
}

impl Survey {
    /// Looks at every sandbox once. Blocks.
    pub fn new(places: Places) -> io::Result<Survey> {
        let table = mounts::table()?;
        let is_covered = mounts::is_covered(&table, &places.work_dir);
        let mut hidden = mounts::hidden_below(&table, &places.sandboxes);
        if is_covered {
            // Host volumes and those of nested containers are mounted only in the container.
            for container in shared_mounts::of_containers(&places.runtime_dir) {
                hidden.extend(mounts::hidden_below(&container.table, &places.sandboxes));
            }
        }
        let mut survey = Survey {
            places,
            suspects: BTreeMap::new(),
        };
        for (sandbox, name) in hidden.iter().filter_map(|path| survey.places.split(path)) {
            survey.suspects.entry(sandbox).or_default().insert(name);
        }
        if !survey.places.mounts_volumes {
            return Ok(survey);
        }
        let view = View::new(&survey.places.sandboxes, &table);
        for sandbox in survey.places.all_sandboxes() {
            // A container that is older than the cover does not receive later mounts either.
            let is_at_risk = is_covered && survey.places.may_be_running(&sandbox);
            if is_at_risk
                || !survey
                    .diverted_in(&view, &sandbox)
                    .is_ok_and(|found| found.is_empty())
            {
                survey.suspects.entry(sandbox).or_default();
            }
        }
        Ok(survey)
    }

    /// What is wrong now. Blocks.
    pub fn findings(&self) -> io::Result<BTreeSet<Finding>> {
        let places = &self.places;
        let table = mounts::table()?;
        let mut hidden = mounts::hidden_below(&table, &places.work_dir);
        hidden.extend(mounts::hidden_below(&table, &places.runtime_dir));
        let mut diverted = self.diverted_from_disks(&table);
        let view = View::new(&places.sandboxes, &table);
        for (sandbox, names) in &self.suspects {
            // One that cannot be read must not conceal the others. Garbage collection keeps it.
            diverted.extend(self.diverted_in(&view, sandbox).unwrap_or_default());
            if places.may_be_running(sandbox) {
                hidden.extend(
                    names
                        .iter()
                        .map(|name| places.sandboxes.join(sandbox).join(name)),
                );
            }
        }
        let diverted = diverted.into_iter().map(Finding::DivertedWrites);
        Ok(diverted
            .chain(hidden.into_iter().map(Finding::HiddenMount))
            .collect())
    }

    fn may_get_worse(&self) -> bool {
        self.suspects
            .keys()
            .any(|sandbox| self.places.may_be_running(sandbox))
    }

    /// Diverted writes in a sandbox above or below `path`, which is relative to the directory of all sandboxes.
    fn diverted_near(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        let is_near = |sandbox: &&PathBuf| sandbox.starts_with(path) || path.starts_with(sandbox);
        let near: Vec<&PathBuf> = self.suspects.keys().filter(is_near).collect();
        if near.is_empty() {
            return Ok(None);
        }
        let table = mounts::table()?;
        let view = View::new(&self.places.sandboxes, &table);
        for sandbox in near {
            if let Some(found) = self.diverted_in(&view, sandbox)?.pop() {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Diverted writes in the sandbox of a nested container.
    fn diverted_in_nested(&self, id: &ContainerId) -> io::Result<Option<PathBuf>> {
        let Some(sandbox) = self
            .suspects
            .keys()
            .find(|sandbox| sandbox.ends_with(&id.root().value))
        else {
            return Ok(None);
        };
        let nested = paths::nested_sandbox(&self.places.sandboxes.join(sandbox), &id.to_string());
        let table = mounts::table()?;
        let view = View::new(&self.places.sandboxes, &table);
        let found = self.diverted_in(&view, sandbox)?;
        Ok(found.into_iter().find(|path| path.starts_with(&nested)))
    }

    fn diverted_in(&self, view: &View<'_>, sandbox: &Path) -> io::Result<Vec<PathBuf>> {
        let mut points = volumes::mount_points(&self.places.checkpoints.join(sandbox))?;
        let hidden = self.suspects.get(sandbox).into_iter().flatten();
        points.extend(hidden.map(|path| MountPoint::at(path)));
        let mut found = Vec::new();
        for point in points {
            let path = sandbox.join(&point.path);
            if view.has_content(&path, &point.expected)? {
                found.push(self.places.sandboxes.join(path));
            }
        }
        Ok(found)
    }

    /// For the mounts below the work directory that are in no sandbox.
    fn diverted_from_disks(&self, table: &[Mount]) -> Vec<PathBuf> {
        let view = View::new(&self.places.work_dir, table);
        let mut found = Vec::new();
        let containing = mounts::around(table, &self.places.work_dir);
        for mount in table {
            // Beneath a directory that is bound over itself is the live data, not a second copy.
            if containing.is_none_or(|outer| mount.mirrors(outer)) {
                continue;
            }
            let Ok(path) = mount.target.strip_prefix(&self.places.work_dir) else {
                continue;
            };
            let is_disk = !path.starts_with("provisioner/containers")
                && self.places.split(&mount.target).is_none();
            if is_disk
                && view
                    .has_content(path, &Expected::default())
                    .unwrap_or(false)
            {
                found.push(mount.target.clone());
            }
        }
        found
    }
}

//! Finds hidden mounts, and the *diverted writes* that went to a mount point instead of its volume or disk. Changes nothing.
//!
//! Apache Mesos binds the work directory over itself under a private root, which hides the disks
//! below it. Releases up to 0.5.0 also hid the volumes of running tasks, and those tasks and their
//! sandboxes can still exist. The mount tables show that only until a reboot, so `volumes` also
//! reads from the checkpoints where volumes were mounted. `mesos-preflight` reports the findings,
//! and `collection` keeps their sandboxes from garbage collection.

mod collection;
mod view;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use containerizer::{paths, shared_mounts};
use linux::mounts::{self, Mount};

pub use self::collection::RemovalCheck;
use self::view::{Expected, View};
use self::volumes::MountPoint;
use crate::recovery::directories;

/// Where operators find the repair.
pub const REMEDY: &str = "see docs/runbooks/volume-data.md before you restart its task or reboot";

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

    /// The sandbox that contains `path`, or all that are below it. Both are relative to the
    /// directory of all sandboxes.
    fn sandboxes_near(&self, path: &Path) -> Vec<PathBuf> {
        let start: PathBuf = path.iter().take(SANDBOX_DEPTH).collect();
        let levels = start.iter().count()..SANDBOX_DEPTH;
        levels.fold(vec![start], |found, _| {
            let below = found.into_iter().flat_map(|one| self.directories_in(one));
            below.collect()
        })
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

/// Looks beneath the mount points in sandboxes, and beneath disks.
#[derive(Debug)]
pub struct Inspector {
    places: Places,
    /// For each sandbox, the mounts in it that were hidden on the host or in a container.
    hidden: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
}

impl Inspector {
    /// Notes the hidden mounts, because a container's table ends with it, and checkpoints do not
    /// name every volume.
    pub fn new(places: Places) -> Inspector {
        // This must not stop the agent. Each inspection reads the table again, and fails then.
        let table = mounts::table().unwrap_or_default();
        let mut paths = mounts::hidden_below(&table, &places.sandboxes);
        if mounts::is_covered(&table, &places.work_dir) {
            // Host volumes and those of nested containers are mounted only in the container.
            for of_container in shared_mounts::of_containers(&places.runtime_dir) {
                paths.extend(mounts::hidden_below(&of_container, &places.sandboxes));
            }
        }
        let mut hidden: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (sandbox, name) in paths.iter().filter_map(|path| places.split(path)) {
            hidden.entry(sandbox).or_default().insert(name);
        }
        Inspector { places, hidden }
    }

    /// What is wrong now. Looks at every sandbox, and blocks.
    pub fn findings(&self) -> io::Result<BTreeSet<Finding>> {
        let places = &self.places;
        let table = mounts::table()?;
        let mut hidden = mounts::hidden_below(&table, &places.work_dir);
        hidden.extend(mounts::hidden_below(&table, &places.runtime_dir));
        let mut diverted = self.diverted_from_disks(&table);
        let view = View::new(&places.sandboxes, &table);
        for sandbox in places.sandboxes_near(Path::new("")) {
            // One that cannot be read must not conceal the others. Garbage collection keeps it.
            let points = self.mount_points(&sandbox).unwrap_or_default();
            diverted.extend(
                self.diverted_in(&view, &sandbox, points)
                    .unwrap_or_default(),
            );
        }
        for (sandbox, names) in &self.hidden {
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

    /// The diverted writes in one sandbox, which is relative to the directory of all sandboxes.
    fn diverted_now(&self, sandbox: &Path) -> io::Result<Vec<PathBuf>> {
        let points = self.mount_points(sandbox)?;
        if points.is_empty() {
            return Ok(Vec::new());
        }
        let table = mounts::table()?;
        self.diverted_in(&View::new(&self.places.sandboxes, &table), sandbox, points)
    }

    fn mount_points(&self, sandbox: &Path) -> io::Result<Vec<MountPoint>> {
        let hidden = self.hidden.get(sandbox);
        if hidden.is_none() && !self.places.mounts_volumes {
            return Ok(Vec::new());
        }
        let mut points = volumes::mount_points(&self.places.checkpoints.join(sandbox))?;
        points.extend(
            hidden
                .into_iter()
                .flatten()
                .map(|path| MountPoint::at(path)),
        );
        Ok(points)
    }

    fn diverted_in(
        &self,
        view: &View<'_>,
        sandbox: &Path,
        points: Vec<MountPoint>,
    ) -> io::Result<Vec<PathBuf>> {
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

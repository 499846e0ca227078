//! Notices that a task has replaced the link to its persistent volume with files of its own, as
//! `tar x` does. They may be its only data, so their sandbox is kept from garbage collection.
//!
//! Each such path gets a *record*: a symbolic link in `WORK_DIR/cut_off_volumes`, where tasks cannot
//! write, to its path below the work directory. A record goes when the path has no files any more.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use linux::mounts;
use proto::mesos::Resource;
use proto::mesos::volume::Mode;
use resources::unmounted::is_mountable;

use super::volumes::launched_with;
use crate::Config;
use crate::concurrency::blocking::{self, Dependency};
use crate::container::Container;
use crate::isolators::shared_mounts;
use crate::placement::{
    Placement, VolumeObstacle, asked_path, contents, is_read_only, persistent, reach,
};

const RECORDS: &str = "cut_off_volumes";
/// That of `slaves/ID/frameworks/ID/executors/ID/runs/ID`.
const SANDBOX_DEPTH: usize = 8;
/// A sandbox that hangs delays the end of its container no longer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Says what happened at `path`, which is relative to the work directory.
pub fn describe(work_dir: &Path, path: &Path) -> String {
    format!(
        "A task has replaced its link to a persistent volume, so the files in '{}' are not in the \
         volume. The sandbox is kept until they are moved",
        work_dir.join(path).to_string_lossy().escape_debug()
    )
}

/// The recorded paths that still have files, relative to the work directory. Blocks.
pub fn recorded(work_dir: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let mut paths = BTreeSet::new();
    let records = match fs::read_dir(work_dir.join(RECORDS)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(paths),
        records => records?,
    };

    for record in records {
        let record = record?.path();
        // Another call may just have removed it.
        let Ok(target) = record.read_link() else {
            continue;
        };
        let path = target.strip_prefix("..").unwrap_or(&target);

        // Files that cannot be read may still be data.
        if !matches!(own_files(work_dir, path), Ok(None)) {
            paths.insert(path.to_owned());
        } else {
            let _ = fs::remove_file(record);
        }
    }
    Ok(paths)
}

/// Where `path` leads, if that has files and is in its executor's sandbox. A task's link to another
/// place does not count, because the operator is told to move those files into the task's volume.
fn own_files(work_dir: &Path, path: &Path) -> io::Result<Option<PathBuf>> {
    let look = || {
        let real = work_dir.join(path).canonicalize()?;
        let Ok(inside) = real.strip_prefix(work_dir.join(sandbox_of(path)).canonicalize()?) else {
            return Ok(None);
        };
        let has_files =
            path.starts_with("slaves") && (real.is_file() || contents::has_files(&real)?);
        Ok(has_files.then(|| sandbox_of(path).join(inside)))
    };
    look().or_else(|error: io::Error| match error.raw_os_error() {
        Some(libc::ENOENT | libc::ENOTDIR | libc::ELOOP) => Ok(None),
        _ => Err(error),
    })
}

fn sandbox_of(path: &Path) -> PathBuf {
    path.iter().take(SANDBOX_DEPTH).collect()
}

/// Records each link that the container has replaced. A nested container needs its `parent`.
pub async fn record(agent: &Arc<Config>, container: &Arc<Container>, parent: Option<&Container>) {
    let has_links = !shared_mounts::mounts_volumes(agent);
    let held = parent.unwrap_or(container).volumes.get();
    let has_volumes = held.as_ref().is_none_or(|all| !all.is_empty());
    let is_task = container.docker.is_none() && !container.id.is_check();
    let Some(sandbox) = container.sandbox.clone() else {
        return;
    };
    if !(has_links && has_volumes && is_task) {
        return;
    }

    let dependency = Dependency::file_system(&sandbox);
    let (agent, container) = (Arc::clone(agent), Arc::clone(container));
    let look = move || {
        for link in links(&agent, &container, held) {
            let path = sandbox.join(link);
            if let Err(error) = record_one(&agent.work_dir, &path) {
                tracing::warn!("Failed to check the link {path:?} to a volume: {error}");
            }
        }
    };
    let _ = tokio::time::timeout(TIMEOUT, blocking::run_as("look", dependency, look)).await;
}

/// Where the container got links to writable volumes. `held` are those of its top-level container.
fn links(agent: &Config, container: &Container, held: Option<Vec<Placement>>) -> Vec<PathBuf> {
    // Every release, and Apache Mesos, has linked a volume with a plain name.
    let plain = |volume: &Resource| {
        let path = Some(asked_path(volume)).filter(|path| is_mountable(path));
        path.filter(|_| !is_read_only(volume)).map(PathBuf::from)
    };

    if container.id.parent.is_some() {
        let (held, own) = (held.unwrap_or_default(), container.volumes.get());
        let is_missing = |path: &str| {
            let mut own = own.iter().flatten();
            own.any(|one| one.place.is_err() && asked_path(&one.resource) == path)
        };

        let info = launched_with(agent, container).container_info;
        let volumes = info.iter().flat_map(|info| &info.volumes);
        let writable = volumes.filter(|one| one.mode() == Mode::Rw);
        let reached = writable.filter_map(|one| reach::into(&held, one));
        let linked = reached.filter(|one| !is_missing(&one.path));
        let paths = linked.map(|one| reach::plain(&one.path));
        return paths.filter(|path| path.is_relative()).collect();
    }

    // An orphan gets no update, so only its checkpoint has its volumes.
    let Some(held) = held else {
        let resources = launched_with(agent, container).resources;
        return persistent(&resources).filter_map(plain).collect();
    };
    let link = |one: &Placement| match &one.place {
        Ok(path) if !is_read_only(&one.resource) => Some(PathBuf::from(path)),
        // That is how a restarted agent sees a link that was replaced.
        Err(VolumeObstacle::StartedWithout) => plain(&one.resource),
        Ok(_) | Err(_) => None,
    };
    held.iter().filter_map(link).collect()
}

fn record_one(work_dir: &Path, link: &Path) -> io::Result<()> {
    // The record skips a link that the task has put there, because the task's end removes that.
    let path = link.strip_prefix(work_dir).map_err(io::Error::other)?;
    let Some(path) = own_files(work_dir, path)? else {
        return Ok(());
    };

    // An earlier agent with `filesystem/linux` has mounted the volume itself in the sandbox.
    let (table, real) = (mounts::table()?, link.canonicalize()?);
    let sandbox = work_dir.join(sandbox_of(&path)).canonicalize()?;
    let is_mounted = mounts::around(&table, &real).is_some_and(|it| it.target.starts_with(sandbox));

    if !is_mounted && !recorded(work_dir)?.contains(&path) {
        tracing::warn!("{}", describe(work_dir, &path));
        let (records, name) = (work_dir.join(RECORDS), uuid::Uuid::new_v4().to_string());
        fs::create_dir_all(&records)?;
        std::os::unix::fs::symlink(Path::new("..").join(path), records.join(name))?;
    }
    Ok(())
}

//! Reads what an earlier agent left under `<work_dir>/meta`. What it means is the core's business.
//!
//! Upstream: `src/slave/state.cpp`, the start of `Slave::recover`.

mod executors;
mod history;
mod plausible;
mod reader;
mod reservations;
mod superseded;
mod updates;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use agent_core::{Config, Time};
use agent_core::ids::SlaveId;
use agent_core::recovered::{RecoveredPath, RecoveredSlave, RecoveredState};
use containerizer::{checkpoint, process};
use proto::mesos;
use proto::mesos::resource_provider::registry::Registry;

pub use self::history::HistoryReader;
use self::reader::{Found, RESTORED, Reader};
use crate::storage;

/// A path's modification time.
pub fn modified(path: &Path) -> Option<Time> {
    let time = std::fs::symlink_metadata(path).ok()?.modified().ok()?;
    Some(to_time(time))
}

pub(crate) fn to_time(time: SystemTime) -> Time {
    Time(u64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos()).unwrap_or(u64::MAX))
}

/// Names of the directories in `path`, sorted; none if there is no such path.
pub(crate) fn directories(path: &Path) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(path) else { return Vec::new() };
    let names = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut names: Vec<String> = names.filter_map(|entry| OsString::into_string(entry.file_name()).ok()).collect();
    names.sort();
    names
}

/// Reads everything but the ended executors, which are left to a [`HistoryReader`]. Blocks. An error ends the agent.
pub fn recover(
    config: &Config,
    runtime_dir: &Path,
    health: &storage::Health,
) -> Result<RecoveredState, String> {
    let (work_dir, runtime_dir) = (PathBuf::from(&config.work_dir), runtime_dir.to_owned());
    let observer = health.resources.clone();
    read(
        Reader {
            work_dir,
            runtime_dir,
            strict: config.strict,
            repairs: true,
            errors: 0,
            observer,
        },
        Some(&config.info),
    )
}

/// Reads everything and changes nothing: another agent may be at work there.
pub fn inspect(work_dir: &str, runtime_dir: &str) -> Result<RecoveredState, String> {
    let observer = storage::Observer::default();
    read(
        Reader {
            work_dir: work_dir.into(),
            runtime_dir: runtime_dir.into(),
            strict: true,
            repairs: false,
            errors: 0,
            observer,
        },
        None,
    )
}

/// Whether an executor may still run.
pub fn tasks_run(state: &RecoveredState) -> bool {
    let executors = state.slave.iter().flat_map(|slave| &slave.frameworks).flat_map(|framework| &framework.executors);
    executors.flat_map(|executor| &executor.runs).any(|run| !run.completed && run.forked_pid.is_some())
}

/// `by_flags` stands in for the agent's info where that is lost.
fn read(mut reader: Reader, by_flags: Option<&mesos::SlaveInfo>) -> Result<RecoveredState, String> {
    let root = reader.work_dir.clone();
    let meta = root.join("meta");
    let mut state = RecoveredState::default();
    if meta.exists() {
        state.rebooted = rebooted(&mut reader, &meta)?;
        let link = meta.join("slaves/latest");
        let id = reader.latest(&link);
        match &id {
            Some(id) => state.slave = recover_slave(&mut reader, &meta, id, state.rebooted, by_flags)?,
            // Which agent this was must be known, whatever else is missing.
            None if link.symlink_metadata().is_ok() => {
                return Err(format!("Failed to determine latest '{}': it is not a symbolic link to a sibling directory", link.display()));
            }
            None => {}
        }
        state.old_slaves = old_slaves(&root, &meta, id.as_deref().unwrap_or_default());
        let (resources, last_stored) = reservations::read(&mut reader, &meta, tasks_run(&state))?;
        (state.resources, state.operations) = (resources.resources, resources.operations);
        state.last_stored = last_stored;
    }
    state.errors = reader.errors;
    Ok(state)
}

fn rebooted(reader: &mut Reader, meta: &Path) -> Result<bool, String> {
    let (path, now) = (meta.join("boot_id"), storage::boot_id()?);
    // Ids of two boots are not alike.
    let is_right = |known: &str| known == now || known.bytes().zip(now.bytes()).filter(|(a, b)| a != b).count() > 2;
    Ok(match reader.text(&path, is_right)? {
        Found::Nothing => false,
        Found::Sound(known) => known != now,
        Found::Damaged(why) => {
            reader.report(&path, &why, "its modification time shows whether the machine has rebooted, nothing is lost");
            modified(&path) < process::boot_time().map(to_time)
        }
    })
}

fn recover_slave(
    reader: &mut Reader,
    meta: &Path,
    id: &str,
    rebooted: bool,
    by_flags: Option<&mesos::SlaveInfo>,
) -> Result<Option<RecoveredSlave>, String> {
    let directory = meta.join("slaves").join(id);
    let path = directory.join("slave.info");
    let id = SlaveId::new(id);
    let mut info = match reader.twice(&path, |info| plausible::agent(info, id.as_str()))? {
        Found::Sound(info) => info,
        Found::Damaged(why) => {
            let by_flags = by_flags.ok_or_else(|| format!("Failed to read agent info from '{}': {why}", path.display()))?;
            let info = mesos::SlaveInfo { id: Some(id.to_proto()), ..by_flags.clone() };
            reader.report(&path, &why, "the agent keeps its id and rebuilds the rest from its flags, which must be unchanged");
            reader.repair(&path, || checkpoint::write_synced(&path, &checkpoint::record(&info)));
            info
        }
        Found::Nothing => {
            tracing::warn!("Failed to find or empty agent info file '{}'", path.display());
            return Ok(None);
        }
    };
    resources::upgrade_resources(&mut info.resources);
    let path = directory.join("drain.config");
    let drain_config = reader.twice::<mesos::DrainConfig>(&path, |_| Ok(()))?;
    let drain_config = reader.or_lose(&path, drain_config, "the master sends the drain request again");
    // To read it is to lock it: another agent may be at work there.
    let resource_providers = if reader.repairs { providers(reader, &directory)? } else { Registry::default() };
    let mut frameworks = Vec::new();
    for name in directories(&directory.join("frameworks")) {
        frameworks.push(executors::framework(reader, &directory.join("frameworks").join(&name), &id, &name, rebooted)?);
    }
    Ok(Some(RecoveredSlave { id, info, drain_config, resource_providers, frameworks }))
}

fn providers(reader: &mut Reader, slave: &Path) -> Result<Registry, String> {
    let path = storage::providers_directory(slave);
    let copy = storage::copy_of(&path);
    let copied = reader.message::<Registry>(&copy)?;
    if !path.exists() {
        return Ok(copied.sound().unwrap_or_default());
    }
    if let Err(damage) = state_store::leveldb::verify(&path) {
        let registry = copied.sound();
        let remedy = if registry.is_some() { RESTORED } else { "resource providers have to subscribe as new ones" };
        reader.report(&path, &damage, remedy);
        reader.put_aside(&path);
        let registry = registry.unwrap_or_default();
        reader.repair(&path, || storage::write_providers(slave, &registry));
        return Ok(registry);
    }
    match (storage::read_providers(slave), copied) {
        (Ok(registry), copied) => {
            reader.renew(&copy, copied, &registry);
            Ok(registry)
        }
        // The database needs room to be opened.
        (Err(error), Found::Sound(registry)) => {
            tracing::warn!("{error}; using '{}'", copy.display());
            Ok(registry)
        }
        (Err(error), _) => reader.tolerate(error).map(|()| Registry::default()),
    }
}

fn old_slaves(root: &Path, meta: &Path, current: &str) -> Vec<RecoveredPath> {
    let mut old = Vec::new();
    for base in [root.join("slaves"), meta.join("slaves")] {
        for name in directories(&base).into_iter().filter(|name| name != current) {
            let path = base.join(name);
            if let Some(modified) = modified(&path) {
                old.push(RecoveredPath { path: path.to_string_lossy().into_owned(), modified });
            }
        }
    }
    old
}

#[cfg(test)]
pub(crate) mod tests;

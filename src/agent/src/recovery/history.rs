//! Reads the checkpoints of ended executors. There may be tens of thousands, so only those that `/state` lists are read in full.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use agent_core::effect::RunPath;
use agent_core::ids::{ContainerId, ExecutorId, SlaveId};
use agent_core::recovered::{FrameworkHistory, HistoryRequest, OldExecutor, RecoveredHistory};
use agent_core::{Config, Time, paths};
use containerizer::checkpoint;
use nix::fcntl::{AtFlags, readlinkat};
use nix::sys::stat::fstatat;
use proto::mesos::ExecutorInfo;

use super::reader::Reader;
use super::{directories, executors};
use crate::old_sandboxes::OldSandboxes;

/// A framework's directory `executors`, among the checkpoints or the sandboxes. It is kept open to shorten lookups.
pub(super) struct Executors {
    path: PathBuf,
    directory: Option<File>,
}

impl Executors {
    pub(super) fn of(framework: impl AsRef<Path>) -> Executors {
        let path = framework.as_ref().join("executors");
        Executors {
            directory: File::open(&path).ok(),
            path,
        }
    }

    fn modified(&self, path: &str) -> Option<Time> {
        let found = fstatat(self.directory.as_ref()?, path, AtFlags::AT_SYMLINK_NOFOLLOW).ok()?;
        let nanoseconds = found
            .st_mtime
            .saturating_mul(1_000_000_000)
            .saturating_add(found.st_mtime_nsec);
        Some(Time(nanoseconds.try_into().unwrap_or(0)))
    }

    /// `None` if the link may need a repair, as after a move of the work directory.
    fn latest_run(&self, executor: &str) -> Option<ContainerId> {
        let target = readlinkat(
            self.directory.as_ref()?,
            format!("{executor}/runs/latest").as_str(),
        )
        .ok()?;
        let (runs, run) = target.to_str()?.rsplit_once('/')?;
        (Path::new(runs) == self.path.join(format!("{executor}/runs")))
            .then(|| ContainerId::new(run))
    }

    /// Whether the executor's latest run has certainly completed.
    pub(super) fn has_ended(&self, executor: &str) -> bool {
        self.latest_run(executor).is_some_and(|run| {
            self.modified(&format!("{executor}/runs/{run}/executor.sentinel"))
                .is_some()
        })
    }
}

/// Carries out `Effect::RecoverHistory`.
#[derive(Debug, Clone)]
pub struct HistoryReader {
    work_dir: String,
    runtime_dir: PathBuf,
    strict: bool,
}

impl HistoryReader {
    /// For the agent with these settings.
    pub fn new(config: &Config, runtime_dir: &Path) -> HistoryReader {
        HistoryReader {
            work_dir: config.work_dir.clone(),
            runtime_dir: runtime_dir.to_owned(),
            strict: config.strict,
        }
    }

    /// Adds the sandboxes of the executors that are not read in full to `sandboxes`. Blocks.
    pub(crate) fn read(
        &self,
        slave: &SlaveId,
        requests: Vec<HistoryRequest>,
        sandboxes: &OldSandboxes,
    ) -> Result<RecoveredHistory, String> {
        let (work_dir, runtime_dir) = (PathBuf::from(&self.work_dir), self.runtime_dir.clone());
        let mut reader = Reader {
            work_dir,
            runtime_dir,
            strict: self.strict,
            repairs: true,
            errors: 0,
            observer: crate::storage::Observer::default(),
        };
        let frameworks = requests
            .into_iter()
            .map(|request| self.framework(&mut reader, slave, request, sandboxes));
        Ok(RecoveredHistory {
            frameworks: frameworks.collect::<Result<_, _>>()?,
            errors: reader.errors,
        })
    }

    fn framework(
        &self,
        reader: &mut Reader,
        slave: &SlaveId,
        request: HistoryRequest,
        sandboxes: &OldSandboxes,
    ) -> Result<FrameworkHistory, String> {
        let (framework, default_user) = (&request.framework, Arc::<str>::from(request.user));
        let [work, meta] = [&self.work_dir, &paths::meta(&self.work_dir)]
            .map(|root| Executors::of(paths::framework(root, slave, framework)));
        let modified = |path: &str| work.modified(path).or_else(|| meta.modified(path));
        let mut ended = Vec::from_iter(
            request
                .executors
                .into_iter()
                .map(|id| (modified(id.as_str()), id)),
        );
        ended.sort_unstable();
        let unlisted = ended.len().saturating_sub(request.listed);
        let mut history = FrameworkHistory {
            id: framework.clone(),
            executors: Vec::new(),
            old: Vec::with_capacity(unlisted),
        };
        for (index, (time, id)) in ended.into_iter().enumerate() {
            let run_path = |container| RunPath {
                slave: slave.clone(),
                framework: framework.clone(),
                executor: id.clone(),
                container,
            };
            match time
                .filter(|_| index < unlisted)
                .and_then(|time| summarize(&meta, &id, time, modified))
            {
                Some(Summary {
                    executor,
                    latest,
                    user,
                }) => {
                    sandboxes.add(
                        run_path(latest),
                        user.map_or_else(|| Arc::clone(&default_user), Arc::from),
                    );
                    history.old.push(executor);
                }
                None => {
                    let directory = meta.path.join(id.as_str());
                    history.executors.push(executors::executor(
                        reader,
                        &directory,
                        (framework, id.as_str()),
                        run_path,
                        false,
                    )?);
                }
            }
        }
        Ok(history)
    }
}

/// What is needed to browse and collect an executor's sandboxes.
struct Summary {
    executor: OldExecutor,
    latest: ContainerId,
    user: Option<String>,
}

/// `None` if something cannot be read. The full read then reports it.
fn summarize(
    meta: &Executors,
    id: &ExecutorId,
    time: Time,
    modified: impl Fn(&str) -> Option<Time>,
) -> Option<Summary> {
    let directory = meta.path.join(id.as_str());
    let info: ExecutorInfo = checkpoint::read_sound(&directory.join("executor.info")).ok()??;
    let names = directories(&directory.join("runs"));
    let latest = match names.as_slice() {
        [] => return None,
        [only] => ContainerId::new(only.as_str()),
        _ => meta.latest_run(id.as_str())?,
    };
    let mut runs = Vec::with_capacity(names.len());
    for name in &names {
        runs.push((
            ContainerId::new(name.as_str()),
            modified(&format!("{id}/runs/{name}"))?,
        ));
    }
    let executor = OldExecutor {
        id: id.clone(),
        modified: time,
        runs,
    };
    Some(Summary {
        executor,
        latest,
        user: info.command.and_then(|command| command.user),
    })
}

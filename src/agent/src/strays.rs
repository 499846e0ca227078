//! Collects *strays*: the sandboxes of this agent's ID that no checkpoint names. A restart leaves
//! them behind for frameworks without `checkpoint`.
//!
//! ```text
//! search ─► Kept                              without a record or --gc_untracked_sandboxes
//!        └► Waiting ─► Scheduled ─► removed   once it has no container and no mount
//!              ▲───────────┘                  something was mounted in it meanwhile
//! ```
//!
//! The core decides when a scheduled stray is due, as for any sandbox. Recovery and registration
//! wait for nothing here.
//!
//! | Sandbox | Its delay counts from |
//! |---|---|
//! | Its executor ended before the restart | The executor's end |
//! | Its executor was running at the restart | When an agent first finds it unused |
//! | Untracked | When an agent with the flag first finds it unused |
//!
//! With the Docker containerizer, only a response from Docker shows that a sandbox is unused. The
//! directories above a waiting sandbox stay as long, which counts in `gc/path_removals_failed`.

mod layout;
pub(crate) mod record;
mod users;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::{Duration, SystemTime};

use agent_core::state::AgentState;
use agent_core::{Event, Snapshot, Time};
use containerizer::Containerizer;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

pub use self::layout::Settings;
use self::record::Record;
use crate::recovery::to_time;
use crate::shell::{Input, Inputs};
use crate::storage::Storage;

/// Orphaned containers end within seconds, but a mount can stay for months.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Kept,
    Waiting,
    /// Its delay counts from this time.
    Scheduled(Time),
}

/// Why a path is not collected now.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Spared {
    #[error("it contains the sandbox {0:?}, which no checkpoint names")]
    Contains(PathBuf),
    #[error("a container or a mount may still use it")]
    InUse,
}

pub(crate) struct Strays {
    settings: Settings,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    storage: Storage,
    searched: Once,
    /// Never locked during file access.
    states: Mutex<BTreeMap<PathBuf, State>>,
}

impl Strays {
    pub(crate) fn new(
        settings: Settings,
        snapshots: watch::Receiver<Arc<Snapshot>>,
        storage: Storage,
    ) -> Arc<Strays> {
        Arc::new(Strays {
            settings,
            snapshots,
            storage,
            searched: Once::new(),
            states: Mutex::default(),
        })
    }

    fn states(&self) -> MutexGuard<'_, BTreeMap<PathBuf, State>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn in_state(&self, wanted: State) -> Vec<PathBuf> {
        let states = self.states();
        let found = states.iter().filter(|(_, state)| **state == wanted);
        found.map(|(path, _)| path.clone()).collect()
    }

    /// How many only `--gc_untracked_sandboxes` would collect.
    pub(crate) fn kept(&self) -> usize {
        let states = self.states();
        states
            .values()
            .filter(|state| **state == State::Kept)
            .count()
    }

    /// When the delay of a scheduled stray began. Its directory's time can be months older.
    pub(crate) fn unused_since(&self, path: &Path) -> Option<Time> {
        match self.states().get(path)? {
            State::Scheduled(since) => Some(*since),
            State::Kept | State::Waiting => None,
        }
    }

    /// Passes each stray to the core once it is unused. Ends when none is left.
    pub(crate) async fn run(self: Arc<Self>, containerizer: Containerizer, inputs: Inputs) {
        // Until then, the containerizer does not know its orphans.
        let mut snapshots = self.snapshots.clone();
        let recovered = snapshots.wait_for(|agent| agent.state != AgentState::Recovering);
        if recovered.await.is_err() {
            return;
        }

        let mut pause = FIRST_PAUSE;
        while !inputs.is_closed() {
            match self.round(&containerizer, &inputs).await {
                Ok(()) if self.states().is_empty() => return,
                Ok(()) => {}
                Err(error) => {
                    tracing::warn!("Failed to check whether old sandboxes are in use: {error}");
                }
            }

            tokio::time::sleep(pause).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    }

    async fn round(
        self: &Arc<Self>,
        containerizer: &Containerizer,
        inputs: &Inputs,
    ) -> io::Result<()> {
        let this = Arc::clone(self);
        spawn_blocking(move || this.refresh()).await?;
        if self.in_state(State::Waiting).is_empty() {
            return Ok(());
        }

        let live = containerizer.live_ids().await.map_err(io::Error::other)?;
        let this = Arc::clone(self);
        for path in spawn_blocking(move || this.schedule_unused(live)).await?? {
            let path = path.to_string_lossy().into_owned();
            // The agent's loop may have ended.
            let _ = inputs.send(Input::Event(Event::SandboxLeft { path })).await;
        }
        Ok(())
    }

    /// Finds the strays, and forgets those that an operator has deleted. Blocks.
    fn refresh(&self) {
        self.searched.call_once(|| self.search());

        for path in self.in_state(State::Kept) {
            if layout::is_missing(&path) {
                self.removed(&path);
            }
        }
    }

    fn search(&self) {
        let mut found = self.settings.search();
        for directory in found.empty {
            self.storage.then(move || layout::prune(&directory));
        }

        // An executor is in the snapshot before its sandbox exists, so this must come second.
        let snapshot = Arc::clone(&self.snapshots.borrow());
        for framework in snapshot.frameworks.values() {
            for executor in framework.executors.values() {
                found.sandboxes.remove(Path::new(&executor.directory));
            }
        }

        for path in found.sandboxes {
            let state = if self.settings.collects_untracked || Record::read(&path).is_tracked {
                State::Waiting
            } else {
                tracing::info!("Keeping the untracked sandbox {path:?}");
                State::Kept
            };
            self.states().insert(path, state);
        }

        if let count @ 1.. = self.kept() {
            tracing::warn!(
                "Keeping {count} untracked sandboxes of an earlier release, which no checkpoint \
                 names. They may hold the only copy of some data: save it, and then set \
                 --gc_untracked_sandboxes to collect them"
            );
        }
    }

    /// `used` has the IDs of live containers. Returns the newly scheduled strays. Blocks.
    fn schedule_unused(&self, mut used: BTreeSet<String>) -> io::Result<Vec<PathBuf>> {
        used.extend(users::with_mounts()?);
        used.extend(users::with_processes()?);

        let mut unused = self.in_state(State::Waiting);
        unused.retain(|path| !used.contains(layout::container(path)));

        for path in &unused {
            let since = Record::read(path).end(path, to_time(SystemTime::now()));
            self.states().insert(path.clone(), State::Scheduled(since));
        }
        Ok(unused)
    }

    /// Whether garbage collection may remove `path`. Blocks.
    pub(crate) fn check_removal(&self, path: &Path) -> Result<(), Spared> {
        self.searched.call_once(|| self.search());

        let state = match self.states().range(path.to_owned()..).next() {
            Some((stray, state)) if stray == path => *state,
            // The directory is pruned after its last stray.
            Some((stray, _)) if stray.starts_with(path) => {
                return Err(Spared::Contains(stray.clone()));
            }
            _ => return Ok(()),
        };

        if matches!(state, State::Scheduled(_)) {
            if users::with_mounts().is_ok_and(|ids| !ids.contains(layout::container(path))) {
                return Ok(());
            }
            self.states().insert(path.to_owned(), State::Waiting);
        }
        Err(Spared::InUse)
    }

    /// Removes what belonged to a collected path, which need not be a stray. Blocks.
    pub(crate) fn removed(&self, path: &Path) {
        record::remove(path);

        if self.states().remove(path).is_some() {
            let runs = path.parent().unwrap_or(path).to_owned();
            self.storage.then(move || layout::prune(&runs));
        }
    }
}

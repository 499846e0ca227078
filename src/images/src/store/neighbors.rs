//! Finds out whether other agents use the same store, and keeps cleaners out of it.
//!
//! The store has no lock files. An agent takes `flock` locks on three of its directories:
//!
//! | Directory | Lock | Purpose |
//! |---|---|---|
//! | The store | Shared, always | `systemd-tmpfiles` skips a locked directory |
//! | `layers` | Shared, always | Other agents see this one. Only the agent's user can open it |
//! | `gc` | Exclusive, briefly | No agent joins while another looks for neighbors, or deletes |

use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::shared::lock;

pub struct Neighbors {
    store_dir: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    store: Option<Directory>,
    layers: Option<Directory>,
    /// Never reset, because a neighbor's tasks keep running while that agent restarts.
    has_seen_neighbor: bool,
}

/// While this exists, no other agent can begin to use the store.
pub struct Alone {
    _gc: Directory,
}

/// An open directory. If its file system has no locks, it behaves as if nobody else had one.
struct Directory(File);

impl Directory {
    fn open(path: &Path) -> io::Result<Directory> {
        File::open(path).map(Directory)
    }

    /// False if the directory has been removed, replaced, or covered by a mount.
    fn is_at(&self, path: &Path) -> bool {
        let identity = |found: std::fs::Metadata| (found.dev(), found.ino());
        self.0.metadata().map(identity).ok() == path.metadata().map(identity).ok()
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // A forked child may have a copy of the descriptor.
        let _ = self.0.unlock();
    }
}

impl Neighbors {
    pub fn new(store_dir: &Path) -> Neighbors {
        Neighbors {
            store_dir: store_dir.to_owned(),
            state: Mutex::default(),
        }
    }

    /// Takes the locks that this agent lacks. Call it before the store is used. Blocks.
    pub fn announce(&self) -> io::Result<()> {
        let layers = self.store_dir.join("layers");
        let has_joined = {
            let mut state = lock(&self.state);
            self.keep_cleaners_out(&mut state);
            let held = state.layers.as_ref();
            held.is_some_and(|held| held.is_at(&layers))
        };

        if has_joined {
            Ok(())
        } else {
            self.alone().map(drop)
        }
    }

    /// Any user can lock the store's own directory, so this never waits. The next call retries.
    fn keep_cleaners_out(&self, state: &mut State) {
        let held = state.store.as_ref();
        if !held.is_some_and(|held| held.is_at(&self.store_dir)) {
            let opened = Directory::open(&self.store_dir).ok();
            state.store = opened.filter(|store| store.0.try_lock_shared().is_ok());
        }
    }

    /// The result of the earlier calls of [`Neighbors::alone`].
    pub fn were_seen(&self) -> bool {
        lock(&self.state).has_seen_neighbor
    }

    /// `None` if this agent has seen another one in the store, now or earlier. Blocks.
    pub fn alone(&self) -> io::Result<Option<Alone>> {
        let gc = Directory::open(&self.store_dir.join("gc"))?;
        let layers = Directory::open(&self.store_dir.join("layers"))?;
        let _ = gc.0.lock();

        // The agent's own lock would look like a neighbor's. Nobody else can look meanwhile.
        let mut state = lock(&self.state);
        state.layers = None;
        let is_busy = |result| matches!(result, Err(TryLockError::WouldBlock));
        let has_holder = is_busy(layers.0.try_lock());
        // An exclusive lock is no agent's, but that of a cleaner that began before this agent.
        let has_cleaner = is_busy(layers.0.try_lock_shared());
        state.layers = (!has_cleaner).then_some(layers);

        let has_neighbor = has_holder && !has_cleaner;
        if has_neighbor && !state.has_seen_neighbor {
            tracing::warn!("{}", shared_store_warning(&self.store_dir));
            state.has_seen_neighbor = true;
        }
        Ok((!state.has_seen_neighbor).then_some(Alone { _gc: gc }))
    }
}

pub fn shared_store_warning(store_dir: &Path) -> String {
    format!(
        "Another agent has used the image store '{}', so this agent removes no images from it. \
         Give each agent its own --docker_store_dir, and restart the agents",
        store_dir.display()
    )
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn create_store(parent: &tempfile::TempDir) -> PathBuf {
        let store = parent.path().join("store");
        for directory in ["layers", "gc"] {
            fs::create_dir_all(store.join(directory)).unwrap();
        }
        store
    }

    fn join(store: &Path) -> Neighbors {
        let agent = Neighbors::new(store);
        agent.announce().unwrap();
        agent
    }

    fn is_alone(agent: &Neighbors) -> bool {
        agent.alone().unwrap().is_some()
    }

    #[test]
    fn a_neighbor_counts_until_this_agent_restarts() {
        let parent = tempfile::tempdir().unwrap();
        let store = create_store(&parent);
        let first = join(&store);
        assert!(is_alone(&first));

        let second = join(&store);
        assert!(!is_alone(&first) && !is_alone(&second));
        drop(second);
        assert!(!is_alone(&first));

        drop(first);
        assert!(is_alone(&join(&store)));
    }

    #[test]
    fn a_store_that_is_created_again_is_locked_again() {
        let parent = tempfile::tempdir().unwrap();
        let store = create_store(&parent);
        let first = join(&store);
        fs::remove_dir_all(&store).unwrap();
        create_store(&parent);

        first.announce().unwrap();
        assert!(File::open(&store).unwrap().try_lock().is_err());
        assert!(!is_alone(&join(&store)));
    }

    #[test]
    fn a_cleaner_at_work_is_no_neighbor_and_delays_nobody() {
        let parent = tempfile::tempdir().unwrap();
        let store = create_store(&parent);
        let cleaner = [&store, &store.join("layers")].map(|path| Directory::open(path).unwrap());
        cleaner.iter().for_each(|held| held.0.lock().unwrap());
        let agent = join(&store);
        assert!(is_alone(&agent));

        drop(cleaner);
        agent.announce().unwrap();
        assert!(File::open(&store).unwrap().try_lock().is_err());
        assert!(!is_alone(&join(&store)));
    }
}

//! Accesses files on threads of their own. A volume in a sandbox may hang, and clients that poll it must not use up the runtime's
//! blocking threads, or delay requests for other files.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{Semaphore, oneshot};

use crate::threads::spawn_outside_pool;

/// Concurrent calls for one key.
const PER_KEY: usize = 4;
/// All concurrent calls.
const TOTAL: usize = 1024;

pub(super) struct Access {
    lanes: Mutex<HashMap<PathBuf, Arc<Semaphore>>>,
    total: Arc<Semaphore>,
}

impl Default for Access {
    fn default() -> Access {
        Access {
            lanes: Mutex::default(),
            total: Arc::new(Semaphore::new(TOTAL)),
        }
    }
}

impl Access {
    fn lane(&self, key: PathBuf) -> Arc<Semaphore> {
        let mut lanes = self.lanes.lock().unwrap_or_else(PoisonError::into_inner);
        lanes.retain(|_, lane| Arc::strong_count(lane) > 1);
        Arc::clone(
            lanes
                .entry(key)
                .or_insert_with(|| Arc::new(Semaphore::new(PER_KEY))),
        )
    }

    /// Runs `work` when `key` has a free slot, which it keeps even if the client leaves. `None` if it panics.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        key: PathBuf,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let slots = (
            self.lane(key).acquire_owned().await,
            Arc::clone(&self.total).acquire_owned().await,
        );
        let (sender, result) = oneshot::channel();
        let call = Box::new(move || {
            let _slots = slots;
            let _ = sender.send(work());
        });
        spawn_outside_pool("files", call);
        result.await.ok()
    }
}

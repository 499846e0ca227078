//! A thread for one client of the package `zookeeper-client`.
//!
//! The package cannot be told to stop reconnecting or to use other addresses, and a dropped client that does reconnect closes the
//! session. Ending its thread stops it and leaves the session open.

use std::io;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use zookeeper_client::OneshotWatcher;

/// Runs tasks until it is dropped.
pub struct Worker {
    pub handle: Handle,
    _stop: oneshot::Sender<()>,
}

impl Worker {
    pub async fn start() -> io::Result<Self> {
        let (stop, stopped) = oneshot::channel();
        let (ready, started) = oneshot::channel();
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                let _ = ready.send(Ok(runtime.handle().clone()));
                let _ = runtime.block_on(stopped);
            }
            Err(error) => drop(ready.send(Err(error))),
        };
        std::thread::Builder::new()
            .name("zookeeper".to_owned())
            .spawn(run)?;
        let handle = started.await.map_err(io::Error::other)??;
        Ok(Self {
            handle,
            _stop: stop,
        })
    }
}

/// Notice of the next change.
pub struct Watch(JoinSet<()>);

impl Watch {
    /// The package's watcher panics if it is polled after its client was stopped, so it runs and ends with the client.
    pub(super) fn new(watcher: OneshotWatcher, runtime: &Handle) -> Self {
        let mut task = JoinSet::new();
        task.spawn_on(async move { drop(watcher.changed().await) }, runtime);
        Self(task)
    }

    /// Completes when something may have changed.
    pub async fn changed(mut self) {
        self.0.join_next().await;
    }
}

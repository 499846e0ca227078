//! Detaches containers of which only the networks are left when the agent starts. Running executors wait for the agent, so a plugin
//! that hangs must not block its recovery.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use super::{Attachable, Network};
use crate::ContainerId;
use crate::error::Error;

/// How long the recovery waits for one container. New containers may need its address.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The containers that are still to be detached.
#[derive(Debug, Default)]
pub struct Pending(Mutex<HashSet<ContainerId>>);

impl Pending {
    fn lock(&self) -> MutexGuard<'_, HashSet<ContainerId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A caller of the API may reuse an ID, and the pending DEL would detach its new container.
    pub fn check_free(&self, id: &ContainerId) -> Result<(), Error> {
        match self.lock().contains(id) {
            true => Err(Error::refused(format!(
                "An earlier container {id} is still being detached from its CNI networks"
            ))),
            false => Ok(()),
        }
    }
}

/// Blocks while there is progress. After that, the work continues in the background.
pub fn remove(
    attachable: &Arc<Attachable>,
    orphans: Vec<(ContainerId, Vec<Network>)>,
) -> Result<(), Error> {
    if orphans.is_empty() {
        return Ok(());
    }
    attachable
        .orphans
        .lock()
        .extend(orphans.iter().map(|(id, _)| id.clone()));
    let (attachable, (sender, progress)) = (Arc::clone(attachable), mpsc::channel());
    let work = move || {
        for (id, networks) in orphans {
            tracing::info!("Removing unknown orphaned container {id}");
            if let Err(error) = attachable.attachment(&id).release(&networks) {
                tracing::error!("Failed to cleanup unknown orphaned container {id}: {error}");
            }
            attachable.orphans.lock().remove(&id);
            let _ = sender.send(());
        }
    };
    std::thread::Builder::new()
        .spawn(work)
        .map_err(|error| Error::io("Failed to start a thread", &error))?;
    loop {
        match progress.recv_timeout(TIMEOUT) {
            Ok(()) => {}
            Err(mpsc::RecvTimeoutError::Disconnected) => return Ok(()),
            Err(mpsc::RecvTimeoutError::Timeout) => {
                tracing::warn!(
                    "A CNI plugin is still detaching an orphaned container; the recovery continues"
                );
                return Ok(());
            }
        }
    }
}

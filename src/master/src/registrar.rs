//! Where the registry is kept (upstream: src/master/registrar.cpp).
//!
//! [`master_core::registrar`] decides; a task for each term carries that out.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, RwLock};

use libprocess::metrics::Timer;
use master_core::ids::Ticket;
use master_core::registrar::{LogOptions, MAX_DIFFERENCES};
use master_core::registry::{Contents, RegistryOperation};
use proto::mesos::MasterInfo;
use state_store::{Log, LogError, LogStatus};
use tokio::sync::mpsc;

use self::term::Term;
use crate::shell::Inputs;

mod term;

type Operation = (Ticket, RegistryOperation);
type Operations = mpsc::UnboundedSender<Operation>;

/// What the registry outlives.
#[derive(Clone)]
pub enum Storage {
    /// Nothing: it ends with the term.
    Memory,
    /// This master, and as many others as the log's quorum allows.
    Log { log: Log, fetch_timeout: stout::Duration, store_timeout: stout::Duration },
}

impl Storage {
    /// Completes when this master's replica can store nothing more.
    pub async fn failed(&self) -> LogError {
        match self {
            Storage::Memory => std::future::pending().await,
            Storage::Log { log, .. } => log.failed().await,
        }
    }
}

/// How long reading and writing take.
#[derive(Clone)]
pub struct Timers {
    pub fetch: Timer,
    pub store: Timer,
}

/// The term that is served; its task ends with it, whatever it was waiting for: nobody may be asked for votes on behalf of a
/// leader that leads no longer.
struct Present {
    operations: Operations,
    task: tokio::task::AbortHandle,
}

impl Drop for Present {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The handle of the registrar. It does nothing before [`Registrar::recover`].
#[derive(Clone)]
pub struct Registrar {
    storage: Storage,
    timers: Option<Timers>,
    present: Arc<RwLock<Option<Present>>>,
    copy: Arc<RwLock<Option<Contents>>>,
    queued: Arc<AtomicUsize>,
}

impl Registrar {
    /// A registrar that nobody uses yet.
    pub fn new(storage: Storage, timers: Option<Timers>) -> Self {
        Self { storage, timers, present: Arc::default(), copy: Arc::default(), queued: Arc::default() }
    }

    /// The master `info` leads: reads the registry and works for it from now on, and for nobody who led before in
    /// this process. Answers to `inputs`: first with the registry as it was before this master, then with one event
    /// for each operation; `Input::Failed` if the registry cannot be read or written.
    pub fn recover(&self, info: MasterInfo, inputs: Inputs) {
        let (operations, inbox) = mpsc::unbounded_channel();
        self.queued.store(0, Ordering::Relaxed);
        let (log, options) = match self.storage.clone() {
            Storage::Memory => (None, None),
            Storage::Log { log, fetch_timeout, store_timeout } => {
                let seed = uuid::Uuid::new_v4().as_u128();
                (Some(log), Some(LogOptions { fetch_timeout, store_timeout, max_differences: MAX_DIFFERENCES, seed }))
            }
        };
        let core = master_core::registrar::Registrar::new(options);
        let term = Term { core, log, timers: self.timers.clone(), copy: self.copy.clone(), queued: self.queued.clone(), inputs };
        let work = term.serve(info, inbox);
        // Begun under the lock: who hears of the registry asks for operations at once.
        if let Ok(mut present) = self.present.write() {
            *present = Some(Present { operations, task: tokio::spawn(work).abort_handle() });
        }
    }

    /// Stops working for the master that led.
    pub fn retire(&self) {
        if let Ok(mut present) = self.present.write() {
            *present = None;
        }
        if let Ok(mut copy) = self.copy.write() {
            *copy = None;
        }
    }

    /// Queues an operation; its answer comes as `Event::RegistryApplied`.
    pub fn apply(&self, ticket: Ticket, operation: RegistryOperation) {
        let operations = self.present.read().ok().and_then(|present| Some(present.as_ref()?.operations.clone()));
        if let Some(operations) = operations {
            self.queued.fetch_add(1, Ordering::Relaxed);
            let _ = operations.send((ticket, operation));
        }
    }

    /// Operations that wait for their turn.
    pub fn queued(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    /// The present content; `None` before it was read.
    pub fn registry(&self) -> Option<Contents> {
        self.copy.read().ok().and_then(|copy| copy.clone())
    }

    /// What is known of the replicated log, if there is one.
    pub fn log_status(&self) -> Option<LogStatus> {
        match &self.storage {
            Storage::Memory => None,
            Storage::Log { log, .. } => Some(log.status()),
        }
    }
}

#[cfg(test)]
mod tests;

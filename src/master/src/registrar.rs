//! Where the registry is kept (upstream: src/master/registrar.cpp).
//!
//! One store is in flight at a time. What was asked for meanwhile is applied, in order, to one copy, which is stored
//! at once; only then come the answers. A store that fails ends the master: what is stored is not known any more.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, RwLock};

use libprocess::metrics::Timer;
use master_core::Event;
use master_core::ids::Ticket;
use master_core::registry::{Contents, OperationError, RegistryOperation};
use prost::Message as _;
use proto::mesos::MasterInfo;
use proto::mesos::internal::Registry;
use state_store::{Log, LogStatus};
use tokio::sync::mpsc;

use self::store::Store;
use crate::shell::{Input, Inputs};

mod store;

type Applied = (Ticket, Result<bool, OperationError>);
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
    /// for each operation; [`Input::Failed`] if the registry cannot be read or written.
    pub fn recover(&self, info: MasterInfo, inputs: Inputs) {
        let (operations, inbox) = mpsc::unbounded_channel();
        self.queued.store(0, Ordering::Relaxed);
        let store = match &self.storage {
            Storage::Memory => Store::Memory,
            Storage::Log { log, fetch_timeout, store_timeout } => Store::of(log.clone(), *fetch_timeout, *store_timeout),
        };
        let mut term = Term {
            store,
            timers: self.timers.clone(),
            copy: self.copy.clone(),
            queued: self.queued.clone(),
            registry: Contents::default(),
        };
        let work = async move {
            if let Err(reason) = term.serve(info, inbox, &inputs).await {
                tracing::error!("Registrar aborting: {reason}");
                let _ = inputs.send(Input::Failed(reason)).await;
            }
        };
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

fn failed(reason: String) -> String {
    format!("Failed to update registry: {reason}")
}

/// The work for one term of one leader.
struct Term {
    store: Store,
    timers: Option<Timers>,
    copy: Arc<RwLock<Option<Contents>>>,
    queued: Arc<AtomicUsize>,
    registry: Contents,
}

impl Term {
    async fn serve(
        &mut self,
        info: MasterInfo,
        mut inbox: mpsc::UnboundedReceiver<Operation>,
        inputs: &Inputs,
    ) -> Result<(), String> {
        let recovered = self.recover(info).await.map_err(|reason| format!("Recovery failed: Failed to recover registrar: {reason}"))?;
        if inputs.send(Input::Event(Event::RegistryRecovered(Box::new(recovered)))).await.is_err() {
            return Ok(());
        }
        // Not earlier: whoever sees the registry may count on a master that listens.
        self.publish();
        while let Some(first) = inbox.recv().await {
            let mut operations = vec![first];
            while let Ok(next) = inbox.try_recv() {
                operations.push(next);
            }
            let count = operations.len();
            let results = self.update(operations).await?;
            self.publish();
            for (ticket, result) in results {
                self.queued.fetch_sub(1, Ordering::Relaxed);
                if inputs.send(Input::Event(Event::RegistryApplied { ticket, result })).await.is_err() {
                    return Ok(());
                }
            }
            tracing::debug!("Applied {count} operations to the registry");
            self.store.tidy_up(&self.registry).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Reads the registry, and writes who leads now before anything else.
    async fn recover(&mut self, info: MasterInfo) -> Result<Registry, String> {
        let began = std::time::Instant::now();
        let before = self.store.fetch().await?;
        let took = began.elapsed();
        self.timers.iter().for_each(|timers| timers.fetch.record(took));
        tracing::info!("Successfully fetched the registry ({}B) in {took:?}", before.encoded_len());
        self.registry = before.clone().into();
        let operation = RegistryOperation::Recover(Box::new(info));
        self.update(vec![(Ticket(0), operation)])
            .await
            .map_err(|reason| format!("Failed to persist MasterInfo: {reason}"))?;
        self.store.tidy_up(&self.registry).await?;
        tracing::info!("Successfully recovered registrar");
        Ok(before)
    }

    /// Applies the operations to a copy, stores it, and makes it the registry.
    async fn update(&mut self, operations: Vec<Operation>) -> Result<Vec<Applied>, String> {
        let mut updated = self.registry.clone();
        let apply = |(ticket, operation): Operation| (ticket, operation.apply(&mut updated));
        let results: Vec<Applied> = operations.into_iter().map(apply).collect();
        if results.iter().any(|(_, result)| matches!(result, Ok(true))) {
            let began = std::time::Instant::now();
            self.store.store(&self.registry, &updated).await.map_err(failed)?;
            self.timers.iter().for_each(|timers| timers.store.record(began.elapsed()));
            tracing::info!("Successfully updated the registry in {}ms", began.elapsed().as_micros() as f64 / 1000.0);
            self.registry = updated;
        }
        Ok(results)
    }

    fn publish(&self) {
        if let Ok(mut copy) = self.copy.write() {
            *copy = Some(self.registry.clone());
        }
    }
}

#[cfg(test)]
mod tests;

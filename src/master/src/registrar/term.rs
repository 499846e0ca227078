//! The task that connects the pure registrar of one term to the log and to the master's loop.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, RwLock};

use master_core::registrar::{Effect, Event, LogEntries, Registrar, Request};
use master_core::registry::Contents;
use proto::mesos::MasterInfo;
use state_store::{Log, LogError};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{Operation, Timers};
use crate::shell::{Input, Inputs};

/// The response to a request, and the right to write if the request was a won election.
type Response = Result<(Event, Option<state_store::Term>), LogError>;

pub(super) struct Term {
    pub(super) core: Registrar,
    pub(super) log: Option<Log>,
    pub(super) timers: Option<Timers>,
    pub(super) copy: Arc<RwLock<Option<Contents>>>,
    pub(super) queued: Arc<AtomicUsize>,
    pub(super) inputs: Inputs,
}

/// The fetch, store or truncation in progress.
struct Progress {
    began: Instant,
    deadline: Option<Instant>,
    request: Option<Pin<Box<dyn Future<Output = Response> + Send>>>,
    writer: Option<state_store::Term>,
}

impl Term {
    /// Runs until the registrar fails or the master is gone.
    pub(super) async fn serve(
        mut self,
        info: MasterInfo,
        mut inbox: mpsc::UnboundedReceiver<Operation>,
    ) {
        let mut progress = Progress {
            began: Instant::now(),
            deadline: None,
            request: None,
            writer: None,
        };
        let mut effects = VecDeque::from(self.core.handle(Event::Recover(Box::new(info))));
        loop {
            while let Some(effect) = effects.pop_front() {
                if !self.carry_out(effect, &mut progress).await {
                    return;
                }
            }
            let mut operations = Vec::new();
            let event = tokio::select! {
                event = progress.response() => event,
                count = inbox.recv_many(&mut operations, usize::MAX) => match count {
                    0 => return,
                    _ => Event::Apply(operations),
                },
            };
            if self.log.is_none() {
                progress.began = Instant::now();
            }
            effects.extend(self.core.handle(event));
        }
    }

    /// Returns whether the term goes on.
    async fn carry_out(&self, effect: Effect, progress: &mut Progress) -> bool {
        let took = progress.began.elapsed();
        match effect {
            Effect::Deadline(limit) => {
                progress.began = Instant::now();
                progress.deadline = progress.began.checked_add(limit);
            }
            Effect::Log(request) => {
                if let Some(log) = self.log.clone() {
                    progress.request = Some(Box::pin(ask(log, progress.writer, request)));
                }
            }
            Effect::Fetched(bytes) => {
                self.timers
                    .iter()
                    .for_each(|timers| timers.fetch.record(took));
                tracing::info!("Successfully fetched the registry ({bytes}B) in {took:?}");
            }
            Effect::Stored => {
                self.timers
                    .iter()
                    .for_each(|timers| timers.store.record(took));
                tracing::info!(
                    "Successfully updated the registry in {}ms",
                    took.as_micros() as f64 / 1000.0
                );
            }
            Effect::Publish => {
                if let Ok(mut copy) = self.copy.write() {
                    *copy = Some(self.core.registry().clone());
                }
            }
            Effect::Answer(event) => {
                if matches!(event, master_core::Event::RegistryRecovered(_)) {
                    tracing::info!("Successfully recovered registrar");
                } else {
                    self.queued.fetch_sub(1, Ordering::Relaxed);
                }
                return self.inputs.send(Input::Event(event)).await.is_ok();
            }
            Effect::NotTruncated(reason) => tracing::warn!("Failed to truncate the log: {reason}"),
            Effect::Failed(reason) => {
                tracing::error!("Registrar aborting: {reason}");
                let _ = self.inputs.send(Input::Failed(reason)).await;
                return false;
            }
        }
        true
    }
}

impl Progress {
    /// Waits for the outcome of the current request. Safe to cancel.
    async fn response(&mut self) -> Event {
        let Some(request) = &mut self.request else {
            return std::future::pending().await;
        };
        let response = match self.deadline {
            Some(deadline) => tokio::time::timeout_at(deadline, request).await,
            None => Ok(request.await),
        };
        self.request = None;
        match response {
            Ok(Ok((event, writer))) => {
                self.writer = writer.or(self.writer);
                event
            }
            Ok(Err(error)) => Event::LogFailed(error.to_string()),
            Err(_) => Event::TimedOut,
        }
    }
}

async fn ask(log: Log, writer: Option<state_store::Term>, request: Request) -> Response {
    let position = match (request, writer) {
        (Request::Elect(delay), _) => {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            let Some(elected) = log.elect().await? else {
                return Ok((Event::Elected(None), None));
            };
            let beginning = log.beginning().await?;
            let entries = log.read(beginning, elected.position).await?;
            return Ok((
                Event::Elected(Some(LogEntries { beginning, entries })),
                Some(elected.term),
            ));
        }
        (Request::Append(bytes), Some(writer)) => log.append(writer, bytes).await?,
        (Request::Truncate(to), Some(writer)) => log.truncate(writer, to).await?,
        (Request::Append(_) | Request::Truncate(_), None) => None,
    };
    Ok((Event::Written(position), None))
}

//! Calls to one module.

use std::fmt;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::time::{Instant, timeout_at};

use crate::connection::{self, Failure};
use crate::exchange::Exchange;
use crate::host::Hosted;
use crate::instance::{Instance, Lease};
use crate::supervisor::State;
use crate::{Call, Error, ErrorKind, Handover, Kind, Method, Successor};

/// A module, used as one kind. Cheap to clone.
#[derive(Clone)]
pub struct Plugin {
    hosted: Arc<Hosted>,
    kind: Kind,
    /// The only generation that calls may reach.
    pin: Option<u64>,
    /// Gets the calls in place of the current process.
    successor: Option<Successor>,
}

impl Plugin {
    pub(crate) fn new(hosted: Arc<Hosted>, kind: Kind) -> Self {
        Self {
            hosted,
            kind,
            pin: None,
            successor: None,
        }
    }

    pub fn name(&self) -> &str {
        &self.hosted.module.name
    }

    pub fn parameters(&self) -> &[(String, String)] {
        &self.hosted.module.parameters
    }

    /// The operator's deadline for this module, or else `default`.
    pub fn deadline(&self, default: Duration) -> Duration {
        self.hosted.module.settings.deadline.unwrap_or(default)
    }

    /// Whether the operator wants a launch to fail if this hook does.
    pub fn is_mandatory(&self) -> bool {
        self.hosted.module.settings.mandatory
    }

    /// The parameter `plugin_required_methods`.
    pub fn required_methods(&self) -> &[&'static str] {
        &self.hosted.module.settings.required_methods
    }

    /// Calls `method` once. [`Self::deadline`] bounds the wait for a program that is starting, and then the program's work. Time behind
    /// other calls does not count. The caller logs errors.
    pub async fn call<Q: Message, A: Message + Default>(
        &self,
        method: Method<Q, A>,
        request: &Q,
        deadline: Duration,
    ) -> Result<A, Error> {
        let answer = self
            .exchange(method.path, request.encode_to_vec().into(), deadline)
            .await;
        self.decode(method, answer)
    }

    /// [`Self::call`] for a method that a program need not implement. `None` if it does not, which is an error only for
    /// [`Self::required_methods`].
    pub async fn call_optional<Q: Message, A: Message + Default>(
        &self,
        method: Method<Q, A>,
        request: &Q,
        deadline: Duration,
    ) -> Result<Option<A>, Error> {
        let request = request.encode_to_vec().into();
        let before = self.generation();
        let answer = self.exchange(method.path, request, deadline).await;
        let missing = matches!(&answer, Err(error) if error.kind() == ErrorKind::Unimplemented);
        if self.is_mandatory()
            && (missing || answer.is_ok())
            && let Some(generation) = before.or_else(|| self.generation())
        {
            self.hosted
                .coverage()
                .record(method.name(), generation, !missing);
        }
        if missing && !self.required_methods().contains(&method.name()) {
            return Ok(None);
        }
        self.decode(method, answer).map(Some)
    }

    /// [`Self::call`] for a thread that may block.
    pub fn call_blocking<Q: Message, A: Message + Default>(
        &self,
        method: Method<Q, A>,
        request: &Q,
        deadline: Duration,
    ) -> Result<A, Error> {
        let (plugin, path, request) = (self.clone(), method.path, request.encode_to_vec().into());
        let answer = self.block_on(async move { plugin.exchange(path, request, deadline).await });
        self.decode(method, answer)
    }

    /// Counts and describes an answer that the caller found to be invalid.
    pub fn invalid(&self, why: impl fmt::Display) -> Error {
        self.failed_later(None, Error::new(ErrorKind::Invalid, why))
    }

    /// The number of the start that is running, from 1; `None` while the module cannot be called.
    pub fn generation(&self) -> Option<u64> {
        self.usable(&self.hosted.program.state.borrow())
            .map(|instance| instance.generation)
    }

    /// Completes with the generation when the module is up with one above `generation`.
    pub async fn started_after(&self, generation: u64) -> u64 {
        let mut state = self.hosted.program.state.subscribe();
        loop {
            if let Some(current) = self.generation().filter(|current| *current > generation) {
                return current;
            }
            // The sender lives as long as `self`.
            let _ = state.changed().await;
        }
    }

    /// Waits for a program that is starting, as a call does, and returns its generation.
    pub async fn ready(&self, deadline: Duration) -> Result<u64, Error> {
        let lease = self.lease(Instant::now() + self.deadline(deadline)).await;
        lease
            .map(|lease| lease.instance.generation)
            .map_err(|error| self.failed(None, error))
    }

    /// Waits for the result of a start, however long it takes, and returns the kinds that the module has declared.
    pub async fn declared_kinds(&self) -> Result<Vec<Kind>, Error> {
        let mut state = self.hosted.program.state.subscribe();
        loop {
            match &*state.borrow_and_update() {
                State::Starting => {}
                State::Up(instance) => {
                    return Ok(instance.kinds.get(self.name()).cloned().unwrap_or_default());
                }
                State::Down(why) => {
                    return Err(Error::new(ErrorKind::Down, why).of(self.name(), None));
                }
            }
            // The sender lives as long as `self`.
            let _ = state.changed().await;
        }
    }

    /// [`Self::ready`] for a thread that may block.
    pub fn ready_blocking(&self, deadline: Duration) -> Result<u64, Error> {
        let plugin = self.clone();
        self.block_on(async move { plugin.ready(deadline).await })
            .map_err(|error| error.of(self.name(), None))
    }

    /// A handle whose calls fail rather than reach a process other than that of `generation`.
    pub fn pinned(&self, generation: u64) -> Self {
        Self {
            pin: Some(generation),
            ..self.clone()
        }
    }

    /// Lets `handover` prepare each process that overlaps with its predecessor.
    pub fn on_upgrade(&self, handover: Weak<dyn Handover>) {
        let all = self.hosted.program.handovers.lock();
        all.unwrap_or_else(PoisonError::into_inner).push(handover);
    }

    /// A handle whose calls go to a process that has not taken over yet.
    pub fn reaching(&self, successor: &Successor) -> Self {
        Self {
            successor: Some(successor.clone()),
            ..self.pinned(successor.generation())
        }
    }

    /// The metric `up` is 0 for later generations: for a caller that must prepare each process before it is of use.
    pub fn report_up_to(&self, generation: u64) {
        self.hosted.up_to.store(generation, Ordering::Relaxed);
    }

    fn usable<'a>(&self, state: &'a State) -> Option<&'a Arc<Instance>> {
        let State::Up(instance) = state else {
            return None;
        };
        (instance.declares(self.name(), self.kind) && instance.link.is_open()).then_some(instance)
    }

    /// Waits until `end` for a program that is starting.
    async fn lease(&self, end: Instant) -> Result<Lease, Error> {
        if let Some(Successor(instance)) = &self.successor {
            return self.lease_in(&State::Up(instance.clone()));
        }
        let settled = |state: &State| match state {
            State::Starting => self.pin.is_some(),
            State::Up(instance) => instance.link.is_open() || self.pin.is_some(),
            State::Down(_) => true,
        };
        let mut state = self.hosted.program.state.subscribe();
        // The lease is taken while the state is borrowed, so that the process cannot be replaced and stopped in between.
        match timeout_at(end, state.wait_for(settled)).await {
            Ok(Ok(state)) => self.lease_in(&state),
            _ => self.lease_in(&State::Starting),
        }
    }

    fn lease_in(&self, state: &State) -> Result<Lease, Error> {
        let why = match (self.usable(state), state) {
            (Some(instance), _) if self.pin.is_none_or(|pin| pin == instance.generation) => {
                return Ok(instance.lease());
            }
            (Some(_), _) => "its program was restarted".to_owned(),
            (None, State::Down(why)) => why.clone(),
            (None, State::Up(instance)) if instance.link.is_open() => {
                format!("it does not declare the kind {}", self.kind.as_str_name())
            }
            (None, _) => "its program is starting".to_owned(),
        };
        Err(Error::new(ErrorKind::Down, why))
    }

    /// Boxed, so that the crates that await a call do not compile the gRPC client again.
    fn exchange(
        &self,
        path: &'static str,
        request: Bytes,
        deadline: Duration,
    ) -> Pin<Box<dyn Future<Output = Result<Bytes, Error>> + Send + '_>> {
        Box::pin(self.send_and_record(path, request, deadline))
    }

    async fn send_and_record(
        &self,
        path: &'static str,
        request: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, Error> {
        let (began, deadline) = (Instant::now(), self.deadline(deadline));
        let exchange = Exchange {
            module: self.name(),
            path,
            request,
            deadline,
            queue_timeout: self.hosted.module.settings.queue_timeout,
        };
        let answer = async {
            loop {
                let lease = self.lease(began + deadline).await?;
                match exchange.run(&lease.instance).await {
                    // The next process gets the call.
                    Err(Failure::NotAccepted) => {}
                    answer => return Ok(answer?),
                }
            }
        };
        let answer = answer.await;
        self.hosted.counters.record_call(began.elapsed());
        if let Some(observer) = self.hosted.observer.get() {
            let method = path.rsplit('/').next().unwrap_or(path);
            let error = answer.as_ref().err().cloned();
            observer.called(Call {
                method,
                took: began.elapsed(),
                error: error.map(|error: Error| error.of(self.name(), Some(method))),
            });
        }
        answer
    }

    fn decode<Q, A: Message + Default>(
        &self,
        method: Method<Q, A>,
        answer: Result<Bytes, Error>,
    ) -> Result<A, Error> {
        let name = Some(method.name());
        let bytes = answer.map_err(|error| self.failed(name, error))?;
        connection::decode(method, &bytes).map_err(|error| self.failed_later(name, error))
    }

    /// For a call that got a response.
    fn failed_later(&self, method: Option<&'static str>, error: Error) -> Error {
        let error = self.failed(method, error);
        if let Some(observer) = self.hosted.observer.get() {
            observer.found_invalid(method, &error);
        }
        error
    }

    fn failed(&self, method: Option<&'static str>, error: Error) -> Error {
        self.hosted.counters.record_error(error.kind());
        error.of(self.name(), method)
    }

    fn block_on<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let stopped = || Error::new(ErrorKind::Down, "the daemon is not running its plug-ins");
        let (sender, result) = std::sync::mpsc::channel();
        let runtime = self.hosted.runtime.get().ok_or_else(stopped)?;
        runtime.spawn(async move { sender.send(work.await).is_ok() });
        result.recv().map_err(|_| stopped())?
    }
}

impl fmt::Debug for Plugin {
    /// Omits the parameters, which may be secret.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Plugin({}, {:?})", self.name(), self.kind)
    }
}

impl PartialEq for Plugin {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.hosted, &other.hosted) && (self.kind, self.pin) == (other.kind, other.pin)
    }
}

impl Eq for Plugin {}

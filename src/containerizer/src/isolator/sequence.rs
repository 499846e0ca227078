//! Calls a container's isolators in order, each under its dependency. Neighbours with the same dependency share one thread.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};

use super::{Isolator, Operation, OwnedUpdate};
use crate::ContainerId;
use crate::concurrency::blocking::{self, Dependency};
use crate::error::Error;

/// The isolator that is preparing, isolating or cleaning up each container.
#[derive(Debug, Clone, Default)]
pub(super) struct Busy(Arc<Mutex<HashMap<ContainerId, Arc<dyn Isolator>>>>);

impl Busy {
    pub(super) fn lock(&self) -> MutexGuard<'_, HashMap<ContainerId, Arc<dyn Isolator>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An [`Operation`] with its arguments.
pub(super) enum Request {
    Prepare {
        config: Arc<ContainerConfig>,
        resolved: Arc<ContainerConfig>,
    },
    Isolate(i32),
    Update(OwnedUpdate),
    Cleanup,
}

impl Request {
    fn operation(&self) -> (&'static str, Operation<'_>) {
        match self {
            Request::Prepare { config, .. } => ("prepare", Operation::Prepare(config)),
            Request::Isolate(_) => ("isolate", Operation::Isolate),
            Request::Update(update) => ("update", Operation::Update(update.borrowed())),
            Request::Cleanup => ("cleanup", Operation::Cleanup),
        }
    }
}

/// What the isolators returned.
#[derive(Default)]
pub(super) struct Outcome {
    pub info: ContainerLaunchInfo,
    pub failures: Vec<(Arc<dyn Isolator>, Error)>,
}

impl Outcome {
    pub(super) fn into_result(self) -> Result<ContainerLaunchInfo, Error> {
        Error::join("", self.failures.into_iter().map(|(_, error)| Err(error))).map(|()| self.info)
    }
}

struct Sequence {
    id: ContainerId,
    request: Request,
    remaining: VecDeque<Arc<dyn Isolator>>,
    busy: Busy,
    outcome: Outcome,
}

impl Sequence {
    fn call(&mut self, isolator: &dyn Isolator) -> Result<(), Error> {
        match &self.request {
            Request::Prepare { config, resolved } => {
                let config = if isolator.reads_secrets() {
                    resolved
                } else {
                    config
                };
                super::merge(&mut self.outcome.info, &isolator.prepare(&self.id, config)?);
                Ok(())
            }
            Request::Isolate(pid) => isolator.isolate(&self.id, *pid),
            Request::Update(update) => isolator.update(&self.id, &update.borrowed()),
            Request::Cleanup => isolator.cleanup(&self.id),
        }
    }

    /// Calls isolators until one needs another dependency than `held`, and returns that. Blocks.
    fn advance(&mut self, held: Dependency) -> Dependency {
        while let Some(isolator) = self.remaining.front().cloned() {
            self.busy
                .lock()
                .insert(self.id.clone(), Arc::clone(&isolator));
            let needed = isolator.dependency(&self.id, self.request.operation().1);
            if needed != held {
                return needed;
            }
            self.remaining.pop_front();
            if let Err(error) = self.call(&*isolator) {
                self.outcome.failures.push((isolator, error));
                if matches!(self.request, Request::Prepare { .. } | Request::Isolate(_)) {
                    self.remaining.clear();
                }
            }
        }
        held
    }
}

impl Drop for Sequence {
    fn drop(&mut self) {
        self.busy.lock().remove(&self.id);
    }
}

/// A launch stops at the first failure; updates and cleanups call all isolators.
pub(super) async fn run(
    id: &ContainerId,
    request: Request,
    isolators: VecDeque<Arc<dyn Isolator>>,
    busy: Busy,
) -> Outcome {
    let (operation, mut dependency) = (request.operation().0, Dependency::Local);
    let mut sequence = Box::new(Sequence {
        id: id.clone(),
        request,
        remaining: isolators,
        busy,
        outcome: Outcome::default(),
    });
    while let Some(next) = sequence.remaining.front().cloned() {
        let advanced = blocking::run_as(operation, dependency.clone(), move || {
            (sequence.advance(dependency), sequence)
        });
        (dependency, sequence) = match advanced.await {
            Ok(advanced) => advanced,
            Err(error) => {
                return Outcome {
                    failures: vec![(next, error)],
                    ..Outcome::default()
                };
            }
        };
    }
    std::mem::take(&mut sequence.outcome)
}

//! What an isolator is: one aspect of containers that is prepared, limited, measured and cleaned up.
//!
//! ```text
//! prepare --fork--> isolate --release--> watch, update, usage, status --end--> cleanup
//! recover --------------------------------/
//! ```
//!
//! Isolators are asked in the order of [`Isolators`], and cleaned up in the opposite one. `cleanup` comes also after a
//! `prepare` that failed or never was. Every method but `watch`, `exceeded` and `status` may block.
//! A call that can hang names its [`Isolator::dependency`], and holds no lock meanwhile that other containers need.
//! Errors have a [kind](crate::ErrorKind).
//!
//! Upstream: `include/mesos/slave/isolator.hpp`, `src/slave/containerizer/mesos/isolator.hpp`.

mod sequence;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use prost::Message;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo, ContainerLimitation};
use proto::mesos::{ContainerInfo, ContainerStatus, Resource, ResourceStatistics, value};

use self::sequence::{Busy, Request};
pub use crate::concurrency::dependency::{Dependency, Service};
use crate::error::Error;
use crate::host::process::{self, Stat};
pub use crate::files::runtime_dir::launched_with;
use crate::files::paths;
use crate::ContainerId;

/// Completes when a container has gone beyond a limit.
pub type Limited = Pin<Box<dyn Future<Output = ContainerLimitation> + Send>>;

/// A container from before the agent was restarted.
#[derive(Debug, Clone, Copy)]
pub struct Recovered<'a> {
    /// Its id.
    pub id: &'a ContainerId,
    /// What it was launched with, if that is known.
    pub info: Option<&'a ContainerInfo>,
}

/// New resources of a running container.
#[derive(Debug, Clone, Copy)]
pub struct Update<'a> {
    /// Its sandbox.
    pub directory: &'a Path,
    /// What it had.
    pub before: &'a [Resource],
    /// What it has now.
    pub resources: &'a [Resource],
    /// Hard limits by name, where they differ from `resources`.
    pub limits: &'a BTreeMap<String, value::Scalar>,
}

/// An [`Update`] that can move to another thread.
#[derive(Debug, Clone)]
pub struct OwnedUpdate {
    /// See [`Update::directory`].
    pub directory: PathBuf,
    /// See [`Update::before`].
    pub before: Vec<Resource>,
    /// See [`Update::resources`].
    pub resources: Vec<Resource>,
    /// See [`Update::limits`].
    pub limits: BTreeMap<String, value::Scalar>,
}

impl OwnedUpdate {
    fn borrowed(&self) -> Update<'_> {
        Update { directory: &self.directory, before: &self.before, resources: &self.resources, limits: &self.limits }
    }
}

/// The call that an isolator is about to get.
#[derive(Debug, Clone, Copy)]
pub enum Operation<'a> {
    /// [`Isolator::prepare`]
    Prepare(&'a ContainerConfig),
    /// [`Isolator::isolate`]
    Isolate,
    /// [`Isolator::update`]
    Update(Update<'a>),
    /// [`Isolator::cleanup`]
    Cleanup,
}

/// All processes, read when somebody asks.
#[derive(Debug, Default)]
pub struct Processes {
    all: OnceLock<BTreeMap<i32, Stat>>,
    /// By the name of a top-level container, the first processes of the containers in it.
    nested: BTreeMap<String, Vec<i32>>,
}

impl Processes {
    /// `nested` has containers with their first processes.
    pub fn with_nested<'a>(nested: impl Iterator<Item = (&'a ContainerId, i32)>) -> Processes {
        let mut processes = Processes::default();
        for (id, pid) in nested {
            processes.nested.entry(id.root().value.clone()).or_default().push(pid);
        }
        processes
    }

    /// What each container in a top-level one uses, by its first process. The agent starts those,
    /// such as the tasks of a pod, so they are no descendants of the executor.
    pub fn usage_of_nested(&self, id: &ContainerId) -> impl Iterator<Item = (i32, process::Usage)> {
        let nested = self.nested.get(&id.value).into_iter().flatten();
        nested.filter_map(|pid| Some((*pid, self.usage_of_tree(*pid)?)))
    }

    /// What `pid` and its descendants use.
    pub fn usage_of_tree(&self, pid: i32) -> Option<process::Usage> {
        process::usage(self.all.get_or_init(|| process::all().unwrap_or_default()), pid)
    }
}

/// One aspect of containers.
pub trait Isolator: Debug + Send + Sync {
    /// As in `--isolation`.
    fn name(&self) -> &str;

    /// Whether it is asked about nested containers.
    fn nests(&self) -> bool {
        true
    }

    /// Whether it is asked about containers that belong to no executor, and those within them.
    fn stands_alone(&self) -> bool {
        true
    }

    /// Whether `prepare` gets the values of secret references. Other isolators get the references.
    fn reads_secrets(&self) -> bool {
        false
    }

    /// What `operation` will wait for, for this container. May read the agent's own files, and nothing else.
    fn dependency(&self, _id: &ContainerId, _operation: Operation<'_>) -> Dependency {
        Dependency::Local
    }

    /// Takes containers over after a restart. Orphans are cleaned up later, as if they had been running. The agent
    /// reregisters only after this, so it must not clean up or call another program.
    fn recover(&self, _containers: &[Recovered<'_>], _orphans: &[ContainerId]) -> Result<(), Error> {
        Ok(())
    }

    /// After `recover`: takes over and returns containers of which this isolator has something left. Those that are neither
    /// recovered nor orphans are cleaned up like orphans.
    fn leftovers(&self) -> Result<Vec<ContainerId>, Error> {
        Ok(Vec::new())
    }

    /// Makes what the container needs, and says how it is to be launched.
    fn prepare(&self, _id: &ContainerId, _config: &ContainerConfig) -> Result<ContainerLaunchInfo, Error> {
        Ok(ContainerLaunchInfo::default())
    }

    /// Puts the container's first process, which has done nothing yet, where it belongs.
    fn isolate(&self, _id: &ContainerId, _pid: i32) -> Result<(), Error> {
        Ok(())
    }

    /// Completes when the container must end because of a limit.
    fn watch(&self, _id: &ContainerId) -> Limited {
        Box::pin(std::future::pending())
    }

    /// The limit that the container has exceeded, even if `watch` has not completed yet or the container has just been
    /// cleaned up. Must be quick.
    fn exceeded(&self, _id: &ContainerId) -> Option<ContainerLimitation> {
        None
    }

    /// The limit that the container probably exceeded while no agent was watching. It explains a failure, and ends nothing.
    /// Must be quick.
    fn exceeded_unwatched(&self, _id: &ContainerId) -> Option<ContainerLimitation> {
        None
    }

    /// Changes what the container may use.
    fn update(&self, _id: &ContainerId, _update: &Update<'_>) -> Result<(), Error> {
        Ok(())
    }

    /// What the container uses; only the fields that this isolator knows.
    fn usage(&self, _id: &ContainerId, _pid: i32, _processes: &Processes) -> Result<ResourceStatistics, Error> {
        Ok(ResourceStatistics::default())
    }

    /// For an isolator whose `usage` waits for another program: how many containers it can measure at a time.
    fn usage_concurrency(&self) -> Option<usize> {
        None
    }

    /// What there is to say about the container.
    fn status(&self, _id: &ContainerId) -> Result<ContainerStatus, Error> {
        Ok(ContainerStatus::default())
    }

    /// Whether `status` is incomplete, because another program has not been asked since the agent started.
    fn status_is_pending(&self, _id: &ContainerId) -> bool {
        false
    }

    /// Gauges for `/metrics/snapshot`. Must be quick.
    fn metrics(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }

    /// Whether `isolate` is known to have failed before it mapped any host port. Must be quick.
    fn failed_to_map_ports(&self, _id: &ContainerId) -> bool {
        false
    }

    /// Whether a failed `cleanup` is repeated in the background, because it depends on another program.
    fn retries_cleanup(&self) -> bool {
        false
    }

    /// Removes everything; an unknown container is no error. All its processes are gone.
    fn cleanup(&self, _id: &ContainerId) -> Result<(), Error> {
        Ok(())
    }
}

/// All isolators of an agent, in order.
#[derive(Debug)]
pub struct Isolators {
    all: Vec<Arc<dyn Isolator>>,
    runtime_dir: PathBuf,
    busy: Busy,
}

/// Adds what `other` says to `message`: fields that are set replace, lists are appended.
fn merge<M: Message + Default>(message: &mut M, other: &M) {
    // What was just encoded can be decoded.
    let _ = message.merge(other.encode_to_vec().as_slice());
}

impl Isolators {
    /// In the order in which they are asked. `runtime_dir` tells which containers belong to no executor.
    pub fn new(all: Vec<Box<dyn Isolator>>, runtime_dir: PathBuf) -> Isolators {
        Isolators { all: all.into_iter().map(Arc::from).collect(), runtime_dir, busy: Busy::default() }
    }

    /// Appends isolators that are modules.
    pub fn with_modules(mut self, modules: Vec<Arc<dyn Isolator>>) -> Isolators {
        self.all.extend(modules);
        self
    }

    fn of(&self, id: &ContainerId) -> impl DoubleEndedIterator<Item = &Arc<dyn Isolator>> {
        let (nested, standalone) = (id.parent.is_some(), self.is_standalone(id));
        self.all.iter().filter(move |isolator| (!nested || isolator.nests()) && (!standalone || isolator.stands_alone()))
    }

    fn list(&self, id: &ContainerId) -> VecDeque<Arc<dyn Isolator>> {
        self.of(id).cloned().collect()
    }

    /// The name of the isolator that the container's launch or cleanup is waiting for.
    pub fn blocked_in(&self, id: &ContainerId) -> Option<String> {
        self.busy.lock().get(id).map(|isolator| isolator.name().to_owned())
    }

    fn is_standalone(&self, id: &ContainerId) -> bool {
        paths::container(&self.runtime_dir, &id.root().value).join(paths::STANDALONE).exists()
    }

    /// See [`Isolator::recover`]. Returns the [`Isolator::leftovers`].
    pub fn recover(&self, containers: &[Recovered<'_>], orphans: &[ContainerId]) -> Result<BTreeSet<ContainerId>, Error> {
        let mut leftovers = BTreeSet::new();
        for isolator in &self.all {
            let alone = |id: &ContainerId| !isolator.stands_alone() && self.is_standalone(id);
            let ours = |id: &ContainerId| (id.parent.is_none() || isolator.nests()) && !alone(id);
            let containers: Vec<Recovered<'_>> = containers.iter().filter(|one| ours(one.id)).copied().collect();
            let orphans: Vec<ContainerId> = orphans.iter().filter(|id| ours(id)).cloned().collect();
            isolator.recover(&containers, &orphans)?;
            leftovers.extend(isolator.leftovers()?);
        }
        leftovers.retain(|id| !orphans.contains(id) && containers.iter().all(|known| known.id != id));
        Ok(leftovers)
    }

    /// What all isolators say about the launch. `resolved` is `config` with the values of its secrets.
    pub async fn prepare(&self, id: &ContainerId, config: &Arc<ContainerConfig>, resolved: &Arc<ContainerConfig>) -> Result<ContainerLaunchInfo, Error> {
        let request = Request::Prepare { config: Arc::clone(config), resolved: Arc::clone(resolved) };
        let mut info = sequence::run(id, request, self.list(id), self.busy.clone()).await.into_result()?;
        for namespaces in [&mut info.clone_namespaces, &mut info.enter_namespaces] {
            namespaces.sort_unstable();
            namespaces.dedup();
        }
        Ok(info)
    }

    /// See [`Isolator::isolate`]. The error is worded as frameworks know it.
    pub async fn isolate(&self, id: &ContainerId, pid: i32) -> Result<(), Error> {
        let isolated = sequence::run(id, Request::Isolate(pid), self.list(id), self.busy.clone()).await.into_result().map(drop);
        isolated.map_err(|error| Error::wrap("Collect failed", error))
    }

    /// Completes with the first limit.
    pub fn watch(&self, id: &ContainerId) -> Limited {
        let mut watches: Vec<Limited> = self.of(id).map(|isolator| isolator.watch(id)).collect();
        Box::pin(std::future::poll_fn(move |context| {
            let mut ready = watches.iter_mut().map(|watch| watch.as_mut().poll(context));
            ready.find(std::task::Poll::is_ready).unwrap_or(std::task::Poll::Pending)
        }))
    }

    /// See [`Isolator::failed_to_map_ports`].
    pub fn failed_to_map_ports(&self, id: &ContainerId) -> bool {
        self.all.iter().any(|isolator| isolator.failed_to_map_ports(id))
    }

    /// See [`Isolator::metrics`].
    pub fn metrics(&self) -> Vec<(&'static str, u64)> {
        self.all.iter().flat_map(|isolator| isolator.metrics()).collect()
    }

    /// See [`Isolator::exceeded`].
    pub fn exceeded(&self, id: &ContainerId) -> Option<ContainerLimitation> {
        self.all.iter().find_map(|isolator| isolator.exceeded(id))
    }

    /// As [`Self::exceeded`], for a task that SIGKILL may have ended. Includes [`Isolator::exceeded_unwatched`].
    pub fn cause_of_failure(&self, id: &ContainerId) -> Option<ContainerLimitation> {
        self.exceeded(id).or_else(|| self.all.iter().find_map(|isolator| isolator.exceeded_unwatched(id)))
    }

    /// Asks all, and gives the errors together.
    pub async fn update(&self, id: &ContainerId, update: OwnedUpdate) -> Result<(), Error> {
        sequence::run(id, Request::Update(update), self.list(id), Busy::default()).await.into_result().map(drop)
    }

    /// See [`Isolator::usage_concurrency`].
    pub fn usage_concurrency(&self) -> usize {
        self.all.iter().filter_map(|isolator| isolator.usage_concurrency()).min().unwrap_or(1)
    }

    /// What the isolators that can tell say together.
    pub fn usage(&self, id: &ContainerId, pid: i32, processes: &Processes) -> ResourceStatistics {
        let mut all = ResourceStatistics::default();
        for isolator in self.of(id) {
            match isolator.usage(id, pid, processes) {
                Ok(usage) => merge(&mut all, &usage),
                Err(error) => tracing::warn!("Skipping resource statistic for container {} because: {error}", id),
            }
        }
        all
    }

    /// What the isolators that can tell say together.
    pub fn status(&self, id: &ContainerId) -> ContainerStatus {
        let mut all = ContainerStatus::default();
        for isolator in self.of(id) {
            match isolator.status(id) {
                Ok(status) => merge(&mut all, &status),
                Err(error) => tracing::warn!("Skipping status for container {} because: {error}", id),
            }
        }
        all
    }

    /// See [`Isolator::status_is_pending`].
    pub fn status_is_pending(&self, id: &ContainerId) -> bool {
        self.of(id).any(|isolator| isolator.status_is_pending(id))
    }

    /// Asks all. Returns those that failed, with their errors.
    pub async fn cleanup(&self, id: &ContainerId) -> Vec<(Arc<dyn Isolator>, Error)> {
        let reversed = self.of(id).rev().cloned().collect();
        sequence::run(id, Request::Cleanup, reversed, self.busy.clone()).await.failures
    }

    /// Repeats the cleanup of one isolator.
    pub async fn cleanup_one(&self, id: &ContainerId, isolator: Arc<dyn Isolator>) -> Result<(), Error> {
        sequence::run(id, Request::Cleanup, [isolator].into(), self.busy.clone()).await.into_result().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::isolators::{environment_secret::EnvironmentSecret, posix::Cpu};

    #[test]
    fn a_container_of_no_executor_is_not_asked_about_with_isolators_that_have_none_of_those() {
        let temporary = tempfile::tempdir().unwrap();
        let runtime_dir = temporary.path().join("runtime_dir");
        let alone = paths::container(&runtime_dir, "alone");
        std::fs::create_dir_all(&alone).unwrap();
        std::fs::write(alone.join(paths::STANDALONE), "").unwrap();
        let isolators = Isolators::new(vec![Box::new(Cpu::default()), Box::new(EnvironmentSecret)], runtime_dir.clone());
        let names = |id: &str| isolators.of(&ContainerId::parse(id)).map(|isolator| isolator.name()).collect::<Vec<_>>();
        assert_eq!(names("executor"), ["posix/cpu", "environment_secret"]);
        assert_eq!(names("executor.inner"), ["environment_secret"]);
        assert_eq!(names("alone"), ["environment_secret"]);
    }
}

//! Isolators. Each container has a real process and the checkpoints that a restarted agent reads.

use std::collections::BTreeMap;
use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agent::isolator_modules::{self, DEADLINE};
use cli::mesos::Failure;
use containerizer::hooks::check_environment;
use containerizer::isolator::{Isolator, Processes, Recovered, Update};
use containerizer::{ContainerId, IsolatorModule, checkpoint, paths, process, spawn};
use plugins::Kind;
use plugins::v1::IsolatorCleanupRequest;
use plugins::v1::isolator::*;
use proto::evolve::reinterpret;
use proto::mesos::slave::{ContainerConfig, ContainerLaunchInfo};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::variable_names;
use crate::plugin::run::Loaded;
use crate::plugin::sample::{self, Case, Launch, Sample};
use crate::plugin::verdict::Outcome;

/// The agent's smallest default for `--max_concurrent_launches`.
const CONCURRENT_CALLS: u32 = 16;

/// How long to wait for a limitation after Watch has returned.
const LIMITATION_TIMEOUT: Duration = Duration::from_millis(100);

/// The containers of a test, which outlive the plug-in's processes.
pub(in crate::plugin) struct Containers {
    runtime_dir: PathBuf,
    /// Those that were not cleaned up, with their processes.
    live: Mutex<BTreeMap<ContainerId, Option<i32>>>,
    /// The processes read this pipe, so they end with this program even if it is killed.
    pipe: (PipeReader, PipeWriter),
    latest: Mutex<Option<Arc<Attached>>>,
}

/// The agent's side of one process of the plug-in.
pub(in crate::plugin) struct Attached {
    isolator: Arc<dyn Isolator>,
    loaded: Arc<Loaded>,
    containers: Arc<Containers>,
    /// The containers that Recover lists, until they are cleaned up.
    recovered: Mutex<Vec<ContainerId>>,
    turns: Arc<Semaphore>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Containers {
    pub(in crate::plugin) fn new(runtime_dir: PathBuf) -> Result<Self, Failure> {
        Ok(Self {
            runtime_dir,
            live: Mutex::default(),
            pipe: io::pipe()?,
            latest: Mutex::default(),
        })
    }

    /// Does what an agent does at its start, once for each process of the plug-in: Recover follows in the background.
    pub(super) fn attach(self: &Arc<Self>, loaded: &Arc<Loaded>) -> Result<Arc<Attached>, Failure> {
        let mut latest = lock(&self.latest);
        if let Some(attached) = latest
            .as_ref()
            .filter(|attached| Arc::ptr_eq(&attached.loaded, loaded))
        {
            return Ok(attached.clone());
        }
        let module =
            isolator_modules::create(&loaded.name, &loaded.named, &loaded.host, &self.runtime_dir);
        let Some(IsolatorModule::Other(isolator)) = module.map_err(Failure::new)? else {
            return Err(Failure::new("The module is not a plug-in"));
        };
        let ids: Vec<ContainerId> = lock(&self.live).keys().cloned().collect();
        let recovered: Vec<_> = ids.iter().map(|id| Recovered { id, info: None }).collect();
        isolator
            .recover(&recovered, &[])
            .map_err(|error| Failure::new(error.to_string()))?;
        let attached = Attached {
            isolator,
            loaded: loaded.clone(),
            containers: self.clone(),
            recovered: Mutex::new(ids),
            turns: Arc::new(Semaphore::new(CONCURRENT_CALLS as usize)),
        };
        Ok(latest.insert(Arc::new(attached)).clone())
    }

    /// Starts a process that only waits, in the namespaces that the plug-in asked for.
    fn start_process(&self, info: &ContainerLaunchInfo) -> io::Result<i32> {
        let reader = self.pipe.0.as_raw_fd();
        let command = spawn::Command {
            path: Path::new("/bin/sh"),
            arguments: &["mesos-plugin-test-container", "-c", "read -r line"].map(str::to_owned),
            environment: &BTreeMap::new(),
            standard: [reader; 3],
            inherit: &[],
            session: true,
        };
        spawn::spawn_in(
            &command,
            info.clone_namespaces.iter().fold(0, |all, one| all | one),
            None,
        )
    }

    fn checkpoint(&self, id: &ContainerId, config: &ContainerConfig, pid: i32) -> io::Result<()> {
        let directory = paths::container(&self.runtime_dir, &id.to_string());
        checkpoint::write_message(&directory.join(paths::CONFIG), config)?;
        checkpoint::write(&directory.join(paths::PID), pid.to_string().as_bytes())
    }

    /// Launches a container for the next process of the plug-in to recover.
    pub(in crate::plugin) async fn leave_running(
        self: &Arc<Self>,
        loaded: &Arc<Loaded>,
        sample: &Sample,
    ) -> Result<Vec<Outcome>, Failure> {
        let (attached, launch) = (self.attach(loaded)?, sample.launch(Case::Typical));
        let (outcomes, pid) = attached.launch(&launch).await;
        if pid.is_none() {
            attached.destroy_all(vec![launch.container]).await;
        }
        Ok(outcomes)
    }

    /// Recovers containers that the plug-in has never seen, as when it is added to a busy agent. They share one process.
    pub(in crate::plugin) async fn recover_many(
        self: &Arc<Self>,
        loaded: &Arc<Loaded>,
        sample: &Sample,
        count: usize,
    ) -> Result<Vec<Outcome>, Failure> {
        let pid = self.start_process(&ContainerLaunchInfo::default())?;
        for _ in 0..count {
            let launch = sample.launch(Case::Typical);
            self.checkpoint(&launch.container, &launch.config(), pid)?;
            lock(&self.live).insert(launch.container, None);
            // Lets a signal in.
            tokio::task::yield_now().await;
        }
        Ok(self.attach(loaded)?.call(sample, Case::Burst(1)).await)
    }

    /// Cleans up what an interrupted or failed test has left. Makes no call if there is nothing.
    pub(in crate::plugin) async fn release(self: &Arc<Self>, loaded: &Arc<Loaded>) {
        if lock(&self.live).is_empty() || loaded.started(None).await.is_err() {
            return;
        }
        let Ok(attached) = self.attach(loaded) else {
            return;
        };
        // A Prepare in progress must not follow its Cleanup.
        drop(attached.turns.acquire_many(CONCURRENT_CALLS).await);
        // This waits for Recover, before which the agent sends no Cleanup.
        if !lock(&attached.recovered).is_empty() {
            loaded
                .journal
                .wait_for(STATUS.name(), 1, Duration::from_secs(5))
                .await;
        }
        let ids = lock(&self.live).keys().cloned().collect();
        attached.destroy_all(ids).await;
    }
}

impl Attached {
    /// Methods of an isolator may block.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Isolator) -> T + Send + 'static,
    ) -> T {
        let (isolator, turn) = (
            self.isolator.clone(),
            self.turns.clone().acquire_owned().await,
        );
        let done = tokio::task::spawn_blocking(move || (work(&*isolator), turn).0).await;
        done.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }

    async fn wait_for(&self, method: &str, count: usize) {
        let patience = self.loaded.plugin(Kind::Isolator).deadline(DEADLINE) + DEADLINE;
        self.loaded.journal.wait_for(method, count, patience).await;
    }

    /// The life of one container. The first call also ends the containers that were recovered.
    pub(super) async fn call(self: &Arc<Self>, sample: &Sample, case: Case) -> Vec<Outcome> {
        let launch = sample.launch(case);
        let id = &launch.container;
        let (mut outcomes, pid) = self.launch(&launch).await;
        let recovered = lock(&self.recovered).clone();
        // Prepare is called only if Recover has succeeded, and then so is Status for each recovered container.
        if !recovered.is_empty() && self.loaded.journal.count(PREPARE.name()) > 0 {
            self.wait_for(STATUS.name(), recovered.len() + usize::from(pid.is_some()))
                .await;
        }
        if let Some(pid) = pid {
            if case == Case::Typical {
                outcomes.extend(self.update_and_watch(&launch).await);
            }
            for id in [id].into_iter().chain(recovered.first()) {
                let id = id.clone();
                let usage = self
                    .blocking(move |isolator| isolator.usage(&id, pid, &Processes::default()))
                    .await;
                outcomes.push(Outcome::of(USAGE.name(), usage, |method, usage| {
                    Outcome::ok(method, proto::json::to_string(&usage))
                }));
            }
        }
        outcomes.push(Outcome::ok(
            RECOVER.name(),
            format!("Containers: {}", recovered.len()),
        ));
        self.destroy_all(recovered.into_iter().chain([id.clone()]).collect())
            .await;
        lock(&self.recovered).clear();
        if case == Case::Minimal {
            // The agent sends such a call when it has missed the response to the first one. The journal has the result.
            let request = IsolatorCleanupRequest {
                container_id: reinterpret(&id.to_proto()),
            };
            let _ = self
                .loaded
                .plugin(Kind::Isolator)
                .call(CLEANUP, &request, DEADLINE)
                .await;
        }
        outcomes
    }

    /// Prepare, Isolate and Status. Also returns the container's process if the launch has succeeded.
    async fn launch(&self, launch: &Launch) -> (Vec<Outcome>, Option<i32>) {
        let (id, config) = (&launch.container, launch.config());
        lock(&self.containers.live).insert(id.clone(), None);
        let request = (id.clone(), config.clone());
        let info = match self
            .blocking(move |isolator| isolator.prepare(&request.0, &request.1))
            .await
        {
            Ok(info) => info,
            Err(error) => return (vec![Outcome::failed(PREPARE.name(), error)], None),
        };
        let pid = match self.containers.start_process(&info) {
            Ok(pid) => pid,
            Err(error) => return (vec![not_started(&error)], None),
        };
        lock(&self.containers.live).insert(id.clone(), Some(pid));
        // Without it, Recover lists the container as one whose checkpoint is lost.
        let _ = self.containers.checkpoint(id, &config, pid);
        let (variables, mounts, namespaces) = (
            variable_names(info.environment.as_ref()),
            info.mounts.len(),
            info.clone_namespaces.len(),
        );
        let mut outcomes = vec![Outcome::ok(
            PREPARE.name(),
            format!("Variables: {variables}. Mounts: {mounts}. New namespaces: {namespaces}"),
        )];
        for added in [&info.environment, &info.task_environment] {
            if let Err(error) = check_environment(added.as_ref()) {
                let text = format!("{error}. It cannot be set in a process's environment");
                outcomes.push(Outcome::warning(PREPARE.name(), text));
            }
        }
        let own = id.clone();
        let isolated = self
            .blocking(move |isolator| {
                isolator
                    .isolate(&own, pid)
                    .and_then(|()| isolator.status(&own))
            })
            .await;
        match &isolated {
            Ok(status) => outcomes.push(Outcome::ok(STATUS.name(), proto::json::to_string(status))),
            // The report leaves this out if it is the error of Isolate.
            Err(error) => outcomes.push(Outcome::failed(STATUS.name(), error)),
        }
        (outcomes, isolated.ok().map(|_| pid))
    }

    async fn update_and_watch(&self, launch: &Launch) -> Option<Outcome> {
        let (id, sandbox, before) = (
            launch.container.clone(),
            launch.sandbox.clone(),
            launch.task.resources.clone(),
        );
        let statuses = self.loaded.journal.count(STATUS.name());
        // It returns no errors; the journal has them.
        let _ = self
            .blocking(move |isolator| {
                let resources = sample::allocated("cpus:2;mem:1024;disk:1024");
                isolator.update(
                    &id,
                    &Update {
                        directory: &sandbox,
                        before: &before,
                        resources: &resources,
                        limits: &BTreeMap::new(),
                    },
                )
            })
            .await;
        self.wait_for(STATUS.name(), statuses + 1).await;
        self.wait_for(WATCH.name(), 1).await;
        let limitation =
            tokio::time::timeout(LIMITATION_TIMEOUT, self.isolator.watch(&launch.container))
                .await
                .ok()?;
        Some(Outcome::warning(
            WATCH.name(),
            format!(
                "The agent destroys the idle container: {}",
                limitation.message()
            ),
        ))
    }

    /// The journal has the results of Cleanup.
    async fn destroy_all(self: &Arc<Self>, ids: Vec<ContainerId>) {
        let mut all = JoinSet::new();
        for id in ids {
            let attached = self.clone();
            all.spawn(async move {
                let containers = attached.containers.clone();
                let destroy = move |isolator: &dyn Isolator| {
                    let pid = lock(&containers.live).remove(&id).flatten();
                    pid.into_iter().for_each(process::end_child);
                    let _ = isolator.cleanup(&id);
                };
                attached.blocking(destroy).await;
            });
        }
        all.join_all().await;
    }
}

fn not_started(error: &io::Error) -> Outcome {
    let text = format!(
        "No process can be started with the clone_namespaces of the response: {}",
        stout::strerror(error)
    );
    match error.kind() {
        io::ErrorKind::PermissionDenied => Outcome::warning(
            PREPARE.name(),
            format!("{text}. Run the test as root to test the later calls"),
        ),
        _ => Outcome::failed(PREPARE.name(), text),
    }
}

//! Runs each step as a task, and reports its completion to the core.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::task::Poll;

use container_core::{Event, Key, Owner, Runtime, Step};
use proto::mesos::slave::ContainerConfig;
use resources::Resources;

use super::{Allocation, Driver, Entry, Table};
use crate::ContainerId;
use crate::concurrency::queues::Job;
use crate::concurrency::retries;
use crate::container::notice::{Download, Notice};
use crate::container::timeline::Phase;
use crate::container::{Container, Launch};
use crate::isolator::OwnedUpdate;
use crate::steps::{Killed, Leftover};

impl Driver {
    pub(super) fn run(self: &Arc<Self>, table: &mut Table, key: Key, step: Step) -> Option<()> {
        let parent = key
            .id
            .rsplit_once('.')
            .and_then(|(parent, _)| table.entry(parent))
            .map(|parent| Arc::clone(&parent.container));
        let recovered = recovered_children(table, &key.id, step);
        let (state, entry) = (table.core.get(&key.id)?, table.entries.get_mut(&key.id)?);
        let (driver, container) = (Arc::clone(self), Arc::clone(&entry.container));
        let done = move |_: &mut Entry, key, result: Result<(), crate::Error>| {
            Event::Done(key, step, result.map_err(String::from))
        };
        match step {
            Step::Sandbox
            | Step::Provision
            | Step::Pull
            | Step::Prepare
            | Step::Fork
            | Step::Isolate
            | Step::Fetch
            | Step::Release => {
                self.run_launch_step(entry, key, step, parent)?;
            }
            Step::Update => self.run_update(entry, key, recovered)?,
            Step::RecordKill => {
                let work = async move { driver.steps.record_kill(&container.id).await };
                self.spawn(entry, key, step, self.job(), work, done);
            }
            Step::KillEarly => {
                let cause = state.cause()?;
                let work = async move { driver.steps.kill_early(&container, cause).await };
                self.spawn(
                    entry,
                    key,
                    step,
                    self.job(),
                    work,
                    move |_, key, result| match result {
                        Ok(termination) => Event::KilledEarly(key, Box::new(termination)),
                        Err(error) => Event::Done(key, step, Err(String::from(error))),
                    },
                );
            }
            Step::Kill => {
                let (cause, refusal) = (state.cause()?, std::mem::take(&mut entry.refusal));
                let work = async move { driver.steps.kill(&container, cause, refusal).await };
                let driver = Arc::clone(self);
                self.spawn(
                    entry,
                    key,
                    step,
                    self.job(),
                    work,
                    move |entry, key, killed| {
                        entry.has_survivors = killed.has_survivors;
                        if killed.has_survivors || driver.awaits_docker(&entry.container.id) {
                            driver.report_lingering(entry);
                        }
                        Event::Killed(key, Box::new(killed.termination))
                    },
                );
            }
            Step::CleanUp => {
                let (cause, termination) = (state.cause()?, state.termination().clone());
                let killed = Killed {
                    termination,
                    has_survivors: entry.has_survivors,
                };
                let work = async move {
                    driver.record_cut_off_volumes(&container).await;
                    for leftover in driver.steps.clean_up(&container, cause, killed).await {
                        driver.retry(&container.id, leftover);
                    }
                    Ok(())
                };
                self.spawn(entry, key, step, self.job(), work, done);
            }
        }
        Some(())
    }

    pub async fn record_cut_off_volumes(&self, container: &Arc<Container>) {
        let parent = container.id.parent.as_ref();
        let parent = parent.and_then(|id| self.container(&id.to_string()));
        crate::steps::cut_off_volumes::record(&self.steps.config, container, parent.as_deref())
            .await;
    }

    fn run_launch_step(
        self: &Arc<Self>,
        entry: &mut Entry,
        key: Key,
        step: Step,
        parent: Option<Arc<Container>>,
    ) -> Option<()> {
        let launching = entry.launching.as_mut()?;
        drop(launching.pause.take());
        let (driver, job, mut launch) = (
            Arc::clone(self),
            launching.job.clone(),
            launching.data.take()?,
        );
        if step == Step::Prepare
            && let Some(wanted) = entry.wanted.take()
        {
            for config in launch
                .resolved
                .iter_mut()
                .chain([&mut launch.request.config])
            {
                give_up_unwanted(Arc::make_mut(config), &wanted);
            }
            let config = &launch.request.config;
            entry.allocation = Some(Arc::new(Allocation {
                resources: config.resources.clone(),
                limits: config.limits.clone(),
            }));
        }
        let executor = (launch.owner == Owner::Agent).then(|| key.id.clone());
        let download = executor.clone().zip(download_in(step, &launch));
        let download = download.map(|(id, phase)| Download::begin(&self.notices, id, phase));
        let work = async move {
            let _download = download;
            let report = |queued| {
                executor.iter().for_each(|id| {
                    driver.notify(Notice::Queued {
                        container: id.clone(),
                        queued,
                    })
                })
            };
            let result = Job::current()
                .observe(driver.steps.launch(step, &mut launch, parent), report)
                .await;
            (launch, result)
        };
        self.spawn(
            entry,
            key,
            step,
            job,
            work,
            move |entry, key, (launch, result)| {
                entry.container = Arc::new(launch.container.clone());
                if let Some(launching) = &mut entry.launching {
                    launching.data = Some(launch);
                }
                Event::Done(key, step, result)
            },
        );
        Some(())
    }

    fn run_update(
        self: &Arc<Self>,
        entry: &mut Entry,
        key: Key,
        recovered: Vec<Arc<Container>>,
    ) -> Option<()> {
        let (driver, container, wanted) = (
            Arc::clone(self),
            Arc::clone(&entry.container),
            entry.wanted.take()?,
        );
        let mut update = OwnedUpdate {
            directory: container.sandbox.clone().unwrap_or_default(),
            before: entry
                .allocation
                .as_ref()
                .map(|before| before.resources.clone())
                .unwrap_or_default(),
            resources: wanted.resources.clone(),
            limits: wanted.limits.clone(),
        };
        // The agent replaces the list before each update, so this one may be meant for the next.
        let ended = entry.ended_volumes.clone();
        let watched = Arc::clone(&entry.busy_volumes);
        let work = async move {
            driver
                .keep_busy_volumes(&container, &watched, ended, &mut update)
                .await;
            driver.steps.update(&container, recovered, update).await
        };
        self.spawn(
            entry,
            key,
            Step::Update,
            self.job(),
            work,
            |entry, key, result| {
                if result.is_ok() {
                    entry.allocation = Some(wanted);
                }
                Event::Done(key, Step::Update, result.map_err(String::from))
            },
        );
        Some(())
    }

    /// Runs `work` within `job`. Then `finish` stores its output under the lock, and returns the event for the core.
    fn spawn<T: Send + 'static>(
        self: &Arc<Self>,
        entry: &mut Entry,
        key: Key,
        step: Step,
        job: Job,
        work: impl Future<Output = T> + Send + 'static,
        finish: impl FnOnce(&mut Entry, Key, T) -> Event + Send + 'static,
    ) {
        entry.jobs.insert(step, job.clone());
        let (driver, work) = (Arc::clone(self), unless_panicking(job.run(work)));
        tokio::spawn(async move {
            let output = work.await;
            driver.change(|table, now| {
                let Some(entry) = table.entries.get_mut(&key.id) else {
                    return;
                };
                entry.jobs.remove(&step);
                let event = match output {
                    Some(output) => finish(entry, key, output),
                    None => Event::Done(
                        key,
                        step,
                        Err(format!("internal failure while {}", step.activity())),
                    ),
                };
                table.core.handle(now, event);
            });
        });
    }

    fn retry(self: &Arc<Self>, id: &ContainerId, leftover: Leftover) {
        let driver = Arc::clone(self);
        let listed = self
            .job()
            .unfinished()
            .add(id.clone(), leftover.dependency());
        retries::in_background(leftover.describe(id), move || {
            let (driver, id, leftover) = (
                Arc::clone(&driver),
                listed.container.clone(),
                leftover.clone(),
            );
            driver.job().run(async move {
                // A caller of the API may have launched another container with this ID.
                let _hold = driver.hold(&id.to_string()).ok_or("the ID is in use")?;
                Ok(driver.steps.retry(&id, leftover).await?)
            })
        });
    }
}

/// Empty unless `step` is the container's first update after a restart.
fn recovered_children(table: &Table, id: &str, step: Step) -> Vec<Arc<Container>> {
    let entry = table.entry(id);
    let Some(parent) = entry.filter(|entry| step == Step::Update && entry.allocation.is_none())
    else {
        return Vec::new();
    };

    let children = table.entries.values().filter(|child| {
        child.container.id.parent.as_deref() == Some(&parent.container.id)
            && child.launching.is_none()
    });
    children.map(|child| Arc::clone(&child.container)).collect()
}

/// Docker's fetch does not count, because its volumes are mounted afterwards.
fn download_in(step: Step, launch: &Launch) -> Option<Phase> {
    let config = &launch.request.config;
    let info = config.container_info.as_ref();
    let image = info.and_then(|info| info.mesos.as_ref()?.image.as_ref());
    let mut volumes = info.into_iter().flat_map(|info| &info.volumes);

    match (launch.container.runtime(), step) {
        (Runtime::Docker, Step::Pull) => Some(Phase::Pull),
        (Runtime::Mesos, Step::Provision) if image.is_some() => Some(Phase::Pull),
        (Runtime::Mesos, Step::Prepare) => volumes
            .any(|one| one.image.is_some())
            .then_some(Phase::Pull),
        (Runtime::Mesos, Step::Fetch) if !config.command_info.uris.is_empty() => Some(Phase::Fetch),
        _ => None,
    }
}

/// The volumes and GPUs of a task that was killed during the launch may belong to another task by now. All other changes
/// wait for the update that precedes the delivery of tasks.
fn give_up_unwanted(config: &mut ContainerConfig, wanted: &Allocation) {
    let launched = Resources::from_proto(&config.resources);
    let unwanted = &launched - &Resources::from_proto(&wanted.resources);
    let exclusive =
        unwanted.filter(|resource| resource.is_persistent_volume() || resource.name() == "gpus");
    config.resources = (&launched - &exclusive).to_proto();

    // `filesystem/posix` links the volumes that are listed here.
    if let Some(info) = &mut config.executor_info {
        info.resources.clone_from(&config.resources);
    }
}

/// `None` after a panic, so that a defect in one step does not leave its container waiting.
fn unless_panicking<T>(work: impl Future<Output = T>) -> impl Future<Output = Option<T>> {
    let mut work = Box::pin(work);
    std::future::poll_fn(move |context| {
        match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
            Ok(polled) => polled.map(Some),
            Err(_) => Poll::Ready(None),
        }
    })
}

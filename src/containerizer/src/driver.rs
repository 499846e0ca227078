//! Runs `container-core`: passes requests and completions to it, and carries out its effects. It decides nothing.
//!
//! One lock protects the core and the data of its containers. Nothing blocks under it: every step is a task of its own.

mod busy_volumes;
mod effects;
mod lingering;
mod tasks;

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use container_core::recovery::Decision;
use container_core::{
    Containers, Event, GRACE_PERIOD, Owner, Refusal, Reply, Step, Termination, Ticket, Time,
};
use proto::mesos::slave::ContainerClass;
use proto::mesos::{Resource, value};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;

pub(crate) use self::lingering::Acquired;
use crate::concurrency::queues::{Job, Queues};
use crate::container::notice::{Notice, Pause};
use crate::container::timeline::History;
use crate::container::{Container, Launch, LaunchRequest};
use crate::files::paths;
use crate::steps::Steps;
use crate::steps::release;
use crate::{ContainerId, docker};

/// What a container may use.
#[derive(Debug)]
pub(crate) struct Allocation {
    pub resources: Vec<Resource>,
    pub limits: BTreeMap<String, value::Scalar>,
}

/// What the driver keeps for a container of the core.
pub(crate) struct Entry {
    pub container: Arc<Container>,
    /// Unknown for a recovered executor until it reregisters.
    pub allocation: Option<Arc<Allocation>>,
    pub acquired: Acquired,
    /// [`Notice::Lingers`] was sent.
    lingers: bool,
    /// Of the last kill; see [`crate::Containerizer::terminate`].
    grace_period: Option<std::time::Duration>,
    /// For the next update.
    wanted: Option<Arc<Allocation>>,
    /// The volumes that the next update checks for writers.
    ended_volumes: Vec<Resource>,
    busy_volumes: Arc<busy_volumes::Watched>,
    /// The jobs of the steps that have not returned.
    pub jobs: BTreeMap<Step, Job>,
    /// Until the launch is answered.
    launching: Option<Launching>,
    refusal: release::Refusal,
    has_survivors: bool,
    waiters: Vec<oneshot::Sender<Termination>>,
    /// Changes with each kill, and closes with the entry.
    killed: watch::Sender<()>,
    /// Watches the running container, or times its end.
    background: Option<AbortHandle>,
}

struct Launching {
    /// While the launch waits for orphans.
    pause: Option<Pause>,
    /// Shared by all steps of the launch.
    job: Job,
    /// `None` while a step owns it.
    data: Option<Box<Launch>>,
    answer: oneshot::Sender<Result<(), String>>,
}

impl Entry {
    pub fn new(container: Container, allocation: Option<Allocation>) -> Entry {
        Entry {
            container: Arc::new(container),
            allocation: allocation.map(Arc::new),
            acquired: Acquired::default(),
            lingers: false,
            grace_period: None,
            wanted: None,
            ended_volumes: Vec::new(),
            busy_volumes: Arc::default(),
            jobs: BTreeMap::new(),
            launching: None,
            refusal: release::Refusal::default(),
            has_survivors: false,
            waiters: Vec::new(),
            killed: watch::Sender::default(),
            background: None,
        }
    }
}

/// All that the lock protects.
#[derive(Default)]
pub(crate) struct Table {
    pub core: Containers,
    /// By ID. An entry outlives all steps of its container.
    entries: HashMap<String, Entry>,
    replies: HashMap<Ticket, oneshot::Sender<Reply>>,
    tickets: u64,
}

impl Table {
    pub fn entry(&self, id: &str) -> Option<&Entry> {
        self.entries.get(id)
    }

    pub fn containers(&self) -> impl Iterator<Item = &Arc<Container>> {
        self.entries.values().map(|entry| &entry.container)
    }

    /// Where a container's sandbox is, or was. `None` if its root container is unknown.
    pub fn sandbox_of(&self, id: &ContainerId) -> Option<PathBuf> {
        let root = self.entry(&id.root().value)?.container.sandbox.as_ref()?;
        Some(paths::nested_sandbox(root, &id.to_string()))
    }

    fn ask(
        &mut self,
        now: Time,
        request: impl FnOnce(Ticket) -> Event,
    ) -> oneshot::Receiver<Reply> {
        self.tickets += 1;
        let (ticket, (sender, reply)) = (Ticket(self.tickets), oneshot::channel());
        self.replies.insert(ticket, sender);
        self.core.handle(now, request(ticket));
        reply
    }
}

pub(crate) struct Driver {
    pub steps: Steps,
    pub timelines: History,
    queues: Arc<Queues>,
    notices: mpsc::UnboundedSender<Notice>,
    started: Instant,
    table: Mutex<Table>,
    /// Follows [`Containers::awaits_orphans`].
    awaits_orphans: watch::Sender<bool>,
}

impl std::fmt::Debug for Driver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Driver").finish_non_exhaustive()
    }
}

/// Keeps a new container with this ID from starting until it is dropped.
pub(crate) struct Hold(Arc<Driver>, String);

impl Drop for Hold {
    fn drop(&mut self) {
        self.0
            .handle(Event::HoldReleased(std::mem::take(&mut self.1)));
    }
}

impl Driver {
    pub fn new(steps: Steps, notices: mpsc::UnboundedSender<Notice>) -> Arc<Driver> {
        Arc::new(Driver {
            queues: Queues::new(steps.config.queue_limits),
            steps,
            timelines: History::default(),
            notices,
            started: Instant::now(),
            table: Mutex::default(),
            awaits_orphans: watch::Sender::default(),
        })
    }

    pub fn now(&self) -> Time {
        self.started.elapsed()
    }

    /// For blocking calls outside of a launch.
    pub fn job(&self) -> Job {
        Job::new(&self.queues)
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `query` must not block.
    pub fn read<T>(&self, query: impl FnOnce(&Table) -> T) -> T {
        query(&self.lock())
    }

    pub fn container(&self, id: &str) -> Option<Arc<Container>> {
        self.read(|table| Some(Arc::clone(&table.entry(id)?.container)))
    }

    /// Applies a change, and carries out its effects in order.
    fn change<T>(self: &Arc<Self>, change: impl FnOnce(&mut Table, Time) -> T) -> T {
        let mut table = self.lock();
        let result = change(&mut table, self.now());
        for effect in table.core.take_effects() {
            self.carry_out(&mut table, effect);
        }
        self.awaits_orphans
            .send_replace(table.core.awaits_orphans());
        result
    }

    pub async fn await_orphans(&self) {
        let mut awaits = self.awaits_orphans.subscribe();
        let _ = awaits.wait_for(|awaits| !awaits).await;
    }

    pub fn handle(self: &Arc<Self>, event: Event) {
        self.change(|table, now| table.core.handle(now, event));
    }

    /// The agent may have exited its loop already.
    pub fn notify(&self, notice: Notice) {
        let is_about_sandbox = matches!(
            notice,
            Notice::SandboxLeft { .. } | Notice::SandboxTaken { .. }
        );
        if !is_about_sandbox || self.steps.config.collect_nested_sandboxes {
            let _ = self.notices.send(notice);
        }
    }

    /// The result arrives when the container's command may run, or never will.
    pub fn launch(
        self: &Arc<Self>,
        request: LaunchRequest,
        owner: Owner,
        docker: Option<docker::Facts>,
    ) -> Result<oneshot::Receiver<Result<(), String>>, Refusal> {
        let config = Arc::clone(&request.config);
        let mut container = Container::new(
            &request.container,
            Some(config.directory.clone().into()),
            docker,
        );
        let allocation = Allocation {
            resources: config.resources.clone(),
            limits: config.limits.clone(),
        };
        let (job, (answer, launched)) = (self.job(), oneshot::channel());
        if let Some(user) = &request.user {
            job.set_user(user.clone());
        }
        self.change(|table, now| {
            let key = table
                .core
                .launch(now, &request.container, container.runtime(), owner)?;
            if container.id.parent.is_some() {
                container.sandbox = table.sandbox_of(&container.id);
                container.sandbox.iter().for_each(|directory| {
                    self.notify(Notice::SandboxTaken {
                        directory: directory.clone(),
                    })
                });
            }
            if config.container_class() != ContainerClass::Debug {
                self.timelines.add(&key.id, job.timeline.clone());
            }
            let mut entry = Entry::new(container.clone(), Some(allocation));
            entry.acquired = Acquired::of(&config);
            let waits = table.core.waits_for_orphans(&key.id);
            entry.launching = Some(Launching {
                pause: waits.then(|| Pause::begin(&self.notices, &key.id)),
                job,
                data: Some(Box::new(Launch::new(container, owner, request))),
                answer,
            });
            table.entries.insert(key.id, entry);
            Ok(launched)
        })
    }

    /// Takes containers over. `entries` has one for the ID of each decision.
    pub fn recover(self: &Arc<Self>, decisions: &[Decision], mut entries: BTreeMap<String, Entry>) {
        self.change(|table, now| {
            let keys = table.core.recover(now, decisions).into_iter();
            table
                .entries
                .extend(keys.filter_map(|key| entries.remove_entry(&key.id)));
        });
    }

    pub fn kill(
        self: &Arc<Self>,
        id: String,
        signal: i32,
        grace_period: Option<std::time::Duration>,
    ) -> oneshot::Receiver<Reply> {
        self.change(|table, now| {
            if let Some(entry) = table.entries.get_mut(&id) {
                entry.grace_period = grace_period;
                entry.killed.send_replace(());
            }
            table.ask(now, |ticket| Event::Kill { ticket, id, signal })
        })
    }

    pub fn update(self: &Arc<Self>, id: String, wanted: Allocation) -> oneshot::Receiver<Reply> {
        self.change(|table, now| {
            if let Some(entry) = table.entries.get_mut(&id) {
                entry.wanted = Some(Arc::new(wanted));
            }
            table.ask(now, |ticket| Event::Update { ticket, id })
        })
    }

    /// The result arrives when the container has ended. `None` if it is unknown.
    pub fn wait(&self, id: &str) -> Option<oneshot::Receiver<Termination>> {
        let (mut table, (sender, ended)) = (self.lock(), oneshot::channel());
        let container = table.core.get(id)?;
        if container.is_abandoned() {
            let _ = sender.send(container.termination().clone());
        } else {
            let waiters = &mut table.entries.get_mut(id)?.waiters;
            waiters.retain(|waiter| !waiter.is_closed());
            waiters.push(sender);
        }
        Some(ended)
    }

    /// Recovery reports a container's end before its cleanup. A caller that then removes it or reuses its ID waits here, for a while.
    /// Returns false if the ID is killed meanwhile.
    pub async fn await_cleanup(&self, id: &str) -> bool {
        let killed = self.read(|table| {
            let container = table.core.get(id)?;
            container.cause().filter(|cause| cause.is_from_recovery())?;
            Some(table.entry(id)?.killed.subscribe())
        });
        let Some(mut killed) = killed else {
            return true;
        };
        !matches!(
            tokio::time::timeout(GRACE_PERIOD, killed.changed()).await,
            Ok(Ok(()))
        )
    }

    /// Returns when the container is gone, however long its cleanup takes.
    pub async fn gone(&self, id: &str) {
        if let Some(mut killed) = self.read(|table| Some(table.entry(id)?.killed.subscribe())) {
            while killed.changed().await.is_ok() {}
        }
    }

    /// `None` if a container has this ID.
    pub fn hold(self: &Arc<Self>, id: &str) -> Option<Hold> {
        let is_free = self.lock().core.hold(id);
        is_free.then(|| Hold(Arc::clone(self), id.to_owned()))
    }
}

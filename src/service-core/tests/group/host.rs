//! Gives the runner its machine in the world. Any request can take several ticks, so a fault can
//! happen between any two steps.

mod candidacy;
mod notes;
mod process;
mod subscription;
mod team;

use std::cell::{RefCell, RefMut};
use std::fmt;
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use proto::mesos::v1::FrameworkInfo;
use service_core::Definition;
use service_core::capacity::{ListedAgents, ListedRoles};
use service_core::lists::{Agent, Lists, UncheckedLists};
use service_core::runner::host::{self, Clock};
use service_core::runner::{Error, GroupEvent, Leadership, ServiceEvent};

pub use self::candidacy::Candidacy;
use self::notes::Notes;
pub use self::process::Process;
use self::subscription::Subscription;
pub use self::team::Team;
use crate::world::{Path, TERMINAL, TICK, World, seconds};

type Job = RefCell<Option<std::pin::Pin<Box<dyn Future<Output = ()>>>>>;

#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Failure(String);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self(format!("{error:?}"))
    }
}

/// All clones belong to the same process.
#[derive(Clone)]
pub struct Host {
    world: Rc<RefCell<World>>,
    machine: usize,
    jobs: Rc<RefCell<Vec<Weak<Job>>>>,
    notes: Rc<RefCell<Notes>>,
}

impl Host {
    pub fn new(world: Rc<RefCell<World>>, machine: usize) -> Self {
        Self {
            world,
            machine,
            jobs: Rc::default(),
            notes: Rc::default(),
        }
    }

    fn world(&self) -> RefMut<'_, World> {
        self.world.borrow_mut()
    }

    fn log(&self, line: fmt::Arguments<'_>) {
        self.world().log(format_args!("p{} {line}", self.machine));
    }

    /// The simulation polls every future in each tick, so none needs a waker.
    async fn until(&self, is_done: impl Fn(&World) -> bool) {
        poll_fn(|_| match is_done(&self.world()) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
        .await;
    }

    /// One message in `odds` is delayed, by up to 1.5 s.
    async fn transmit(&self, odds: usize) {
        let is_delayed = self.world().has_delays && self.world().one_in(odds);
        if is_delayed {
            let ticks = self.world().pick(&[1, 1, 1, 2, 3]);
            self.sleep(TICK * ticks).await;
        }
    }

    /// `None` if the request or its response is lost.
    async fn request<T>(
        &self,
        reaches: fn(&World, usize) -> bool,
        handle: impl FnOnce(&mut World) -> T,
    ) -> Option<T> {
        self.transmit(6).await;
        let arrives = reaches(&self.world(), self.machine);
        let response = arrives.then(|| handle(&mut self.world()));
        self.transmit(6).await;
        response.filter(|_| reaches(&self.world(), self.machine))
    }

    async fn ask_master<T>(&self, handle: impl FnOnce(&mut World) -> T) -> Result<T, Failure> {
        let response = self.request(World::reaches_master, handle).await;
        response.ok_or_else(|| Failure("The master does not respond".to_owned()))
    }

    async fn read_lists(&self, services: &[&str]) -> Result<Option<Lists>, Failure> {
        let probe = |world: &mut World| (world.has_registry(), world.master.term);
        let (has_registry, term) = self.ask_master(probe).await?;
        let agents = self.ask_master(|world| world.admitted_agents()).await?;
        let list = |world: &mut World| {
            let evidence = services
                .iter()
                .map(|name| (name.to_string(), world.evidence(name, term)));
            (world.frameworks(), evidence.collect())
        };
        let (frameworks, evidence) = self.ask_master(list).await?;

        if !has_registry {
            self.world().took(Path::ListsBeforeRegistry);
        }
        self.notes.borrow_mut().evidence = evidence;
        Ok(UncheckedLists {
            has_registry,
            agents,
            frameworks,
        }
        .trusted())
    }
}

impl Clock for Host {
    fn now(&self) -> Duration {
        self.world.borrow().now
    }

    async fn sleep(&self, time: Duration) {
        let end = self.now() + time;
        self.until(|world| world.now >= end).await;
    }
}

impl host::Host for Host {
    type Failure = Failure;
    type Subscription = Subscription;
    type Candidacy = Candidacy;
    type Task = Rc<Job>;

    fn spawn(&self, work: impl Future<Output = ()> + 'static) -> Rc<Job> {
        let job: Rc<Job> = Rc::new(RefCell::new(Some(Box::pin(work))));
        self.jobs.borrow_mut().push(Rc::downgrade(&job));
        job
    }

    fn wall_time(&self) -> i64 {
        self.world().wall_time(self.machine)
    }

    fn unique_id(&self) -> String {
        self.world().random().to_string()
    }

    fn principal(&self) -> String {
        String::new()
    }

    fn note(&self, service: &str, event: ServiceEvent<'_, Failure>) {
        self.check_service_event(service, event);
    }

    fn note_group(&self, event: GroupEvent<'_, Self>) {
        self.check_group_event(event);
    }

    async fn is_reachable(&self) -> bool {
        self.ask_master(|_| ()).await.is_ok()
    }

    async fn lists(&self, services: &[&str]) -> Result<Lists, Failure> {
        loop {
            match self.read_lists(services).await {
                Ok(Some(lists)) => return Ok(lists),
                Ok(None) | Err(_) => self.sleep(seconds(1)).await,
            }
        }
    }

    async fn agents(&self) -> Result<ListedAgents, Failure> {
        let (time, listed) = self.ask_master(|world| (world.now, world.slaves())).await?;
        self.notes.borrow_mut().listed_at = time;
        Ok(listed)
    }

    async fn roles(&self) -> Result<ListedRoles, Failure> {
        Ok(ListedRoles::default())
    }

    async fn agent_timeout(&self) -> Option<Duration> {
        None
    }

    async fn is_listed(&self, agent: &Agent) -> bool {
        let is_listed = |world: &mut World| world.is_registered(agent.id.parse().unwrap());
        self.ask_master(is_listed).await.unwrap_or(false)
    }

    async fn frameworks_on(&self, agent: &Agent) -> Result<Vec<String>, Failure> {
        self.transmit(6).await;
        Ok(self.world().frameworks_on(agent.id.parse().unwrap()))
    }

    fn framework(&self, definition: &Definition) -> Result<FrameworkInfo, Failure> {
        Ok(FrameworkInfo {
            name: definition.name.clone(),
            roles: vec![definition.role.clone()],
            ..FrameworkInfo::default()
        })
    }

    fn subscribe(
        &self,
        framework: &FrameworkInfo,
        leadership: Option<Arc<Leadership<Candidacy>>>,
    ) -> Result<Subscription, Failure> {
        // The operator only takes over a service that runs, and starts none beside the group.
        let is_of_group = self.world().facts.contains_key(&*framework.name);
        if self.machine == TERMINAL && is_of_group && !self.notes.borrow().has_inherited {
            return Err(Failure("No replica runs".to_owned()));
        }
        Ok(Subscription::new(self.clone(), framework, leadership))
    }
}

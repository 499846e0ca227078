//! What a process can do on its machine: sleep, read its files, and send requests.

use std::cell::{Cell, RefCell, RefMut};
use std::fmt;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use service_core::definition::Definitions;
use service_core::lists::{Lists, Reading};

use super::Failure;
use crate::checks::Evidence;
use crate::world::{Path, TICK, World, seconds};

pub type Job = Pin<Box<dyn Future<Output = ()>>>;

#[derive(Clone)]
pub struct Host {
    world: Rc<RefCell<World>>,
    pub machine: usize,
    pub(super) is_standby: Cell<bool>,
}

/// Like a biased `select!`: the other future is dropped.
pub async fn race<T>(first: impl Future<Output = T>, second: impl Future<Output = T>) -> T {
    let (mut first, mut second) = (pin!(first), pin!(second));
    poll_fn(|context| match first.as_mut().poll(context) {
        Poll::Pending => second.as_mut().poll(context),
        ready => ready,
    })
    .await
}

impl Host {
    pub fn new(world: Rc<RefCell<World>>, machine: usize) -> Self {
        Self {
            world,
            machine,
            is_standby: Cell::new(false),
        }
    }

    pub fn world(&self) -> RefMut<'_, World> {
        self.world.borrow_mut()
    }

    pub fn now(&self) -> Duration {
        self.world.borrow().now
    }

    pub fn log(&self, line: fmt::Arguments<'_>) {
        self.world().log(format_args!("p{} {line}", self.machine));
    }

    pub fn took(&self, path: Path) {
        self.world().took(path);
    }

    pub fn read_files(&self) -> Rc<Definitions> {
        self.world().machines[self.machine].files.clone()
    }

    pub fn take_reload_request(&self) -> bool {
        std::mem::take(&mut self.world().machines[self.machine].has_reload_request)
    }

    pub fn check_leadership(&self) -> Result<(), Failure> {
        match self.world().leads(self.machine) {
            true => Ok(()),
            false => Err("This process no longer leads".to_owned()),
        }
    }

    pub async fn sleep(&self, time: Duration) {
        let until = self.now() + time;
        poll_fn(|_| match self.now() >= until {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
        .await;
    }

    /// One message in `odds` is delayed, by up to 1.5 s.
    pub async fn transmit(&self, odds: usize) {
        let is_delayed = self.world().has_faults && self.world().one_in(odds);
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

    pub async fn ask_master<T>(&self, handle: impl FnOnce(&mut World) -> T) -> Option<T> {
        self.request(World::reaches_master, handle).await
    }

    pub async fn ask_zookeeper<T>(&self, handle: impl FnOnce(&mut World) -> T) -> Option<T> {
        self.request(World::reaches_zookeeper, handle).await
    }

    pub async fn is_reachable(&self) -> bool {
        self.ask_master(|_| ()).await.is_some()
    }

    pub async fn lists(&self) -> Lists {
        self.lists_about("").await.0
    }

    /// As in `lists.rs`. The checks also get the truth about one service at that time.
    pub async fn lists_about(&self, name: &str) -> (Lists, Evidence) {
        loop {
            match self.read_lists(name).await {
                Some(read) => return read,
                None => self.sleep(seconds(1)).await,
            }
        }
    }

    async fn read_lists(&self, name: &str) -> Option<(Lists, Evidence)> {
        let probe = |world: &mut World| (world.has_registry(), world.master.term);
        let (has_registry, term) = self.ask_master(probe).await?;
        let agents = self.ask_master(|world| world.admitted_agents()).await?;
        let list = |world: &mut World| (world.frameworks(), world.evidence(name, term));
        let (frameworks, evidence) = self.ask_master(list).await?;

        if !has_registry {
            self.took(Path::ListsBeforeRegistry);
        }
        let reading = Reading {
            has_registry,
            agents,
            frameworks,
        };
        Some((reading.trusted()?, evidence))
    }
}

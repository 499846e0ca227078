//! The order in which a process asks, decides and acts. All that it needs from outside is in
//! [`host`], so the program and the seeded test run the same steps.
//!
//! ```text
//!  Group ──election──► supervisor ──one task each──► member ──► Service ──► Session ──► master
//!    ▲                      │                          │
//!  reloads                  └─► records (memory, ZooKeeper) ◄┘
//! ```
//!
//! A command line runs only a [`Service`], and a single task only a [`Session`].
//!
//! Dropping a future is the only way to stop it. A leader's services therefore live inside the
//! future that races against its lease, and each step that acts checks the lease again. The one
//! exception is the teardown of a new framework that has no task.

mod baton;
mod coalesced;
mod election;
mod events;
mod group;
pub mod host;
mod job;
mod labels;
mod member;
mod races;
mod records;
mod service;
mod session;
mod supervisor;
mod torn_down;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use self::baton::Baton;
use self::coalesced::Coalesced;
pub use self::election::Leadership;
pub use self::events::{Deposition, Error, GroupEvent, Reloaded, ServiceEvent};
pub use self::group::Group;
pub use self::host::Host;
pub use self::service::{End, Service};
pub use self::session::{QUIET_PERIOD, Session};
use crate::capacity::{ListedAgents, ListedRoles};
use crate::leftovers::{Call, Interest, Leftovers};
use crate::lists::Lists;

type Answer<T, H> = Result<Rc<T>, <H as Host>::Failure>;

/// What all frameworks of one process share: the master's answers, and the rests of offers.
pub struct Runner<H: Host> {
    pub host: H,
    lists: Coalesced<Answer<Lists, H>>,
    /// The services for which `lists` has been asked. One reading serves several of them.
    names: RefCell<BTreeSet<String>>,
    agents: Coalesced<Answer<ListedAgents, H>>,
    roles: Coalesced<Answer<ListedRoles, H>>,
    agent_timeout: Coalesced<Option<Duration>>,
    leftovers: RefCell<Leftovers>,
    /// Wakes the service that has waited longest for the `leftovers`.
    has_leftovers: Baton,
}

impl<H: Host> Runner<H> {
    pub fn new(host: H) -> Rc<Self> {
        Rc::new(Self {
            host,
            lists: Coalesced::default(),
            names: RefCell::default(),
            agents: Coalesced::default(),
            roles: Coalesced::default(),
            agent_timeout: Coalesced::default(),
            leftovers: RefCell::default(),
            has_leftovers: Baton::default(),
        })
    }

    /// With the tasks of these services. Waits for as long as no master leads, or the leader is
    /// recovering.
    pub async fn lists(&self, services: impl IntoIterator<Item = &String>) -> Answer<Lists, H> {
        let services = services.into_iter().cloned();
        self.names.borrow_mut().extend(services);
        let request = async {
            let names = self.names.borrow().clone();
            let names: Vec<_> = names.iter().map(String::as_str).collect();
            self.host.lists(&names).await.map(Rc::new)
        };
        self.lists.get(&self.host, request).await
    }

    async fn agents(&self) -> Answer<ListedAgents, H> {
        let request = async { self.host.agents().await.map(Rc::new) };
        self.agents.get(&self.host, request).await
    }

    async fn roles(&self) -> Answer<ListedRoles, H> {
        let request = async { self.host.roles().await.map(Rc::new) };
        self.roles.get(&self.host, request).await
    }

    async fn agent_timeout(&self) -> Option<Duration> {
        let request = self.host.agent_timeout();
        self.agent_timeout.get(&self.host, request).await
    }

    fn record_call(&self, interest: &mut Interest, call: Call) {
        let now = self.host.now();
        self.leftovers.borrow_mut().record(now, interest, call);
    }

    /// To be called after a service's last call. Before its SUPPRESS, it might get the rest itself.
    fn pass_on_leftovers(&self) {
        if self.leftovers.borrow().has_rest() {
            self.has_leftovers.give();
        }
    }

    /// Completes when the service with this `interest` must send REVIVE. Safe to cancel.
    async fn await_leftovers(&self, interest: Interest) {
        if !interest.may_ask_for_rest() {
            return std::future::pending().await;
        }
        loop {
            self.has_leftovers.take().await;
            if self.leftovers.borrow_mut().take_rest(interest) {
                return;
            }
        }
    }
}

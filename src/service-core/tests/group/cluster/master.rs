//! What the leading master knows about frameworks. A failover erases all of it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use proto::mesos::v1::task_status::{Reason, Source};
use proto::mesos::v1::{self, FrameworkInfo, TaskStatus};
use service_core::lists::Label;
use service_core::scheduler::Input;

use super::offers::{Filter, Outstanding};
use super::{Replica, Standing};
use crate::world::World;

/// The parts of a `FrameworkInfo` that matter here.
#[derive(Clone, Default)]
pub struct Info {
    /// Empty in the SUBSCRIBE of a new framework.
    pub id: String,
    pub name: String,
    pub role: String,
    pub machine: usize,
    pub labels: Vec<Label>,
    /// A scheduler has sent later labels, which an agent has missed.
    pub is_outdated: Cell<bool>,
}

pub(super) fn listed_label(label: &v1::Label) -> Label {
    Label {
        key: label.key.clone(),
        value: label.value().to_owned(),
    }
}

impl Info {
    pub fn new(framework: &FrameworkInfo, machine: usize) -> Self {
        let labels = framework.labels.iter().flat_map(|all| &all.labels);
        Self {
            id: framework.id.clone().unwrap_or_default().value,
            name: framework.name.clone(),
            role: framework.roles[0].clone(),
            machine,
            labels: labels.map(listed_label).collect(),
            is_outdated: false.into(),
        }
    }
}

pub enum Event {
    Input(Input),
    /// Another scheduler has subscribed as this framework.
    FailedOver,
}

/// A subscription. The scheduler closes it by dropping its reference.
pub type Stream = Rc<RefCell<VecDeque<Event>>>;

pub struct Framework {
    pub info: Rc<Info>,
    pub stream: Option<Stream>,
    pub is_suppressed: bool,
    pub filters: BTreeMap<usize, Filter>,
    pub subscribed_at: Duration,
}

#[derive(Default)]
pub struct Master {
    pub term: u64,
    pub elected_at: Duration,
    pub registry_read_at: Duration,
    pub frameworks: BTreeMap<String, Framework>,
    pub(super) completed: Vec<Rc<Info>>,
    /// The tasks whose end has been acknowledged.
    pub ended: Vec<Replica>,
    pub(super) offers: Vec<Outstanding>,
    pub(super) next_round: Duration,
}

impl Framework {
    pub(super) fn new(info: Rc<Info>) -> Self {
        Self {
            info,
            stream: None,
            is_suppressed: true,
            filters: BTreeMap::new(),
            subscribed_at: Duration::ZERO,
        }
    }

    fn send(&self, event: Event) {
        if let Some(stream) = &self.stream {
            stream.borrow_mut().push_back(event);
        }
    }
}

impl Master {
    pub(super) fn send(&self, framework_id: &str, input: Input) {
        if let Some(framework) = self.frameworks.get(framework_id) {
            framework.send(Event::Input(input));
        }
    }

    pub(super) fn report(&self, framework_id: &str, mut status: TaskStatus, reason: Reason) {
        status.set_source(Source::Master);
        status.set_reason(reason);
        status.uuid = None;
        self.send(framework_id, Input::Update(Box::new(status)));
    }

    /// The number of events that its scheduler has not read.
    pub fn backlog(&self, framework_id: &str) -> usize {
        let stream = self
            .frameworks
            .get(framework_id)
            .and_then(|one| one.stream.as_ref());
        stream.map_or(0, |stream| stream.borrow().len())
    }

    pub fn is_subscriber(&self, framework_id: &str, stream: &Stream) -> bool {
        let framework = self.frameworks.get(framework_id);
        let current = framework.and_then(|framework| framework.stream.as_ref());
        current.is_some_and(|current| Rc::ptr_eq(current, stream))
    }
}

impl World {
    pub fn reaches_master(&self, machine: usize) -> bool {
        self.now >= self.master.elected_at
            && self.now >= self.machines[machine].without_master_until
    }

    pub fn has_registry(&self) -> bool {
        self.now >= self.master.registry_read_at
    }

    pub fn fail_over(&mut self) {
        for framework in self.master.frameworks.values() {
            framework.send(Event::Input(Input::Disconnected));
        }
        // Limit: the next master cannot tell a new service of the replicas that are stopping.
        self.stopping.clear();
        let elected_at = self.within(4);
        self.master = Master {
            term: self.master.term + 1,
            elected_at,
            registry_read_at: self.within(8).max(elected_at),
            ..Master::default()
        };
        let (elected, read) = (self.master.elected_at, self.master.registry_read_at);
        self.log(format_args!(
            "The master fails. The next leads at {elected:?}, and has its registry at {read:?}"
        ));

        for agent in 0..self.agents.len() {
            self.await_reregistration(agent);
        }
        for replica in &mut self.replicas {
            replica.kill_at = None;
            replica.is_listed_as_unreachable = false;
        }
    }

    /// The last subscriber gets the framework. `None` if the framework has been removed.
    pub fn subscribe(&mut self, mut info: Info, is_suppressed: bool) -> Option<(String, Stream)> {
        if self.master.completed.iter().any(|one| one.id == info.id) {
            return None;
        }
        if info.id.is_empty() {
            // A new master has a random ID, so a later framework's ID need not be higher.
            let master = self.master.term * 7 % 10;
            info.id = format!("m{master}-{:05}", self.serial());
        }
        let (id, name, machine) = (info.id.clone(), &info.name, info.machine);
        self.log(format_args!("p{machine} {name}: Subscribed as {id}"));

        let stream = Stream::default();
        let framework = Framework {
            stream: Some(stream.clone()),
            is_suppressed,
            subscribed_at: self.now,
            ..Framework::new(Rc::new(info.clone()))
        };
        if let Some(earlier) = self.master.frameworks.insert(id.clone(), framework) {
            earlier.send(Event::FailedOver);
        }
        self.master.offers.retain(|offer| offer.framework_id != id);
        self.update_framework(info);
        Some((id, stream))
    }

    /// Only the connected agents hear of it.
    pub fn update_framework(&mut self, info: Info) {
        let info = Rc::new(info);
        let own = |replica: &&mut Replica| replica.framework.id == info.id;
        for replica in self.replicas.iter_mut().filter(own) {
            replica.framework.is_outdated.set(true);
            if self.agents[replica.agent].standing == Standing::Connected {
                replica.framework = info.clone();
                replica.next_retry = self.now;
            }
        }
        self.master.frameworks.get_mut(&info.id).unwrap().info = info.clone();
    }

    /// The events that are on their way are lost.
    pub fn close_stream(&mut self, framework_id: &str) {
        let framework = self.master.frameworks.get_mut(framework_id);
        if let Some(stream) = framework.and_then(|one| one.stream.take()) {
            stream.replace([Event::Input(Input::Disconnected)].into());
        }
        self.master
            .offers
            .retain(|offer| offer.framework_id != framework_id);
    }

    /// The master sees a closed connection only if the scheduler's machine reaches it.
    pub(super) fn notice_closed_streams(&mut self) {
        for (id, framework) in &mut self.master.frameworks {
            let is_heard = self.now >= self.machines[framework.info.machine].without_master_until;
            let is_closed = |stream: &mut Stream| is_heard && Rc::strong_count(stream) == 1;
            if framework.stream.take_if(is_closed).is_some() {
                self.master.offers.retain(|offer| offer.framework_id != *id);
            }
        }
    }

    /// The scheduler sees a closed stream, and learns the cause when it subscribes again.
    pub fn tear_down(&mut self, id: &str) {
        let framework = self.master.frameworks.remove(id).unwrap();
        framework.send(Event::Input(Input::Disconnected));
        self.master.completed.push(framework.info);
        self.master.offers.retain(|offer| offer.framework_id != id);
        let until = self.within(10);
        let own = self
            .replicas
            .extract_if(.., |replica| replica.framework.id == id);
        self.stopping.extend(own.map(|replica| (replica, until)));
    }
}

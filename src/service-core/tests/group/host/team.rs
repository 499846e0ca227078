//! One scheduler without a group, whose [`Session`] a case starts, steps and inspects itself.
//!
//! It skips the startup, so it also meets what that would refuse or wait for.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeSet;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use outcomes::declared;
use outcomes::version::FAILED_VERSION_LABEL;
use proto::mesos::v1::FrameworkId;
use service_core::definition::Replicas;
use service_core::runner::{Host as _, Runner, ServiceEvent, Session};
use service_core::scheduler::{Goal, Input, Start, Task, Update};
use service_core::template::{Template, ports_of};

use super::Host;
use crate::cluster::{REPLICA_MEMORY, Replica};
use crate::files::{self, hostname};
use crate::world::{TERMINAL, World};

pub struct Team {
    /// That of its framework.
    pub id: String,
    pub goal: Goal,
    pub template: Arc<Template>,
    pub session: Session<Host>,
    /// The versions that its next scheduler knows. `None` until an update is allowed.
    pub history: Option<Vec<Arc<Template>>>,
    /// The master has recorded that the update to the present version has failed.
    pub has_failed_update: bool,
    host: Host,
}

/// Without delays in the network, only a wait for an event is not over at once.
fn at_once<T>(work: impl Future<Output = T>) -> Option<T> {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    }
}

fn template(name: &str, goal: Goal, options: &str) -> Arc<Template> {
    let replicas = match goal {
        Goal::Replicas(count) => Some(Replicas::Count(count as u16)),
        Goal::Each => Some(Replicas::Each),
        Goal::Once | Goal::Stop => None,
    };
    Template::new(&files::command_line(name, replicas, options)).into()
}

fn session(
    host: &Host,
    id: &str,
    goal: Goal,
    template: &Arc<Template>,
    start: Start,
) -> Session<Host> {
    let event = ServiceEvent::Starts {
        template,
        history: &start.history,
        inherited: None,
    };
    host.note(&template.definition.name, event);
    let mut framework = host.framework(&template.definition).unwrap();
    framework.id = Some(FrameworkId {
        value: id.to_owned(),
    });
    let runner = Runner::new(host.clone());
    Session::start(runner, None, framework, goal, template.clone(), start).unwrap()
}

impl Team {
    pub fn new(world: Rc<RefCell<World>>, name: &str, goal: Goal, options: &str) -> Self {
        let (host, template) = (Host::new(world, TERMINAL), template(name, goal, options));
        let id = format!("team{}", host.world().serial());
        host.log(format_args!("{id} runs {name} {options}"));
        Self {
            session: session(&host, &id, goal, &template, Start::default()),
            id,
            goal,
            template,
            history: None,
            has_failed_update: false,
            host,
        }
    }

    pub fn world(&self) -> RefMut<'_, World> {
        self.host.world()
    }

    /// The number of hosts in its framework's label.
    pub fn published_count(&self, world: &World) -> Option<usize> {
        let key = declared::framework_key(&self.template.definition.name);
        let mut labels = world.master.frameworks.get(&self.id)?.info.labels.iter();
        labels.find(|label| label.key == key)?.value.parse().ok()
    }

    /// Starts a scheduler with `--update` and these options. See [`Team::restart`].
    pub fn update(&mut self, options: &str, is_listed: fn(&World, &Replica) -> bool) {
        self.host
            .log(format_args!("{} updates to {options}", self.id));
        let template = template(&self.template.definition.name, self.goal, options);
        self.has_failed_update &= template.version == self.template.version;
        self.template = template;
        self.history.get_or_insert_default();

        let earlier = self
            .world()
            .tasks_of(&self.id)
            .map(|one| one.id.clone())
            .collect();
        self.start(earlier, is_listed);
    }

    /// The new scheduler inherits the replicas that are listed.
    pub fn restart(&mut self, is_listed: fn(&World, &Replica) -> bool) {
        let name = self.template.definition.name.clone();
        let must_know = self.host.notes.borrow().witnesses[&name].has_acknowledged_failure;
        self.start(BTreeSet::new(), is_listed);

        let mut notes = self.host.notes.borrow_mut();
        notes.witnesses.get_mut(&name).unwrap().has_seen_failure = must_know;
    }

    fn start(&mut self, earlier: BTreeSet<String>, is_listed: fn(&World, &Replica) -> bool) {
        let mut start = Start {
            earlier,
            update: match &self.history {
                _ if self.has_failed_update => Update::Failed,
                Some(_) => Update::Idle,
                None => Update::Off,
            },
            history: self.history.clone().unwrap_or_default(),
            ..Start::default()
        };
        let world = self.world();
        for replica in world
            .tasks_of(&self.id)
            .filter(|one| is_listed(&world, one))
        {
            if replica.listed_state.is_terminal() {
                start.ended.insert(replica.id.clone());
                continue;
            }
            start
                .checked
                .extend(replica.has_check().then(|| replica.id.clone()));
            start.tasks.push(inherited(replica));
        }
        drop(world);
        self.session = session(&self.host, &self.id, self.goal, &self.template, start);
    }

    /// Handles the events that have arrived, so each response of the master takes a tick.
    pub fn step(&mut self) {
        let backlog = self.world().master.backlog(&self.id);
        for _ in 0..backlog.max(1) {
            if let Some(input) = at_once(self.session.receive()) {
                self.feed(input.unwrap().unwrap());
            }
        }
        self.feed(Input::Tick);
        if self.goal == Goal::Each {
            at_once(self.session.publish_labels(None)).unwrap().unwrap();
        }

        let mut world = self.world();
        if world.lost_calls.is_none() && world.holds_offer(&self.id) {
            world.fail(format!("{} holds an offer", self.id));
        }
    }

    pub fn feed(&mut self, input: Input) {
        self.session.decide(input);
        while at_once(self.session.execute()).unwrap().unwrap().is_some() {}

        let world = self.host.world();
        let framework = world.master.frameworks.get(&self.id);
        let mut labels = framework.iter().flat_map(|one| &one.info.labels);
        self.has_failed_update |=
            labels.any(|one| one.key == FAILED_VERSION_LABEL && one.value == self.template.version);
    }
}

fn inherited(replica: &Replica) -> Task {
    let mut task = Task::new(&replica.id, &replica.agent.to_string());
    task.hostname = Some(hostname(replica.agent));
    task.size = Some([0.1, REPLICA_MEMORY, 0.0, 0.0]);
    task.ports = ports_of(&replica.task.resources);
    let count = replica
        .labels()
        .find(|label| label.key == declared::REPLICAS);
    task.launch_count = count.and_then(|label| label.value().parse().ok());
    task
}

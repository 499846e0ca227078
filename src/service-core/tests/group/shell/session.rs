//! Mirrors `session.rs` and the SDK below it: events go to the scheduler, and effects become calls.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use outcomes::version::FAILED_VERSION_LABEL;
use service_core::capacity::{self, ListedRoles};
use service_core::lists::Label;
use service_core::placement::SPREAD_TIMEOUT;
use service_core::scheduler::{Effect, Goal, Input, Report, Scheduler};
use service_core::startup::Subscription;
use service_core::template::Template;

use super::Failure;
use super::host::Host;
use crate::checks::Witness;
use crate::cluster::{Event, Info, Stream};
use crate::files::role_of;
use crate::world::{Path, TICK, World, seconds};

const DEFAULT_REFUSAL: Duration = seconds(5);
const UNFIT_REFUSAL: Duration = seconds(600);
const TAKEN_OVER: &str = "Another process has taken over the framework";

enum Link {
    Subscribed(Stream),
    /// A call has failed, and the scheduler has not heard of that yet.
    Broken,
    Closed,
}

pub struct Session<'a> {
    host: &'a Host,
    template: Arc<Template>,
    scheduler: Scheduler,
    pending: VecDeque<Effect>,
    started: Duration,
    /// The SDK repeats these two in each SUBSCRIBE.
    info: Info,
    is_suppressed: bool,
    link: Link,
    witness: Witness,
}

impl<'a> Session<'a> {
    pub fn start(host: &'a Host, template: &Arc<Template>, subscription: Subscription) -> Self {
        let labels = subscription.labels.into_iter().map(|label| Label {
            key: label.key,
            value: label.value.unwrap(),
        });
        let info = Info {
            id: subscription.framework_id.unwrap_or_default(),
            name: role_of(&template.definition.name),
            machine: host.machine,
            labels: labels.collect(),
            is_outdated: false.into(),
        };
        let goal = Goal::Replicas(template.definition.replicas());
        let seed = host.world().random();
        Self {
            host,
            witness: Witness::new(host.machine, template, &subscription.start.history),
            template: template.clone(),
            scheduler: Scheduler::new(goal, template.clone(), subscription.start, seed),
            pending: VecDeque::new(),
            started: host.now(),
            info,
            is_suppressed: true,
            link: Link::Closed,
        }
    }

    pub fn framework_id(&self) -> &str {
        &self.info.id
    }

    /// `None` if the framework was torn down.
    pub async fn receive(&mut self) -> Result<Option<Input>, Failure> {
        let event = match &self.link {
            Link::Closed => return Ok(self.subscribe().await),
            Link::Broken => Event::Input(Input::Disconnected),
            Link::Subscribed(stream) => self.next_event(stream).await,
        };
        match event {
            Event::FailedOver => Err(TAKEN_OVER.to_owned()),
            Event::Input(Input::Disconnected) => {
                self.link = Link::Closed;
                Ok(Some(Input::Disconnected))
            }
            Event::Input(input) => Ok(Some(input)),
        }
    }

    async fn next_event(&self, stream: &Stream) -> Event {
        if stream.borrow().is_empty() || !self.host.world().reaches_master(self.host.machine) {
            self.host.sleep(TICK).await;
        }
        let mut world = self.host.world();
        if world.reaches_master(self.host.machine) {
            let event = stream.borrow_mut().pop_front();
            return event.unwrap_or(Event::Input(Input::Tick));
        }
        // It takes a while to miss the heartbeats.
        Event::Input(match world.one_in(10) {
            true => Input::Disconnected,
            false => Input::Tick,
        })
    }

    async fn subscribe(&mut self) -> Option<Input> {
        let host = self.host;
        let subscribe = |world: &mut World| {
            if !world.has_registry() {
                return None;
            }
            let response = world.subscribe(self.info.clone(), self.is_suppressed);
            if response.is_some() {
                world.note_subscription(&self.witness);
            }
            let is_lost = world.has_faults && world.one_in(30);
            (!is_lost).then_some(response)
        };
        let response = match host.permits_subscription().await {
            true => host.ask_master(subscribe).await.flatten(),
            false => None,
        };
        let Some(accepted) = response else {
            host.sleep(seconds(1)).await;
            return Some(Input::Disconnected);
        };

        let (id, stream) = accepted?;
        self.info.id = id;
        self.link = Link::Subscribed(stream);
        Some(Input::Subscribed)
    }

    pub fn decide(&mut self, input: Input) {
        let effects = self.scheduler.handle(self.host.now() - self.started, input);
        if !effects.is_empty() {
            let mut world = self.host.world();
            world.check_effects(&mut self.witness, &self.scheduler, &effects);
            self.pending.extend(effects);
        }
    }

    pub async fn execute(&mut self) -> Result<(), Failure> {
        while let Some(effect) = self.pending.pop_front() {
            self.host.check_leadership()?;
            if let Effect::Launch(_) | Effect::Kill(_) = effect {
                self.host.world().check_authority(&self.witness);
            }
            match effect {
                Effect::Report(report) => self.show(&report),
                Effect::ListAgents => self.list_agents().await,
                Effect::RecordFailedUpdate { wants_offers } => {
                    self.record_failed_update(wants_offers).await;
                }
                // The SDK sends nothing for an update of the master's own.
                Effect::Acknowledge(status) if status.uuid.is_none() => {}
                effect => self.send(effect).await?,
            }
        }
        Ok(())
    }

    async fn send(&mut self, effect: Effect) -> Result<(), Failure> {
        if let Effect::Revive | Effect::Suppress = effect {
            self.is_suppressed = matches!(effect, Effect::Suppress);
        }
        let template = self.template.clone();
        let call = |world: &mut World, id: &str| match effect {
            Effect::Launch(launch) => world.launch(id, launch, &template.definition),
            Effect::Decline(offers) => world.decline(&offers, DEFAULT_REFUSAL),
            Effect::DeclineUnfit(offers) => world.decline(&offers, UNFIT_REFUSAL),
            Effect::DeclineUntilRevive(offers) => world.decline(&offers, SPREAD_TIMEOUT),
            Effect::Acknowledge(status) => world.acknowledge(&status),
            Effect::Reconcile(tasks) => world.reconcile(id, &tasks),
            Effect::Kill(task) => world.kill(id, &task),
            Effect::Revive => world.set_suppressed(id, false),
            Effect::Suppress => world.set_suppressed(id, true),
            other => unreachable!("{other:?}"),
        };
        self.call(call).await.map(|_| ())
    }

    /// Returns whether the master has confirmed the call.
    async fn call(&mut self, handle: impl FnOnce(&mut World, &str)) -> Result<bool, Failure> {
        let Link::Subscribed(stream) = &self.link else {
            return Ok(false);
        };
        self.host.transmit(20).await;

        let mut world = self.host.world();
        let is_lost = |world: &mut World| world.has_faults && world.one_in(300);
        if world.reaches_master(self.host.machine) && !is_lost(&mut world) {
            if world.master.is_subscriber(&self.info.id, stream) {
                handle(&mut world, &self.info.id);
                if !is_lost(&mut world) {
                    return Ok(true);
                }
            } else if matches!(stream.borrow().back(), Some(Event::FailedOver)) {
                return Err(TAKEN_OVER.to_owned());
            }
        }
        let (machine, name) = (self.host.machine, self.info.name);
        world.log(format_args!("p{machine} {name}: A call fails"));
        self.link = Link::Broken;
        Ok(false)
    }

    async fn list_agents(&mut self) {
        let list = |world: &mut World| (world.now, world.slaves(self.info.name));
        if let Some((time, listed)) = self.host.ask_master(list).await {
            self.witness.listed_at = time;
            let definition = &self.template.definition;
            let agents = capacity::of_agents(&listed, &ListedRoles::default(), definition);
            if self.scheduler.uses_sites() {
                self.decide(Input::Sites(listed.sites()));
            }
            self.decide(Input::Agents(agents));
        }
    }

    async fn record_failed_update(&mut self, wants_offers: bool) {
        let labels = &self.info.labels;
        if labels.iter().any(|one| one.key == FAILED_VERSION_LABEL) {
            return;
        }
        let mut info = self.info.clone();
        info.labels.push(Label {
            key: FAILED_VERSION_LABEL.to_owned(),
            value: self.template.version.clone(),
        });

        let update = |world: &mut World, id: &str| {
            world.update_framework(info.clone());
            world.set_suppressed(id, !wants_offers);
        };
        if self.call(update).await == Ok(true) {
            (self.info, self.is_suppressed) = (info, !wants_offers);
        }
    }

    pub async fn teardown(&mut self) {
        let teardown = |world: &mut World, id: &str| {
            world.check_own_teardown(id);
            world.tear_down(id);
        };
        // If it is lost, an empty framework stays behind.
        self.call(teardown).await.ok();
    }

    fn show(&self, report: &Report) {
        let (path, subject) = match report {
            Report::Replaced(task) => (Path::Replaced, &task.id),
            Report::Surplus(task) => (Path::KilledSurplus, &task.id),
            Report::Ended(task, None) => (Path::AbandonedSilentReplica, &task.id),
            Report::UpdateFailed(id, _) => (Path::UpdateFailed, id),
            Report::UpdateComplete => (Path::UpdateComplete, &self.template.version),
            Report::UpdateOutlastsReboot => (Path::UpdateOutlastedReboot, &self.template.version),
            _ => return,
        };
        self.host.took(path);
        let name = self.info.name;
        self.host.log(format_args!("{name}: {path:?} {subject}"));
    }
}

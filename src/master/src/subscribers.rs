//! The operators' event streams: each event is encoded once for each media type and shared by all subscribers; a
//! subscriber that does not read is disconnected (upstream: src/master/master.cpp `Master::Subscribers`).

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use http_api::{ContentType, recordio};
use master_core::state::Framework;
use master_core::{OperatorEvent, State};
use proto::descriptor::MessageDescriptor;
use proto::mesos::master::{event, response};
use proto::numbers::mesos::master::event as number;
use proto::{Writer, json};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Interval, interval};

use crate::outlet::Outlet;
use crate::views::answer::Answer;
use crate::views::brief::Brief;
use crate::views::cache::Cache;
use crate::views::viewer::Viewer;
use crate::views::{building, model, operator};

/// Seconds between heartbeats (upstream: src/master/constants.hpp).
const HEARTBEAT: Duration = Duration::from_secs(15);

/// While more events than this wait for the hub, the core starts no batch.
const MOST_QUEUED: usize = 10_000;

/// A stream that was opened for an operator.
pub struct NewSubscriber {
    /// From [`Outlet::waiting`].
    pub outlet: Outlet,
    pub content_type: ContentType,
    /// What is shown to it.
    pub viewer: Viewer,
    /// Applies only to the first event.
    pub brief: Option<Brief>,
    /// Completes when `viewer` is no longer valid, which ends the stream.
    pub outdated: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>,
}

enum Command {
    Add(NewSubscriber, Arc<State>, Weak<()>),
    Publish(OperatorEvent, Arc<()>),
    Disconnect,
}

/// The task that owns the subscribers.
#[derive(Clone)]
pub struct Subscribers {
    commands: mpsc::UnboundedSender<Command>,
    /// Has a weak reference for each subscriber, also for those on their way to the hub.
    audience: Arc<()>,
    /// Has a reference for each event on its way to the hub.
    queued: Arc<()>,
    count: Arc<std::sync::atomic::AtomicUsize>,
}

impl Subscribers {
    /// Starts the task; beyond `most` subscribers the oldest is disconnected.
    pub fn start(most: usize, cache: Arc<Cache>) -> Self {
        let (commands, inbox) = mpsc::unbounded_channel();
        let count = Arc::new(std::sync::atomic::AtomicUsize::new(0));
        tokio::spawn(Hub { most, cache, subscribers: VecDeque::new(), streams: JoinSet::new(), count: count.clone() }.run(inbox));
        Self { commands, audience: Arc::default(), queued: Arc::default(), count }
    }

    /// Adds a subscriber, whose first record shows `state`; events published from now on follow it.
    pub fn add(&self, subscriber: NewSubscriber, state: Arc<State>) {
        let _ = self.commands.send(Command::Add(subscriber, state, Arc::downgrade(&self.audience)));
    }

    /// Tells all subscribers. Costs nothing when there is none.
    pub fn publish(&self, event: OperatorEvent) {
        if Arc::weak_count(&self.audience) > 0 {
            let _ = self.commands.send(Command::Publish(event, self.queued.clone()));
        }
    }

    /// Blocks until the hub is not far behind. It needs only CPU time for that, and never waits for a subscriber.
    pub fn keep_pace(&self) {
        while Arc::strong_count(&self.queued) > MOST_QUEUED && !self.commands.is_closed() {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Ends all streams.
    pub fn disconnect(&self) {
        let _ = self.commands.send(Command::Disconnect);
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.count.load(std::sync::atomic::Ordering::Relaxed)
    }
}

struct Subscriber {
    outlet: Outlet,
    /// Closed when [`serve`] has ended, which it does when this is dropped.
    served: oneshot::Sender<()>,
    _counted: Weak<()>,
    content_type: ContentType,
    viewer: Viewer,
}

struct Hub {
    most: usize,
    cache: Arc<Cache>,
    subscribers: VecDeque<Subscriber>,
    streams: JoinSet<()>,
    count: Arc<std::sync::atomic::AtomicUsize>,
}

impl Hub {
    async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<Command>) {
        loop {
            tokio::select! {
                command = inbox.recv() => match command {
                    Some(Command::Add(subscriber, state, counted)) => self.add(subscriber, state, counted),
                    Some(Command::Publish(event, _queued)) => self.publish(&event),
                    Some(Command::Disconnect) => self.subscribers.clear(),
                    None => return self.streams.detach_all(),
                },
                // Who has left frees a place at once, also where nothing is published.
                Some(_) = self.streams.join_next() => self.subscribers.retain(|subscriber| !subscriber.served.is_closed()),
            }
            self.count.store(self.subscribers.len(), std::sync::atomic::Ordering::Relaxed);
        }
    }

    fn add(&mut self, new: NewSubscriber, state: Arc<State>, counted: Weak<()>) {
        let (served, dropped) = oneshot::channel();
        let (outlet, content_type, viewer) = (new.outlet.clone(), new.content_type, new.viewer.clone());
        self.streams.spawn(serve(new, state, self.cache.clone(), dropped));
        self.subscribers.push_back(Subscriber { outlet, served, _counted: counted, content_type, viewer });
        while self.subscribers.len() > self.most {
            self.subscribers.pop_front();
        }
    }

    fn publish(&mut self, event: &OperatorEvent) {
        if self.subscribers.is_empty() {
            return;
        }
        let message = encoded(event);
        let mut records: HashMap<ContentType, Bytes> = HashMap::new();
        for Subscriber { outlet, content_type, viewer, .. } in &self.subscribers {
            if !viewer.sees_event(event) {
                continue;
            }
            let record = match event {
                OperatorEvent::AgentAdded(agent) if !viewer.sees_all_roles() => {
                    &record(&encoded(&OperatorEvent::AgentAdded(viewer.agent(agent))), *content_type)
                }
                _ => records.entry(*content_type).or_insert_with(|| record(&message, *content_type)),
            };
            outlet.send(record.clone().into());
        }
    }
}

/// Writes the state that one subscriber's stream begins with, and its heartbeats.
async fn serve(subscriber: NewSubscriber, state: Arc<State>, cache: Arc<Cache>, mut dropped: oneshot::Receiver<()>) {
    let NewSubscriber { outlet, content_type, viewer, brief, mut outdated } = subscriber;
    let first = building::build(move || subscribed(&state, &viewer, &cache, content_type, brief)).await;
    let Ok(first) = first else { return };
    let mut heartbeat = Writer::default();
    heartbeat.enumeration(number::TYPE, event::Type::Heartbeat as i32);
    let heartbeat = record(heartbeat.as_slice(), content_type);
    let mut ticks = ticks();
    ticks.tick().await;
    outlet.begin_with([first.into(), heartbeat.clone().into()]);
    loop {
        tokio::select! {
            biased;
            _ = &mut dropped => return outlet.close(),
            () = outlet.ended() => return,
            () = &mut outdated => return outlet.close(),
            _ = ticks.tick() => { outlet.send(heartbeat.clone().into()); }
        }
    }
}

/// When heartbeats are due: the first one at once, behind SUBSCRIBED, as a genuine 1.11.0 master sends it.
fn ticks() -> Interval {
    interval(HEARTBEAT)
}

fn subscribed(
    state: &Arc<State>,
    viewer: &Viewer,
    cache: &Cache,
    content_type: ContentType,
    brief: Option<Brief>,
) -> Bytes {
    let interval = HEARTBEAT.as_secs_f64();
    let text = match content_type {
        ContentType::Json => json::object(|o| {
            o.field("type", "SUBSCRIBED");
            o.object("subscribed", |o| {
                o.object("get_state", |o| match brief {
                    Some(brief) => brief.write(o, state, viewer),
                    None => operator::get_state(&mut Answer::Json(o), state, viewer, cache),
                });
                o.field("heartbeat_interval_seconds", &interval);
            });
        })
        .into_bytes(),
        ContentType::Protobuf | ContentType::RecordIo => {
            let mut writer = Writer::default();
            writer.enumeration(number::TYPE, event::Type::Subscribed as i32);
            writer.message(number::SUBSCRIBED, |writer| {
                writer.message(number::subscribed::GET_STATE, |writer| operator::get_state(&mut Answer::Protobuf(writer), state, viewer, cache));
                writer.double(number::subscribed::HEARTBEAT_INTERVAL_SECONDS, interval);
            });
            writer.finish()
        }
    };
    recordio::encode(&text)
}

/// An encoded event as a record.
fn record(event: &[u8], content_type: ContentType) -> Bytes {
    match content_type {
        ContentType::Protobuf | ContentType::RecordIo => recordio::encode(event),
        ContentType::Json => {
            let mut text = String::new();
            if let Some(descriptor) = MessageDescriptor::find("mesos.v1.master.Event") {
                json::print_wire(&mut text, descriptor, event, false);
            }
            recordio::encode(text.as_bytes())
        }
    }
}

/// Less than GET_FRAMEWORKS shows: no resources and no constraints, but every time, 0 for one that has not come.
fn framework_message(framework: &Framework) -> response::get_frameworks::Framework {
    response::get_frameworks::Framework {
        framework_info: (*framework.info).clone(),
        active: framework.active,
        connected: framework.connected(),
        recovered: framework.recovered(),
        registered_time: Some(framework.registered_time.to_time_info()),
        reregistered_time: Some(framework.reregistered_time.to_time_info()),
        unregistered_time: Some(framework.unregistered_time.unwrap_or_default().to_time_info()),
        ..response::get_frameworks::Framework::default()
    }
}

/// The event as a `mesos.master.Event`.
fn encoded(event: &OperatorEvent) -> Vec<u8> {
    use event::Type;
    let (kind, field) = match event {
        OperatorEvent::TaskAdded { .. } => (Type::TaskAdded, number::TASK_ADDED),
        OperatorEvent::TaskUpdated { .. } => (Type::TaskUpdated, number::TASK_UPDATED),
        OperatorEvent::AgentAdded(_) => (Type::AgentAdded, number::AGENT_ADDED),
        OperatorEvent::AgentRemoved(_) => (Type::AgentRemoved, number::AGENT_REMOVED),
        OperatorEvent::FrameworkAdded(_) => (Type::FrameworkAdded, number::FRAMEWORK_ADDED),
        OperatorEvent::FrameworkUpdated(_) => (Type::FrameworkUpdated, number::FRAMEWORK_UPDATED),
        OperatorEvent::FrameworkRemoved(_) => (Type::FrameworkRemoved, number::FRAMEWORK_REMOVED),
    };
    let mut writer = Writer::default();
    writer.enumeration(number::TYPE, kind as i32);
    writer.message(field, |writer| match event {
        OperatorEvent::TaskAdded { task, .. } => writer.message(number::task_added::TASK, |writer| writer.fields(task.fields().rest())),
        OperatorEvent::TaskUpdated { task, status, .. } => {
            task.framework_id.encode(writer, number::task_updated::FRAMEWORK_ID);
            writer.bytes(number::task_updated::STATUS, status);
            writer.enumeration(number::task_updated::STATE, task.state as i32);
        }
        OperatorEvent::AgentAdded(agent) => writer.message(number::agent_added::AGENT, |writer| model::agent(writer, agent)),
        OperatorEvent::AgentRemoved(id) => id.encode(writer, number::agent_removed::AGENT_ID),
        OperatorEvent::FrameworkAdded(framework) => {
            writer.made(number::framework_added::FRAMEWORK, &framework_message(framework));
        }
        OperatorEvent::FrameworkUpdated(framework) => {
            writer.made(number::framework_updated::FRAMEWORK, &framework_message(framework));
        }
        OperatorEvent::FrameworkRemoved(framework) => {
            writer.made(number::framework_removed::FRAMEWORK_INFO, &*framework.info);
        }
    });
    writer.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_heartbeat_comes_with_the_subscription() {
        let mut ticks = ticks();
        let first = tokio::time::timeout(HEARTBEAT / 2, ticks.tick()).await;
        assert!(first.is_ok(), "no heartbeat at once");
        assert_eq!(ticks.period(), HEARTBEAT);
    }

    #[tokio::test]
    async fn the_core_waits_for_a_hub_that_is_far_behind() {
        let subscribers = Subscribers::start(1, Arc::default());
        let _listening = Arc::downgrade(&subscribers.audience);
        (0..2 * MOST_QUEUED).for_each(|_| subscribers.publish(OperatorEvent::AgentRemoved("agent".to_owned().into())));
        assert!(Arc::strong_count(&subscribers.queued) > 2 * MOST_QUEUED);
        let waiting = subscribers.clone();
        tokio::task::spawn_blocking(move || waiting.keep_pace()).await.unwrap();
        assert!(Arc::strong_count(&subscribers.queued) <= MOST_QUEUED);
    }
}

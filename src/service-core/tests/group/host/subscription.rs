//! Stands for the SDK: it subscribes again after each failure, and repeats what the calls have set.

use std::cell::RefCell;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use outcomes::runner::Waiting;
use proto::mesos::v1::FrameworkInfo;
use service_core::runner::host::{self, Call, Clock as _, Delivery, Received};
use service_core::runner::{Leadership, QUIET_PERIOD};
use service_core::scheduler::{Input, Scheduler, Wait};

use super::{Candidacy, Failure, Host};
use crate::cluster::{Event, Info, Stream};
use crate::world::{Path, TICK, World, seconds};

const DEFAULT_REFUSAL: Duration = seconds(5);

/// The response to a SUBSCRIBE.
enum Response {
    Accepted(String, Stream),
    Removed,
    Missing,
}

enum Link {
    Closed,
    /// It outlasts a canceled wait for an event.
    Opening(Pin<Box<dyn Future<Output = Response>>>),
    Subscribed(Stream),
    /// A call has failed, and the scheduler has not heard of that yet.
    Broken,
}

pub struct Subscription {
    host: Host,
    leadership: Option<Arc<Leadership<Candidacy>>>,
    /// These two are repeated in each SUBSCRIBE.
    info: RefCell<Info>,
    is_suppressed: RefCell<bool>,
    link: RefCell<Link>,
    waits_since: Option<Duration>,
}

fn taken_over() -> Failure {
    Failure("Another process has taken over the framework".to_owned())
}

impl Subscription {
    pub fn new(
        host: Host,
        framework: &FrameworkInfo,
        leadership: Option<Arc<Leadership<Candidacy>>>,
    ) -> Self {
        Self {
            info: Info::new(framework, host.machine).into(),
            host,
            leadership,
            is_suppressed: true.into(),
            link: Link::Closed.into(),
            waits_since: None,
        }
    }

    fn open(&self) -> impl Future<Output = Response> + use<> {
        let (host, leadership) = (self.host.clone(), self.leadership.clone());
        let (info, is_suppressed) = (self.info.borrow().clone(), *self.is_suppressed.borrow());
        async move {
            let is_permitted = match leadership {
                Some(leadership) => leadership.confirm().await,
                None => true,
            };
            if is_permitted {
                host.world().check_lease(host.machine);
                let subscribe = |world: &mut World| subscribe(world, &host, info, is_suppressed);
                if let Ok(Some(response)) = host.ask_master(subscribe).await {
                    return response;
                }
            }
            host.sleep(seconds(1)).await;
            Response::Missing
        }
    }

    /// Returns whether the master has confirmed the call.
    fn deliver(&self, call: Call<'_>, stream: &Stream) -> Result<bool, Failure> {
        let (mut world, mut info) = (self.host.world(), self.info.borrow_mut());
        let is_lost = |world: &mut World| world.lost_calls.is_some_and(|odds| world.one_in(odds));
        if !world.reaches_master(self.host.machine) || is_lost(&mut world) {
            return Ok(false);
        }
        if !world.master.is_subscriber(&info.id, stream) {
            let has_successor = matches!(stream.borrow().back(), Some(Event::FailedOver));
            return if has_successor {
                Err(taken_over())
            } else {
                Ok(false)
            };
        }

        let mut notes = self.host.notes.borrow_mut();
        let witness = notes.witnesses.get_mut(&info.name).unwrap();
        let (id, mut updated) = (&info.id, None);
        match call {
            Call::Launch(launch) => world.launch(id, launch, &witness.definition),
            Call::Decline(ids, refusal) => world.decline(&ids, refusal.unwrap_or(DEFAULT_REFUSAL)),
            Call::DeclineInverse(..) => unreachable!("the model has no maintenance"),
            Call::Acknowledge(status) => {
                witness.has_acknowledged_failure = witness.has_seen_failure;
                world.acknowledge(&status);
            }
            Call::Reconcile(tasks) => world.reconcile(id, &tasks),
            Call::Kill(task) => world.kill(id, &task),
            Call::Revive => world.set_suppressed(id, false),
            Call::Suppress => world.set_suppressed(id, true),
            Call::UpdateFramework {
                framework,
                wants_offers,
            } => {
                let id = id.clone();
                let info = Info {
                    id,
                    ..Info::new(framework, info.machine)
                };
                world.update_framework(info.clone());
                // It clears the filters only if it revives the role.
                if world.master.frameworks[&info.id].is_suppressed == wants_offers {
                    world.set_suppressed(&info.id, !wants_offers);
                }
                updated = Some((info, !wants_offers));
            }
            Call::Teardown => {
                world.check_own_teardown(id);
                world.tear_down(id);
            }
        }
        let is_confirmed = !is_lost(&mut world);
        if let Some(updated) = updated.filter(|_| is_confirmed) {
            (*info, *self.is_suppressed.borrow_mut()) = updated;
        }
        Ok(is_confirmed)
    }

    async fn send(&self, call: Call<'_>) -> Result<Delivery, Failure> {
        let stream = match &*self.link.borrow() {
            Link::Subscribed(stream) => stream.clone(),
            _ => return Ok(Delivery::Unknown),
        };
        self.host.transmit(20).await;
        if self.deliver(call, &stream)? {
            return Ok(Delivery::Confirmed);
        }
        self.host
            .log(format_args!("{}: A call fails", self.info.borrow().name));
        self.link.replace(Link::Broken);
        Ok(Delivery::Unknown)
    }
}

/// `None` if the master is not ready, or its response is lost.
fn subscribe(world: &mut World, host: &Host, info: Info, is_suppressed: bool) -> Option<Response> {
    if !world.has_registry() {
        return None;
    }
    let name = info.name.clone();
    let response = match world.subscribe(info, is_suppressed) {
        Some((id, stream)) => {
            let mut notes = host.notes.borrow_mut();
            world.note_subscription(notes.witnesses.get_mut(&name).unwrap(), &id);
            Response::Accepted(id, stream)
        }
        None => Response::Removed,
    };
    let is_lost = world.lost_calls.is_some() && world.one_in(30);
    (!is_lost).then_some(response)
}

async fn next_event(host: &Host, stream: &Stream) -> Event {
    loop {
        if host.world().reaches_master(host.machine) {
            if let Some(event) = stream.borrow_mut().pop_front() {
                return event;
            }
        } else if host.world().one_in(20) {
            // It takes a while to miss the heartbeats.
            return Event::Input(Input::Disconnected);
        }
        host.sleep(TICK).await;
    }
}

impl host::Subscription<Failure> for Subscription {
    async fn next(&mut self) -> Result<Option<Received>, Failure> {
        if matches!(self.link.get_mut(), Link::Closed) {
            self.link = Link::Opening(Box::pin(self.open())).into();
        }
        let link = self.link.get_mut();
        match link {
            Link::Opening(opening) => match opening.await {
                Response::Accepted(id, stream) => {
                    self.info.get_mut().id.clone_from(&id);
                    *link = Link::Subscribed(stream);
                    return Ok(Some(Received::Subscribed(id)));
                }
                Response::Removed => return Ok(None),
                Response::Missing => {}
            },
            Link::Subscribed(stream) => match next_event(&self.host, stream).await {
                Event::FailedOver => return Err(taken_over()),
                Event::Input(Input::Disconnected) => {}
                Event::Input(input) => return Ok(Some(Received::Other(input))),
            },
            Link::Closed | Link::Broken => {}
        }
        *link = Link::Closed;
        Ok(Some(Received::Disconnected(String::new())))
    }

    async fn call(&self, call: Call<'_>) -> Result<Delivery, Failure> {
        let (host, name) = (&self.host, &self.info.borrow().name.clone());
        match &call {
            // The SDK sends nothing for an update of the master's own.
            Call::Acknowledge(status) if status.uuid.is_none() => return Ok(Delivery::Confirmed),
            Call::Launch(_) | Call::Kill(_) => {
                host.world()
                    .check_authority(&host.notes.borrow().witnesses[name]);
            }
            Call::Revive => *self.is_suppressed.borrow_mut() = false,
            Call::Suppress => *self.is_suppressed.borrow_mut() = true,
            Call::UpdateFramework { .. } if self.cause_of_wait().is_some() => {
                host.world().took(Path::PublishedWait);
            }
            _ => {}
        }

        let is_launch = matches!(call, Call::Launch(_));
        let delivery = self.send(call).await?;
        let mut notes = host.notes.borrow_mut();
        if is_launch && notes.witnesses[name].has_all_on_one_agent {
            notes.stacked_at = Some(host.now());
        }
        Ok(delivery)
    }

    /// This model subscribes only while it is asked for an event.
    async fn pause_during<T>(&self, work: impl Future<Output = T>) -> T {
        work.await
    }

    fn follow_wait(&mut self, _: &str, scheduler: &Scheduler) {
        let waits = matches!(scheduler.wait(), Some(Wait::Offer(_) | Wait::Hosts(_)));
        self.waits_since = waits.then(|| self.waits_since.unwrap_or(self.host.now()));
    }

    fn cause_of_wait(&self) -> Option<Waiting> {
        (self.host.now() >= self.waits_since? + QUIET_PERIOD).then(|| Waiting {
            request: "a replica".to_owned(),
            resources: String::new(),
            cause: "no offer fits".to_owned(),
        })
    }
}

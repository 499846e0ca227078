//! The loop around a master's core, as in the daemon: inputs wait in an [`Inbox`], a batch takes time, and its effects
//! leave at its end.

use std::cell::Cell;
use std::time::Duration;

use master_core::dispatch::{Inbox, Next, Source, Takeover, is_registration};
use master_core::ids::FrameworkId;
use master_core::state::Leadership;
use master_core::{Config, Effect, Event, IncomingMessage, Instant, Now, WallTime};

use crate::checks::causes::Subject;
use crate::checks::harm::{note_listed_ids, timed_out_frameworks};
use crate::checks::orders::{Order, refused_teardown};
use crate::checks::sharing;
use crate::network::{address, node_of};
use crate::nodes::hooks::HookHistory;
use crate::random::hash;
use crate::world::{EPOCH, MICROSECOND, MILLISECOND, Node, SECOND, World};
use crate::{Tracing, checks};

/// The longest time that most inputs take, even in a slow core.
const USUAL_COST: u64 = 50 * MICROSECOND;

/// One waiting agent counts as a storm of registrations, so that other inputs overtake it.
const STORM_SIZE: usize = 1;

pub enum Input {
    Event(Event),
    /// A call that changes nothing and takes this long.
    Busy(u64),
    /// Replaces the core with a follower that has this configuration.
    Demoted(Box<Config>),
}

impl Input {
    fn is_registration(&self) -> bool {
        matches!(self, Self::Event(Event::Message { message, .. })
            if is_registration(message.name(), &message.encode_to_vec()))
    }

    fn resubscribed_framework(&self) -> Option<FrameworkId> {
        match self {
            Self::Event(Event::SchedulerCall {
                call,
                stream: Some(_),
                ..
            }) => call.framework_id.as_ref().map(FrameworkId::from),
            Self::Event(Event::Message {
                message:
                    message @ (IncomingMessage::Call(_) | IncomingMessage::ReregisterFramework(_)),
                ..
            }) => IncomingMessage::resubscribed_framework(message.name(), &message.encode_to_vec()),
            _ => None,
        }
    }
}

/// The loop of one process.
#[derive(Default)]
pub struct CoreLoop {
    inbox: Inbox<Input>,
    takeovers: u64,
    /// A batch has begun, and its effects have not left yet.
    pub busy: bool,
    /// A planned slow input: how many inputs and allocations come before it, and how long it takes.
    pub slow_after: Option<(u64, u64)>,
    /// The longest pause of the process that the core has not been told of.
    pub paused_for: u64,
    /// How often the core was replaced.
    pub demotions: u64,
}

/// What happens when a batch ends.
struct Output {
    effects: Vec<Effect>,
    began: u64,
    successor: Option<Box<Config>>,
}

pub fn master_time(at: u64) -> Now {
    Now {
        instant: Instant(at),
        wall: WallTime((EPOCH + at) as i64),
    }
}

/// The core's clock during one batch, which runs ahead of the world's. The batch reads it at its start, after each
/// input, and after a slice of allocation. Each reading but the first adds the cost of that work.
struct Clock {
    seed: u64,
    /// The highest cost.
    cost: u64,
    started: Cell<bool>,
    at: Cell<u64>,
    slow_after: Cell<Option<(u64, u64)>>,
}

impl Clock {
    fn advance(&self, time: u64) {
        self.at.set(self.at.get() + time);
    }

    fn read(&self) -> Now {
        if self.started.replace(true) {
            let random = hash(&[self.seed, self.at.get()]);
            let most = match random >> 62 {
                0 => self.cost,
                _ => self.cost.min(USUAL_COST),
            };
            self.advance(random.checked_rem(most).unwrap_or(0));
            match self.slow_after.take() {
                Some((0, time)) => self.advance(time),
                Some((before, time)) => self.slow_after.set(Some((before - 1, time))),
                None => {}
            }
        }
        master_time(self.at.get())
    }
}

impl World {
    /// Queues an event that the master itself has caused.
    pub fn master_event(&mut self, master: usize, event: Event) {
        self.master_input(master, Source::Master, Input::Event(event));
    }

    pub fn master_input(&mut self, master: usize, source: Source, input: Input) {
        self.queue_input(master, source, input);
        self.run_core(master);
    }

    /// [`Self::run_core`] must follow.
    pub fn queue_input(&mut self, master: usize, source: Source, input: Input) {
        let (host, now) = (&mut self.masters[master], Instant(self.now));
        let CoreLoop {
            inbox, takeovers, ..
        } = &mut host.core_loop;
        if input.is_registration() {
            inbox.set_storm_size(STORM_SIZE);
            return inbox.push_registration(source, now, input);
        }
        let Some((core, framework)) = host.core.as_ref().zip(input.resubscribed_framework()) else {
            return inbox.push(source, now, input);
        };
        *takeovers += 1;
        inbox.push_takeover(
            *takeovers,
            Takeover::new(core.state(), framework, source),
            now,
            input,
        );
        // No call waits on a simulated connection.
        inbox.cut(*takeovers);
    }

    /// The step `busy`.
    pub fn slow_down(&mut self, master: usize, after: Option<u64>, time: u64) {
        let node = Node::Master(master);
        self.after(node, 0, move |world| match after {
            Some(inputs) => world.masters[master].core_loop.slow_after = Some((inputs, time)),
            None => {
                let client = Source::Client(address(node));
                world.master_input(master, client, Input::Busy(time));
            }
        });
    }

    /// Runs batches until the core is busy or has nothing to do, and sets the master's timer.
    pub fn run_core(&mut self, master: usize) {
        while self.violation.is_none() && self.core_has_work(master) {
            let Some((output, end)) = self.run_batch(master) else {
                return;
            };
            self.masters[master].core_loop.busy = true;
            if end == self.now {
                self.end_batch(master, output);
                continue;
            }
            if end - self.now > MILLISECOND {
                self.calm_at = self.calm_at.max(end);
            }
            self.after(Node::Master(master), end - self.now, move |world| {
                world.end_batch(master, output);
                world.run_core(master);
            });
        }
        self.set_master_timer(master);
    }

    fn core_has_work(&mut self, master: usize) -> bool {
        let (host, now) = (&mut self.masters[master], Instant(self.now));
        let Some(core) = host.core.as_mut().filter(|_| !host.core_loop.busy) else {
            return false;
        };
        let inbox = &mut host.core_loop.inbox;
        core.hold_inputs(inbox, now, host.outlets.held(now));
        inbox.is_ready() || core.next_timeout().is_some_and(|due| due <= now)
    }

    /// Also returns the time at which the batch ends.
    fn run_batch(&mut self, master: usize) -> Option<(Output, u64)> {
        let (host, began) = (&mut self.masters[master], self.now);
        let (core, core_loop) = (host.core.as_mut()?, &mut host.core_loop);
        let clock = Clock {
            seed: self.seed,
            cost: self
                .cost
                .min(if self.ending { USUAL_COST } else { u64::MAX }),
            started: Cell::new(false),
            at: Cell::new(began),
            slow_after: Cell::new(core_loop.slow_after),
        };
        let paused_for = Duration::from_nanos(std::mem::take(&mut core_loop.paused_for));
        core.record_delay(Instant(began), paused_for);
        let (mut routine, mut successor, mut checked) = (true, None, Ok(()));
        let mut orders = Vec::new();
        let mut disconnected = Vec::new();
        let removed_before = timed_out_frameworks(core.state());
        let limited = sharing::state_with_limits(core.state());
        note_listed_ids(&mut self.launches, core.state());
        let batch = core.run_batch(
            &mut core_loop.inbox,
            || clock.read(),
            |_| (),
            |core, now, input| {
                match input {
                    Input::Busy(time) => clock.advance(time),
                    Input::Demoted(config) => {
                        successor = Some(config);
                        return Next::EndBatch;
                    }
                    Input::Event(Event::SchedulerCall { .. } | Event::OperatorCall { .. })
                        if core.state().leadership == Leadership::Follower => {}
                    // The guard `message_senders`.
                    Input::Event(Event::Message { from, message, .. })
                        if core.impersonated(&from, &message).is_some() => {}
                    Input::Event(event) => {
                        routine &= matches!(event, Event::PingRound { .. });
                        if let Event::Exited { pid } = &event
                            && let Node::Agent(agent) = node_of(&pid.to_string())
                        {
                            disconnected.push(agent);
                        }
                        self.refused_teardowns
                            .extend(refused_teardown(core, &event));
                        let order = Order::of(core, &event, began);
                        if let Err(broken) = host.hooks.take(core, now, event, &mut self.counts) {
                            checked = Err(broken);
                        }
                        orders.extend(order.filter(|order| order.was_handled(core)));
                    }
                }
                Next::Continue
            },
        );
        core_loop.slow_after = clock.slow_after.get();
        note_listed_ids(&mut self.launches, core.state());
        let mut removed = timed_out_frameworks(core.state());
        removed.retain(|framework| !removed_before.contains(framework));
        let mut effects = batch.effects;
        let idle = routine
            && effects
                .iter()
                .all(|effect| matches!(effect, Effect::Log(_)));
        if !idle {
            checked = checked.and_then(|()| checks::master(core));
        }
        if let Some(before) = limited {
            checked = checked.and_then(|()| sharing::limits_hold(&before, core.state()));
        }
        if let Err((invariant, detail)) = checked {
            self.violate(invariant, format!("m{master}: {detail}"));
        }
        for order in orders {
            self.record_order(order);
        }
        for framework in removed {
            self.record_removal(framework, clock.at.get());
        }
        self.watch_forgotten_executors();
        for agent in disconnected {
            self.add_cause(Subject::Disconnected(agent), clock.at.get());
        }
        effects.retain(|effect| !self.is_forgotten_kill(effect));
        let output = Output {
            effects,
            began,
            successor,
        };
        Some((output, clock.at.get()))
    }

    fn end_batch(&mut self, master: usize, output: Output) {
        let (node, took) = (Node::Master(master), self.now - output.began);
        if took > MILLISECOND {
            self.allow_for_delay(master, output.began);
        }
        if took > SECOND {
            self.count("slow batch");
            self.note(Tracing::Summary, node, || {
                format!("was busy for {} ms", took / MILLISECOND)
            });
        }
        if let Some(config) = output.successor {
            self.masters[master].hooks = HookHistory::default();
            self.masters[master].core_loop.demotions += 1;
            self.begin_as_follower(master, *config);
        } else {
            for effect in output.effects {
                if is_visible(&effect) && self.crashes_now(node) {
                    return;
                }
                self.master_effect(master, effect);
            }
        }
        self.release_pings(master);
        let host = &mut self.masters[master];
        host.core_loop.busy = false;
        if let Some(core) = &mut host.core {
            core.record_delay(Instant(self.now), Duration::from_nanos(took));
        }
    }
}

/// Whether another process can notice the effect at once, so that a crash before it differs from a crash after it.
fn is_visible(effect: &Effect) -> bool {
    !matches!(
        effect,
        Effect::Log(_)
            | Effect::Publish(_)
            | Effect::Observe { .. }
            | Effect::StopObserving(_)
            | Effect::StartHeartbeats(_)
    )
}

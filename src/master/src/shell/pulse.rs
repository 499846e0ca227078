//! Runs [`Keepalive`] on the network thread, and measures how late that thread is.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use libprocess::{Budget, Event as Arrival, Mailbox, Node, SharedMailbox};
use master_core::dispatch::Keepalive;
use master_core::ids::ConnectionId;
use master_core::{Config, Effect, Event, Sender};

use super::{Handle, Input};
use crate::intake::{observer_id, observer_of, upid_of};
use crate::outlet::Outlet;

/// The longest time between two runs. It is shorter than any interval of pings or heartbeats, so nothing has to wake the task.
const TICK: Duration = Duration::from_millis(100);

/// The shortest time between two runs. Waking the threads costs more than a ping, so pings that
/// fall due this close together share a run. It is too short for [`Keepalive`] to see a stall.
const SHORTEST_PAUSE: Duration = Duration::from_millis(25);

struct Targets {
    keepalive: Keepalive,
    streams: HashMap<ConnectionId, Outlet>,
}

/// See the module's documentation.
#[derive(Clone)]
pub(super) struct Pulse {
    node: Node,
    shell: Handle,
    targets: Arc<Mutex<Targets>>,
    /// Of all observers. Not the master's: no pong waits behind other messages.
    pongs: Arc<SharedMailbox>,
}

impl Pulse {
    /// Starts the task. It ends with the loop.
    pub(super) fn start(config: &Config, node: &Node, shell: &Handle) -> Self {
        let (pongs, mailbox) = SharedMailbox::open();
        let targets = Targets {
            keepalive: Keepalive::new(config),
            streams: HashMap::new(),
        };
        let pulse = Self {
            node: node.clone(),
            shell: shell.clone(),
            targets: Arc::new(Mutex::new(targets)),
            pongs: Arc::new(pongs),
        };
        node.network_thread()
            .spawn(pulse.clone().run(mailbox, node.separate_budget("master")));
        pulse
    }

    fn targets(&self) -> MutexGuard<'_, Targets> {
        self.targets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Executes an effect that concerns pings or heartbeats. `outlet` is that of the stream whose heartbeats start.
    pub(super) fn follow(&self, effect: &Effect, outlet: Option<&Outlet>) {
        let mut targets = self.targets();
        targets
            .keepalive
            .follow(self.shell.delays().clock().instant(), effect);
        match effect {
            // It exists already if the effect is repeated.
            Effect::Observe { observer, .. } => drop(
                self.node
                    .spawn_process_in(&observer_id(*observer), &self.pongs),
            ),
            Effect::StopObserving(observer) => self.node.terminate(&observer_id(*observer)),
            Effect::StartHeartbeats(connection) => targets
                .streams
                .extend(outlet.map(|outlet| (*connection, outlet.clone()))),
            Effect::StreamClose { connection } => drop(targets.streams.remove(connection)),
            _ => {}
        }
    }

    /// Ends all pings and heartbeats, for a successor with this configuration.
    pub(super) fn reset(&self, config: &Config) {
        let fresh = Targets {
            keepalive: Keepalive::new(config),
            streams: HashMap::new(),
        };
        let old = std::mem::replace(&mut *self.targets(), fresh);
        old.keepalive
            .observers()
            .for_each(|observer| self.node.terminate(&observer_id(observer)));
    }

    async fn run(self, mut pongs: Mailbox, budget: Arc<Budget>) {
        let (delays, clock) = (self.shell.delays(), self.shell.delays().clock());
        let (mut next, mut next_tick) = (clock.instant(), clock.instant());
        loop {
            let late = delays.begin_at(next);
            let mut due = std::pin::pin!(tokio::time::sleep_until(clock.to_std(next).into()));
            loop {
                tokio::select! {
                    biased;
                    () = &mut due => break,
                    Some(arrival) = pongs.recv() => self.receive(arrival),
                }
            }
            (0..pongs.len())
                .filter_map(|_| pongs.try_recv())
                .for_each(|arrival| self.receive(arrival));
            if self.shell.inputs().is_closed() {
                return;
            }
            let (now, mut targets) = (clock.instant(), self.targets());
            // Not for every ping: in a large cluster, both pings and pauses are many.
            if now >= next_tick {
                self.record_pauses(&mut targets, &budget, now);
                next_tick = now + TICK;
            }
            self.send_what_is_due(&mut targets, now);
            next = targets
                .keepalive
                .next_timeout()
                .map_or(next_tick, |at| at.min(next_tick))
                .max(now + SHORTEST_PAUSE);
            drop(late);
        }
    }

    fn record_pauses(&self, targets: &mut Targets, budget: &Budget, now: master_core::Instant) {
        let (pauses, handshakes) = (budget.take_pauses(), self.node.take_handshake_pauses());
        // A connection's own earlier messages are in the inbox, which knows whose fault their wait is.
        let shared = pauses
            .iter()
            .chain(&handshakes)
            .filter(|pause| pause.shared);
        let longest = shared.map(|pause| pause.length).max();
        self.shell.delays().record(longest.unwrap_or_default());
        let nodes = pauses.iter().map(|pause| SocketAddr::from(pause.node));
        targets.keepalive.reading_paused(now, nodes);
        let waits = handshakes
            .iter()
            .map(|wait| (wait.node.into(), wait.length));
        targets.keepalive.handshakes_paused(now, waits);
    }

    fn receive(&self, arrival: Arrival) {
        if let Arrival::Message(message) = arrival
            && message.name == "mesos.internal.PongSlaveMessage"
            && let Some(observer) = observer_of(&message.to)
        {
            let keepalive = &mut self.targets().keepalive;
            if let Some(event) = keepalive.pong(observer) {
                self.report(event);
            }
            keepalive.align(observer);
        }
    }

    /// The lock is held, so that no ping overtakes a change of its content.
    fn send_what_is_due(&self, targets: &mut Targets, now: master_core::Instant) {
        let (effects, events) = targets.keepalive.run(now);
        for effect in &effects {
            match effect {
                Effect::Send {
                    from: Sender::Observer(observer),
                    to,
                    message,
                } => {
                    upid_of(to).inspect(|to| {
                        self.node.send(
                            &observer_id(*observer),
                            to,
                            message.name(),
                            message.encode_to_vec(),
                        )
                    });
                }
                Effect::StreamEvent { connection, .. } => {
                    _ = targets
                        .streams
                        .get(connection)
                        .map(|outlet| outlet.send_effect(effect))
                }
                _ => {}
            }
        }
        events.into_iter().for_each(|event| self.report(event));
    }

    fn report(&self, event: Event) {
        // Fails only if the loop has ended.
        let _ = self.shell.inputs().try_send(Input::Event(event));
    }
}

//! The master's decisions under messages of any content and order: after each, its books agree. It has one agent and
//! one framework with an offer, under the ids of a recorded cluster, so that recorded messages mean something.
#![no_main]

use std::collections::VecDeque;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use master_core::ids::Ticket;
use master_core::message::IncomingMessage;
use master_core::registry::{Contents, RegistryOperation};
use master_core::{Config, Effect, Event, Instant, Master, Now, WallTime};
use proto::mesos::{self, internal as m, scheduler};

const MASTER_ID: &str = "2a9d1093-e032-4850-beac-9166cd9884e9";
const SENDERS: &[&str] = &["slave(1)@127.0.0.1:5061", "scheduler-1@127.0.0.1:5062", "other@127.0.0.1:5063", "@0.0.0.0:0"];
const NAMES: &[&str] = &[
    "mesos.internal.RegisterSlaveMessage",
    "mesos.internal.ReregisterSlaveMessage",
    "mesos.internal.UnregisterSlaveMessage",
    "mesos.internal.UpdateSlaveMessage",
    "mesos.internal.StatusUpdateMessage",
    "mesos.internal.UpdateOperationStatusMessage",
    "mesos.internal.ExitedExecutorMessage",
    "mesos.internal.ExecutorToFrameworkMessage",
    "mesos.scheduler.Call",
    "mesos.internal.RegisterFrameworkMessage",
    "mesos.internal.ReregisterFrameworkMessage",
    "mesos.internal.UnregisterFrameworkMessage",
    "mesos.internal.DeactivateFrameworkMessage",
    "mesos.internal.ResourceRequestMessage",
    "mesos.internal.LaunchTasksMessage",
    "mesos.internal.ReviveOffersMessage",
    "mesos.internal.KillTaskMessage",
    "mesos.internal.StatusUpdateAcknowledgementMessage",
    "mesos.internal.FrameworkToExecutorMessage",
    "mesos.internal.ReconcileTasksMessage",
    "mesos.internal.AuthenticateMessage",
];

include!("steps.rs");

struct World {
    master: Master,
    registry: Contents,
    waiting: VecDeque<(Ticket, RegistryOperation)>,
    now: u64,
    aborted: bool,
}

impl World {
    fn new() -> World {
        let info = mesos::MasterInfo {
            id: MASTER_ID.into(),
            ip: 0,
            port: 5050,
            pid: Some("master@127.0.0.1:5050".into()),
            ..mesos::MasterInfo::default()
        };
        let master = Master::new(Config { shuffle_agents: false, ..Config::new(info) }, WallTime(0));
        let mut world =
            World { master, registry: m::Registry::default().into(), waiting: VecDeque::new(), now: 0, aborted: false };
        world.handle(Event::Elected);
        world.handle(Event::RegistryRecovered(Box::default()));
        world.done();
        let slave = mesos::SlaveInfo {
            hostname: "a".into(),
            checkpoint: Some(true),
            resources: resources::Resources::parse("cpus:4;mem:4096;disk:1024;ports:[31000-32000]", "*").unwrap_or_default(),
            ..mesos::SlaveInfo::default()
        };
        let version = Some("1.11.0".to_owned());
        let register = m::RegisterSlaveMessage { slave, version, ..m::RegisterSlaveMessage::default() };
        world.message(SENDERS[0], register.into());
        world.done();
        let framework_info = mesos::FrameworkInfo { user: "u".into(), name: "f".into(), ..mesos::FrameworkInfo::default() };
        let call = scheduler::Call {
            r#type: Some(scheduler::call::Type::Subscribe as i32),
            subscribe: Some(scheduler::call::Subscribe { framework_info, ..scheduler::call::Subscribe::default() }),
            ..scheduler::Call::default()
        };
        world.message(SENDERS[1], call.into());
        world.wait(2);
        assert_eq!(world.master.state().agents.len(), 1);
        assert_eq!(world.master.state().offers.len(), 1);
        world
    }

    fn handle(&mut self, event: Event) {
        if self.aborted {
            return;
        }
        let now = i64::try_from(self.now).unwrap_or(i64::MAX);
        let now = Now { instant: Instant(self.now), wall: WallTime(now) };
        self.master.take(now, event);
        for effect in self.master.settle(now) {
            match effect {
                Effect::ApplyRegistry { ticket, operation } => self.waiting.push_back((ticket, operation)),
                // What is sent must be what a peer accepts.
                Effect::Send { message, .. } => {
                    message.encode_to_vec();
                }
                Effect::Abort { .. } => self.aborted = true,
                _ => {}
            }
        }
        if let Err(text) = master_core::invariants::check(&self.master) {
            panic!("invariant broken: {text}");
        }
    }

    fn message(&mut self, from: &str, message: IncomingMessage) {
        let Ok(from) = from.parse() else { return };
        self.handle(Event::Message { from, message, principal: None });
    }

    fn done(&mut self) {
        while let Some((ticket, operation)) = self.waiting.pop_front() {
            let result = operation.apply(&mut self.registry);
            self.handle(Event::RegistryApplied { ticket, result });
        }
    }

    fn wait(&mut self, seconds: u8) {
        // A quarter of an hour is enough for every timer that matters here; an allocation a second takes its time.
        if self.now > 900_000_000_000 {
            return;
        }
        let end = self.now + u64::from(seconds) * 1_000_000_000;
        while let Some(next) = self.master.next_timeout().filter(|next| next.0 <= end) {
            self.now = self.now.max(next.0);
            self.handle(Event::Timeout);
            if self.aborted {
                return;
            }
        }
        self.now = end;
    }
}

fuzz_target!(|data: &[u8]| {
    let mut world = World::new();
    for step in steps(data).into_iter().take(50) {
        match step {
            Step::Message(name, from, body) => {
                if let Some(Ok(message)) = IncomingMessage::decode(name, &Bytes::copy_from_slice(body)) {
                    world.message(from, message);
                }
            }
            Step::Done => world.done(),
            Step::Wait(seconds) => world.wait(seconds),
            Step::Exited(peer) => {
                if let Ok(pid) = peer.parse() {
                    world.handle(Event::Exited { pid });
                }
            }
        }
    }
});

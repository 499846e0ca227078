//! Hosts the master's core and its part in the election.

use std::time::Duration;

use bytes::Bytes;
use master_core::election::{Standing, Step};
use master_core::ids::ObserverId;
use master_core::state::Leadership;
use master_core::{Config, Effect, Event, IncomingMessage, Master, Now, Recipient, Sender};
use proto::mesos::MasterInfo;
use proto::mesos::master_info::{Capability, capability::Type};

use crate::hooks::HookHistory;
use crate::network::{Link, Message, address, node_of};
use crate::random::hash;
use crate::replicas::{Replica, Term};
use crate::world::{EPOCH, Node, SECOND, World};
use crate::{Tracing, checks};

pub struct MasterHost {
    pub core: Option<Master>,
    pub info: MasterInfo,
    standing: Standing,
    /// Set while this master leads.
    pub term: Option<Term>,
    pub replica: Replica,
    pub hooks: HookHistory,
}

impl MasterHost {
    pub fn new(initialized: bool) -> Self {
        let info = MasterInfo::default();
        Self {
            core: None,
            standing: Standing::new(info.clone()),
            info,
            term: None,
            replica: Replica::new(initialized),
            hooks: HookHistory::default(),
        }
    }
}

impl World {
    fn master_now(&self) -> Now {
        Now {
            instant: master_core::Instant(self.now),
            wall: master_core::WallTime((EPOCH + self.now) as i64),
        }
    }

    /// Upstream's timeouts, shortened so that a run takes few events.
    fn master_config(&mut self, master: usize) -> Config {
        let node = Node::Master(master);
        let seed = hash(&[self.identity(node), self.now]);
        let capabilities = [Type::AgentUpdate, Type::AgentDraining, Type::QuotaV2];
        let info = MasterInfo {
            id: format!("{:08x}", seed as u32),
            pid: Some(format!("master@{}", address(node))),
            capabilities: capabilities
                .map(|kind| Capability {
                    r#type: Some(kind as i32),
                })
                .into(),
            ..MasterInfo::default()
        };
        Config {
            seed,
            agent_ping_timeout: Duration::from_secs(8),
            max_agent_ping_timeouts: 2,
            agent_reregister_timeout: Duration::from_secs(20),
            allocation_interval: Duration::from_secs(3),
            allocator_recovery_timeout: Duration::from_secs(10),
            offer_timeout: Some(Duration::from_secs(10)),
            heartbeat_interval: Duration::from_secs(3600),
            hook_modules: self.cluster.number("hooks").unwrap_or(0) as usize,
            ..Config::new(info)
        }
    }

    pub fn start_master(&mut self, master: usize) {
        self.start_replica(master);
        self.begin_as_follower(master);
    }

    /// In a new process, or in place of a master that has lost leadership.
    fn begin_as_follower(&mut self, master: usize) {
        let (config, now, detail) = (self.master_config(master), self.master_now(), self.detail());
        let host = &mut self.masters[master];
        host.info = config.info.clone();
        host.standing = Standing::new(config.info.clone());
        host.hooks = HookHistory::default();
        let mut core = match host.core.take() {
            Some(deposed) => deposed.successor(config, now),
            None => Master::new(config, now.wall),
        };
        core.set_detail(detail);
        host.core = Some(core);
        self.contend(master);
        self.watch(Node::Master(master));
    }

    pub fn master_detects(&mut self, master: usize, leader: Option<&MasterInfo>) {
        let step = self.masters[master].standing.detected(leader);
        self.election_step(master, step);
    }

    pub fn master_loses_candidacy(&mut self, master: usize) {
        let step = self.masters[master].standing.lost_candidacy();
        self.election_step(master, step);
    }

    pub fn election_step(&mut self, master: usize, step: Step) {
        let node = Node::Master(master);
        match step {
            Step::Follow | Step::Stay => {}
            Step::Contend => self.contend(master),
            Step::Lead => {
                self.count("election");
                self.note(Tracing::Summary, node, || "is elected".to_owned());
                self.master_event(master, Event::Elected);
                self.start_term(master);
            }
            Step::Lost(reason) => {
                self.count("demotion");
                self.check_demotion(node, &reason);
                self.note(Tracing::Summary, node, || format!("steps down: {reason}"));
                if !self.cluster.has("recontend") || self.masters[master].replica.failed {
                    return self.stop(node, SECOND, false);
                }
                self.masters[master].term = None;
                self.withdraw(&self.masters[master].info.id.clone());
                self.begin_as_follower(master);
            }
            Step::Exit(reason) => self.violate("no daemon gives up", format!("{node}: {reason}")),
        }
    }

    /// The master that ZooKeeper names, once it has recovered the registry.
    pub fn leader(&self) -> Option<(usize, &Master)> {
        let master = self.zookeeper.leader()?;
        Some((
            master,
            self.masters[master]
                .core
                .as_ref()
                .filter(|core| core.state().is_leading())?,
        ))
    }

    pub fn master_receives(&mut self, master: usize, message: &Message) {
        let (Some(Ok(decoded)), Ok(from)) = (
            IncomingMessage::decode(&message.name, &message.body),
            message.from.parse(),
        ) else {
            return self.violate(
                "messages decode",
                format!("{} from {}", message.name, message.from),
            );
        };
        let observer = message
            .to
            .strip_prefix("slave-observer(")
            .and_then(|rest| rest.split_once(')')?.0.parse().ok());
        let to = observer.map_or(Recipient::Master, |number| {
            Recipient::Observer(ObserverId(number))
        });
        self.master_event(
            master,
            Event::Message {
                from,
                to,
                message: decoded,
                principal: None,
            },
        );
    }

    pub fn master_event(&mut self, master: usize, event: Event) {
        let (node, now) = (Node::Master(master), self.master_now());
        let queued = self.call_behind_launch(master, &event);
        let Some(core) = &mut self.masters[master].core else {
            return;
        };
        if matches!(
            event,
            Event::SchedulerCall { .. } | Event::OperatorCall { .. }
        ) && core.state().leadership == Leadership::Follower
        {
            return;
        }
        let routine = matches!(
            event,
            Event::Timeout
                | Event::Message {
                    to: Recipient::Observer(_),
                    ..
                }
        );
        let effects = core.handle(now, event);
        let is_ping = |effect: &Effect| {
            matches!(
                effect,
                Effect::Send {
                    from: Sender::Observer(_),
                    ..
                }
            )
        };
        if !(routine && effects.iter().all(is_ping))
            && let Err((invariant, detail)) = checks::master(core)
        {
            self.violate(invariant, format!("{node}: {detail}"));
        }
        if let Some(framework) = queued {
            self.check_call_is_queued(master, &framework);
        }
        for effect in effects {
            if !matches!(effect, Effect::Log(_) | Effect::Publish(_)) && self.crashes_now(node) {
                return;
            }
            self.master_effect(master, effect);
        }
        self.set_master_timer(master);
    }

    /// One timer serves the core, the registrar and the replica.
    pub fn set_master_timer(&mut self, master: usize) {
        let host = &self.masters[master];
        let core = host
            .core
            .as_ref()
            .and_then(Master::next_timeout)
            .map(|at| at.0);
        let due = [
            core,
            host.term.as_ref().and_then(|term| term.deadline),
            host.replica.next_timeout(),
        ];
        self.set_timer(
            Node::Master(master),
            due.into_iter().flatten().min(),
            move |world| {
                world.log_timeouts(master);
                world.master_event(master, Event::Timeout);
            },
        );
    }

    fn master_effect(&mut self, master: usize, effect: Effect) {
        let node = Node::Master(master);
        match effect {
            Effect::Decorate(hooks) => self.decorate(master, hooks),
            Effect::AgentLost(_) => self.count("hook for a lost agent"),
            Effect::Send { from, to, message } => {
                self.check_decorated(master, &message);
                let from = match from {
                    Sender::Master => self.masters[master].info.pid().to_owned(),
                    Sender::Observer(observer) => {
                        format!("slave-observer({})@{}", observer.0, address(node))
                    }
                };
                let (name, body) = (message.name().to_owned(), message.encode_to_vec().into());
                self.send(
                    node,
                    Message {
                        from,
                        to: to.to_string(),
                        name,
                        body,
                    },
                );
            }
            Effect::Link { pid, .. } => {
                let pid = pid.to_string();
                self.link(node, node_of(&pid), Link::Process(pid));
            }
            Effect::Respond { request, response } => self.responded(request.0, response),
            Effect::OpenStream { stream, .. } => {
                let stream = stream.connection.0;
                self.link(node, subscriber(stream), Link::Stream(stream));
            }
            Effect::StreamEvent { connection, event } => {
                let (to, event) = (subscriber(connection.0), Bytes::from(event));
                self.transmit(node, to, move |world| {
                    world.stream_event(to, connection.0, event)
                });
            }
            Effect::StreamClose { connection } => {
                let to = subscriber(connection.0);
                self.transmit(node, to, move |world| world.stream_ended(to, connection.0));
            }
            Effect::ApplyRegistry { ticket, operation } => {
                self.apply_to_registry(master, ticket, operation)
            }
            Effect::Log(record) => self.note(Tracing::Everything, node, || record.text),
            Effect::Abort { reason } => {
                self.violate("no daemon gives up", format!("{node}: {reason}"))
            }
            _ => {}
        }
    }
}

/// The ID of a framework's stream number `count`. It names the framework, so that no table is needed.
pub fn stream_id(framework: usize, count: u64) -> u64 {
    count << 8 | framework as u64
}

fn subscriber(stream: u64) -> Node {
    Node::Framework((stream & 0xff) as usize)
}

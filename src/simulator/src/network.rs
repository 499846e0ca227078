//! TCP as libprocess uses it: one ordered connection for each direction between two machines.
//!
//! A partition holds packets back. They are lost if the connection is reset, and a sender that has linked to its peer is then
//! told. Nobody is told of those that are lost when a stalled connection is replaced.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;

use bytes::Bytes;

use crate::Tracing;
use crate::world::{Action, MILLISECOND, Node, World};

/// Who is told when a connection breaks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Link {
    /// The sender linked to this PID.
    Process(String),
    /// The master has unlinked this PID. Only its authentication ends with the connection.
    Released(String),
    /// Both ends of a scheduler's event stream.
    Stream(u64),
    /// A master's authentication session with this process.
    Session(String),
}

#[derive(Default)]
pub struct Connection {
    /// Packets with their times of arrival, and what a renewal of the link does to them.
    packets: VecDeque<(u64, OnRenewal, Action)>,
    links: BTreeSet<Link>,
    /// The life of the process that accepted the connection.
    peer: Option<u64>,
    pub blocked_until: u64,
    /// Extra latency, and until when it applies.
    pub delay: (u64, u64),
    /// A planned reset: the number of packets that still arrive.
    pub reset_after: Option<u64>,
}

/// A libprocess message.
pub struct Message {
    pub from: String,
    pub to: String,
    pub name: String,
    pub body: Bytes,
}

/// Mirrors `libprocess/src/outbound/resend.rs`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnRenewal {
    Arrives,
    IsLost,
    KeepsConnection,
}

impl OnRenewal {
    fn of(message: &Message) -> Self {
        match message.name.trim_start_matches("mesos.internal.") {
            "PingSlaveMessage"
            | "PongSlaveMessage"
            | "StatusUpdateMessage"
            | "StatusUpdateAcknowledgementMessage" => Self::Arrives,
            "ApplyOperationMessage" => Self::KeepsConnection,
            _ => Self::IsLost,
        }
    }
}

/// Executors use their number as their port, above this one.
pub const EXECUTOR_PORTS: usize = 20_000;

pub fn address(node: Node) -> SocketAddr {
    match node {
        Node::Master(number) => ([10, 0, 1, number as u8], 5050).into(),
        Node::Agent(number) => ([10, 0, 2, number as u8], 5051).into(),
        Node::Framework(number) => ([10, 0, 3, number as u8], 9000).into(),
        Node::Executor(number) => ([10, 0, 4, 0], (EXECUTOR_PORTS + number) as u16).into(),
        Node::Outside => ([10, 0, 0, 0], 1).into(),
    }
}

/// The number in an agent's hostname.
pub fn agent_number(hostname: &str) -> usize {
    hostname[1..].parse().expect("an agent's hostname")
}

pub fn node_of(pid: &str) -> Node {
    let address = pid
        .split_once('@')
        .and_then(|(_, address)| address.parse::<std::net::SocketAddrV4>().ok());
    match address.map(|address| (address.ip().octets(), address.port())) {
        Some(([10, 0, 1, number], _)) => Node::Master(number.into()),
        Some(([10, 0, 2, number], _)) => Node::Agent(number.into()),
        Some(([10, 0, 3, number], _)) => Node::Framework(number.into()),
        Some(([10, 0, 4, _], port)) => Node::Executor(usize::from(port) - EXECUTOR_PORTS),
        _ => Node::Outside,
    }
}

impl World {
    pub fn connection(&mut self, from: Node, to: Node) -> &mut Connection {
        self.connections.entry((from, to)).or_default()
    }

    /// Runs `arrive` in the receiver, unless the packet is lost.
    pub fn transmit(&mut self, from: Node, to: Node, arrive: impl FnOnce(&mut World) + 'static) {
        let (now, latency) = (self.now, self.chance(from, to.slot(), self.latency));
        let connection = self.connection(from, to);
        let (extra, until) = connection.delay;
        let previous = connection.packets.back().map_or(0, |(at, ..)| *at);
        let at = previous.max(now + latency + if now < until { extra } else { 0 });
        connection
            .packets
            .push_back((at, OnRenewal::Arrives, Box::new(arrive)));
        self.after(Node::Outside, at - now, move |world| {
            world.deliver_next(from, to)
        });
    }

    fn deliver_next(&mut self, from: Node, to: Node) {
        let (now, receiver) = (self.now, self.process(to).clone());
        let connection = self.connection(from, to);
        let Some((at, ..)) = connection.packets.front() else {
            return;
        };
        let due = connection.blocked_until.max(receiver.paused_until).max(*at);
        if due > now {
            return self.after(Node::Outside, due - now, move |world| {
                world.deliver_next(from, to)
            });
        }
        if connection
            .reset_after
            .take_if(|count| *count == 0)
            .is_some()
        {
            self.count("reset");
            self.record_connection_fault(from, to, 0);
            return self.reset(from, to);
        }
        let is_stale = connection.peer.is_some_and(|life| life != receiver.life);
        if !receiver.up || is_stale {
            // An idle connection to a machine that lost power breaks only when it is next used, however late that is.
            if is_stale && matches!(to, Node::Agent(_)) {
                self.record_fault(to, 0);
            }
            return self.reset(from, to);
        }
        connection.reset_after = connection.reset_after.map(|count| count - 1);
        connection.peer = (!connection.links.is_empty()).then_some(receiver.life);
        if let Some((.., arrive)) = connection.packets.pop_front() {
            arrive(self);
        }
    }

    pub fn send(&mut self, from: Node, message: Message) {
        let to = node_of(&message.to);
        let on_renewal = OnRenewal::of(&message);
        let arrive = move |world: &mut World| {
            if !message.name.ends_with("ngSlaveMessage") {
                world.note(Tracing::Everything, to, || {
                    format!("<- {from} {}", message.name)
                });
            }
            match to {
                Node::Master(master) => world.master_receives(master, &message),
                Node::Agent(agent) => world.agent_receives(agent, &message),
                Node::Framework(_) => world.driver_receives(to, message),
                Node::Executor(executor) => world.custom_executor_receives(executor, &message),
                Node::Outside => {}
            }
        };
        match (from, to) {
            (Node::Executor(_), _) | (_, Node::Executor(_)) => self.after(to, MILLISECOND, arrive),
            _ => {
                self.transmit(from, to, arrive);
                if let Some(packet) = self.connection(from, to).packets.back_mut() {
                    packet.1 = on_renewal;
                }
            }
        }
    }

    pub fn link(&mut self, from: Node, to: Node, link: Link) {
        if let (Node::Master(_), Link::Process(pid)) = (from, &link) {
            let links = &mut self.connection(from, to).links;
            if links.remove(&Link::Released(pid.clone())) {
                links.insert(link.clone());
            }
        }
        if matches!(
            (from, to),
            (Node::Master(_), Node::Agent(_)) | (Node::Agent(_), Node::Master(_))
        ) && self.connection(from, to).links.contains(&link)
        {
            self.renew(from, to);
        }
        if !matches!(to, Node::Executor(_)) && self.connection(from, to).links.insert(link) {
            self.transmit(from, to, |_| {});
        }
    }

    /// A repeated link gives up what was written before the sender noticed a partition that lasts long enough for a replacement.
    fn renew(&mut self, from: Node, to: Node) {
        let now = self.now;
        let connection = self.connection(from, to);
        let Some(&(first, ..)) = connection.packets.front() else {
            return;
        };
        let packets = connection.packets.iter_mut();
        let written: Vec<_> = packets
            .take_while(|packet| packet.0 < first + 500 * MILLISECOND)
            .collect();
        if connection.blocked_until > now.max(first + 1500 * MILLISECOND)
            && written
                .iter()
                .all(|packet| packet.1 != OnRenewal::KeepsConnection)
        {
            for packet in written
                .into_iter()
                .filter(|packet| packet.1 == OnRenewal::IsLost)
            {
                packet.2 = Box::new(|_| {});
            }
        }
    }

    /// Ends a master's link. A reset drops the packets in flight, and the next packet opens a new connection.
    pub fn unlink(&mut self, from: Node, pid: String, reset: bool) {
        let connection = self.connection(from, node_of(&pid));
        if connection.links.remove(&Link::Process(pid.clone())) {
            connection.links.insert(Link::Released(pid));
        }
        if reset && !connection.packets.is_empty() {
            connection.packets.clear();
            connection.peer = None;
        }
    }

    /// Drops the packets in flight and reports the broken links.
    pub fn reset(&mut self, from: Node, to: Node) {
        let connection = self.connection(from, to);
        let lost = connection.packets.drain(..).count();
        connection.peer = None;
        let links = std::mem::take(&mut connection.links);
        if !links.is_empty() {
            self.note(Tracing::Summary, from, || {
                format!("loses its connection to {to} with {lost} packets")
            });
        }
        for link in links {
            match link {
                Link::Process(pid) => {
                    self.after(from, 0, move |world| world.link_broke(from, &pid))
                }
                Link::Session(client) | Link::Released(client) => {
                    self.after(from, 0, move |world| {
                        if let Node::Master(master) = from {
                            world.masters[master].authenticator.forget(&client);
                        }
                    })
                }
                Link::Stream(stream) => {
                    for end in [from, to] {
                        let delay = self.chance(end, 0, self.latency);
                        self.after(end, delay, move |world| world.stream_broke(end, stream));
                    }
                }
            }
        }
    }

    fn link_broke(&mut self, node: Node, pid: &str) {
        match (node, pid.parse()) {
            (Node::Master(master), Ok(pid)) => self.master_loses_link(master, pid),
            (Node::Agent(agent), _) => {
                self.agent_event(
                    agent,
                    agent_core::Event::Exited {
                        pid: agent_core::ids::Pid::new(pid),
                    },
                );
            }
            _ => {}
        }
    }

    fn stream_broke(&mut self, node: Node, stream: u64) {
        if let Node::Master(master) = node {
            self.client_left(master, stream);
        } else {
            self.stream_ended(node, stream);
        }
    }

    /// A process has ended. Its kernel closes its connections, unless the whole machine lost power.
    pub fn close_connections(&mut self, node: Node, power_cut: bool) {
        for peer in self.machines() {
            let outgoing = self.connection(node, peer);
            outgoing.links.clear();
            outgoing.peer = None;
            if power_cut {
                outgoing.packets.clear();
            } else if let Some(life) = self.connection(peer, node).peer {
                self.transmit(node, peer, move |world| {
                    if world.connection(peer, node).peer == Some(life) {
                        world.reset(peer, node);
                    }
                });
            }
        }
    }
}

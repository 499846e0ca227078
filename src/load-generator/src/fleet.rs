//! All agents: their addresses, connections and timers.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Name;
use tokio::net::TcpListener;

use crate::agent::Agent;
use crate::bodies::Catalog;
use crate::control::{AgentCounters, Config, Leader, Security};
use crate::network::{self, BACKLOG, Host, Message};
use crate::random::Random;
use crate::tls::{Identity, Issuer};

const FIRST_IP: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);

/// How often all agents look for overdue pings and acknowledgements.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The sender of a message: a process at one of the hosts.
pub struct Process {
    pub host: usize,
    pub pid: String,
}

/// What all agents share.
pub struct Context {
    pub now: Instant,
    pub leader: Option<Leader>,
    pub followed_at: Instant,
    pub security: Option<Security>,
    pub agents_per_address: usize,
    pub random: Random,
    pub counters: AgentCounters,
    /// Times at which to wake an agent.
    pub timers: BinaryHeap<Reverse<(Instant, usize)>>,
    hosts: Vec<Host>,
}

impl Context {
    pub fn send<M: prost::Message + Name>(&mut self, from: &Process, to: &str, message: &M) {
        self.send_encoded(from, to, M::NAME, &[message.encode_to_vec().into()]);
    }

    pub fn send_encoded(&mut self, from: &Process, to: &str, name: &str, body: &[Bytes]) {
        if let Some(leader) = self.leader {
            self.hosts[from.host].send(leader.master, &from.pid, to, name, body);
        }
    }
}

pub struct Fleet {
    agents: Vec<Agent>,
    context: Context,
    swept: Instant,
}

impl Fleet {
    /// A listener has room in its backlog for a connection to each of its addresses.
    pub fn new(config: &Config) -> io::Result<(Self, Vec<TcpListener>)> {
        let (catalog, sharing) = (Catalog::new(config)?, config.agents_per_address.get());
        let issuer = config.security.as_ref().map(Issuer::new).transpose()?;
        let mut random = Random::new(config.seed);
        let (mut agents, mut hosts, mut listeners, mut port) =
            (Vec::new(), Vec::new(), Vec::new(), 0);
        for host in 0..config.agents.div_ceil(sharing) {
            if host % BACKLOG as usize == 0 {
                let listener = network::listen()?;
                port = listener.local_addr()?.port();
                listeners.push(listener);
            }
            let ip = Ipv4Addr::from_bits(FIRST_IP.to_bits() + host as u32);
            hosts.push(Host::new(
                ip,
                issuer.as_ref().map(|issuer| issuer.issue(ip)).transpose()?,
            ));
            for number in host * sharing..config.agents.min((host + 1) * sharing) {
                agents.push(Agent::new(
                    number,
                    sharing,
                    (ip, port).into(),
                    &catalog,
                    &mut random,
                ));
            }
        }
        let now = Instant::now();
        let context = Context {
            now,
            leader: None,
            followed_at: now,
            security: config.security.clone(),
            agents_per_address: sharing,
            random,
            counters: AgentCounters::default(),
            timers: BinaryHeap::new(),
            hosts,
        };
        Ok((
            Self {
                agents,
                context,
                swept: now,
            },
            listeners,
        ))
    }

    pub fn counters(&self) -> &AgentCounters {
        &self.context.counters
    }

    pub fn fail(&mut self, error: String) {
        self.context.counters.error.get_or_insert(error);
    }

    pub fn host_at(&self, address: SocketAddr) -> Option<(usize, Option<Identity>)> {
        let SocketAddr::V4(address) = address else {
            return None;
        };
        let host = address.ip().to_bits().checked_sub(FIRST_IP.to_bits())? as usize;
        Some((host, self.context.hosts.get(host)?.identity.clone()))
    }

    pub fn follow(&mut self, leader: Leader) {
        let context = &mut self.context;
        let is_new = context
            .leader
            .replace(leader)
            .is_none_or(|old| old.master != leader.master);
        context.now = Instant::now();
        context.followed_at = context.now;
        for agent in &mut self.agents {
            agent.follow(is_new, context);
        }
        for agent in self.agents.iter_mut().rev().take(leader.absent) {
            agent.stay_away();
        }
        context.counters.since_follow = Default::default();
        if is_new {
            context.counters.longest_ping_interval = 0.0;
        }
    }

    pub fn return_absent(&mut self) {
        let context = &mut self.context;
        let absent = context.leader.as_mut().map(|leader| &mut leader.absent);
        let absent = absent.map_or(0, std::mem::take);

        context.now = Instant::now();
        context.followed_at = context.now;
        for agent in self.agents.iter_mut().rev().take(absent) {
            agent.follow(false, context);
        }
    }

    pub fn tick(&mut self) {
        let context = &mut self.context;
        context.now = Instant::now();
        while let Some(&Reverse((due, number))) = context.timers.peek()
            && due <= context.now
        {
            context.timers.pop();
            self.agents[number].wake(due, context);
        }
        if context.now - self.swept >= SWEEP_INTERVAL {
            self.swept = context.now;
            self.agents
                .iter_mut()
                .for_each(|agent| agent.sweep(context));
        }
    }

    /// The number in a process ID, counted from 1 and modulo the agents at an address, selects the agent.
    /// The index of the agent at this host that a process, such as `slave(2)`, belongs to.
    fn index_of(&self, host: usize, process: &str) -> Option<usize> {
        let digits = process.trim_end_matches(')').rsplit('(').next()?;
        let position = digits.parse::<usize>().ok()?.checked_sub(1)?;
        let sharing = self.context.agents_per_address;
        Some(host * sharing + position % sharing).filter(|index| *index < self.agents.len())
    }

    pub fn receive(&mut self, host: usize, message: &Message<'_>) {
        self.context.now = Instant::now();
        if let Some(index) = self.index_of(host, message.to)
            && let Err(error) = self.agents[index].receive(message, &mut self.context)
        {
            self.fail(format!("Failed to decode a {}: {error}", message.name));
        }
    }

    /// The body of an agent's `/monitor/statistics`.
    pub fn statistics(&self, host: usize, process: &str) -> Option<String> {
        Some(self.agents[self.index_of(host, process)?].statistics())
    }
}

//! What the driving script and the generator exchange.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The frameworks and tasks come from the script, so that they are those of the other benchmarks.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    pub seed: u64,
    pub agents: usize,
    /// So many agents share an address, and with it one connection in each direction.
    pub agents_per_address: NonZeroUsize,
    pub tasks_per_agent: usize,
    /// `FrameworkInfo`s with an ID and a role.
    pub frameworks: Vec<Value>,
    /// `Task`s, from which the running tasks are drawn. Their IDs, ports and roles are replaced.
    pub services: Vec<Value>,
    pub launches: Vec<Launch>,
    /// For the agents only.
    pub security: Option<Security>,
}

/// An ACCEPT call with one task, and the resources that it needs besides one port.
#[derive(Deserialize)]
pub struct Launch {
    /// JSON text with the slots `@framework@`, `@role@`, `@offer@`, `@agent@`, `@port@` and `@uuid@`.
    pub call: String,
    pub cpus: f64,
    pub mem: f64,
    pub disk: f64,
}

#[derive(Clone, Deserialize)]
pub struct Security {
    /// The CA, which the master must trust too. It issues a certificate to each address.
    pub certificate: PathBuf,
    pub key: PathBuf,
    pub principal: String,
    pub secret: String,
}

/// Frameworks are named by their position in the configuration.
#[derive(Deserialize)]
#[serde(tag = "command", rename_all = "snake_case")]
pub enum Command {
    Status,
    /// All agents detect this leader, which may be the current one, and reregister.
    Follow(Leader),
    /// The absent agents detect the leader too.
    Return,
    /// All schedulers leave their master and subscribe to this one.
    Subscribe {
        master: SocketAddr,
    },
    /// Declines all held offers for a second.
    Decline,
    Suppress,
    /// Implicit reconciliation.
    Reconcile {
        frameworks: Vec<usize>,
    },
    /// Launches so many more tasks, one for each offer, with at most `in_flight` unfinished.
    Launch {
        tasks: u64,
        in_flight: u64,
    },
    Kill {
        framework: usize,
        task: String,
    },
    Teardown {
        framework: usize,
    },
}

#[derive(Clone, Copy, Deserialize)]
pub struct Leader {
    pub master: SocketAddr,
    /// Whether agents report their tasks. A registry fills faster without them.
    pub tasks: bool,
    /// Whether agents repeat an unanswered registration, as real ones do.
    pub retry: bool,
    /// The last so many agents do nothing until [`Command::Return`].
    #[serde(default)]
    pub absent: usize,
}

#[derive(Serialize)]
pub struct Counters<'a> {
    pub seconds: f64,
    pub cpu_seconds: f64,
    pub agents: &'a AgentCounters,
    pub schedulers: SchedulerCounters,
}

#[derive(Default, Serialize)]
pub struct AgentCounters {
    #[serde(flatten)]
    pub since_follow: Registrations,
    /// The longest time between two pings of the current master to one agent.
    pub longest_ping_interval: f64,
    /// How often an agent reregistered because pings stopped or called it disconnected.
    pub redetections: u64,
    /// Tasks whose TASK_FINISHED was acknowledged.
    pub finished: u64,
    /// Launched tasks whose framework was shut down before that.
    pub aborted: u64,
    pub repeated_updates: u64,
    pub framework_shutdowns: u64,
    /// The first event that would have ended a real agent.
    pub error: Option<String>,
}

impl AgentCounters {
    pub fn ended(&self) -> u64 {
        self.finished + self.aborted
    }
}

#[derive(Default, Serialize)]
pub struct Registrations {
    pub registered: usize,
    /// Seconds from `Follow` or `Return` to the latest agent's first SlaveReregisteredMessage.
    pub last_registered: f64,
    pub registrations: Attempts,
    pub authentications: Attempts,
}

#[derive(Default, Serialize)]
pub struct Attempts {
    pub total: u64,
    /// Of one agent.
    pub most: u64,
}

impl Attempts {
    pub fn count(&mut self, of_agent: &mut u64) {
        *of_agent += 1;
        self.total += 1;
        self.most = self.most.max(*of_agent);
    }
}

#[derive(Clone, Default, Serialize)]
pub struct SchedulerCounters {
    pub subscribed: usize,
    /// Subscriptions that ended without a teardown.
    pub disconnections: u64,
    pub last_disconnection: Option<String>,
    pub offers: u64,
    pub held_offers: usize,
    pub launched: u64,
    /// Time in which another task could have been launched, but no offer was held.
    pub seconds_without_offer: f64,
    pub reconciled: u64,
    /// All status updates, by state.
    pub updates: BTreeMap<String, u64>,
    /// The first failed task or ERROR event.
    pub error: Option<String>,
}

//! A master and its agents, as strict as the real ones in what they know and when.
//!
//! ```text
//!  a master:  elected ─► has read its registry ─► learns frameworks and tasks from each agent
//!
//!  an agent:  Connected ─► Disconnected ─► Unreachable ─► Connected
//!             a failover makes each Recovering, except those that are Unreachable
//! ```

mod agents;
mod calls;
mod endpoints;
mod master;
mod offers;
mod replicas;

pub use self::agents::{Agent, Standing};
pub use self::master::{Event, Info, Master, Stream};
pub use self::offers::{Allocation, scalar, unreserved};
pub use self::replicas::Replica;
use crate::world::World;

/// Of each agent. Only memory is scarce.
const CPUS: f64 = 100.0;
/// One slot, in megabytes: the default of `mem`.
pub const REPLICA_MEMORY: f64 = 128.0;

/// An agent's ID is its index.
fn index_of(agent_id: &str) -> usize {
    agent_id.parse().unwrap()
}

impl World {
    pub fn advance_cluster(&mut self) {
        self.notice_closed_streams();
        for agent in 0..self.agents.len() {
            self.advance_agent(agent);
        }
        self.advance_replicas();
        self.send_offers();
    }
}

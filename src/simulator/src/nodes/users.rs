//! The model of an agent's user lookups, and the scenario line `slow-lookups`.

use agent_core::Event;
use agent_core::effect::User;
use agent_core::ids::Ticket;

use crate::test_worlds::Words;
use crate::world::{Node, SECOND, World};

/// A little less than the agent lets a launch wait for a lookup.
const DROPS_LAUNCHES: u64 = 58 * SECOND;

/// The outages of the directory service, oldest first. For each user, the last one applies.
pub type Outages = Vec<Outage>;

pub struct Outage {
    user: String,
    until: u64,
    /// The lookups that have waited end with an error.
    fails: bool,
}

impl World {
    pub fn slow_lookups(&mut self, agent: usize, step: &Words) {
        let (lasts, fails) = (self.duration_of(step), step.has("fails"));
        let until = self.now + lasts;
        let user = step.at(2).to_owned();
        let outage = Outage { user, until, fails };
        self.agents[agent].lookup_outages.push(outage);
        self.calm_at = self.calm_at.max(until + SECOND);

        // A shorter wait is no reason to drop a launch.
        if fails || lasts >= DROPS_LAUNCHES {
            self.record_loss(Node::Agent(agent), lasts + SECOND);
        }
    }

    /// Carries out `Effect::LookUpUser`.
    pub fn look_up_user(&mut self, agent: usize, ticket: Ticket, name: &str) {
        let user = User {
            name: name.to_owned(),
            uid: 1000,
            gid: 1000,
            groups: None,
        };
        let (mut delay, mut result) = (0, Ok(user));
        let mut outages = self.agents[agent].lookup_outages.iter();
        let outage = outages.rfind(|outage| outage.user == name);
        if let Some(outage) = outage.filter(|outage| outage.until > self.now) {
            // The answers come in any order.
            let spread = self.chance(Node::Agent(agent), ticket.0 as usize, SECOND);
            delay = outage.until - self.now + spread;
            if outage.fails {
                result = Err(format!("No such user '{name}'"));
            }
            self.count("slow user lookup");
        }

        self.answer_agent(agent, delay, Event::UserLookedUp { ticket, result });
    }
}

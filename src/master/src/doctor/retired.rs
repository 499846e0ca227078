//! Which unreachable agents need no attention. A machine that is rebuilt or scaled in leaves its
//! agent ID in the registry for two weeks.

use std::collections::HashSet;
use std::net::SocketAddr;

use master_core::State;
use master_core::state::LastContact;

/// Seconds after which an agent without tasks or volumes is no longer expected back.
const IDLE_AGE: f64 = 3600.0;

/// The same if no master remembers what it had.
const UNKNOWN_AGE: f64 = 86_400.0;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Absence {
    Finding,
    /// With what is known about its tasks and volumes.
    Note(&'static str),
    /// Another agent is registered at its address.
    Replaced,
}

/// The addresses of the agents that could have replaced an unreachable one.
pub(super) fn successors(state: &State) -> HashSet<SocketAddr> {
    if state.unreachable_agents.is_empty() {
        return HashSet::new();
    }

    let agents = state.agents.values();
    agents.map(|agent| agent.pid.address).collect()
}

/// `age` is the number of seconds for which the agent has been unreachable.
pub(super) fn classify(
    contact: Option<LastContact>,
    age: f64,
    successors: &HashSet<SocketAddr>,
) -> Absence {
    match contact {
        Some(contact) if successors.contains(&contact.address) => Absence::Replaced,
        Some(contact) if contact.was_idle && age >= IDLE_AGE => {
            Absence::Note("It had no tasks or volumes")
        }
        None if age >= UNKNOWN_AGE => Absence::Note("Its tasks and volumes are unknown"),
        _ => Absence::Finding,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn absence(was_idle: Option<bool>, hours: f64, successor: &str) -> Absence {
        let address = "10.0.0.1:5051".parse().unwrap();
        let contact = was_idle.map(|was_idle| LastContact { address, was_idle });
        let successors = [successor.parse().unwrap()].into();
        classify(contact, hours * 3600.0, &successors)
    }

    #[test]
    fn only_an_agent_at_the_same_address_is_a_successor() {
        assert_eq!(
            absence(Some(false), 0.0, "10.0.0.1:5051"),
            Absence::Replaced
        );
        assert_eq!(absence(Some(true), 0.0, "10.0.0.1:5052"), Absence::Finding);
    }

    #[test]
    fn an_old_agent_is_a_note_unless_it_had_tasks_or_volumes() {
        let other = "10.0.0.2:5051";
        assert!(matches!(absence(Some(true), 2.0, other), Absence::Note(_)));
        assert!(matches!(absence(None, 25.0, other), Absence::Note(_)));
        assert_eq!(absence(None, 2.0, other), Absence::Finding);
        assert_eq!(absence(Some(false), 300.0, other), Absence::Finding);
    }
}

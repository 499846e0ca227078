//! `replicas = "each"`: which hosts should have a replica, according to the master's list of agents.
//!
//! | The host's agent | Without a replica | With one |
//! |---|---|---|
//! | Active, and matches `on` | *Vacant*: it is wanted, and gets a launch | Wanted |
//! | Deactivated, or does not match | Not wanted | Wanted. Only an update ends it |
//! | *Absent*: drained, silent or gone | Not wanted | Not counted, but it occupies its host |
//!
//! Offers cannot replace the list, because a full agent makes none. `kills` has the updates.

mod kills;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::confirmation::SETTLE_TIME;
use super::{Effect, Goal, Phase, RECONCILE_INTERVAL, Report, Scheduler, Task};
use crate::capacity::{Agents, Capacity, is_active};
use crate::placement::LIST_INTERVAL;

/// A long list costs the master more, so it is read less often.
const LIST_INTERVAL_PER_AGENT: Duration = Duration::from_millis(4);
/// A drained host must leave the count before doctor would report its replica as missing.
const LONGEST_LIST_INTERVAL: Duration = Duration::from_secs(20);
/// How long offers stay on for a host of which only an offer can show whether it matches.
const PROBE_TIME: Duration = Duration::from_secs(30);
/// A reconciliation brings a status for each host, and a decision looks at all hosts.
const DECISION_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Default)]
pub struct Machines {
    /// `None` until the first list.
    agents: Option<Agents>,
    /// When each active agent may first get a launch.
    usable_from: BTreeMap<String, Duration>,
    census: Census,
    /// A host whose offers may have been declined now needs one.
    needs_revival: bool,
    is_unmatched: bool,
    probe_until: Duration,
    next_list: Duration,
    next_decision: Duration,
    /// The agents that became unreachable with a new replica during the present update.
    lost_in_update: BTreeSet<String>,
}

/// The sets have host names.
#[derive(Default)]
struct Census {
    wanted: usize,
    vacant: BTreeSet<String>,
    /// The vacant hosts that may get a launch now.
    open: BTreeSet<String>,
    /// They lack a replica, and seem not to match. The list has only the last value of a repeated
    /// attribute, so that may be wrong.
    doubtful: BTreeSet<String>,
}

impl Scheduler {
    pub(super) fn is_per_host(&self) -> bool {
        self.goal == Goal::Each
    }

    /// How many hosts should have a replica. `None` with a fixed count, and until the first list.
    pub fn wanted_hosts(&self) -> Option<usize> {
        let machines = &self.machines;
        machines.agents.as_ref().map(|_| machines.census.wanted)
    }

    pub(super) fn open_hosts(&self) -> &BTreeSet<String> {
        &self.machines.census.open
    }

    pub(super) fn is_on_absent_host(&self, task: &Task) -> bool {
        let agents = self.machines.agents.as_ref();
        agents.is_some_and(|agents| !agents.contains_key(&task.agent))
    }

    /// Whether the decisions that follow a status can wait for a later input.
    pub(super) fn has_just_decided(&self) -> bool {
        self.now < self.machines.next_decision
    }

    pub(super) fn is_probing(&self) -> bool {
        self.now < self.machines.probe_until
    }

    /// If this is true, the caller must revive.
    pub(super) fn take_new_host(&mut self) -> bool {
        std::mem::take(&mut self.machines.needs_revival)
    }

    pub(super) fn decide_for_hosts(&mut self) {
        self.machines.next_decision = self.now + DECISION_INTERVAL;
        self.take_census();
        if let Some(wanted) = self.wanted_hosts() {
            self.advance_update(wanted);
            self.forget_replaced_losses(wanted);
            self.kill_on_hosts(wanted);
        }

        if self.now >= self.machines.next_list {
            // This applies only if the request fails.
            self.machines.next_list = self.now + RECONCILE_INTERVAL;
            self.effects.push(Effect::ListAgents);
        }
    }

    pub(super) fn set_machines(&mut self, agents: Agents) {
        let for_size = LIST_INTERVAL_PER_AGENT * agents.len() as u32;
        self.machines.next_list = self.now + for_size.clamp(LIST_INTERVAL, LONGEST_LIST_INTERVAL);

        // An agent can return to a new leader with a replica that no status has reported, so a
        // reconciliation must come first. While offers are on, one may already be ahead of that.
        let delay = match self.wants_offers {
            true => SETTLE_TIME,
            false => Duration::ZERO,
        };
        let usable_from = &mut self.machines.usable_from;
        usable_from.retain(|id, _| is_active(&agents, id));
        for id in agents.keys().filter(|id| is_active(&agents, id)) {
            if !usable_from.contains_key(id) {
                usable_from.insert(id.clone(), self.now + delay);
                self.next_reconciliation = self.now;
            }
        }

        let mut active = agents.iter().filter(|(_, room)| !room.is_deactivated);
        let has_current = self.live().any(|task| !self.is_old(&task.id));
        let is_unmatched = !active.any(|(id, room)| self.matches(id, room)) && !has_current;
        if !std::mem::replace(&mut self.machines.is_unmatched, is_unmatched) && is_unmatched {
            self.report(Report::NoMatchingAgent);
        }

        self.machines.agents = Some(agents);
        self.take_census();
        let vacant = self.machines.census.vacant.len();
        self.placement.pulls.set_first_launches(vacant);
    }

    fn matches(&self, agent: &str, room: &Capacity) -> bool {
        !room.is_excluded || self.allowed_agents.contains(agent)
    }

    pub(super) fn take_census(&mut self) {
        let Some(agents) = &self.machines.agents else {
            return;
        };
        // A status has only the agent's ID.
        for task in self.tasks.values_mut().filter(|one| one.hostname.is_none()) {
            task.hostname = agents.get(&task.agent).map(|room| room.hostname.clone());
        }

        let census = self.census(agents);
        let machines = &mut self.machines;
        let has_new_doubt = !census.doubtful.is_subset(&machines.census.doubtful);
        if has_new_doubt {
            machines.probe_until = self.now + PROBE_TIME;
        }
        machines.needs_revival |= has_new_doubt || !census.open.is_subset(&machines.census.open);
        machines.census = census;
    }

    fn census(&self, agents: &Agents) -> Census {
        let occupied = hosts_of(self.tasks.values());
        let staying = (self.tasks.values())
            .filter(|task| task.phase != Phase::Stopping && agents.contains_key(&task.agent));
        let mut wanted = hosts_of(staying);
        let names_attribute = (self.definition().on.iter()).any(|one| one.attribute.is_some());

        let mut census = Census::default();
        for (id, room) in agents.iter().filter(|(_, room)| !room.is_deactivated) {
            let (host, matches) = (&room.hostname, self.matches(id, room));
            if matches {
                wanted.insert(host);
            }
            if occupied.contains(host.as_str()) {
                continue;
            }

            if matches {
                census.vacant.insert(host.clone());
                if self.now >= self.machines.usable_from[id] {
                    census.open.insert(host.clone());
                }
            } else if names_attribute {
                census.doubtful.insert(host.clone());
            }
        }
        census.wanted = wanted.len();
        census
    }
}

fn hosts_of<'a>(tasks: impl Iterator<Item = &'a Task>) -> BTreeSet<&'a str> {
    tasks.filter_map(|task| task.hostname.as_deref()).collect()
}

//! Finds out which replicas really serve, before another one is killed.
//!
//! The last update is not enough evidence for that. A returning agent may have more updates queued,
//! and the master reports a disconnected agent's tasks as running. So a replica counts only if its
//! agent is in two lists that are some seconds apart, and a reconciliation after those confirms it.

use std::time::Duration;

use super::{Effect, Scheduler};
use crate::capacity::Agents;

/// The time between the two lists, and between attempts.
pub const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Responses that take longer are too old to act on.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub struct Confirmation {
    step: Step,
    /// When the step ends or times out.
    until: Duration,
    /// The agents that were in every list of this attempt.
    agents: Agents,
}

#[derive(Clone, Copy, Default)]
enum Step {
    #[default]
    Idle,
    FirstList,
    Settling,
    SecondList,
    Reconciling,
}

impl Confirmation {
    fn begin(&mut self, step: Step, until: Duration) {
        self.step = step;
        self.until = until;
    }

    pub fn set_agents(&mut self, now: Duration, mut listed: Agents) {
        match self.step {
            Step::FirstList => {
                self.agents = listed;
                self.begin(Step::Settling, now + SETTLE_TIME);
            }
            Step::SecondList => {
                listed.retain(|id, _| self.agents.contains_key(id));
                self.agents = listed;
                self.step = Step::Reconciling;
            }
            Step::Idle | Step::Settling | Step::Reconciling => {}
        }
    }
}

impl Scheduler {
    /// Takes the next step. After the last, returns the agents whose tasks are as we know them.
    pub(super) fn confirm(&mut self) -> Option<Agents> {
        match (self.confirmation.step, self.now >= self.confirmation.until) {
            (Step::Settling, true) => {
                self.confirmation
                    .begin(Step::SecondList, self.now + TIMEOUT);
                self.effects.push(Effect::ListAgents);
                self.reconcile();
            }
            (_, true) => {
                self.confirmation.begin(Step::FirstList, self.now + TIMEOUT);
                self.effects.push(Effect::ListAgents);
            }
            (Step::Reconciling, false) if self.has_all_responses() => {
                self.confirmation.begin(Step::Idle, self.now + SETTLE_TIME);
                return Some(std::mem::take(&mut self.confirmation.agents));
            }
            (_, false) => {}
        }
        None
    }

    fn has_all_responses(&self) -> bool {
        self.live()
            .filter(|task| self.confirmation.agents.contains_key(&task.agent))
            .all(|task| task.unconfirmed_since.is_none())
    }
}

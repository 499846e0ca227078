//! Kills extra replicas, but only while the wanted number of others is healthy.
//!
//! The last update is not enough evidence for that. A returning agent may have more updates queued, and the master
//! reports a disconnected agent's tasks as running. So a replica counts only if its agent is in two lists that are
//! some seconds apart, and a reconciliation after those confirms it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Effect, Goal, Phase, Report, Scheduler, Task};

/// How long a replica must have been healthy to count, and the interval between attempts.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Responses that take longer are too old to act on.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub struct Surplus {
    step: Step,
    /// When the step ends or times out.
    until: Duration,
    /// The agents that were in every list of this attempt.
    agents: BTreeSet<String>,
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

impl Surplus {
    fn begin(&mut self, step: Step, until: Duration) {
        self.step = step;
        self.until = until;
    }

    pub fn set_agents(&mut self, now: Duration, listed: BTreeSet<String>) {
        match self.step {
            Step::FirstList => {
                self.agents = listed;
                self.begin(Step::Settling, now + SETTLE_TIME);
            }
            Step::SecondList => {
                self.agents.retain(|agent| listed.contains(agent));
                self.step = Step::Reconciling;
            }
            Step::Idle | Step::Settling | Step::Reconciling => {}
        }
    }
}

impl Scheduler {
    pub(super) fn remove_surplus(&mut self) {
        let Goal::Replicas(wanted) = self.goal else {
            return;
        };
        let has_surplus =
            self.live().count() > wanted || self.tasks.values().any(|task| task.is_surplus);
        if !has_surplus || self.healthy_count() < wanted {
            self.surplus = Surplus::default();
            return;
        }
        match (self.surplus.step, self.now >= self.surplus.until) {
            (Step::Settling, true) => {
                self.surplus
                    .begin(Step::SecondList, self.now + CONFIRMATION_TIMEOUT);
                self.effects.push(Effect::ListAgents);
                self.reconcile();
            }
            (_, true) => {
                self.surplus
                    .begin(Step::FirstList, self.now + CONFIRMATION_TIMEOUT);
                self.effects.push(Effect::ListAgents);
            }
            (Step::Reconciling, false) => {
                let reachable: Vec<_> = self
                    .live()
                    .filter(|task| self.surplus.agents.contains(&task.agent))
                    .collect();
                if reachable
                    .iter()
                    .any(|task| task.unconfirmed_since.is_some())
                {
                    return;
                }
                if let Some(kept) = self.choose_kept(reachable, wanted) {
                    self.kill_all_except(&kept);
                }
                self.surplus.begin(Step::Idle, self.now + SETTLE_TIME);
            }
            (_, false) => {}
        }
    }

    /// The IDs of `wanted` healthy replicas: on as many agents as possible, and otherwise the longest healthy.
    fn choose_kept(&self, mut candidates: Vec<&Task>, wanted: usize) -> Option<BTreeSet<String>> {
        candidates.retain(|task| self.is_healthy(task));
        candidates.sort_by_key(|task| task.changed_at);
        let mut load = BTreeMap::new();
        let mut ranked = Vec::new();
        for task in candidates {
            let position_on_agent = load.entry(&task.agent).or_insert(0);
            *position_on_agent += 1;
            ranked.push((*position_on_agent, task));
        }
        ranked.sort_by_key(|(position_on_agent, _)| *position_on_agent);
        let kept = ranked.get(..wanted)?;
        let is_settled = kept
            .iter()
            .all(|(_, task)| self.now >= task.changed_at + SETTLE_TIME);
        is_settled.then(|| kept.iter().map(|(_, task)| task.id.clone()).collect())
    }

    fn kill_all_except(&mut self, kept: &BTreeSet<String>) {
        for task in self
            .tasks
            .values_mut()
            .filter(|task| !kept.contains(&task.id))
        {
            if task.phase != Phase::Stopping {
                // From here on it never counts again, because the KILL may arrive at any time.
                task.phase = Phase::Stopping;
                task.is_surplus = true;
                self.effects
                    .push(Effect::Report(Report::Surplus(task.clone())));
            }
            if task.is_surplus {
                self.effects.push(Effect::Kill(task.clone()));
            }
        }
    }
}

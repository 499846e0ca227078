//! Executes the scheduler's calls in the model, and checks them against the true state of the tasks.

use super::*;
use crate::mesos::run::placement::Launch;
use crate::mesos::run::scheduler::{Effect, Report};

/// No scheduler can know of a failure that is more recent than this.
const NEWS_DELAY: Duration = Duration::from_millis(1500);

impl World {
    pub fn feed(&mut self, input: Input) {
        for effect in self.scheduler.handle(self.now, input) {
            if self.loses_calls && self.below(60) == 0 {
                self.disconnect();
            }
            self.execute(effect);
        }
    }

    fn execute(&mut self, effect: Effect) {
        match effect {
            // The SDK repeats these two.
            Effect::Revive => self.is_suppressed = false,
            Effect::Suppress => self.is_suppressed = true,
            _ if !self.is_subscribed => {}
            Effect::Launch(launch) => self.launch(launch),
            Effect::Decline(ids) => self
                .offers
                .retain(|offer, _| ids.iter().all(|id| id.value != *offer)),
            Effect::Acknowledge(status) => {
                if let Some(process) = self.processes.get_mut(&status.task_id.value) {
                    process.unacknowledged.retain(|update| *update != *status);
                }
            }
            Effect::Reconcile(tasks) if tasks.is_empty() => {
                for agent in 0..self.links.len() {
                    if self.links[agent] != Link::Unreachable {
                        self.tasks_on(agent)
                            .iter()
                            .for_each(|id| self.reconcile(id, agent));
                    }
                }
            }
            Effect::Reconcile(tasks) => tasks
                .iter()
                .for_each(|task| self.reconcile(&task.id, task.agent.parse().unwrap())),
            Effect::Kill(task) => self.kill(&task.id),
            Effect::ListAgents => {
                let connected =
                    (0..self.links.len()).filter(|agent| self.links[*agent] == Link::Connected);
                self.inbox.push_back(Input::Agents(
                    connected.map(|agent| agent.to_string()).collect(),
                ));
            }
            Effect::Report(Report::Changed(task) | Report::Surplus(task)) => {
                self.trace.push(format!("{:?} {task:?}", self.now))
            }
            Effect::DeclineInverse(_) | Effect::Report(_) => {}
        }
    }

    fn launch(&mut self, launch: Launch) {
        let is_valid = self.offers.remove(&launch.offer.value).is_some();
        for task in launch.tasks {
            let id = task.task_id.value;
            let agent = task.agent_id.value.parse().unwrap();
            assert!(
                self.used_ids.insert(id.clone()),
                "seed {}: {id} is reused",
                self.seed
            );
            if !is_valid {
                self.send_from_master(status(&id, agent, TaskDropped), Reason::InvalidOffers);
                continue;
            }
            self.launches += 1;
            let process = Process {
                agent,
                actual: status(&id, agent, TaskStaging),
                known_to_master: status(&id, agent, TaskStaging),
                unacknowledged: VecDeque::new(),
                is_kill_pending: false,
                last_healthy: None,
                last_connected: None,
            };
            self.processes.insert(id, process);
        }
    }

    pub(super) fn reconcile(&mut self, id: &str, agent: usize) {
        let response = match (self.links[agent], self.processes.get(id)) {
            (Link::Recovering, _) => return,
            (Link::Unreachable, _) => status(id, agent, TaskUnreachable),
            (_, Some(process)) => process.known_to_master.clone(),
            (_, None) => status(id, agent, TaskGone),
        };
        self.send_from_master(response, Reason::Reconciliation);
    }

    fn kill(&mut self, id: &str) {
        let Some(victim) = self.processes.get_mut(id) else {
            return;
        };
        victim.is_kill_pending = true;
        self.kills += 1;
        if let Goal::Replicas(wanted) = self.goal {
            let serves = |process: &&Process| {
                !process.is_kill_pending
                    && process
                        .last_healthy
                        .min(process.last_connected)
                        .is_some_and(|time| time + NEWS_DELAY >= self.now)
            };
            let others = self.processes.values().filter(serves).count();
            assert!(
                others >= wanted,
                "seed {}: {id} is killed at {:?} with {others} healthy others after {:#?}",
                self.seed,
                self.now,
                self.trace
            );
        }
    }
}

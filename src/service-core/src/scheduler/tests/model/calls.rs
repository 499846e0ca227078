//! Executes the scheduler's calls in the model, and checks them against the true state of the tasks.

use super::*;
use crate::capacity::Capacity;
use crate::placement::Launch;
use crate::pulls::ImageSource;
use crate::scheduler::{Effect, Report, Update};
use crate::sites::{Site, Sites};

/// No scheduler can know of a failure that is more recent than this.
const NEWS_DELAY: Duration = Duration::from_millis(1500);

impl World {
    pub fn feed(&mut self, input: Input) {
        let has_offers = matches!(input, Input::Offers(_));
        for effect in self.scheduler.handle(self.now, input) {
            if self.loses_calls && self.below(60) == 0 {
                self.disconnect();
            }
            self.execute(effect);
        }
        assert!(!has_offers || self.offers.is_empty(), "an offer is held");
    }

    fn execute(&mut self, effect: Effect) {
        match effect {
            // The SDK repeats these two.
            Effect::Revive => {
                self.is_suppressed = false;
                self.filters.clear();
            }
            Effect::Suppress => self.is_suppressed = true,
            _ if !self.is_subscribed => {}
            Effect::Launch(launch) => self.launch(launch),
            Effect::Decline(ids) | Effect::DeclineUnfit(ids) => self
                .offers
                .retain(|offer, _| ids.iter().all(|id| id.value != *offer)),
            Effect::DeclineUntilRevive(ids) => {
                let agents = ids.iter().filter_map(|id| self.offers.remove(&id.value));
                self.filters.extend(agents);
            }
            Effect::RecordFailedUpdate { .. } => {
                self.failed_version = Some(self.template.version.clone());
            }
            Effect::Report(Report::Replaced(task)) => self.check_replacement(&task.id),
            Effect::Acknowledge(status) => {
                self.has_acknowledged_failure |= self.scheduler.update == Update::Failed;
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
                let listed = (0..self.links.len()).filter(|agent| self.is_listed(*agent));
                let agents = listed.map(|agent| (agent.to_string(), self.room(agent)));
                let agents = agents.collect();
                self.inbox.push_back(Input::Sites(self.sites()));
                self.inbox.push_back(Input::Agents(agents));
            }
            Effect::Report(Report::Changed(task) | Report::Surplus(task)) => {
                self.trace.push(format!("{:?} {task:?}", self.now))
            }
            Effect::DeclineInverse(_) | Effect::Report(_) => {}
        }
    }

    fn is_listed(&self, agent: usize) -> bool {
        self.links[agent] == Link::Connected
            || self.links[agent] == Link::Disconnected && self.deactivated.contains(&agent)
    }

    fn sites(&self) -> Sites {
        let registered = (0..self.links.len())
            .filter(|agent| matches!(self.links[*agent], Link::Connected | Link::Disconnected));
        let site =
            |agent: usize| Site::new(&agent.to_string(), [("rack", rack(agent))].into_iter());
        registered
            .map(|agent| (agent.to_string(), site(agent)))
            .collect()
    }

    fn room(&self, agent: usize) -> Capacity {
        Capacity {
            is_deactivated: self.deactivated.contains(&agent),
            hostname: agent.to_string(),
            is_suitable: self.has_volumes(agent),
            free: [1.0, self.free_memory(agent), 0.0],
            ..Capacity::default()
        }
    }

    fn launch(&mut self, launch: Launch) {
        let is_valid = self.offers.remove(&launch.offer.value).is_some();
        for (task, source) in launch.tasks {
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
            let mut process = Process {
                volume: self.checked_volume(agent, &task.resources),
                program: task.command.unwrap().value.unwrap(),
                has_check: true,
                is_lenient: false,
                launched: self.now,
                launch_count: self.template.definition.replicas(),
                first_healthy: None,
                agent,
                actual: status(&id, agent, TaskStaging),
                known_to_master: status(&id, agent, TaskStaging),
                unacknowledged: VecDeque::new(),
                is_kill_pending: false,
                last_healthy: None,
                last_connected: None,
            };

            // The model's registry is always down.
            if source == ImageSource::Registry {
                process.actual.set_reason(Reason::ContainerLaunchFailed);
                process.change(TaskFailed, None);
            }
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

    fn check_replacement(&self, id: &str) {
        let seed = self.seed;
        assert!(
            !self.has_acknowledged_failure,
            "seed {seed}: {id} is killed after a failure"
        );

        for task in self.scheduler.live() {
            if let Some(process) = self.processes.get(&task.id)
                && Some(&*process.program) == self.template.definition.program()
            {
                let since = process.first_healthy.unwrap_or(self.now);
                let is_stable = self.serves(process) && (self.now - since).as_secs() >= 10;
                assert!(is_stable, "seed {seed}: {id} is killed too early");
            }
        }
    }

    fn serves(&self, process: &Process) -> bool {
        let last_seen = process.last_healthy.min(process.last_connected);
        !process.is_kill_pending && last_seen.is_some_and(|time| time + NEWS_DELAY >= self.now)
    }

    /// How many others must serve when this replica is killed.
    fn required_others(&self, id: &str, wanted: usize) -> usize {
        let is_down =
            self.processes[id].has_check && self.scheduler.tasks[id].healthy != Some(true);
        match self.scheduler.update {
            _ if is_down => 0,
            Update::Rolling => wanted.saturating_sub(1),
            _ => wanted,
        }
    }

    fn kill(&mut self, id: &str) {
        let Some(victim) = self.processes.get_mut(id) else {
            return;
        };
        victim.is_kill_pending = true;
        self.kills += 1;

        if let Goal::Replicas(wanted) = self.goal {
            let others = self
                .processes
                .values()
                .filter(|other| self.serves(other))
                .count();
            assert!(
                others >= self.required_others(id, wanted),
                "seed {}: {id} is killed at {:?} with {others} healthy others after {:#?}",
                self.seed,
                self.now,
                self.trace
            );
        }
    }
}

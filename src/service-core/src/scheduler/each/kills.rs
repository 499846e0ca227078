//! Which replica of a service with `replicas = "each"` is killed next.
//!
//! An update stops one old replica, and its host then gets the new version. It skips the absent
//! hosts, and keeps the replica of a deactivated one, which could get no successor.

use std::collections::BTreeMap;

use super::hosts_of;
use crate::capacity::{Agents, is_active};
use crate::scheduler::confirmation::{Confirmation, SETTLE_TIME};
use crate::scheduler::offers::count_by_agent;
use crate::scheduler::{Phase, Report, Scheduler, Task, Update};

/// One lost machine may be chance. This many suggest that the new version cuts machines off.
const LOST_MACHINES: usize = 2;

enum Step {
    RepeatKills,
    RemoveDuplicates(Vec<String>),
    Replace(String),
    /// The update cannot replace this old replica.
    Keep(Box<Task>),
    Nothing,
}

impl Scheduler {
    pub(super) fn kill_on_hosts(&mut self, wanted: usize) {
        if self.update != Update::Rolling {
            self.machines.lost_in_update.clear();
        }

        let listed = self.machines.agents.as_ref();
        match listed.map_or(Step::Nothing, |agents| self.next_step(wanted, agents)) {
            Step::Nothing => self.confirmation = Confirmation::default(),
            Step::Keep(task) => {
                let is_full = listed.is_some_and(|agents| is_active(agents, &task.agent));
                let report = match is_full {
                    true => Report::UpdateLacksRoom,
                    false => Report::UpdateWaits,
                };
                self.confirmation = Confirmation::default();
                self.report_wait(task.agent.clone(), report(*task));
            }
            _ => self.kill_once_confirmed(wanted),
        }
    }

    fn kill_once_confirmed(&mut self, wanted: usize) {
        let Some(agents) = self.confirm() else {
            return;
        };
        match self.next_step(wanted, &agents) {
            Step::RepeatKills => self.repeat_kills(wanted, &agents),
            Step::RemoveDuplicates(ids) => ids.iter().for_each(|id| self.kill(id, Report::Surplus)),
            Step::Replace(id) => self.kill(&id, Report::Replaced),
            Step::Keep(_) | Step::Nothing => {}
        }
    }

    fn next_step(&self, wanted: usize, agents: &Agents) -> Step {
        let mut killed = self.tasks.values().filter(|task| task.is_killed);
        if killed.any(|task| agents.contains_key(&task.agent)) {
            return Step::RepeatKills;
        }

        let duplicates = self.duplicates_on_hosts(wanted, agents);
        if !duplicates.is_empty() {
            Step::RemoveDuplicates(duplicates)
        } else if self.has_replicas_to_replace() && self.are_hosts_stable() {
            self.next_replacement(wanted, agents)
        } else {
            Step::Nothing
        }
    }

    fn healthy_on<'a>(&'a self, agents: &'a Agents) -> impl Iterator<Item = &'a Task> {
        (self.live()).filter(|task| self.is_healthy(task) && agents.contains_key(&task.agent))
    }

    /// The replicas beside a better one. They come from an earlier count, or from an agent that
    /// has returned to a host with a second agent. An update removes the old ones itself.
    fn duplicates_on_hosts(&self, wanted: usize, agents: &Agents) -> Vec<String> {
        let mut by_host = BTreeMap::<_, Vec<_>>::new();
        for task in self.live().filter(|task| !self.will_replace(task)) {
            if let Some(room) = agents.get(&task.agent) {
                by_host.entry(&room.hostname).or_default().push(task);
            }
        }
        by_host.retain(|_, replicas| replicas.len() > 1);
        if by_host.is_empty() {
            return Vec::new();
        }

        // A healthy duplicate carries the load of a host whose own replica does not serve yet.
        let is_complete = hosts_of(self.healthy_on(agents)).len() >= wanted;
        let mut duplicates = Vec::new();
        for replicas in by_host.into_values() {
            let settled = (replicas.iter())
                .filter(|task| self.is_healthy(task) && self.now >= task.changed_at + SETTLE_TIME);
            let Some(kept) = settled.min_by_key(|task| (!self.is_preferred(task), task.changed_at))
            else {
                continue;
            };
            let extra = (replicas.iter())
                .filter(|task| task.id != kept.id && (is_complete || !self.is_healthy(task)));
            duplicates.extend(extra.map(|task| task.id.clone()));
        }
        duplicates
    }

    /// Whether no host is vacant, no replica is stopping, and all new ones have proven themselves.
    pub(in crate::scheduler) fn are_hosts_stable(&self) -> bool {
        self.machines.census.vacant.is_empty()
            && self.tasks.values().all(|task| {
                if self.is_on_absent_host(task) {
                    // The new version may be why the agent is silent. That ends with its timeout.
                    !self.would_fail_update(&task.id)
                } else if self.is_old(&task.id) {
                    task.phase != Phase::Stopping
                } else {
                    self.is_proven(task)
                }
            })
    }

    fn next_replacement(&self, wanted: usize, agents: &Agents) -> Step {
        let old = self.live().filter(|task| self.is_old(&task.id));
        let old: Vec<_> = old.filter(|one| agents.contains_key(&one.agent)).collect();
        let counts = count_by_agent(self.live());
        let has_new = self.healthy_on(agents).any(|task| !self.is_old(&task.id));
        let is_complete = hosts_of(self.healthy_on(agents)).len() >= wanted;

        // A mistake in `on` must not end all replicas, so a host loses its replica for good only
        // while the new version runs on another.
        let is_retired = |task: &Task| !self.matches(&task.agent, &agents[&task.agent]);
        let may_go = |task: &&&Task| match is_retired(task) {
            true => has_new,
            false => self.makes_room(task, agents) || counts[&task.agent] > 1,
        };
        let candidates = || old.iter().filter(may_go);

        // The loss of a sick replica costs nothing, and the new version may be its cure.
        let sick = candidates().find(|task| !self.is_healthy(task));
        match sick.or_else(|| candidates().find(|_| is_complete)) {
            Some(task) => Step::Replace(task.id.clone()),
            None => {
                let kept = old.iter().find(|task| !is_retired(task) && !may_go(task));
                kept.map_or(Step::Nothing, |task| Step::Keep(Box::new((*task).clone())))
            }
        }
    }

    /// The master or this scheduler has given up the task's agent.
    pub(in crate::scheduler) fn note_lost_machine(&mut self, task: &Task) {
        if self.is_per_host() && self.would_fail_update(&task.id) {
            self.machines.lost_in_update.insert(task.agent.clone());
            if self.machines.lost_in_update.len() >= LOST_MACHINES {
                self.note_failure(&task.id);
            }
        }
    }
}

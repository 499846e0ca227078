//! Kills extra replicas. A healthy one is killed only while the wanted number of others is healthy.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::confirmation::SETTLE_TIME;
use super::offers::count_by_agent;
use super::{Effect, Phase, Report, Scheduler, Task, Update};
use crate::capacity::{Agents, is_active};
use crate::sites::Site;

impl Scheduler {
    pub(super) fn has_surplus(&self, wanted: usize) -> bool {
        let has_extra =
            self.live().count() > wanted || self.tasks.values().any(|task| task.is_killed);
        has_extra && (self.healthy_count() >= wanted || self.useless().next().is_some())
    }

    pub(super) fn remove_surplus(&mut self, wanted: usize, agents: &Agents) {
        let Some(kept) = self.choose_kept(wanted, agents) else {
            return self.remove_useless_surplus(wanted + self.duplicates(), agents);
        };

        let extra = self.tasks.values().filter(|task| !kept.contains(&task.id));
        for task in extra.cloned().collect::<Vec<_>>() {
            if task.phase != Phase::Stopping {
                self.kill(&task.id, Report::Surplus);
            } else if task.is_killed {
                self.repeat_kill(task);
            }
        }
    }

    /// An unhealthy new replica stalls an update, which must not hold up a scale-down.
    pub(super) fn has_sick_surplus_in_update(&self, wanted: usize) -> bool {
        self.update == Update::Rolling
            && self.live().count() > wanted + self.definition().surge()
            && self.useless().any(|task| task.healthy == Some(false))
    }

    /// Some extra replicas belong to the update.
    pub(super) fn remove_surplus_in_update(&mut self, wanted: usize, agents: &Agents) {
        self.remove_useless_surplus(wanted + self.definition().surge(), agents);
    }

    /// The replicas that can go without taking anything from the service's users.
    fn useless(&self) -> impl Iterator<Item = &Task> {
        self.tasks.values().filter(|task| match task.phase {
            Phase::Stopping => task.is_killed && !self.passes_check(task),
            // The replica of a named host has no substitute.
            _ if self.is_pinned() && (task.hostname.is_none() || self.is_on_named_host(task)) => {
                false
            }
            _ => !self.is_healthy(task),
        })
    }

    /// Too many replicas can be the very cause of their bad health, as when they overload a database.
    fn remove_useless_surplus(&mut self, wanted: usize, agents: &Agents) {
        // The replicas on an inactive agent may be dead or about to go, so none is known to be extra.
        if !self.live().all(|task| is_active(agents, &task.agent)) {
            return;
        }

        let (killed, mut useless): (Vec<_>, Vec<_>) =
            self.useless().cloned().partition(|task| task.is_killed);
        killed.into_iter().for_each(|task| self.repeat_kill(task));

        // A lower count takes effect in a new scheduler, which inherits the replicas. Any other
        // surplus is a returned replica, which may recover before its replacement ever works.
        if !self.live().any(|task| self.predates_change(task)) {
            return;
        }
        let inherited = self.live().filter(|task| task.size.is_some()).count();
        let mut load = count_by_agent(self.live());
        for _ in wanted..inherited {
            let worst = useless.iter().enumerate().min_by_key(|(_, task)| {
                let has_failed_check = task.healthy == Some(false);
                (
                    self.is_preferred(task),
                    !has_failed_check,
                    Reverse(load[&task.agent]),
                    task.phase,
                )
            });
            let Some((index, _)) = worst else { break };
            let task = useless.swap_remove(index);
            load.entry(task.agent).and_modify(|count| *count -= 1);
            self.kill(&task.id, Report::Surplus);
        }
    }

    /// Whether the user has lowered the count or changed the version since the task's launch.
    fn predates_change(&self, task: &Task) -> bool {
        task.launch_count > self.definition().replicas().count() || self.is_old(&task.id)
    }

    /// The IDs of `wanted` healthy replicas: at different sites, of the preferred version, then on
    /// as many agents as possible, and otherwise the longest healthy. For each duplicate among
    /// them, a replica that may replace it is kept too.
    fn choose_kept(&self, wanted: usize, agents: &Agents) -> Option<BTreeSet<String>> {
        let mut candidates: Vec<_> = self
            .live()
            .filter(|task| self.serves(task, agents))
            .filter(|task| !self.is_pinned() || self.is_on_named_host(task))
            .collect();
        candidates.sort_by_key(|task| (!self.is_preferred(task), task.changed_at));

        // A second replica on one host does not stand in for that of another host.
        if self.is_pinned() {
            let mut hosts = BTreeSet::new();
            candidates.retain(|task| hosts.insert(&task.hostname));
        }

        let mut load = BTreeMap::new();
        let mut taken = Site::default();
        let mut ranked = Vec::new();
        for task in candidates {
            let position_on_agent = load.entry(&task.agent).or_insert(0);
            *position_on_agent += 1;
            let is_duplicate = !self.is_old(&task.id) && !taken.take(&self.site_of(task));
            ranked.push((is_duplicate, *position_on_agent, task));
        }
        ranked.sort_by_key(|(is_duplicate, position, task)| {
            (*is_duplicate, !self.is_preferred(task), *position)
        });

        let kept = ranked.get(..wanted)?;
        if (kept.iter()).any(|(.., task)| self.now < task.changed_at + SETTLE_TIME) {
            return None;
        }
        let duplicates = kept.iter().filter(|(is_duplicate, ..)| *is_duplicate);
        let current = self.live().filter(|task| !self.is_old(&task.id));
        let successors = current.filter(|task| taken.take(&self.site_of(task)));
        let all = (kept.iter().map(|(.., task)| *task)).chain(successors.take(duplicates.count()));
        Some(all.map(|task| task.id.clone()).collect())
    }

    pub(super) fn is_preferred(&self, task: &Task) -> bool {
        self.is_old(&task.id) == (self.update == Update::Failed)
    }

    /// `agents` is the result of a confirmation.
    pub(super) fn serves(&self, task: &Task, agents: &Agents) -> bool {
        self.is_healthy(task) && is_active(agents, &task.agent)
    }

    pub(super) fn kill(&mut self, id: &str, report: fn(Task) -> Report) {
        let Some(task) = self.tasks.get_mut(id) else {
            return;
        };

        // From here on it never counts again, because the KILL may arrive at any time.
        task.phase = Phase::Stopping;
        task.is_killed = true;
        self.effects.push(Effect::Report(report(task.clone())));
        self.effects.push(Effect::Kill(task.clone()));
    }
}

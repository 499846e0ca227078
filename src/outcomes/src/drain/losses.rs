//! Which ended replicas of a service have no successor.
//!
//! Inferences, and what a wrong one costs:
//!
//! * Each launch replaces one replica that had ended by then: preferably one on its own agent,
//!   and of those the latest. A wrong match names the wrong task, or adds a wait.
//! * A service that declares no count still wants a replica that crashed or was lost with its agent
//!   in the last 24 hours. If it was scaled down instead, the command waits in vain before it stops
//!   a replica with a volume, and names `--ignore`.
//! * It also wants each live replica on an agent that is not selected. If one never becomes stable,
//!   the command waits in vain in the same way.

use std::collections::BTreeSet;

use super::groups::{Group, GroupKey};
use super::{DrainObstacle, Guard, IndexedReading, MEMORY_SECONDS, task_key};
use crate::{Condition, Task};

pub(super) const RESTORE: &str = "To keep a service up, first bring its missing replica back: \
    undrain or repair its agent, and see 'mesos service show NAME'";

impl<'a> Group<'a> {
    /// The ended tasks that neither a task in `serving` nor another ended task has replaced. The
    /// latest is first.
    pub(super) fn unreplaced(&self, serving: &[&'a Task<'a>]) -> Vec<&'a Task<'a>> {
        let mut ended = self.tasks.clone();
        ended.retain(|task| !task.is_live());
        ended.sort_by(|a, b| b.updated.total_cmp(&a.updated));

        let mut launches = [&ended, serving].concat();
        launches.sort_by(|a, b| a.started.total_cmp(&b.started));
        for launch in launches {
            let is_earlier =
                |task: &&Task<'_>| task.updated <= launch.started && !std::ptr::eq(*task, launch);
            let on_same_agent = ended
                .iter()
                .position(|task| is_earlier(task) && task.agent_id == launch.agent_id);
            if let Some(replaced) = on_same_agent.or_else(|| ended.iter().position(is_earlier)) {
                ended.remove(replaced);
            }
        }
        ended
    }
}

impl Guard {
    /// Why a service without a count cannot spare a healthy replica with a volume. Such a replica
    /// stays down, so a database that already lacks one would lose its majority.
    pub(super) fn earlier_loss<'a>(
        &self,
        indexed: &IndexedReading<'a>,
        key: &GroupKey,
        group: &Group<'a>,
    ) -> Option<DrainObstacle> {
        let index = &indexed.index;
        let now = index.now.time;
        let leaving = indexed.remaining_on(group, &self.settings.selected);
        if !group.is_listed
            || group.wanted.is_some()
            || group.longest_job_seconds(now).is_some()
            || !leaving.iter().any(|task| index.is_healthy(task))
        {
            return None;
        }

        let stable = self.stable(indexed, group);
        let lost = group.unreplaced(&stable).into_iter().find(|task| {
            matches!(task.condition(), Condition::Crashed | Condition::Displaced)
                && now - task.updated < MEMORY_SECONDS
        });
        let cause = match lost {
            Some(task) => format!(
                "{} ended with {}, and has no stable replacement",
                index.locate(task),
                task.ending()
            ),
            None => self.unstable_elsewhere(indexed, group, &stable)?,
        };
        Some(DrainObstacle::new(index, key, cause).with_remedy(RESTORE))
    }

    /// A replica that runs but does not serve costs a database as much as one that has crashed.
    /// Those on the selected agents do not count, so that a faulty agent can be drained.
    fn unstable_elsewhere<'a>(
        &self,
        indexed: &IndexedReading<'a>,
        group: &Group<'a>,
        stable: &[&Task<'_>],
    ) -> Option<String> {
        let stable: BTreeSet<_> = stable.iter().copied().map(task_key).collect();
        let task = group.live().find(|task| {
            !self.settings.selected.contains(&*task.agent_id)
                && !indexed.is_leaving(task)
                && !stable.contains(&task_key(task))
        })?;

        let place = indexed.index.locate(task);
        Some(match task.condition() {
            _ if indexed.index.is_cut_off(task) => format!("{place} is out of contact"),
            Condition::Unhealthy => format!("{place} fails its health check"),
            Condition::Starting => format!("{place} is not {} yet", group.good_state()),
            _ => self.describe_probation(indexed, group, task),
        })
    }
}

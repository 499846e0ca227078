//! A drain waits for updates, because a replacement can have the new version, which may not
//! work, and because the update kills replicas too.

use super::rule::{Service, Verdict};
use super::{ClusterReading, DrainObstacle, Guard, IndexedReading};
use crate::{Update, UpdateState, update};

impl IndexedReading<'_> {
    /// The update that must end before `verdict` is carried out.
    pub(super) fn awaited_update(
        &self,
        service: Service<'_>,
        verdict: &Verdict<'_>,
    ) -> Option<DrainObstacle> {
        let moves_nothing = matches!(verdict, Ok(departure) if departure.moving.is_empty());
        self.update_before_stop(service, moves_nothing)
    }

    pub(super) fn update_before_stop(
        &self,
        service: Service<'_>,
        moves_nothing: bool,
    ) -> Option<DrainObstacle> {
        let update = self.update_of(service)?;

        // An update without a spare agent stalls until this agent is back, so awaiting it would
        // be a deadlock.
        if moves_nothing && update.state == UpdateState::Stalled {
            return None;
        }
        Some(self.update_obstacle(service, &update))
    }

    fn update_of(&self, service: Service<'_>) -> Option<Update> {
        let framework = service.key.framework_id.as_ref()?;
        update::of_service(
            &self.index,
            framework,
            &service.key.name,
            &service.group.tasks,
        )
    }

    fn update_obstacle(&self, service: Service<'_>, update: &Update) -> DrainObstacle {
        let framework = self.index.frameworks.get(update.framework_id.as_str());
        let runner = framework.and_then(|framework| framework.runner.as_ref());
        let remedy = match (update.state, runner) {
            (UpdateState::Updating, _) => String::new(),
            (UpdateState::Stalled, Some(runner)) => format!(". Read {}", runner.log()),
            (UpdateState::Stalled, None) => ". Its 'mesos run' says why".to_owned(),
            (UpdateState::Failed, Some(runner)) => format!(". Roll it back: {}", runner.rollback()),
            (UpdateState::Failed, None) => ". Roll it back".to_owned(),
        };
        DrainObstacle::new(&self.index, service.key, format!("{update}{remedy}"))
    }
}

impl Guard {
    /// The updates that should end before the selected agents are deactivated, because they may
    /// need the room of those agents.
    pub fn unfinished_updates(&mut self, reading: &ClusterReading<'_>) -> Vec<DrainObstacle> {
        let indexed = self.observe(reading);
        let mut obstacles = Vec::new();
        for service in indexed.declared() {
            let Some(update) = indexed.update_of(service) else {
                continue;
            };
            // It needs no other agent's room, and stalls at each deactivated one.
            if service.group.is_per_host && update.state == UpdateState::Stalled {
                continue;
            }

            // An update may just have killed a replica to use its room. A stuck one must not hold
            // up the drain of every agent that it has ever used.
            let mut tasks = service.group.tasks.iter();
            if tasks.any(|task| {
                (task.is_live() || !update.is_stuck())
                    && self.settings.selected.contains(&*task.agent_id)
                    && indexed.is_on_active_agent(task)
            }) {
                obstacles.push(indexed.update_obstacle(service, &update));
            }
        }
        obstacles
    }
}

//! The next step for the agents whose turn it is: a wait, the move of one replica, or the drain.
//!
//! A move kills one replica on a deactivated agent, and its scheduler launches another elsewhere.
//! Only one move is under way at a time, so two replacements never compete for the same room.

use std::collections::BTreeSet;
use std::time::Duration;

use proto::mesos::v1::master::response::GetState;

use super::mobility::Replica;
use super::rule::no_room;
use super::{AgentIds, ClusterReading, DrainObstacle, Guard, IndexedReading, task_key};
use crate::Task;

#[derive(Debug, PartialEq)]
pub enum Step {
    Wait(Vec<DrainObstacle>),
    /// Kill this replica, and call [`Guard::record_move`].
    Move(Move),
    Drain,
}

#[derive(Debug, PartialEq)]
pub struct Move {
    pub framework_id: String,
    pub task_id: String,
    pub agent_id: String,
    /// Overrides the task's own.
    pub grace_period: Option<Duration>,
    pub description: String,
    /// The IDs of the other tasks of its task group, which end with it.
    pub companions: Vec<String>,
}

impl Guard {
    /// Whether the guard needs the master's state. Otherwise an empty one will do.
    /// `next` are the agents for [`Guard::next_step`], if that is called.
    pub fn needs_state(&mut self, reading: &ClusterReading<'_>, next: &AgentIds) -> bool {
        let indexed = self.observe(reading);
        let has_declared = indexed.declared().any(|service| {
            let is_short = service.group.live().count() < service.wanted;
            service.group.tasks.iter().any(|task| {
                next.contains(&*task.agent_id) || is_short && self.was_evicted(&indexed, task)
            })
        });

        // Only the state shows whether the replicas of such a service have volumes.
        has_declared
            || indexed.groups.iter().any(|(key, group)| {
                !group.live_on(next).is_empty() && self.earlier_loss(&indexed, key, group).is_some()
            })
    }

    /// After [`Step::Drain`], the replicas on `agents` are awaited, so the caller must drain them.
    pub fn next_step(
        &mut self,
        reading: &ClusterReading<'_>,
        agents: &AgentIds,
        state: &GetState,
    ) -> Step {
        let indexed = self.observe(reading);
        let missing = self.missing_in(&indexed, state);
        if !missing.is_empty() {
            return Step::Wait(missing);
        }

        let plan = self.plan(&indexed, agents, state);
        if !plan.waits.is_empty() {
            return Step::Wait(plan.waits);
        }
        for line in &plan.not_moving {
            self.note(line.clone());
        }

        let mut obstacles = self.dangers(&indexed, agents, &plan.stopped_singly);
        // Moves must not take the room of the agents' other services.
        if !plan.moving.is_empty() || self.has_moved_from(&indexed, agents) {
            obstacles.extend(plan.crowded_out.iter().map(|key| no_room(&indexed, key)));
        }
        if !obstacles.is_empty() {
            return Step::Wait(obstacles);
        }

        if let Some(first) = plan.moving.first() {
            return Step::Move(self.move_of(&indexed, first));
        }

        let is_drained = |task: &Task<'_>| agents.contains(&*task.agent_id);
        self.expect_replacements(&indexed, is_drained, &plan.unreplaced);
        for (key, stranded) in plan.stranded {
            self.stranded.insert(key.clone(), stranded);
        }
        self.drained.extend(agents.iter().cloned());
        Step::Drain
    }

    /// The master has accepted the kill. `reading` is the one that led to it.
    pub fn record_move(&mut self, reading: &ClusterReading<'_>, done: &Move) {
        let indexed = self.observe(reading);
        let killed: BTreeSet<_> = ([&done.task_id].into_iter().chain(&done.companions))
            .map(|id| [&done.framework_id, id, &done.agent_id].map(String::clone))
            .collect();

        let is_killed = |task: &Task<'_>| killed.contains(&task_key(task));
        self.expect_replacements(&indexed, is_killed, &BTreeSet::new());
        self.killed.extend(killed);
    }

    fn move_of(&self, indexed: &IndexedReading<'_>, replica: &Replica<'_>) -> Move {
        let task = replica.task;
        Move {
            framework_id: task.framework_id.to_string(),
            task_id: task.id.to_string(),
            agent_id: task.agent_id.to_string(),
            grace_period: replica.grace_period(self.settings.max_grace_period),
            description: format!("service {}: {}", task.service(), indexed.index.locate(task)),
            companions: Vec::from_iter(replica.companions.iter().map(|one| one.id.to_string())),
        }
    }

    fn has_moved_from(&self, indexed: &IndexedReading<'_>, agents: &AgentIds) -> bool {
        let mut replicas = indexed.declared().flat_map(|service| &service.group.tasks);
        replicas.any(|task| agents.contains(&*task.agent_id) && self.was_evicted(indexed, task))
    }
}

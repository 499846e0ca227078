//! Moves the replicas of services that declare their count, before their agents are drained.
//!
//! A move kills one replica on a deactivated agent, and its scheduler launches another elsewhere.
//! Only one move is under way at a time, so two replacements never compete for the same room.

use std::collections::BTreeSet;
use std::time::Duration;

use proto::mesos::v1::master::response::GetState;

use super::groups::Group;
use super::mobility::{self, Hindrance};
use super::room::Room;
use super::{AgentIds, Guard, Reading, Scene, TaskKey, task_key};
use crate::Task;

/// What to do next about the agents whose turn it is.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// The obstacles, as lines for the operator.
    Wait(Vec<String>),
    /// Kill this replica, and call [`Guard::record_move`] or [`Guard::record_denial`].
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
}

impl Move {
    fn key(&self) -> TaskKey {
        [&self.framework_id, &self.task_id, &self.agent_id].map(String::clone)
    }
}

/// What a run remembers about its moves.
#[derive(Default)]
pub(super) struct Moves {
    pub(super) killed: BTreeSet<TaskKey>,
    /// The frameworks whose tasks the principal may not kill.
    denied: BTreeSet<String>,
    /// Whether the next agents could not have been drained without the moves so far.
    were_necessary: bool,
}

#[derive(Default)]
struct Plan {
    /// In a fixed order, so that a repeated run chooses the replica that is already stopping.
    moves: Vec<Move>,
    /// The services that lack their declared count.
    shortages: Vec<String>,
    hindered: Vec<(String, Hindrance)>,
    /// The services that do not move, and for which the moves leave no room.
    crowded_out: Vec<String>,
}

enum Verdict {
    Ready(Vec<Move>),
    Short,
}

impl Guard {
    /// Whether [`Guard::next_step`] needs the master's state. Otherwise an empty one will do.
    pub fn may_move(&mut self, reading: &Reading<'_>, agents: &AgentIds) -> bool {
        let scene = self.observe(reading);
        let declared = scene.groups.values().filter(|group| group.wanted.is_some());
        let mut replicas = declared.flat_map(|group| &group.tasks);
        self.settings.can_kill && replicas.any(|task| agents.contains(&*task.agent_id))
    }

    /// The services on the selected agents that are being updated. An update does not count on the
    /// replicas of a deactivated agent, so it must be awaited before any deactivation.
    pub fn unfinished_updates(&mut self, reading: &Reading<'_>) -> Vec<String> {
        let scene = self.observe(reading);
        let mut obstacles = Vec::new();

        for (key, group) in &scene.groups {
            let mut replicas = group.live_on(&self.settings.selected).into_iter();
            if group.wanted.is_some()
                && replicas.any(|task| reading.updating.contains(&*task.framework_id))
            {
                let service = key.describe(&scene.index);
                obstacles.push(format!("{service}: {}", Hindrance::Updating));
            }
        }
        obstacles
    }

    /// After [`Step::Drain`], the replicas on `agents` are awaited, so the caller must drain them.
    pub fn next_step(
        &mut self,
        reading: &Reading<'_>,
        agents: &AgentIds,
        state: &GetState,
    ) -> Step {
        let scene = self.observe(reading);
        let missing = self.missing_in(&scene);
        if !missing.is_empty() {
            return Step::Wait(missing);
        }

        let plan = self.plan(&scene, agents, state);
        if !plan.shortages.is_empty() {
            return Step::Wait(plan.shortages);
        }

        let movable = plan.moves.iter().map(Move::key).collect();
        let mut obstacles = self.dangers(&scene, agents, &movable);
        let needs_moves = self.moves.were_necessary
            || obstacles != self.dangers(&scene, agents, &BTreeSet::new());

        // Moves must not clear the way for a drain that kills replicas with nowhere to go.
        let needs_room = needs_moves || self.resumes_moves(&scene, agents);
        if needs_room {
            let services = plan.crowded_out.iter();
            obstacles.extend(services.map(|service| format!("{service}: {}", Hindrance::NoRoom)));
        }

        for (service, hindrance) in plan.hindered {
            let is_obstacle = match hindrance {
                Hindrance::Reactivated | Hindrance::OtherDrain | Hindrance::Updating => true,
                Hindrance::Unhealthy => needs_moves,
                _ => false,
            };
            if is_obstacle {
                obstacles.push(format!("{service}: {hindrance}"));
            } else {
                self.note(format!(
                    "Not moving {service} one replica at a time: {hindrance}"
                ));
            }
        }
        if !obstacles.is_empty() {
            return Step::Wait(obstacles);
        }

        if let Some(first) = plan.moves.into_iter().next() {
            self.moves.were_necessary = needs_moves;
            return Step::Move(first);
        }

        self.moves.were_necessary = false;
        self.expect_replacements(&scene, |task| agents.contains(&*task.agent_id));
        self.drained.extend(agents.iter().cloned());
        Step::Drain
    }

    /// The master has accepted the kill. `reading` is the one that led to it.
    pub fn record_move(&mut self, reading: &Reading<'_>, done: &Move) {
        let scene = self.observe(reading);
        let key = done.key();
        self.expect_replacements(&scene, |task| task_key(task) == key);
        self.moves.killed.insert(key);
    }

    /// The master's ACLs have denied the kill.
    pub fn record_denial(&mut self, denied: &Move) {
        self.moves.denied.insert(denied.framework_id.clone());
    }

    fn plan(&self, scene: &Scene<'_>, agents: &AgentIds, state: &GetState) -> Plan {
        let mut excluded = self.settings.selected.clone();
        let silent = scene
            .reading
            .now
            .agents
            .iter()
            .filter(|agent| !agent.connected);
        excluded.extend(silent.map(|agent| agent.id.to_string()));
        let mut room = Room::new(state, &excluded);

        let mut plan = Plan::default();
        for (key, group) in &scene.groups {
            let mut replicas = group.live_on(agents);
            replicas.retain(|task| !scene.is_leaving(task));
            replicas.sort_by_key(|task| &task.id);
            let Some(wanted) = group.wanted.filter(|_| !replicas.is_empty()) else {
                continue;
            };

            match self.judge(scene, group, &replicas, state, &mut room) {
                Ok(Verdict::Ready(moves)) => plan.moves.extend(moves),
                Ok(Verdict::Short) => {
                    plan.shortages
                        .push(self.describe_shortage(scene, key, group, wanted));
                }
                Err(hindrance) => plan.hindered.push((key.describe(&scene.index), hindrance)),
            }
        }

        let movable: BTreeSet<_> = plan.moves.iter().map(Move::key).collect();
        for (key, group) in scene.groups.iter().filter(|(_, group)| group.is_listed) {
            let demands: Vec<_> = group
                .live_on(agents)
                .into_iter()
                .filter(|task| !scene.is_leaving(task) && !movable.contains(&task_key(task)))
                .filter_map(|task| mobility::demand_after_drain(state, task))
                .collect();
            if !room.take(&demands) {
                plan.crowded_out.push(key.describe(&scene.index));
            }
        }
        plan
    }

    /// Either all `replicas` move or none, because the first to move would let the drain begin.
    fn judge(
        &self,
        scene: &Scene<'_>,
        group: &Group<'_>,
        replicas: &[&Task<'_>],
        state: &GetState,
        room: &mut Room<'_>,
    ) -> Result<Verdict, Hindrance> {
        let index = &scene.index;
        if scene.reading.updating.contains(&*replicas[0].framework_id) {
            return Err(Hindrance::Updating);
        }
        if !self.settings.can_kill {
            return Err(Hindrance::Unsupported);
        }
        if self.moves.denied.contains(&*replicas[0].framework_id) {
            return Err(Hindrance::Denied);
        }

        let mut demands = Vec::new();
        for task in replicas {
            let Some(details) = mobility::details(state, task) else {
                return Ok(Verdict::Short);
            };
            demands.push(mobility::demand(state, details)?);
        }

        // An earlier move may have caused a shortage, so a drain must not add to it. But a faulty
        // agent, on which replicas fail their checks, must remain drainable.
        let unhealthy = replicas
            .iter()
            .filter(|task| !index.is_healthy(task))
            .count();
        if Some(self.stable(scene, group).len() + unhealthy) < group.wanted {
            return Ok(Verdict::Short);
        }

        let mut agents = replicas
            .iter()
            .filter_map(|task| index.agents.get(&*task.agent_id));
        if agents.any(|agent| agent.active) {
            return Err(Hindrance::Reactivated);
        }
        if !group.live_on(&scene.reading.claimed).is_empty() {
            return Err(Hindrance::OtherDrain);
        }
        if unhealthy > 0 {
            return Err(Hindrance::Unhealthy);
        }
        if !room.take(&demands) {
            return Err(Hindrance::NoRoom);
        }

        let moves = replicas.iter().zip(demands).map(|(task, demand)| Move {
            framework_id: task.framework_id.to_string(),
            task_id: task.id.to_string(),
            agent_id: task.agent_id.to_string(),
            grace_period: mobility::grace_period(demand.task, self.settings.max_grace_period),
            description: format!("service {}: {}", task.service(), index.locate(task)),
        });
        Ok(Verdict::Ready(moves.collect()))
    }
}

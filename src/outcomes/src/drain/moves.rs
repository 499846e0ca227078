//! The next step for the agents whose turn it is: a wait, the move of one replica, or the drain.
//!
//! A move kills one replica on a deactivated agent, and its scheduler launches another elsewhere.
//! Only one move is under way at a time, so two replacements never compete for the same room.

use std::collections::BTreeSet;
use std::time::Duration;

use proto::mesos::v1::master::response::GetState;

use super::groups::{Group, GroupKey};
use super::mobility::{Hindrance, Listing, Replica};
use super::room::Room;
use super::rule::{Departure, Service, no_room};
use super::{AgentIds, Guard, Obstacle, Reading, Scene, Stranded, TaskKey, task_key};
use crate::Task;

#[derive(Debug, PartialEq)]
pub enum Step {
    Wait(Vec<Obstacle>),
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

/// What would become of the tasks on some agents.
#[derive(Default)]
pub(super) struct Plan<'a> {
    pub(super) waits: Vec<Obstacle>,
    moving: Vec<Replica<'a>>,
    pub(super) stranded: Vec<(&'a GroupKey, Stranded)>,
    /// The tasks of the stranded replicas.
    unreplaced: BTreeSet<TaskKey>,
    /// The tasks that have room elsewhere, or are stranded.
    placed: BTreeSet<TaskKey>,
    /// Those of them that do not stop together with other replicas.
    pub(super) stopped_singly: BTreeSet<TaskKey>,
    /// A line for each declared service whose replicas are drained together.
    pub(super) not_moving: Vec<String>,
    /// The services that are drained, and for which the moves leave no room.
    pub(super) crowded_out: Vec<&'a GroupKey>,
    /// The services that are drained, and have a replica that needs its agent's volume.
    pub(super) with_volumes: Vec<&'a GroupKey>,
}

impl Guard {
    /// Whether the guard needs the master's state. Otherwise an empty one will do.
    /// `next` are the agents for [`Guard::next_step`], if that is called.
    pub fn needs_state(&mut self, reading: &Reading<'_>, next: &AgentIds) -> bool {
        let scene = self.observe(reading);
        let has_declared = scene.declared().any(|service| {
            let is_short = service.group.live().count() < service.wanted;
            service.group.tasks.iter().any(|task| {
                next.contains(&*task.agent_id) || is_short && self.was_evicted(&scene, task)
            })
        });

        // Only the state shows whether the replicas of such a service have volumes.
        has_declared
            || scene.groups.iter().any(|(key, group)| {
                !group.live_on(next).is_empty() && self.earlier_loss(&scene, key, group).is_some()
            })
    }

    /// After [`Step::Drain`], the replicas on `agents` are awaited, so the caller must drain them.
    pub fn next_step(
        &mut self,
        reading: &Reading<'_>,
        agents: &AgentIds,
        state: &GetState,
    ) -> Step {
        let scene = self.observe(reading);
        let missing = self.missing_in(&scene, state);
        if !missing.is_empty() {
            return Step::Wait(missing);
        }

        let plan = self.plan(&scene, agents, state);
        if !plan.waits.is_empty() {
            return Step::Wait(plan.waits);
        }
        for line in &plan.not_moving {
            self.note(line.clone());
        }

        let mut obstacles = self.dangers(&scene, agents, &plan.stopped_singly);
        // Moves must not take the room of the agents' other services.
        if !plan.moving.is_empty() || self.has_moved_from(&scene, agents) {
            obstacles.extend(plan.crowded_out.iter().map(|key| no_room(&scene, key)));
        }
        if !obstacles.is_empty() {
            return Step::Wait(obstacles);
        }

        if let Some(first) = plan.moving.first() {
            return Step::Move(self.move_of(&scene, first));
        }

        let is_drained = |task: &Task<'_>| agents.contains(&*task.agent_id);
        self.expect_replacements(&scene, is_drained, &plan.unreplaced);
        for (key, stranded) in plan.stranded {
            self.stranded.insert(key.clone(), stranded);
        }
        self.drained.extend(agents.iter().cloned());
        Step::Drain
    }

    /// The master has accepted the kill. `reading` is the one that led to it.
    pub fn record_move(&mut self, reading: &Reading<'_>, done: &Move) {
        let scene = self.observe(reading);
        let killed: BTreeSet<_> = ([&done.task_id].into_iter().chain(&done.companions))
            .map(|id| [&done.framework_id, id, &done.agent_id].map(String::clone))
            .collect();

        let is_killed = |task: &Task<'_>| killed.contains(&task_key(task));
        self.expect_replacements(&scene, is_killed, &BTreeSet::new());
        self.killed.extend(killed);
    }

    fn move_of(&self, scene: &Scene<'_>, replica: &Replica<'_>) -> Move {
        let task = replica.task;
        Move {
            framework_id: task.framework_id.to_string(),
            task_id: task.id.to_string(),
            agent_id: task.agent_id.to_string(),
            grace_period: replica.grace_period(self.settings.max_grace_period),
            description: format!("service {}: {}", task.service(), scene.index.locate(task)),
            companions: Vec::from_iter(replica.companions.iter().map(|one| one.id.to_string())),
        }
    }

    fn has_moved_from(&self, scene: &Scene<'_>, agents: &AgentIds) -> bool {
        let mut replicas = scene.declared().flat_map(|service| &service.group.tasks);
        replicas.any(|task| agents.contains(&*task.agent_id) && self.was_evicted(scene, task))
    }

    /// The room on the agents that stay in service.
    pub(super) fn room<'a>(&self, scene: &Scene<'_>, state: &'a GetState) -> Room<'a> {
        let agents = scene.reading.now.agents.iter();
        let silent = agents.filter(|agent| !agent.connected);

        let mut excluded = self.settings.selected.clone();
        excluded.extend(silent.map(|agent| agent.id.to_string()));
        Room::new(state, &excluded, &self.ending_tasks(scene))
    }

    pub(super) fn plan<'a>(
        &self,
        scene: &'a Scene<'a>,
        agents: &AgentIds,
        state: &'a GetState,
    ) -> Plan<'a> {
        let listing = Listing::new(scene, state);
        let mut room = self.room(scene, state);
        let mut plan = Plan::default();
        let mut waiting = BTreeSet::new();

        for (service, verdict) in self.judge(scene, &listing, &mut room) {
            if scene.remaining_on(service.group, agents).is_empty() {
                continue;
            }

            match scene.awaited_update(service, &verdict).map_or(verdict, Err) {
                Ok(departure) => plan.add(scene, agents, service, departure),
                Err(obstacle) => {
                    waiting.insert(service.key);
                    plan.waits.push(obstacle);
                }
            }
        }

        for (key, group) in &scene.groups {
            if group.is_listed && !waiting.contains(key) {
                let replicas = plan.drained_replicas(scene, agents, group, &listing);
                self.plan_drained(scene, key, replicas, &mut room, &mut plan);
            }
        }
        plan
    }

    /// For the replicas of a service that the drain itself kills, wherever they may run next.
    fn plan_drained<'a>(
        &self,
        scene: &Scene<'a>,
        key: &'a GroupKey,
        replicas: Vec<Replica<'a>>,
        room: &mut Room<'_>,
        plan: &mut Plan<'a>,
    ) {
        let demands = replicas.iter().map(|one| &one.demand);
        if demands.clone().any(|demand| demand.has_volume) {
            match self.earlier_loss(scene, key, &scene.groups[key]) {
                Some(obstacle) => plan.waits.push(obstacle),
                None => plan.with_volumes.push(key),
            }
        }
        if !room.take(demands.filter(|demand| !demand.has_volume)) {
            plan.crowded_out.push(key);
        }
    }
}

impl<'a> Plan<'a> {
    /// Adds the part of a departure that is due before or with the drain of `agents`.
    fn add(
        &mut self,
        scene: &Scene<'_>,
        agents: &AgentIds,
        service: Service<'a>,
        departure: Departure<'a>,
    ) {
        let is_next = |replica: &Replica<'_>| agents.contains(&*replica.task.agent_id);
        let mut tasks: Vec<_> = departure.moving.iter().flat_map(Replica::tasks).collect();

        let stranded = departure.stranded.filter(|(replica, _)| is_next(replica));
        if let Some((replica, pin)) = &stranded {
            tasks.extend(replica.tasks());
            self.unreplaced.extend(replica.tasks().map(task_key));
            let stranded = Stranded::new(scene, service, *pin);
            self.stranded.push((service.key, stranded));
        }

        let keys = tasks.into_iter().map(task_key);
        if !matches!(
            departure.hindrance,
            Some(Hindrance::NoRoom | Hindrance::Volume)
        ) {
            self.placed.extend(keys.clone());
        }
        if let Some(hindrance) = departure.hindrance {
            let name = service.key.describe(&scene.index);
            let line = format!("Not moving {name} one replica at a time: {hindrance}");
            self.not_moving.push(line);
            return;
        }
        self.stopped_singly.extend(keys);

        // Replicas on later agents leave now if the count would otherwise stay short for good.
        let is_due =
            |one: &Replica<'_>| is_next(one) || scene.is_sick(one.task) || stranded.is_some();
        self.moving
            .extend(departure.moving.into_iter().filter(is_due));
    }

    /// The group's replicas on `agents` that no departure has placed.
    fn drained_replicas(
        &self,
        scene: &Scene<'_>,
        agents: &AgentIds,
        group: &Group<'a>,
        listing: &Listing<'a>,
    ) -> Vec<Replica<'a>> {
        let tasks = scene.remaining_on(group, agents).into_iter();
        tasks
            .filter(|task| !self.placed.contains(&task_key(task)))
            .filter_map(|task| listing.replica(task))
            .collect()
    }
}

//! What would become of the tasks on the next agents, with or without a declared count.

use std::collections::BTreeSet;

use proto::mesos::v1::master::response::GetState;

use super::groups::{Group, GroupKey};
use super::mobility::{Hindrance, Listing, Replica};
use super::room::Room;
use super::rule::{Departure, Service};
use super::{AgentIds, DrainObstacle, Guard, IndexedReading, Stranded, TaskKey, task_key};
use crate::Task;

#[derive(Default)]
pub(super) struct Plan<'a> {
    pub(super) waits: Vec<DrainObstacle>,
    pub(super) moving: Vec<Replica<'a>>,
    pub(super) stranded: Vec<(&'a GroupKey, Stranded)>,
    /// The tasks of the stranded replicas, and of the services that have one on each machine.
    pub(super) unreplaced: BTreeSet<TaskKey>,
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
    /// The room on the agents that stay in service.
    pub(super) fn room<'a>(&self, indexed: &IndexedReading<'_>, state: &'a GetState) -> Room<'a> {
        let agents = indexed.reading.now.agents.iter();
        let silent = agents.filter(|agent| !agent.connected);

        let mut excluded = self.settings.selected.clone();
        excluded.extend(silent.map(|agent| agent.id.to_string()));
        Room::new(state, &excluded, &self.ending_tasks(indexed))
    }

    pub(super) fn plan<'a>(
        &self,
        indexed: &'a IndexedReading<'a>,
        agents: &AgentIds,
        state: &'a GetState,
    ) -> Plan<'a> {
        let listing = Listing::new(indexed, state);
        let mut room = self.room(indexed, state);
        let mut plan = Plan::default();
        let mut waiting = BTreeSet::new();

        for (service, verdict) in self.judge(indexed, &listing, &mut room) {
            if indexed.remaining_on(service.group, agents).is_empty() {
                continue;
            }

            match indexed
                .awaited_update(service, &verdict)
                .map_or(verdict, Err)
            {
                Ok(departure) => plan.add(indexed, agents, service, departure),
                Err(obstacle) => {
                    waiting.insert(service.key);
                    plan.waits.push(obstacle);
                }
            }
        }

        for service in indexed.declared().filter(|one| one.group.is_per_host) {
            let replicas = indexed.remaining_on(service.group, agents);
            if !replicas.is_empty() {
                plan.waits.extend(self.obstacle_of_each(indexed, service));
                plan.leave_unreplaced(&replicas);
            }
        }

        for (key, group) in &indexed.groups {
            if group.is_listed && !waiting.contains(key) {
                let replicas = plan.drained_replicas(indexed, agents, group, &listing);
                self.plan_drained(indexed, key, replicas, &mut room, &mut plan);
            }
        }
        plan
    }

    /// For the replicas of a service that the drain itself kills, wherever they may run next.
    fn plan_drained<'a>(
        &self,
        indexed: &IndexedReading<'a>,
        key: &'a GroupKey,
        replicas: Vec<Replica<'a>>,
        room: &mut Room<'_>,
        plan: &mut Plan<'a>,
    ) {
        let demands = replicas.iter().map(|one| &one.demand);
        if demands.clone().any(|demand| demand.has_volume) {
            match self.earlier_loss(indexed, key, &indexed.groups[key]) {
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
        indexed: &IndexedReading<'_>,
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
            let stranded = Stranded::new(indexed, service, *pin);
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
            let name = service.key.describe(&indexed.index);
            let line = format!("Not moving {name} one replica at a time: {hindrance}");
            self.not_moving.push(line);
            return;
        }
        self.stopped_singly.extend(keys);

        // Replicas on later agents leave now if the count would otherwise stay short for good.
        let is_due =
            |one: &Replica<'_>| is_next(one) || indexed.is_sick(one.task) || stranded.is_some();
        self.moving
            .extend(departure.moving.into_iter().filter(is_due));
    }

    /// These replicas stop with the drain itself, and need neither room nor a replacement.
    fn leave_unreplaced(&mut self, replicas: &[&Task<'_>]) {
        let keys = replicas.iter().copied().map(task_key);
        self.placed.extend(keys.clone());
        self.stopped_singly.extend(keys.clone());
        self.unreplaced.extend(keys);
    }

    /// The group's replicas on `agents` that no departure has placed.
    fn drained_replicas(
        &self,
        indexed: &IndexedReading<'_>,
        agents: &AgentIds,
        group: &Group<'a>,
        listing: &Listing<'a>,
    ) -> Vec<Replica<'a>> {
        let tasks = indexed.remaining_on(group, agents).into_iter();
        tasks
            .filter(|task| !self.placed.contains(&task_key(task)))
            .filter_map(|task| listing.replica(task))
            .collect()
    }
}

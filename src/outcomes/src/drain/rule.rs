//! The rule for services that declare their count: a drain never leaves one two replicas short.
//!
//! So a healthy replica leaves only when the count is stable, and there is room for all that must
//! leave. A sick replica leaves first, because its loss costs nothing.
//!
//! Only the service's own framework counts, so another team's service of the same name has no
//! effect. If that framework ends, the command waits for as many replicas in its successor.
//!
//! If an agent is already deactivated or drained, an earlier drain is taken to have stopped each
//! declared replica that was killed there on request in the last 24 hours. If that is wrong, the
//! command only waits for that service's count, and for room for the agent's tasks.

use proto::mesos::TaskState::{TaskFinished, TaskKilled, TaskKilling};
use proto::mesos::task_status::Reason;
use proto::mesos::v1::master::response::GetState;

use super::groups::{Group, GroupKey};
use super::mobility::{Hindrance, Listing, Replica};
use super::room::Room;
use super::{AgentIds, Guard, MEMORY_SECONDS, Obstacle, Scene, task_key};
use crate::{Condition, Task};

const REACTIVATED: &str = "somebody else has reactivated the agent";
const OTHER_DRAIN: &str = "somebody else has just deactivated another of its agents";

/// A service that declares its count.
#[derive(Clone, Copy)]
pub(super) struct Service<'a> {
    pub(super) key: &'a GroupKey,
    pub(super) group: &'a Group<'a>,
    pub(super) wanted: usize,
}

/// What becomes of a service's replicas on the next agents.
pub(super) enum Verdict<'a> {
    Wait(Obstacle),
    /// They leave one at a time.
    Leave {
        /// In a fixed order, so that a repeated run chooses the replica that is already stopping.
        moving: Vec<Replica<'a>>,
        /// No other agent may run this one. It is drained last, and not replaced.
        stranded: Option<&'a Task<'a>>,
    },
    /// The rule cannot be kept, so they are drained like replicas that declare nothing.
    Together(Hindrance),
}

impl<'a> Scene<'a> {
    pub(super) fn declared(&'a self) -> impl Iterator<Item = Service<'a>> {
        self.groups.iter().filter_map(|(key, group)| {
            let wanted = group.wanted?;
            Some(Service { key, group, wanted })
        })
    }

    /// A replica that is out of contact may well serve, so it is not sick.
    fn is_sick(&self, task: &Task<'_>) -> bool {
        matches!(task.condition(), Condition::Starting | Condition::Unhealthy)
            && !self.index.is_cut_off(task)
            && !self.is_leaving(task)
    }
}

impl Guard {
    /// `None` if the service has no replica on `agents`. Takes the room for those that move.
    pub(super) fn judge<'a>(
        &self,
        scene: &'a Scene<'a>,
        service: Service<'a>,
        agents: &AgentIds,
        listing: &Listing<'a>,
        room: &mut Room<'_>,
    ) -> Option<Verdict<'a>> {
        let Some(mut replicas) = self.departures(scene, service, agents, listing) else {
            return Some(Verdict::Wait(self.shortage(scene, service)));
        };
        let last = replicas.last()?;
        let is_single = service.wanted <= 1;

        // An earlier drain may have stranded a replica, even if these cannot move.
        let sick = replicas.iter().filter(|one| scene.is_sick(one.task));
        let is_short = self.stable(scene, service.group).len() + sick.count() < service.wanted;
        if is_short && !is_single && last.demand.is_constrained() {
            return Some(Verdict::Wait(self.shortage(scene, service)));
        }

        // A stranded replica is not killed singly, so nothing can hinder it.
        let is_only_stranded = !is_single && replicas.len() == 1 && room.excludes(&last.demand);
        if !is_only_stranded && let Some(hindrance) = self.hindrance(scene, service, &replicas) {
            return Some(Verdict::Together(hindrance));
        }

        if is_short {
            return Some(Verdict::Wait(self.shortage(scene, service)));
        }
        if let Some(cause) = interference(scene, service, &replicas) {
            return Some(Verdict::Wait(Obstacle::new(
                &scene.index,
                service.key,
                cause,
            )));
        }

        Some(if room.take(replicas.iter().map(|one| &one.demand)) {
            Verdict::Leave {
                moving: replicas,
                stranded: None,
            }
        } else if is_single {
            // No wait can keep a single replica running.
            Verdict::Together(Hindrance::NoRoom)
        } else if take_room_but_for_excluded_last(room, &replicas) {
            let stranded = replicas.pop().map(|last| last.task);
            Verdict::Leave {
                moving: replicas,
                stranded,
            }
        } else {
            Verdict::Wait(Obstacle::new(&scene.index, service.key, Hindrance::NoRoom))
        })
    }

    /// The replicas that must leave before `agents` are drained, in order.
    /// `None` if one has just ended.
    fn departures<'a>(
        &self,
        scene: &Scene<'_>,
        service: Service<'a>,
        agents: &AgentIds,
        listing: &Listing<'a>,
    ) -> Option<Vec<Replica<'a>>> {
        let mut replicas = Vec::new();
        for task in service.group.live_on(agents) {
            if !scene.is_leaving(task) {
                replicas.push(listing.replica(task)?);
            }
        }

        // A sick replica on a later agent would otherwise keep the count short for good.
        if !replicas.is_empty() {
            let later = service.group.live_on(&self.settings.selected).into_iter();
            let sick =
                later.filter(|task| !agents.contains(&*task.agent_id) && scene.is_sick(task));
            let sick = sick.filter_map(|task| listing.replica(task));
            replicas.extend(sick.filter(|one| one.hindrance.is_none()));
        }

        replicas.sort_by_key(|one| {
            let task = one.task;
            (
                !scene.is_sick(task),
                agents.contains(&*task.agent_id),
                &task.id,
            )
        });
        Some(replicas)
    }

    fn hindrance(
        &self,
        scene: &Scene<'_>,
        service: Service<'_>,
        replicas: &[Replica<'_>],
    ) -> Option<Hindrance> {
        if !self.settings.can_kill {
            return Some(Hindrance::Unsupported);
        }
        if self
            .settings
            .denied
            .contains(service.key.framework_id.as_ref()?)
        {
            return Some(Hindrance::Denied);
        }

        // The broken only replica of one service must not keep a faulty agent from being drained.
        let is_broken =
            service.wanted <= 1 && replicas.iter().any(|one| !scene.index.is_healthy(one.task));
        let own = replicas.iter().find_map(|one| one.hindrance);
        own.or(is_broken.then_some(Hindrance::Unhealthy))
    }

    /// These have yet to leave, so they are no missing replacements.
    pub(super) fn sick_on_selected(&self, scene: &Scene<'_>, group: &Group<'_>) -> usize {
        let replicas = group.live_on(&self.settings.selected);
        replicas.iter().filter(|task| scene.is_sick(task)).count()
    }

    fn shortage(&self, scene: &Scene<'_>, service: Service<'_>) -> Obstacle {
        self.describe_shortage(scene, service.key, service.group, service.wanted)
    }

    /// Whether a move or an earlier drain may have stopped it. No status tells a move from a
    /// scheduler's own kill, so every kill counts on an agent that was already out of service.
    pub(super) fn was_evicted(&self, scene: &Scene<'_>, task: &Task<'_>) -> bool {
        let agent = &*task.agent_id;
        if self.drained.contains(agent) {
            return false;
        }
        if task.is_live() || scene.killed.contains(&task_key(task)) {
            return scene.is_leaving(task);
        }

        // Some executors report a killed replica as finished.
        let was_killed = matches!(task.state, TaskKilling | TaskKilled | TaskFinished)
            || task.reason == Some(Reason::SlaveDraining);

        // Another team's service that its own health check keeps killing must not hold up a drain.
        was_killed
            && task.condition() != Condition::Crashed
            && scene.reading.now.time - task.updated < MEMORY_SECONDS
            && (scene.is_leaving(task) || self.resumed.iter().any(|ids| ids.contains(agent)))
    }

    /// The services that use the selected agents, and lack their count after an eviction.
    pub(super) fn short_after_evictions(
        &mut self,
        scene: &Scene<'_>,
        state: &GetState,
    ) -> Vec<Obstacle> {
        let mut obstacles = Vec::new();
        for service in scene.declared() {
            let tasks = service.group.tasks.iter();
            let evicted: Vec<_> = tasks.filter(|task| self.was_evicted(scene, task)).collect();
            let selected = &self.settings.selected;
            let remaining = service.group.live_on(selected);
            let was_selected = evicted
                .iter()
                .any(|task| selected.contains(&*task.agent_id));
            if evicted.is_empty() || remaining.is_empty() && !was_selected {
                continue;
            }

            let sick = self.sick_on_selected(scene, service.group);
            if self.stable(scene, service.group).len() + sick >= service.wanted {
                continue;
            }

            if remaining.is_empty() && self.lacks_only_a_stranded_replica(scene, service, state) {
                self.stranded.insert(service.key.describe(&scene.index));
            } else {
                obstacles.push(self.shortage(scene, service));
            }
        }
        obstacles
    }

    /// Lets a repeated drain finish as the first one did.
    fn lacks_only_a_stranded_replica(
        &self,
        scene: &Scene<'_>,
        service: Service<'_>,
        state: &GetState,
    ) -> bool {
        let stable = self.stable(scene, service.group);
        if stable.len() + 1 != service.wanted || service.group.live().count() > stable.len() {
            return false;
        }

        let listing = Listing::new(state);
        let example = stable.first().and_then(|task| listing.replica(task));
        example.is_some_and(|one| self.room(scene, state).excludes(&one.demand))
    }
}

/// What somebody else has done that makes a move unsafe.
fn interference(
    scene: &Scene<'_>,
    service: Service<'_>,
    replicas: &[Replica<'_>],
) -> Option<&'static str> {
    if replicas
        .iter()
        .any(|one| scene.is_on_active_agent(one.task))
    {
        return Some(REACTIVATED);
    }
    let is_claimed = !service.group.live_on(&scene.reading.claimed).is_empty();
    is_claimed.then_some(OTHER_DRAIN)
}

/// A service with a replica on every machine must not make each drain fail.
fn take_room_but_for_excluded_last(room: &mut Room<'_>, replicas: &[Replica<'_>]) -> bool {
    let Some((last, others)) = replicas.split_last() else {
        return false;
    };

    let mut trial = room.clone();
    let fits = trial.take(others.iter().map(|one| &one.demand)) && trial.excludes(&last.demand);
    if fits {
        *room = trial;
    }
    fits
}

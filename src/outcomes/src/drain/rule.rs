//! The rule for services that declare their count: a drain never leaves one two replicas short.
//!
//! So a healthy replica leaves only when the count is stable, and at most one of the replicas on
//! all selected agents has nowhere to go. A sick replica leaves first, because its loss costs
//! nothing.
//!
//! A verdict covers all selected agents, not only those whose turn it is, so the preview and the
//! drain agree.
//!
//! Only the service's own framework counts, so another team's service of the same name has no
//! effect. If that framework ends, the command waits for as many replicas in its successor.

use super::groups::{Group, GroupKey};
use super::mobility::{Hindrance, Listing, Replica};
use super::room::{Pin, Room};
use super::{DrainObstacle, Guard, IndexedReading};
use crate::{Condition, Task};

const REACTIVATED: &str = "somebody else has reactivated the agent";
const OTHER_DRAIN: &str = "somebody else has just deactivated another of its agents";
const SEVERAL_VOLUMES: &str = "several of its replicas cannot move, because they have volumes";

const MAKE_ROOM: &str = "To keep a service up, add or undrain an agent that it may use, \
    stop other work, or select fewer agents";
const ONE_VOLUME_AT_A_TIME: &str = "To keep a service up, drain one agent at a time. \
    If its replicas share an agent, first move one's data to another agent";
const AWAIT_JOB: &str = "To keep a service up, let the job finish, or add an agent";

/// A service that declares its count.
#[derive(Clone, Copy)]
pub(super) struct Service<'a> {
    pub(super) key: &'a GroupKey,
    pub(super) group: &'a Group<'a>,
    pub(super) wanted: usize,
}

impl Service<'_> {
    pub(super) fn is_single(&self) -> bool {
        self.wanted <= 1
    }
}

/// How a service's replicas leave the selected agents.
pub(super) struct Departure<'a> {
    /// They are replaced elsewhere. The order is fixed, so that a repeated run chooses the replica
    /// that is already stopping.
    pub(super) moving: Vec<Replica<'a>>,
    /// Why `moving` are drained together, like replicas that declare nothing.
    pub(super) hindrance: Option<Hindrance>,
    /// No other agent can run this one. It stops last, and is not replaced.
    pub(super) stranded: Option<(Replica<'a>, Pin)>,
}

pub(super) type Verdict<'a> = Result<Departure<'a>, DrainObstacle>;

impl<'a> IndexedReading<'a> {
    pub(super) fn declared(&'a self) -> impl Iterator<Item = Service<'a>> {
        self.groups.iter().filter_map(|(key, group)| {
            let wanted = group.wanted?;
            Some(Service { key, group, wanted })
        })
    }

    /// A replica that is out of contact may well serve, so it is not sick.
    pub(super) fn is_sick(&self, task: &Task<'_>) -> bool {
        matches!(task.condition(), Condition::Starting | Condition::Unhealthy)
            && !self.index.is_cut_off(task)
            && !self.is_leaving(task)
    }
}

impl Guard {
    /// Judges the services on the selected agents, and takes the room for the replicas that move.
    pub(super) fn judge<'a>(
        &self,
        indexed: &'a IndexedReading<'a>,
        listing: &Listing<'a>,
        room: &mut Room<'_>,
    ) -> Vec<(Service<'a>, Verdict<'a>)> {
        let mut verdicts = Vec::new();
        let mut undecided = Vec::new();
        for service in indexed.declared().filter(|one| !one.group.is_per_host) {
            match self.place_all_but_last(indexed, service, listing, room) {
                Ok(replicas) => undecided.push((service, replicas)),
                Err(obstacle) => verdicts.push((service, Err(obstacle))),
            }
        }

        // A replicated service can do without its last replica, so it gets the room that remains.
        undecided.sort_by_key(|(service, _)| !service.is_single());
        for (service, mut others) in undecided {
            let Some(last) = others.pop() else {
                continue;
            };
            let verdict = self
                .place_last(indexed, service, others, last, room)
                .and_then(|departure| self.check_first_stop(indexed, service, departure));
            verdicts.push((service, verdict));
        }

        verdicts.sort_by_key(|(service, _)| service.key);
        verdicts
    }

    /// Returns all of the service's replicas on the selected agents, in the order of leaving.
    fn place_all_but_last<'a>(
        &self,
        indexed: &IndexedReading<'_>,
        service: Service<'a>,
        listing: &Listing<'a>,
        room: &mut Room<'_>,
    ) -> Result<Vec<Replica<'a>>, DrainObstacle> {
        let mut replicas = Vec::new();
        for task in indexed.remaining_on(service.group, &self.settings.selected) {
            // It has ended since it was observed.
            let replica = listing.replica(task);
            replicas.push(replica.ok_or_else(|| self.shortage(indexed, service))?);
        }
        replicas.sort_by_key(|one| {
            (
                one.demand.has_volume,
                !indexed.is_sick(one.task),
                &one.task.id,
            )
        });
        let Some((_, others)) = replicas.split_last() else {
            return Ok(replicas);
        };

        if self.is_short(indexed, service) && !is_broken_single(indexed, service, &replicas) {
            return Err(self.shortage(indexed, service));
        }
        if let Some(cause) = interference(indexed, service, &replicas) {
            return Err(DrainObstacle::new(&indexed.index, service.key, cause));
        }
        if others.iter().any(|one| one.demand.has_volume) {
            let obstacle = DrainObstacle::new(&indexed.index, service.key, SEVERAL_VOLUMES);
            return Err(obstacle.with_remedy(ONE_VOLUME_AT_A_TIME));
        }
        if !room.take(others.iter().map(|one| &one.demand)) {
            return Err(no_room(indexed, service.key));
        }
        Ok(replicas)
    }

    fn place_last<'a>(
        &self,
        indexed: &IndexedReading<'_>,
        service: Service<'_>,
        mut moving: Vec<Replica<'a>>,
        last: Replica<'a>,
        room: &mut Room<'_>,
    ) -> Verdict<'a> {
        let mut hindrance = None;
        let mut stranded = None;
        if room.take([&last.demand].into_iter()) {
            moving.push(last);
        } else {
            match room.pin(&last.demand) {
                Some(pin) if self.may_strand(service, pin) => stranded = Some((last, pin)),
                // The scheduler can create a new volume when the agent is gone.
                Some(Pin::Volume) => {
                    hindrance = Some(Hindrance::Volume);
                    moving.push(last);
                }
                // No wait can keep a single replica running.
                _ if service.is_single() => {
                    hindrance = Some(Hindrance::NoRoom);
                    moving.push(last);
                }
                Some(_) => return Err(no_room(indexed, service.key)),
                None => {
                    let cause = format!("{} until a job ends", Hindrance::NoRoom);
                    let obstacle = DrainObstacle::new(&indexed.index, service.key, cause);
                    return Err(obstacle.with_remedy(AWAIT_JOB));
                }
            }
        }

        Ok(Departure {
            hindrance: hindrance.or_else(|| self.hindrance(indexed, service, &moving)),
            moving,
            stranded,
        })
    }

    /// Sick replicas count towards the declared number only if they stop before the healthy ones.
    fn check_first_stop<'a>(
        &self,
        indexed: &IndexedReading<'_>,
        service: Service<'_>,
        departure: Departure<'a>,
    ) -> Verdict<'a> {
        let stranded = departure.stranded.iter().map(|(one, _)| one);
        let mut is_healthy =
            (departure.moving.iter().chain(stranded)).map(|one| indexed.index.is_healthy(one.task));
        let stops_healthy = match departure.hindrance {
            Some(_) => is_healthy.any(|is_healthy| is_healthy),
            None => is_healthy.next() == Some(true),
        };

        if stops_healthy && self.stable(indexed, service.group).len() < service.wanted {
            return Err(self.shortage(indexed, service));
        }
        Ok(departure)
    }

    /// Why these replicas cannot be killed one at a time.
    fn hindrance(
        &self,
        indexed: &IndexedReading<'_>,
        service: Service<'_>,
        moving: &[Replica<'_>],
    ) -> Option<Hindrance> {
        let framework = &*moving.first()?.task.framework_id;
        if !self.settings.can_kill {
            return Some(Hindrance::Unsupported);
        }
        if self.settings.denied.contains(framework) {
            return Some(Hindrance::Denied);
        }

        let own = moving.iter().find_map(|one| one.hindrance);
        own.or(is_broken_single(indexed, service, moving).then_some(Hindrance::Unhealthy))
    }

    /// These have yet to leave, so they are no missing replacements.
    pub(super) fn sick_on_selected(
        &self,
        indexed: &IndexedReading<'_>,
        group: &Group<'_>,
    ) -> usize {
        let replicas = group.live_on(&self.settings.selected);
        replicas.iter().filter(|task| indexed.is_sick(task)).count()
    }

    pub(super) fn is_short(&self, indexed: &IndexedReading<'_>, service: Service<'_>) -> bool {
        let sick = self.sick_on_selected(indexed, service.group);
        self.stable(indexed, service.group).len() + sick < service.wanted
    }

    pub(super) fn shortage(
        &self,
        indexed: &IndexedReading<'_>,
        service: Service<'_>,
    ) -> DrainObstacle {
        self.describe_shortage(indexed, service.key, service.group, service.wanted)
    }
}

pub(super) fn no_room(indexed: &IndexedReading<'_>, key: &GroupKey) -> DrainObstacle {
    DrainObstacle::new(&indexed.index, key, Hindrance::NoRoom).with_remedy(MAKE_ROOM)
}

/// The broken only replica of one service must not keep a faulty agent from being drained.
fn is_broken_single(
    indexed: &IndexedReading<'_>,
    service: Service<'_>,
    replicas: &[Replica<'_>],
) -> bool {
    service.is_single()
        && replicas
            .iter()
            .any(|one| !indexed.index.is_healthy(one.task))
}

/// What somebody else has done that makes it unsafe to stop a replica.
fn interference(
    indexed: &IndexedReading<'_>,
    service: Service<'_>,
    replicas: &[Replica<'_>],
) -> Option<&'static str> {
    if replicas
        .iter()
        .any(|one| indexed.is_on_active_agent(one.task))
    {
        return Some(REACTIVATED);
    }
    let is_claimed = !service.group.live_on(&indexed.reading.claimed).is_empty();
    is_claimed.then_some(OTHER_DRAIN)
}

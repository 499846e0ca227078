//! All containers of an agent: admission, nesting and the reuse of IDs.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::container::{Cause, Container, Descendants, Output, State};
use crate::orphans::Orphans;
use crate::protocol::{Effect, Event, Key, Owner, Refusal, Reply, Time};
use crate::recovery::{Decision, ancestors};
use crate::step::Runtime;

/// The tree of containers. Call [`Containers::take_effects`] after each change.
#[derive(Debug, Default)]
pub struct Containers {
    by_id: BTreeMap<String, Container>,
    /// How often each ID is held.
    holds: BTreeMap<String, usize>,
    orphans: Orphans,
    generations: u64,
    out: Output,
}

/// The IDs of all descendants: `/` follows `.` in ASCII.
fn below(id: &str) -> Range<String> {
    format!("{id}.")..format!("{id}/")
}

impl Containers {
    pub fn get(&self, id: &str) -> Option<&Container> {
        self.by_id.get(id)
    }

    /// In the order of their IDs.
    pub fn iter(&self) -> impl Iterator<Item = &Container> {
        self.by_id.values()
    }

    /// Whether this container's launch has not begun because orphans may still run.
    pub fn waits_for_orphans(&self, id: &str) -> bool {
        self.get(id)
            .is_some_and(|container| container.waits_for(&self.orphans))
    }

    /// Whether orphans may still run. This is false at the latest when their timer has expired.
    pub fn awaits_orphans(&self) -> bool {
        self.orphans.may_run()
    }

    pub fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.out.effects)
    }

    /// Admits a container. [`Effect::Launched`] follows.
    pub fn launch(
        &mut self,
        now: Time,
        id: &str,
        runtime: Runtime,
        owner: Owner,
    ) -> Result<Key, Refusal> {
        match self.get(id) {
            Some(earlier) if earlier.is_abandoned() => {
                return Err(Refusal::NotCleanedUp(id.to_owned()));
            }
            Some(_) => return Err(Refusal::Exists(id.to_owned())),
            None => {}
        }
        if let Some(parent) = ancestors(id).next() {
            match self.get(parent) {
                None => return Err(Refusal::NoParent(parent.to_owned())),
                Some(found) if found.runtime() == Runtime::Docker => {
                    return Err(Refusal::ParentInDocker);
                }
                Some(found) if found.cause().is_some() => {
                    return Err(Refusal::ParentEnding(parent.to_owned()));
                }
                Some(_) => {}
            }
        }
        self.out.now = now;
        let key = self.new_key(id);
        self.by_id
            .insert(id.to_owned(), Container::new(key.clone(), runtime, owner));
        self.advance(id);
        Ok(key)
    }

    /// Takes over what [`decide`](crate::recovery::decide) returned, except for IDs that are in use. Recovery is complete
    /// when this returns: containers that must end do so like any other.
    pub fn recover(&mut self, now: Time, decisions: &[Decision]) -> Vec<Key> {
        self.out.now = now;
        let mut keys = Vec::new();
        let mut orphans = Vec::new();
        for decision in decisions {
            if !self.by_id.contains_key(&decision.id) {
                let key = self.new_key(&decision.id);
                let mut container = Container::new(key.clone(), decision.runtime, decision.owner);
                container.recover(decision.cause, &mut self.out);
                self.by_id.insert(key.id.clone(), container);
                if decision.delays_launches {
                    orphans.push(key.id.clone());
                }
                keys.push(key);
            }
        }
        self.orphans.add(orphans, &mut self.out.effects);
        keys.iter().for_each(|key| self.advance(&key.id));
        keys
    }

    /// Reserves a free ID for work on the remains of its last container, until [`Event::HoldReleased`]. Meanwhile a new
    /// container with this ID runs no step. Returns false if the ID is in use.
    pub fn hold(&mut self, id: &str) -> bool {
        let is_free = !self.by_id.contains_key(id);
        if is_free {
            *self.holds.entry(id.to_owned()).or_default() += 1;
        }
        is_free
    }

    pub fn handle(&mut self, now: Time, event: Event) {
        self.out.now = now;
        match event {
            Event::Kill { ticket, id, .. } | Event::Update { ticket, id }
                if self.get(&id).is_none() =>
            {
                self.out
                    .effects
                    .push(Effect::Reply(ticket, Reply::UnknownContainer));
            }
            Event::Destroy {
                id,
                by: Owner::Agent,
            } if self.get(&id).is_none() => {
                self.out.effects.push(Effect::ExecutorExited(id, None));
            }
            Event::Kill { ticket, id, signal } => {
                self.change(&id, |one, out| one.kill(ticket, signal, out))
            }
            Event::Destroy { id, .. } => self.change(&id, Container::destroy),
            Event::Update { ticket, id } => self.change(&id, |one, _| one.update(ticket)),
            Event::Done(key, step, result) => {
                self.report(&key, |one, out| one.step_done(step, result, out))
            }
            Event::Killed(key, found) => self.report(&key, |one, out| one.killed(*found, out)),
            Event::KilledEarly(key, found) => {
                self.report(&key, |one, out| one.killed_early(*found, out))
            }
            Event::Exited(key) => self.report(&key, |one, out| one.end(Cause::Exited, out)),
            Event::Limited(key, termination) => {
                self.report(&key, |one, out| one.limited(*termination, out))
            }
            Event::GracePeriodOver(key) => self.report(&key, Container::grace_period_over),
            Event::ReportDue(key) => self.report_due(&key),
            Event::HoldReleased(id) => {
                if let Some(count @ 2..) = self.holds.remove(&id) {
                    self.holds.insert(id.clone(), count - 1);
                }
                self.advance(&id);
            }
            Event::OrphanSearchStarted => self.orphans.start_search(&mut self.out.effects),
            Event::OrphanSearchFinished => {
                self.orphans.finish_search();
                self.advance_admitted();
            }
            Event::OrphanTimerExpired => {
                self.orphans.timer_expired();
                self.advance_admitted();
            }
        }
    }

    /// If a task's executor has ended too, the task's status comes with that executor's end. So that is due as well.
    fn report_due(&mut self, key: &Key) {
        if self.get(&key.id).map(Container::key) != Some(key) {
            return;
        }
        for id in ancestors(&key.id) {
            if let Some(ancestor) = self.by_id.get_mut(id)
                && ancestor.cause().is_some()
            {
                ancestor.report_due();
            }
        }
        self.change(&key.id, |container, _| container.report_due());
    }

    /// Lets the waiting launches proceed, in the order of their admission.
    fn advance_admitted(&mut self) {
        let admitted = self
            .iter()
            .filter(|container| container.state() == State::Admitted);
        let mut keys: Vec<Key> = admitted.map(|container| container.key().clone()).collect();
        keys.sort_by_key(|key| key.generation);
        for key in keys {
            self.advance(&key.id);
        }
    }

    fn new_key(&mut self, id: &str) -> Key {
        self.generations += 1;
        Key {
            id: id.to_owned(),
            generation: self.generations,
        }
    }

    /// As [`Self::change`], unless the report is about an earlier use of the ID.
    fn report(&mut self, key: &Key, transition: impl FnOnce(&mut Container, &mut Output)) {
        if self
            .get(&key.id)
            .is_some_and(|container| container.key() == key)
        {
            self.change(&key.id, transition);
        }
    }

    /// Applies a transition. If the container begins to end, so do its descendants.
    fn change(&mut self, id: &str, transition: impl FnOnce(&mut Container, &mut Output)) {
        let Some(container) = self.by_id.get_mut(id) else {
            return;
        };
        let was_ending = container.cause().is_some();
        transition(container, &mut self.out);
        let was_last_orphan = container.is_stopped() && self.orphans.remove(id);
        if !was_ending && container.cause().is_some() {
            let mut descendants = Vec::new();
            for (id, descendant) in self.by_id.range_mut(below(id)) {
                descendant.end(Cause::Destroyed, &mut self.out);
                descendants.push(id.clone());
            }
            descendants.iter().for_each(|id| self.advance(id));
        }
        self.advance(id);
        if was_last_orphan {
            self.advance_admitted();
        }
    }

    fn descendants(&self, id: &str) -> Descendants {
        let mut descendants = self.by_id.range(below(id)).peekable();
        if descendants.peek().is_none() {
            Descendants::None
        } else if descendants
            .all(|(_, container)| container.cause().is_some() && container.is_stopped())
        {
            Descendants::Stopped
        } else {
            Descendants::MayRun
        }
    }

    /// Lets a container proceed, and then its ancestors.
    fn advance(&mut self, id: &str) {
        for id in std::iter::once(id).chain(ancestors(id)) {
            let descendants = self.descendants(id);
            let Some(container) = self.by_id.get_mut(id) else {
                continue;
            };
            let is_held = self.holds.contains_key(id);
            container.advance(descendants, is_held, &self.orphans, &mut self.out);
            if container.state() == State::Gone {
                self.by_id.remove(id);
            }
        }
    }
}

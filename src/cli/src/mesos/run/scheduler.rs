//! The decisions of `mesos run`. An input goes in and effects come out, without a clock, I/O or randomness.
//!
//! ```text
//!  launch ──► Launching ──► Running ──► Stopping ──► forgotten
//!                              ▲   terminal, unreachable │
//!                              └─────────────────────────┘ reported as running again
//! ```
//!
//! * Any call can be lost. Tasks are reconciled after each subscription and periodically, and kills are repeated.
//! * Every update is acknowledged, and may arrive twice. A task ID is never reused.
//! * Every offer is answered, and offers are suppressed unless a task is missing.
//! * An unreachable replica is replaced. If it returns, [`surplus`] decides which one to kill.
//! * A single task is launched again only if the master reports that it never started.

mod surplus;
mod tasks;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mesos_sdk::v1::Event;
use mesos_sdk::v1::types::{Offer, OfferId, TaskStatus};

use self::surplus::Surplus;
pub use self::tasks::{Phase, Task};
use super::placement::{Launch, Placement};
use super::template::{Template, port_of};

const RECONCILE_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    Once,
    Replicas(usize),
    /// The single task has ended, or must end.
    Stop,
}

pub enum Input {
    Event(Event),
    /// The response to [`Effect::ListAgents`]: the IDs of those that are connected and not draining.
    Agents(BTreeSet<String>),
    /// Kill the single task.
    Interrupt,
    Tick,
}

#[derive(Debug)]
pub enum Effect {
    Launch(Launch),
    Decline(Vec<OfferId>),
    DeclineInverse(Vec<OfferId>),
    Acknowledge(Box<TaskStatus>),
    /// Without tasks, it asks for all that the master knows.
    Reconcile(Vec<Task>),
    Kill(Task),
    Revive,
    Suppress,
    ListAgents,
    Report(Report),
}

/// What the user is told.
#[derive(Debug)]
pub enum Report {
    /// It is new, or its phase or health has changed.
    Changed(Task),
    /// It is being killed because there are too many.
    Surplus(Task),
    /// The single task's agent is away.
    Unreachable(Task),
    /// It no longer counts. There is no status if its agent has been away for too long.
    Ended(Task, Option<Box<TaskStatus>>),
    Backoff(Duration),
}

/// What keeps the goal from being reached.
#[derive(Clone)]
pub enum Wait {
    /// With the last offer that was too small.
    Offer(Option<Box<Offer>>),
    Launch(Task),
}

pub struct Scheduler {
    goal: Goal,
    placement: Placement,
    tasks: BTreeMap<String, Task>,
    surplus: Surplus,
    is_subscribed: bool,
    /// The framework subscribes with its role suppressed, and the SDK keeps that setting across subscriptions.
    wants_offers: bool,
    too_small: Option<Box<Offer>>,
    next_reconciliation: Duration,
    now: Duration,
    effects: Vec<Effect>,
}

impl Scheduler {
    /// `inherited` are the tasks of an earlier process.
    pub fn new(goal: Goal, template: Template, inherited: Vec<Task>, seed: u64) -> Self {
        Self {
            goal,
            placement: Placement::new(template, seed),
            tasks: inherited
                .into_iter()
                .map(|task| (task.id.clone(), task))
                .collect(),
            surplus: Surplus::default(),
            is_subscribed: false,
            wants_offers: false,
            too_small: None,
            next_reconciliation: Duration::ZERO,
            now: Duration::ZERO,
            effects: Vec::new(),
        }
    }

    /// `now` is the time since the start. The effects must be executed in order.
    pub fn handle(&mut self, now: Duration, input: Input) -> Vec<Effect> {
        self.now = now;
        match input {
            Input::Event(event) => self.handle_event(event),
            Input::Agents(agents) => self.surplus.set_agents(now, agents),
            Input::Interrupt => {
                self.goal = Goal::Stop;
                self.next_reconciliation = now;
            }
            Input::Tick => {}
        }
        if self.is_subscribed {
            // This comes before REVIVE, so that the master reports existing tasks before it sends an offer.
            if now >= self.next_reconciliation {
                self.reconcile();
            }
            self.abandon_silent_tasks();
            self.launch_missing();
            self.remove_surplus();
        }
        std::mem::take(&mut self.effects)
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Subscribed(_) => {
                self.is_subscribed = true;
                self.next_reconciliation = self.now;
                // Time without a master does not count against an agent.
                for task in self.tasks.values_mut() {
                    task.unconfirmed_since = None;
                    task.unreachable_since = task.unreachable_since.and(Some(self.now));
                }
            }
            Event::Disconnected(_) => {
                self.is_subscribed = false;
                self.placement.release();
                self.surplus = Surplus::default();
            }
            Event::Offers(offers) => self.sort_offers(offers),
            Event::Rescind(id) => self.placement.rescind(&id),
            // Accepting would promise to leave the machine, but tasks move only when they are drained.
            Event::InverseOffers(offers) => {
                let ids = offers.into_iter().map(|offer| offer.id).collect();
                self.effects.push(Effect::DeclineInverse(ids));
            }
            Event::Update(status) => {
                self.update(&status);
                self.effects.push(Effect::Acknowledge(status));
            }
            _ => {}
        }
    }

    fn sort_offers(&mut self, offers: Vec<Offer>) {
        let mut declined = Vec::new();
        for offer in offers {
            if self.placement.template.fits(&offer) {
                self.placement.hold(self.now, offer);
            } else {
                declined.push(offer.id.clone());
                self.too_small = Some(Box::new(offer));
            }
        }
        if !declined.is_empty() {
            self.effects.push(Effect::Decline(declined));
        }
    }

    fn reconcile(&mut self) {
        self.next_reconciliation = self.now + RECONCILE_INTERVAL;
        for task in self.tasks.values_mut() {
            task.unconfirmed_since.get_or_insert(self.now);
            if self.goal == Goal::Stop {
                self.effects.push(Effect::Kill(task.clone()));
            }
        }
        // Only the first form reports a launch that was lost, and only the second a task that we have forgotten.
        if !self.tasks.is_empty() {
            self.effects
                .push(Effect::Reconcile(self.tasks.values().cloned().collect()));
        }
        self.effects.push(Effect::Reconcile(Vec::new()));
    }

    fn launch_missing(&mut self) {
        if self.placement.has_offers() {
            for launch in self
                .placement
                .place(self.now, self.launchable(), self.load())
            {
                for info in &launch.tasks {
                    let mut task = Task::new(&info.task_id.value, &info.agent_id.value);
                    task.hostname = Some(launch.hostname.clone());
                    task.port = port_of(&info.resources);
                    self.report(Report::Changed(task.clone()));
                    self.tasks.insert(task.id.clone(), task);
                }
                self.effects.push(Effect::Launch(launch));
            }
        }
        let wants_offers = self.launchable() > 0;
        if wants_offers != self.wants_offers {
            self.wants_offers = wants_offers;
            self.too_small = None;
            self.effects.push(if wants_offers {
                Effect::Revive
            } else {
                Effect::Suppress
            });
        }
        if !wants_offers && self.placement.has_offers() {
            self.effects.push(Effect::Decline(self.placement.release()));
        }
    }

    /// How many tasks should be launched now.
    fn launchable(&self) -> usize {
        match self.goal {
            _ if !self.placement.backoff.remaining(self.now).is_zero() => 0,
            Goal::Once => usize::from(self.tasks.is_empty()),
            Goal::Replicas(wanted) => wanted.saturating_sub(self.live().count()),
            Goal::Stop => 0,
        }
    }

    pub fn live(&self) -> impl Iterator<Item = &Task> {
        self.tasks
            .values()
            .filter(|task| task.phase != Phase::Stopping)
    }

    /// The number of replicas on each agent.
    fn load(&self) -> BTreeMap<String, usize> {
        let mut load = BTreeMap::new();
        for task in self.live() {
            *load.entry(task.agent.clone()).or_default() += 1;
        }
        load
    }

    fn is_healthy(&self, task: &Task) -> bool {
        task.phase == Phase::Running
            && task
                .healthy
                .unwrap_or(!self.placement.template.has_health_check())
    }

    fn report(&mut self, report: Report) {
        self.effects.push(Effect::Report(report));
    }

    pub fn healthy_count(&self) -> usize {
        self.live().filter(|task| self.is_healthy(task)).count()
    }

    pub fn is_finished(&self) -> bool {
        self.goal == Goal::Stop && self.tasks.is_empty()
    }

    pub fn wait(&self) -> Option<Wait> {
        if !self.is_subscribed {
            return None;
        }
        if let Some(task) = self.live().find(|task| task.phase == Phase::Launching) {
            return Some(Wait::Launch(task.clone()));
        }
        (self.wants_offers && !self.placement.has_offers())
            .then(|| Wait::Offer(self.too_small.clone()))
    }
}

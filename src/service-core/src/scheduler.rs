//! Decides which tasks of one framework are launched and killed. An input goes in, and effects come out.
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
//! * An unreachable replica is replaced. If it returns, `surplus` decides which one to kill.
//! * `update` replaces the replicas that have other options. If it fails, `restoration` keeps the old ones.
//! * A service with persistent volumes has one replica on each of its `hosts`.
//! * With `replicas = "each"`, the master's list of agents gives the hosts; see `each`.
//! * With `--unique`, no replica is launched at the site of another; see `uniqueness`.
//! * A single task is launched again only if a status proves that it never started.

mod confirmation;
mod each;
mod hosts;
mod offers;
mod reboots;
mod restoration;
mod runs;
mod surplus;
mod tasks;
#[cfg(test)]
mod tests;
mod uniqueness;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use outcomes::version;
use proto::mesos::v1::{Offer, OfferId, TaskStatus};

use self::confirmation::Confirmation;
use self::each::Machines;
use self::reboots::Reboot;
use self::restoration::Restoration;
pub use self::tasks::{Phase, Task};
use self::uniqueness::Uniqueness;
pub use self::update::Update;
use super::Definition;
use super::capacity::Agents;
use super::placement::{Launch, Placement};
use super::pulls::Pulls;
use super::sites::Sites;
use super::template::Template;

const RECONCILE_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    Once,
    Replicas(usize),
    /// One replica on each host.
    Each,
    /// The single task has ended, or must end.
    Stop,
}

impl Goal {
    pub fn of_service(definition: &Definition) -> Self {
        (definition.replicas().count()).map_or(Self::Each, Self::Replicas)
    }

    fn is_service(self) -> bool {
        matches!(self, Self::Replicas(_) | Self::Each)
    }
}

/// What a process knows at its start.
#[derive(Default)]
pub struct Start {
    pub tasks: Vec<Task>,
    /// The IDs of those that have a health check.
    pub checked: Vec<String>,
    /// The IDs of the live and ended tasks that are known to predate the update.
    pub earlier: BTreeSet<String>,
    /// The IDs of the tasks whose end no scheduler has acknowledged.
    pub ended: BTreeSet<String>,
    pub update: Update,
    /// How long an agent waits for a ping before it reregisters, if that is known.
    pub agent_timeout: Option<Duration>,
    /// The versions of the service that this process knows.
    pub history: Vec<Arc<Template>>,
    /// It has, or may have, run before it was stopped, so it must get the same build again.
    pub was_stopped: bool,
}

pub enum Input {
    Subscribed,
    Disconnected,
    Offers(Vec<Offer>),
    InverseOffers(Vec<OfferId>),
    Update(Box<TaskStatus>),
    /// Comes before [`Input::Agents`], if [`Scheduler::uses_sites`].
    Sites(Sites),
    /// The response to [`Effect::ListAgents`].
    Agents(Agents),
    /// Launch another single task, as the next run of a job.
    BeginRun,
    /// Follow this task as the single one.
    AdoptRun(Box<Task>),
    /// Kill the single task.
    Interrupt,
    Tick,
}

#[derive(Debug)]
pub enum Effect {
    Launch(Launch),
    Decline(Vec<OfferId>),
    /// No part of these offers can ever hold a task.
    DeclineUnfit(Vec<OfferId>),
    /// Other schedulers get these offers meanwhile.
    DeclineUntilRevive(Vec<OfferId>),
    DeclineInverse(Vec<OfferId>),
    Acknowledge(Box<TaskStatus>),
    /// Without tasks, it asks for all that the master knows.
    Reconcile(Vec<Task>),
    Kill(Task),
    Revive,
    Suppress,
    ListAgents,
    /// Adds the label that tells later processes of the failure.
    RecordFailedUpdate {
        wants_offers: bool,
    },
    Report(Report),
}

/// What the user is told.
#[derive(Debug)]
pub enum Report {
    /// It is new, or its phase or health has changed.
    Changed(Task),
    /// It is being killed because there are too many.
    Surplus(Task),
    /// The single task has reached its time limit, and is being killed.
    TimedOut,
    /// The single task was not launched within its `start-timeout`, and never will be.
    NotLaunched,
    /// The single task's agent is away.
    Unreachable(Task),
    /// It no longer counts. There is no status if its agent has been away for too long.
    Ended(Task, Option<Box<TaskStatus>>),
    Backoff(Duration),
    /// It asked the registry and did not start, so another task will use the agent's store.
    Relaunching(Task),
    /// It runs a stored image, because its predecessor failed with this message.
    StoredImage(Task, String),
    /// It should have a replica on each machine, and no active agent matches `on`.
    NoMatchingAgent,
    /// With the number of old replicas.
    UpdateStarted(usize),
    /// It is being killed because it is old.
    Replaced(Task),
    /// This replica's agent is not active.
    UpdateWaits(Task),
    /// With the host name of an agent that has room, but has not offered it.
    UpdateAwaitsOffer(String),
    /// The new version would not fit on the host of this pinned replica.
    UpdateLacksRoom(Task),
    /// With the ID of the new replica that failed, and the number of old replicas.
    UpdateFailed(String, usize),
    /// A reboot has ended a new replica, and the update continues.
    UpdateOutlastsReboot,
    /// After a failed update, this replica has the old version of one that was lost.
    Restored(Task),
    UpdateComplete,
}

/// What keeps the goal from being reached.
#[derive(Clone)]
pub enum Wait {
    /// With the last offer that was too small.
    Offer(Option<Box<SmallOffer>>),
    /// With the hosts that should have a task, and have none.
    Hosts(Vec<String>),
    Launch(Box<Task>),
}

#[derive(Clone)]
pub struct SmallOffer {
    pub offer: Offer,
    /// A fixed port that the offer lacks, unless an update explains that.
    pub missing_port: Option<u16>,
}

pub struct Scheduler {
    goal: Goal,
    template: Arc<Template>,
    placement: Placement,
    restoration: Restoration,
    uniqueness: Uniqueness,
    machines: Machines,
    tasks: BTreeMap<String, Task>,
    confirmation: Confirmation,
    update: Update,
    /// The agent that the update last reported waiting for.
    awaited_agent: Option<String>,
    agent_timeout: Option<Duration>,
    /// Of all known versions, because an old replica stops with its own.
    longest_grace_period: Duration,
    /// The tasks whose failure does not end an update.
    excused: BTreeSet<String>,
    /// The first reboot that has ended a new replica during the update.
    reboot: Option<Reboot>,
    /// The versions that are known to have a health check.
    checked_versions: BTreeSet<String>,
    is_offered_gpus: bool,
    /// The agents whose last offer satisfied `--on`.
    allowed_agents: BTreeSet<String>,
    is_subscribed: bool,
    /// The framework subscribes with its role suppressed, and the SDK keeps that setting across subscriptions.
    wants_offers: bool,
    /// The version that offers were last compared with.
    sought_version: String,
    too_small: Option<Box<SmallOffer>>,
    /// When the `start-timeout` of the single task began.
    waits_since: Duration,
    /// An earlier process has launched the single task, possibly with another `time-limit`. Its
    /// executor knows that limit and the time of the start, and enforces it alone.
    has_adopted: bool,
    next_reconciliation: Duration,
    next_hostname_list: Duration,
    now: Duration,
    effects: Vec<Effect>,
}

impl Scheduler {
    pub fn new(goal: Goal, template: Arc<Template>, start: Start, seed: u64) -> Self {
        let is_new = start.tasks.is_empty() && !start.was_stopped;
        let pulls = Pulls::new(&template.definition, is_new);
        let tasks = start.tasks.into_iter().map(|task| (task.id.clone(), task));

        let checked_versions = start
            .checked
            .iter()
            .map(|id| version::of_task(id).unwrap_or(&template.version).to_owned())
            .chain(
                template
                    .has_health_check()
                    .then(|| template.version.clone()),
            )
            .collect();

        let versions = start.history.iter().chain([&template]);
        let grace_periods = versions.filter_map(|version| version.definition.grace_period);

        Self {
            goal,
            longest_grace_period: grace_periods.fold(RECONCILE_INTERVAL, Duration::max),
            is_offered_gpus: template.definition.gpus.is_some() || goal == Goal::Each,
            allowed_agents: BTreeSet::new(),
            placement: Placement::new(pulls, seed),
            restoration: Restoration::new(&template, start.history, start.ended),
            uniqueness: Uniqueness::default(),
            machines: Machines::default(),
            sought_version: template.version.clone(),
            template,
            reboot: None,
            tasks: tasks.collect(),
            confirmation: Confirmation::default(),
            update: start.update,
            awaited_agent: None,
            excused: start.earlier,
            checked_versions,
            agent_timeout: start.agent_timeout,
            is_subscribed: false,
            wants_offers: false,
            too_small: None,
            waits_since: Duration::ZERO,
            has_adopted: false,
            next_reconciliation: Duration::ZERO,
            next_hostname_list: Duration::ZERO,
            now: Duration::ZERO,
            effects: Vec::new(),
        }
    }

    /// `now` is the time since the start. The effects must be executed in order.
    pub fn handle(&mut self, now: Duration, input: Input) -> Vec<Effect> {
        self.now = now;
        match input {
            Input::Subscribed => self.subscribed(),
            Input::Disconnected => {
                self.is_subscribed = false;
                self.confirmation = Confirmation::default();
            }
            Input::Offers(offers) => self.answer_offers(offers),
            // Accepting would promise to leave the machine, but tasks move only when they are drained.
            Input::InverseOffers(ids) => self.effects.push(Effect::DeclineInverse(ids)),
            Input::Update(status) => {
                self.apply_status(&status);
                self.effects.push(Effect::Acknowledge(status));
                if self.has_just_decided() {
                    return std::mem::take(&mut self.effects);
                }
            }
            Input::Sites(sites) => {
                for (agent, site) in sites {
                    self.learn_site(agent, &site);
                }
            }
            Input::Agents(agents) => self.set_agents(agents),
            Input::BeginRun => self.begin_run(),
            Input::AdoptRun(task) => self.adopt_run(*task),
            Input::Interrupt => {
                self.goal = Goal::Stop;
                self.next_reconciliation = now;
            }
            Input::Tick => {}
        }
        self.enforce_time_limit();
        self.enforce_start_timeout();
        if self.is_subscribed {
            // This comes before REVIVE, so that the master reports existing tasks before it sends an offer.
            if now >= self.next_reconciliation {
                self.reconcile();
            }
            self.abandon_silent_tasks();
            if let Goal::Replicas(wanted) = self.goal {
                self.advance_update(wanted);
                self.forget_replaced_losses(wanted);
                self.kill_unwanted(wanted);
            } else if self.is_per_host() {
                self.decide_for_hosts();
            }
            self.ask_for_hostnames();
            self.request_offers();
        }
        std::mem::take(&mut self.effects)
    }

    fn subscribed(&mut self) {
        self.is_subscribed = true;
        self.next_reconciliation = self.now;
        // Time without a master does not count against an agent.
        for task in self.tasks.values_mut() {
            task.unconfirmed_since = None;
            task.abandon_at = None;
            task.unreachable_since = task.unreachable_since.and(Some(self.now));
        }

        // The call may have been lost.
        if self.update == Update::Failed {
            self.record_failed_update();
        }
        // The master may still have the filters of the last search.
        if self.wants_offers {
            self.placement.end_search();
            self.reconcile();
            self.effects.push(Effect::Revive);
        }
    }

    fn kill_unwanted(&mut self, wanted: usize) {
        let has_killed = self.tasks.values().any(|task| task.is_killed);
        let action = if wanted == 0 && self.has_surplus(wanted) {
            Self::remove_surplus
        } else if self.update == Update::Rolling && has_killed {
            Self::repeat_kills
        } else if self.has_replicas_to_replace() && self.is_stable(wanted) {
            Self::kill_old_replicas
        } else if !self.has_replicas_to_replace() && self.has_surplus(wanted) {
            Self::remove_surplus
        } else if self.has_sick_surplus_in_update(wanted) {
            Self::remove_surplus_in_update
        } else {
            self.confirmation = Confirmation::default();
            return;
        };

        if let Some(agents) = self.confirm() {
            action(self, wanted, &agents);
        }
    }

    fn reconcile(&mut self) {
        self.next_reconciliation = self.now + RECONCILE_INTERVAL;
        self.set_deadlines_of_silent_tasks();
        for task in self.tasks.values_mut() {
            task.unconfirmed_since.get_or_insert(self.now);
        }
        if self.goal == Goal::Stop {
            let tasks: Vec<_> = self.tasks.values().cloned().collect();
            tasks.into_iter().for_each(|task| self.repeat_kill(task));
        }
        // Only the first form reports a launch that was lost, and only the second a task that we have forgotten.
        if !self.tasks.is_empty() {
            self.effects
                .push(Effect::Reconcile(self.tasks.values().cloned().collect()));
        }
        self.effects.push(Effect::Reconcile(Vec::new()));
    }

    fn definition(&self) -> &Definition {
        &self.template.definition
    }

    pub fn live(&self) -> impl Iterator<Item = &Task> {
        self.tasks
            .values()
            .filter(|task| task.phase != Phase::Stopping)
    }

    fn is_healthy(&self, task: &Task) -> bool {
        task.phase == Phase::Running && self.passes_check(task)
    }

    fn passes_check(&self, task: &Task) -> bool {
        task.healthy
            .unwrap_or_else(|| !self.checked_versions.contains(self.version_of(&task.id)))
    }

    /// A task whose ID has no version counts as current.
    fn version_of<'a>(&'a self, id: &'a str) -> &'a str {
        version::of_task(id).unwrap_or(&self.template.version)
    }

    fn report(&mut self, report: Report) {
        self.effects.push(Effect::Report(report));
    }

    pub fn healthy_count(&self) -> usize {
        let present = self.live().filter(|task| !self.is_on_absent_host(task));
        present.filter(|task| self.is_healthy(task)).count()
    }

    pub fn wanted_count(&self) -> usize {
        let count = self.definition().replicas().count();
        count.or(self.wanted_hosts()).unwrap_or(self.tasks.len())
    }

    pub fn is_finished(&self) -> bool {
        self.goal == Goal::Stop && self.tasks.is_empty()
    }

    pub fn wait(&self) -> Option<Wait> {
        if !self.is_subscribed {
            return None;
        }
        if let Some(task) = self.live().find(|task| task.phase == Phase::Launching) {
            return Some(Wait::Launch(Box::new(task.clone())));
        }
        if self.wants_offers && self.is_bound_to_hosts() {
            let hosts = Vec::from_iter(self.vacant_hosts().into_iter().map(str::to_owned));
            return (!hosts.is_empty()).then_some(Wait::Hosts(hosts));
        }
        (self.wants_offers && !self.placement.waits_for_better_agent())
            .then(|| Wait::Offer(self.too_small.clone()))
    }
}

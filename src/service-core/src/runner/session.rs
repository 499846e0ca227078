//! Connects the scheduler to the master: events and time go in, and its effects become calls.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use outcomes::job::Job;
use outcomes::runner::Waiting;
use outcomes::version::FAILED_VERSION_LABEL;
use proto::mesos::v1::FrameworkInfo;

use super::host::{Call, Delivery, Received, Subscription as _};
use super::races::{race, within};
use super::{Error, Host, Leadership, Runner, ServiceEvent, labels};
use crate::capacity::{self, Agents};
use crate::definition::version::label;
use crate::leftovers::{self, Interest};
use crate::placement::SPREAD_TIMEOUT;
use crate::scheduler::{Effect, Goal, Input, Report, Scheduler, Start};
use crate::sites::Sites;
use crate::template::Template;

/// Shorter waits are not reported.
pub const QUIET_PERIOD: Duration = Duration::from_secs(3);
const TICK: Duration = Duration::from_millis(250);
const TEARDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// After the master has refused to change the labels of a wait.
const LABEL_RETRY: Duration = Duration::from_secs(30);
const INVERSE_OFFER_REFUSAL: Duration = Duration::from_secs(3600);
/// The master prefers frameworks without tasks. With a short refusal, a few services that fit
/// nowhere would get every offer in turn. An agent is offered again once it has anything more.
const UNFIT_REFUSAL: Duration = Duration::from_secs(600);

/// What ends a wait for the next input.
enum Wake<Failure> {
    Event(Result<Option<Received>, Failure>),
    Tick,
    Leftovers,
}

pub struct Session<H: Host> {
    runner: Rc<Runner<H>>,
    /// With an election, the session acts only while this lasts.
    leadership: Option<Arc<Leadership<H::Candidacy>>>,
    pub scheduler: Scheduler,
    /// Empty until the first subscription.
    pub framework_id: String,
    framework: FrameworkInfo,
    template: Arc<Template>,
    pub subscription: H::Subscription,
    pending: VecDeque<Effect>,
    started: Duration,
    /// Since the last subscription.
    disconnections: u64,
    /// Whether the last SUPPRESS or REVIVE was a REVIVE.
    wants_offers: bool,
    interest: Interest,
    /// What the labels of `framework` say about a wait.
    published: Option<Waiting>,
    /// The number of hosts that this session has put into them.
    published_hosts: Option<usize>,
    /// What they say about a job.
    published_job: Option<Job>,
    /// When the master last refused to change them.
    refused_at: Option<Duration>,
}

impl<H: Host> Session<H> {
    pub fn start(
        runner: Rc<Runner<H>>,
        leadership: Option<Arc<Leadership<H::Candidacy>>>,
        framework: FrameworkInfo,
        goal: Goal,
        template: Arc<Template>,
        start: Start,
    ) -> Result<Self, H::Failure> {
        let mut seed = DefaultHasher::new();
        runner.host.unique_id().hash(&mut seed);
        Ok(Self {
            subscription: runner.host.subscribe(&framework, leadership.clone())?,
            published_job: None,
            scheduler: Scheduler::new(goal, template.clone(), start, seed.finish()),
            started: runner.host.now(),
            runner,
            leadership,
            framework,
            template,
            framework_id: String::new(),
            pending: VecDeque::new(),
            disconnections: 0,
            wants_offers: false,
            interest: Interest::Idle,
            published: None,
            published_hosts: None,
            refused_at: None,
        })
    }

    fn note(&self, event: ServiceEvent<'_, H::Failure>) {
        self.runner.host.note(&self.template.definition.name, event);
    }

    /// The time since the start.
    fn elapsed(&self) -> Duration {
        self.runner.host.now() - self.started
    }

    fn check_leadership(&self) -> Result<(), Error> {
        self.leadership.as_ref().map_or(Ok(()), |one| one.check())
    }

    /// The next input; `None` if the framework was torn down. Safe to cancel.
    pub async fn receive(&mut self) -> Result<Option<Input>, H::Failure> {
        self.subscription
            .follow_wait(&self.framework_id, &self.scheduler);
        let event = async {
            let next = within(&self.runner.host, TICK, self.subscription.next()).await;
            next.map_or(Wake::Tick, Wake::Event)
        };
        let leftovers = async {
            self.runner.await_leftovers(self.interest).await;
            Wake::Leftovers
        };
        match race(event, leftovers).await {
            Wake::Event(received) => Ok(received?.map(|received| self.input_of(received))),
            Wake::Tick => Ok(Some(Input::Tick)),
            Wake::Leftovers => {
                self.note(ServiceEvent::AsksForLeftovers);
                self.pending.push_back(Effect::Revive);
                Ok(Some(Input::Tick))
            }
        }
    }

    fn input_of(&mut self, received: Received) -> Input {
        match received {
            Received::Subscribed(id) => {
                self.framework_id = id;
                if std::mem::take(&mut self.disconnections) > 0 {
                    self.note(ServiceEvent::Reconnected);
                }
                Input::Subscribed
            }
            Received::Disconnected(cause) => {
                self.interest = Interest::Idle;
                // A master that has just started refuses the first attempts.
                if !self.framework_id.is_empty() || self.elapsed() >= QUIET_PERIOD {
                    self.disconnections += 1;
                    // A teardown also closes the stream, which only the next attempt reveals.
                    if self.disconnections == 2 {
                        self.note(ServiceEvent::Reconnecting(&cause));
                    }
                }
                Input::Disconnected
            }
            Received::Other(input) => input,
        }
    }

    /// Passes an input to the scheduler, and queues its effects.
    pub fn decide(&mut self, input: Input) {
        let effects = self.scheduler.handle(self.elapsed(), input);
        if !effects.is_empty() {
            self.note(ServiceEvent::Scheduled(&self.scheduler, &effects));
            self.pending.extend(effects);
        }
    }

    /// Executes effects up to the next report, or until none is left. If it is canceled, the
    /// current call counts as lost.
    pub async fn execute(&mut self) -> Result<Option<Report>, H::Failure> {
        while let Some(effect) = self.pending.pop_front() {
            // The process may have been paused since it made this decision.
            self.check_leadership()?;

            let offer_call = leftovers::Call::of(&effect, &self.scheduler);
            let call = match effect {
                Effect::Report(report) => return Ok(Some(report)),
                Effect::ListAgents => {
                    self.list_agents().await;
                    continue;
                }
                Effect::RecordFailedUpdate { wants_offers } => {
                    self.record_failed_update(wants_offers).await;
                    continue;
                }
                Effect::Launch(launch) => Call::Launch(launch),
                Effect::Decline(offers) => Call::Decline(offers, None),
                Effect::DeclineUnfit(offers) => Call::Decline(offers, Some(UNFIT_REFUSAL)),
                Effect::DeclineUntilRevive(offers) => Call::Decline(offers, Some(SPREAD_TIMEOUT)),
                Effect::DeclineInverse(ids) => Call::DeclineInverse(ids, INVERSE_OFFER_REFUSAL),
                Effect::Acknowledge(status) => Call::Acknowledge(status),
                Effect::Reconcile(tasks) => Call::Reconcile(tasks),
                Effect::Kill(task) => Call::Kill(task),
                Effect::Revive => {
                    self.wants_offers = true;
                    Call::Revive
                }
                Effect::Suppress => {
                    self.wants_offers = false;
                    Call::Suppress
                }
            };
            // After a lost call, the scheduler reconciles at the next subscription.
            self.subscription.call(call).await?;
            if let Some(call) = offer_call {
                self.runner.record_call(&mut self.interest, call);
            }
        }
        self.runner.pass_on_leftovers();
        Ok(None)
    }

    async fn list_agents(&mut self) {
        match self.read_agents().await {
            Ok((sites, agents)) => {
                self.note(ServiceEvent::ListedAgents);
                if let Some(sites) = sites {
                    self.decide(Input::Sites(sites));
                }
                self.decide(Input::Agents(agents));
            }
            Err(failure) => self.note(ServiceEvent::CannotListAgents(&failure)),
        }
    }

    async fn read_agents(&self) -> Result<(Option<Sites>, Agents), H::Failure> {
        let definition = &self.template.definition;

        // The default role has no quota. If a quota is unknown, the only result is a wait.
        let roles = match definition.role.as_str() {
            "*" => Rc::default(),
            _ => self.runner.roles().await.unwrap_or_default(),
        };
        let agents = self.runner.agents().await?;
        let sites = self.scheduler.uses_sites().then(|| agents.sites());
        Ok((sites, capacity::of_agents(&agents, &roles, definition)))
    }

    async fn record_failed_update(&mut self, wants_offers: bool) {
        let mut framework = self.framework.clone();
        let labels = &mut framework.labels.get_or_insert_default().labels;
        let failed = label(FAILED_VERSION_LABEL, &self.template.version);
        if labels.contains(&failed) {
            return;
        }
        labels.push(failed);

        let call = Call::UpdateFramework {
            framework: &framework,
            wants_offers,
        };
        match self.subscription.call(call).await {
            Ok(Delivery::Confirmed) => self.framework = framework,
            // The scheduler asks again after the next subscription.
            Ok(Delivery::Unknown) => {}
            Err(failure) => self.note(ServiceEvent::CannotRecordFailedUpdate(&failure)),
        }
    }

    /// Makes the framework's labels say why a task waits, how many hosts should have one, and the
    /// state of its `job`. All effects must have been executed, because the call repeats the last
    /// SUPPRESS or REVIVE.
    pub async fn publish_labels(&mut self, job: Option<&Job>) -> Result<(), H::Failure> {
        let hosts = self.scheduler.wanted_hosts();
        let is_subscribed = !self.framework_id.is_empty() && self.disconnections == 0;
        let is_paused = self
            .refused_at
            .is_some_and(|at| self.elapsed() - at < LABEL_RETRY);
        // The master sends each change to all agents, so a failover or a launch that only
        // interrupts a wait does not clear its cause.
        let earlier = || self.published.clone().filter(|_| self.wants_offers);
        let waiting = self.subscription.cause_of_wait().or_else(earlier);
        let is_current = waiting == self.published
            && hosts == self.published_hosts
            && job == self.published_job.as_ref();
        if is_current || !is_subscribed || is_paused {
            return Ok(());
        }
        self.check_leadership()?;

        let mut framework = labels::with_state(&self.framework, waiting.as_ref(), job);
        if let Some(count) = hosts {
            labels::set_count(&mut framework, count);
        }
        let call = Call::UpdateFramework {
            framework: &framework,
            wants_offers: self.wants_offers,
        };
        match self.subscription.call(call).await {
            Ok(Delivery::Confirmed) => {
                (self.framework, self.published, self.refused_at) = (framework, waiting, None);
                self.published_hosts = hosts;
                self.published_job = job.cloned();
            }
            // The next subscription restores the labels that the master last accepted.
            Ok(Delivery::Unknown) => {}
            Err(failure) => {
                if self.refused_at.replace(self.elapsed()).is_none() {
                    self.note(match job {
                        Some(_) => ServiceEvent::CannotPublishJob(&failure),
                        None => ServiceEvent::CannotPublishWait(&failure),
                    });
                }
            }
        }
        Ok(())
    }

    /// Removes the framework and kills its tasks. Returns whether the master accepted that.
    pub async fn teardown(&self) -> bool {
        let host = &self.runner.host;
        let attempts = async {
            loop {
                match self.subscription.call(Call::Teardown).await {
                    Ok(Delivery::Unknown) if !self.framework_id.is_empty() => {
                        host.sleep(TICK).await;
                    }
                    result => return matches!(result, Ok(Delivery::Confirmed)),
                }
            }
        };
        within(host, TEARDOWN_TIMEOUT, attempts).await == Some(true)
    }
}

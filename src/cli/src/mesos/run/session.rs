//! Connects the scheduler to the master: events and time go in, and its effects become calls.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mesos_sdk::v1::types::framework_info::{Capability, capability};
use mesos_sdk::v1::types::scheduler::{Call, call};
use mesos_sdk::v1::types::{AgentId, Credential, Filters, FrameworkInfo, TaskId};
use mesos_sdk::v1::{self, Client, Connecting, Error, Event, Events, Hooks, Socket, TlsTransport};
use nix::unistd::{User, geteuid};
use outcomes::runner::Waiting;
use outcomes::version::FAILED_VERSION_LABEL;
use tokio::time::{sleep, timeout};

use super::group::Leadership;
use super::labels;
use super::reporting::progress::{Progress, QUIET_PERIOD};
use super::reporting::service_log::Log;
use super::shared_cluster::SharedCluster;
use crate::mesos::client::Connector;
use crate::mesos::cluster::Cluster;
use crate::mesos::{Failure, Kind};
use service_core::Definition;
use service_core::capacity::{self, Agents};
use service_core::definition::version::label;
use service_core::placement::SPREAD_TIMEOUT;
use service_core::relay::{self, Interest};
use service_core::scheduler::{Effect, Goal, Input, Report, Scheduler, Start, Task};
use service_core::sites::Sites;
use service_core::template::Template;

const TAKEN_OVER: &str = "Another process has taken over the framework";
const TICK: Duration = Duration::from_millis(250);
const TEARDOWN_TIMEOUT: Duration = Duration::from_secs(5);
/// After the master has refused to change the labels of a wait.
const LABEL_RETRY: Duration = Duration::from_secs(30);
const INVERSE_OFFER_REFUSAL_SECONDS: f64 = 3600.0;
/// The master prefers frameworks without tasks. With a short refusal, a few services that fit
/// nowhere would get every offer in turn. An agent is offered again once it has anything more.
const UNFIT_REFUSAL: Duration = Duration::from_secs(600);

/// The TLS settings of the command line.
struct Tls(Connector);

impl TlsTransport for Tls {
    fn connect<'a>(&'a self, address: &'a str, hostname: Option<&'a str>) -> Connecting<'a> {
        Box::pin(async move {
            let (stream, _) = self.0.connect(address, hostname).await?;
            Ok(Box::new(stream) as Box<dyn Socket>)
        })
    }
}

pub fn framework_info(
    cluster: &Cluster,
    definition: &Definition,
    name: String,
    failover_timeout: Duration,
) -> Result<FrameworkInfo, Failure> {
    use capability::Type::{
        GpuResources, MultiRole, PartitionAware, ReservationRefinement, TaskKillingState,
    };
    let own_name = || Some(User::from_uid(geteuid()).ok()??.name);
    let user = definition.user.clone().or_else(own_name);
    let credential = cluster.master.access.credential.as_ref();
    let capabilities = [
        MultiRole,
        PartitionAware,
        ReservationRefinement,
        TaskKillingState,
    ];
    Ok(FrameworkInfo {
        name,
        user: user.ok_or_else(|| Failure::new("Your user ID has no name: use --user"))?,
        roles: vec![definition.role.clone()],
        principal: credential.map(|(principal, _)| principal.clone()),
        hostname: nix::unistd::gethostname()
            .ok()
            .and_then(|name| name.into_string().ok()),
        checkpoint: Some(true),
        failover_timeout: Some(failover_timeout.as_secs_f64()),
        capabilities: capabilities
            .into_iter()
            .chain(definition.gpus.map(|_| GpuResources))
            .map(|kind| Capability {
                r#type: Some(kind.into()),
            })
            .collect(),
        ..FrameworkInfo::default()
    })
}

/// What a session gets from its process.
#[derive(Clone)]
pub struct Context {
    pub cluster: Rc<SharedCluster>,
    pub log: Log,
    /// With an election, the session acts only while this lasts.
    pub leadership: Option<Arc<Leadership>>,
}

impl Context {
    /// For a process that runs one task or service.
    pub async fn alone(cluster: Cluster) -> Result<Self, Failure> {
        Ok(Self {
            cluster: SharedCluster::new(cluster).await?,
            log: Log::default(),
            leadership: None,
        })
    }
}

pub struct Session {
    context: Context,
    pub cluster: Cluster,
    pub scheduler: Scheduler,
    /// Empty until the first subscription.
    pub framework_id: String,
    framework: FrameworkInfo,
    template: Arc<Template>,
    client: Client,
    pub events: Events,
    progress: Progress,
    pending: VecDeque<Effect>,
    started: Instant,
    /// Since the last subscription.
    disconnections: u64,
    /// Whether the last SUPPRESS or REVIVE was a REVIVE.
    wants_offers: bool,
    interest: Interest,
    /// What the labels of `framework` say about a wait.
    published: Option<Waiting>,
    /// When the master last refused to change that.
    refused_at: Option<Instant>,
}

impl Session {
    pub fn start(
        context: Context,
        framework: FrameworkInfo,
        goal: Goal,
        template: Arc<Template>,
        start: Start,
    ) -> Result<Self, Failure> {
        let cluster = context.cluster.cluster();
        let access = cluster.master.access.clone();
        let options = v1::Options {
            credential: access.credential.map(|(principal, secret)| Credential {
                principal,
                secret: Some(secret),
            }),
            suppressed_roles: framework.roles.clone(),
            ..v1::Options::default()
        };

        let mut hooks = Hooks::default();
        hooks.permit = context.leadership.as_ref().map(Leadership::permit);
        if let Some(connector) = access.tls {
            hooks.transport = Some(Box::new(Tls(connector)));
        }

        let subscriber = &context.cluster.subscriber;
        let subscribed = subscriber.subscribe(framework.clone(), options, hooks);
        let (client, events) = subscribed.map_err(failure)?;
        let (seed, _) = uuid::Uuid::new_v4().as_u64_pair();
        Ok(Self {
            progress: Progress::new(context.log.clone()),
            scheduler: Scheduler::new(goal, template.clone(), start, seed),
            framework,
            template,
            context,
            cluster,
            framework_id: String::new(),
            client,
            events,
            pending: VecDeque::new(),
            started: Instant::now(),
            disconnections: 0,
            wants_offers: false,
            interest: Interest::Idle,
            published: None,
            refused_at: None,
        })
    }

    /// The next input; `None` if the framework was torn down. Safe to cancel.
    pub async fn receive(&mut self) -> Result<Option<Input>, Failure> {
        let (template, wait) = (self.scheduler.next_template(), self.scheduler.wait());
        self.progress
            .update(&self.cluster, &self.framework_id, template, wait);
        let received = tokio::select! {
            biased;
            received = timeout(TICK, self.events.next()) => received,
            () = self.context.cluster.relay.turn(self.interest) => {
                self.pending.push_back(Effect::Revive);
                return Ok(Some(Input::Tick));
            }
        };
        if matches!(received, Ok(Ok(Some(Event::Disconnected(_))))) {
            self.interest = Interest::Idle;
        }
        let event = match received {
            Err(_) => return Ok(Some(Input::Tick)),
            Ok(Ok(Some(event))) => event,
            Ok(Ok(None)) => return Ok(None),
            Ok(Err(Error::Ended(message))) if message == "Framework has been removed" => {
                return Ok(None);
            }
            Ok(Err(error)) => return Err(failure(error)),
        };
        match &event {
            Event::Subscribed(subscribed) => {
                self.framework_id.clone_from(&subscribed.framework_id.value);
                if std::mem::take(&mut self.disconnections) > 0 {
                    self.context.log.note("Connected to the leading master");
                }
            }
            // A master that has just started refuses the first attempts.
            Event::Disconnected(_)
                if self.framework_id.is_empty() && self.started.elapsed() < QUIET_PERIOD => {}
            Event::Disconnected(cause) => {
                self.disconnections += 1;
                // A teardown also closes the stream, which only the next attempt reveals.
                if self.disconnections == 2 {
                    self.context
                        .log
                        .note(&format!("Reconnecting to the master ({cause})"));
                }
            }
            _ => {}
        }
        Ok(Some(input_of(event)))
    }

    /// Passes an input to the scheduler, and queues its effects.
    pub fn decide(&mut self, input: Input) {
        self.pending
            .extend(self.scheduler.handle(self.started.elapsed(), input));
    }

    /// Executes effects up to the next report, or until none is left. If it is canceled, the current call counts as lost.
    pub async fn execute(&mut self) -> Result<Option<Report>, Failure> {
        while let Some(effect) = self.pending.pop_front() {
            // The process may have been paused since it made this decision.
            if let Some(leadership) = &self.context.leadership {
                leadership.check()?;
            }

            let client = &self.client;
            let offer_call = relay::Call::of(&effect, &self.scheduler);
            let result = match effect {
                Effect::Report(report) => return Ok(Some(report)),
                Effect::ListAgents => {
                    self.list_agents().await;
                    continue;
                }
                Effect::RecordFailedUpdate { wants_offers } => {
                    self.record_failed_update(wants_offers).await;
                    continue;
                }
                // The next replica may need the rest of the offer.
                Effect::Launch(launch) => {
                    let tasks = launch.tasks.into_iter().map(|(task, _)| task).collect();
                    client
                        .launch(vec![launch.offer], tasks, refuse_for(0.0))
                        .await
                }
                Effect::DeclineUntilRevive(offers) => {
                    client
                        .decline(offers, refuse_for(SPREAD_TIMEOUT.as_secs_f64()))
                        .await
                }
                Effect::Decline(offers) => client.decline(offers, Filters::default()).await,
                Effect::DeclineUnfit(offers) => {
                    client
                        .decline(offers, refuse_for(UNFIT_REFUSAL.as_secs_f64()))
                        .await
                }
                Effect::DeclineInverse(inverse_offer_ids) => {
                    let filters = Some(refuse_for(INVERSE_OFFER_REFUSAL_SECONDS));
                    let call = Call {
                        r#type: Some(call::Type::DeclineInverseOffers.into()),
                        decline_inverse_offers: Some(call::DeclineInverseOffers {
                            inverse_offer_ids,
                            filters,
                        }),
                        ..Call::default()
                    };
                    client.call(call).await
                }
                Effect::Acknowledge(status) => client.acknowledge(&status).await,
                Effect::Reconcile(tasks) => {
                    client
                        .reconcile(tasks.into_iter().map(identify).collect())
                        .await
                }
                Effect::Kill(task) => {
                    let task = identify(task);
                    client.kill(task.task_id, task.agent_id).await
                }
                Effect::Revive => {
                    self.wants_offers = true;
                    client.revive(Vec::new()).await
                }
                Effect::Suppress => {
                    self.wants_offers = false;
                    client.suppress(Vec::new()).await
                }
            };
            match result {
                // The SDK subscribes again after a lost call, and the scheduler then reconciles.
                Ok(()) | Err(Error::Disconnected(_)) => {}
                Err(error) => return Err(failure(error)),
            }
            if let Some(call) = offer_call {
                self.context.cluster.relay.record(&mut self.interest, call);
            }
        }
        self.context.cluster.relay.pass_on();
        Ok(None)
    }

    async fn list_agents(&mut self) {
        match self.read_agents().await {
            Ok((sites, agents)) => {
                if let Some(sites) = sites {
                    self.decide(Input::Sites(sites));
                }
                self.decide(Input::Agents(agents));
            }
            Err(failure) => self
                .context
                .log
                .note(&format!("Warning: cannot list the agents. {failure}")),
        }
    }

    async fn read_agents(&self) -> Result<(Option<Sites>, Agents), Failure> {
        let cluster = &self.context.cluster;
        let definition = &self.template.definition;

        // The default role has no quota. If a quota is unknown, the only result is a wait.
        let roles = match definition.role.as_str() {
            "*" => Rc::default(),
            _ => cluster.roles().await.unwrap_or_default(),
        };
        let agents = cluster.agents().await?;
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

        let call = labels::update_call(&framework, wants_offers);
        match self.client.call(call).await {
            Ok(()) => self.framework = framework,
            // The scheduler asks again after the next subscription.
            Err(Error::Disconnected(_)) => {}
            Err(error) => self.context.log.note(&format!(
                "Warning: the master did not record the failure, \
                 so the next start will continue the update: {error}"
            )),
        }
    }

    /// Makes the framework's labels say why a replica waits, if that has changed. All effects must
    /// have been executed, because the call repeats the last SUPPRESS or REVIVE.
    pub async fn publish_wait(&mut self) -> Result<(), Failure> {
        let waiting = self.progress.waiting();
        let is_subscribed = !self.framework_id.is_empty() && self.disconnections == 0;
        let is_paused = self.refused_at.is_some_and(|at| at.elapsed() < LABEL_RETRY);
        // The master sends each change to all agents, so a failover or a launch that only
        // interrupts a wait does not clear its cause.
        let is_interrupted = waiting.is_none() && self.wants_offers;
        if waiting == self.published || is_interrupted || !is_subscribed || is_paused {
            return Ok(());
        }
        if let Some(leadership) = &self.context.leadership {
            leadership.check()?;
        }

        let framework = labels::with_waiting(&self.framework, waiting.as_ref());
        let call = labels::update_call(&framework, self.wants_offers);
        match self.client.call(call).await {
            Ok(()) => {
                (self.framework, self.published, self.refused_at) = (framework, waiting, None)
            }
            // The next subscription restores the labels that the master last accepted.
            Err(Error::Disconnected(_)) => {}
            Err(error) => {
                if self.refused_at.replace(Instant::now()).is_none() {
                    self.context.log.note(&format!(
                        "Warning: the master did not record why a replica waits, \
                         so other tools may show no cause or an old one: {error}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Removes the framework and kills its tasks. Returns whether the master accepted that.
    pub async fn teardown(&self) -> bool {
        let attempts = async {
            loop {
                match self.client.teardown().await {
                    Err(Error::Disconnected(_)) if !self.framework_id.is_empty() => {
                        sleep(TICK).await
                    }
                    result => return result.is_ok(),
                }
            }
        };
        timeout(TEARDOWN_TIMEOUT, attempts).await.unwrap_or(false)
    }
}

fn input_of(event: Event) -> Input {
    match event {
        Event::Subscribed(_) => Input::Subscribed,
        Event::Disconnected(_) => Input::Disconnected,
        Event::Offers(offers) => Input::Offers(offers),
        Event::InverseOffers(offers) => {
            Input::InverseOffers(offers.into_iter().map(|offer| offer.id).collect())
        }
        Event::Update(status) => Input::Update(status),
        _ => Input::Tick,
    }
}

fn refuse_for(seconds: f64) -> Filters {
    Filters {
        refuse_seconds: Some(seconds),
    }
}

fn identify(task: Task) -> call::reconcile::Task {
    call::reconcile::Task {
        task_id: TaskId { value: task.id },
        agent_id: Some(AgentId { value: task.agent }),
    }
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Refused { status: 401, .. } => Kind::Denied.because("The master requires a valid credential from frameworks: use --principal and --secret-file"),
        Error::Refused { status: 403, message } => Kind::Denied.because(format!("The master refused the framework: {message}")),
        Error::Ended(message) if message.starts_with("Not authorized") => Kind::Denied.because(message).and("Check --role, --principal and the ACL register_frameworks"),
        Error::Ended(message) if message == "Framework failed over" => Failure::new(TAKEN_OVER),
        error => Failure::new(error.to_string()),
    }
}

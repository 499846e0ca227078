//! `mesos run --replicas`: finds or creates the service's framework, and logs what happens to its replicas.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mesos_sdk::v1::types::{FrameworkId, Labels};
use service_core::Definition;
use service_core::lists::{Agent, Framework, Lists};
use service_core::scheduler::{Goal, Input, Start};
use service_core::startup::{self, Claim, Decision, Origin, Subscription};
use service_core::takeover::{Permissions, Refusal};
use service_core::template::Template;
use tokio::time::sleep;

use super::group::Member;
use super::reporting::{input, service_log};
use super::session::{Context, Session, framework_info};
use super::signals::Signals;
use super::torn_down;
use crate::mesos::Failure;
use crate::mesos::cluster::Cluster;
use crate::mesos::output::{counted, escaped, note};

const FAILOVER_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);
/// How long the master gets to notice that the previous process has just ended.
const DISCONNECTION_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub struct Service<'a> {
    context: Context,
    core: startup::Service,
    /// Set for a service of a file.
    member: Option<&'a Member>,
    /// Unknown until the session has started.
    live_replicas: Option<usize>,
}

pub enum End {
    TornDown,
    /// Another framework with the name or a volume appeared before the first launch.
    NameLost,
    /// Another process has taken over this framework.
    Displaced(Box<Framework>),
}

pub async fn run(
    cluster: Cluster,
    definition: &Definition,
    permissions: Permissions,
) -> Result<u8, Failure> {
    let mut signals = Signals::new()?;
    input::warn_if_present();

    let context = Context::alone(cluster).await?;
    let log = context.log.clone();
    let template = Template::new(definition).into();
    let mut service = Service::new(context, template, Origin::CommandLine(permissions), None);
    let name = &definition.name;
    loop {
        tokio::select! {
            end = service.supervise() => match end? {
                End::NameLost => {}
                End::TornDown => {
                    log.line(&format!("Service {name} was torn down"));
                    return Ok(0);
                }
                // After a failure, a unit would restart this process, which would later take the
                // service back with its old options.
                End::Displaced(framework) => {
                    let host = framework.hostname;
                    log.line(&format!("Another 'mesos run' on {host} has taken over service {name}"));
                    return Ok(0);
                }
            },
            _ = signals.receive() => {
                if service.live_replicas == Some(0) {
                    note(&format!("Stopped. Service {name} has no replica, but keeps its name and options."));
                } else {
                    note(&format!("Stopped. The replicas of {name} keep running, but are no longer replaced."));
                }
                note("  To continue, run the same command again.");
                note(&format!("  To end the service: mesos framework teardown {name}"));
                return Ok(0);
            }
        }
    }
}

impl<'a> Service<'a> {
    pub fn new(
        context: Context,
        template: Arc<Template>,
        origin: Origin,
        member: Option<&'a Member>,
    ) -> Self {
        Self {
            core: startup::Service {
                template,
                origin,
                principal: context.cluster.principal(),
                process: uuid::Uuid::new_v4().to_string(),
            },
            context,
            member,
            live_replicas: None,
        }
    }

    fn definition(&self) -> &Definition {
        &self.core.template.definition
    }

    pub async fn supervise(&mut self) -> Result<End, Failure> {
        let (cluster, definition) = (&self.context.cluster, self.definition());
        let name = definition.name.clone();
        let mut framework = framework_info(&cluster.cluster(), definition, name, FAILOVER_TIMEOUT)?;

        let subscription = match self.await_decision().await? {
            Ok(subscription) => subscription,
            Err(end) => return Ok(end),
        };
        framework.id = subscription.framework_id.map(|value| FrameworkId { value });
        framework.user = subscription.user.unwrap_or(framework.user);
        framework.labels = Some(Labels {
            labels: subscription.labels,
        });

        let (update, owns_name) = (subscription.start.update, framework.id.is_some());
        self.announce(owns_name, subscription.start.tasks.len());
        let (goal, template) = (
            Goal::Replicas(definition.replicas()),
            self.core.template.clone(),
        );
        let mut session = Session::start(
            self.context.clone(),
            framework,
            goal,
            template,
            subscription.start,
        )?;
        service_log::explain_old_replicas(&self.context.log, update, session.scheduler.old_count());

        // The master's error alone proves no successor: a late SUBSCRIBE of this process causes the
        // same one. And a displaced process may first notice that a call is refused.
        match self.follow(&mut session, owns_name).await {
            Err(failure) => {
                let successor = self.successor(&session.framework_id).await;
                successor.map(End::Displaced).ok_or(failure)
            }
            end => end,
        }
    }

    fn announce(&self, is_takeover: bool, inherited: usize) {
        let (log, definition) = (&self.context.log, self.definition());
        let (verb, count) = match is_takeover {
            true => ("Taking over", inherited),
            false => ("Starting", definition.replicas()),
        };
        let replicas = counted(count, "replica");
        log.line(&format!(
            "{verb} service {} with {replicas}",
            definition.name
        ));
        if inherited > 0 && definition.has_latest_image() && !definition.pull && !definition.no_pull
        {
            log.line("New replicas use the agents' stored image. For a new build, use a new tag");
        }
    }

    async fn follow(&mut self, session: &mut Session, mut owns_name: bool) -> Result<End, Failure> {
        let mut has_warned = false;
        while let Some(input) = session.receive().await? {
            if let Input::Update(status) = &input
                && self.core.is_foreign(&status.task_id.value)
            {
                if !std::mem::replace(&mut has_warned, true) {
                    self.warn_of_foreign_task(&status.task_id.value);
                }
                continue;
            }
            if !owns_name && self.core.must_claim_at(&input) {
                let claim = self.claim_name(&session.framework_id).await;
                owns_name = matches!(claim, Ok(true));
                if !owns_name {
                    // This framework is new and has no task.
                    session.teardown().await;
                    return claim.map(|_| End::NameLost);
                }
            }
            // This comes before the scheduler sees an offer, so the ID is stored before any launch.
            if let Some(member) = self.member
                && owns_name
                && matches!(input, Input::Subscribed | Input::Offers(_))
            {
                member.store_id(&session.framework_id).await?;
            }
            // Subscribing again would take the framework from a process that was started meanwhile.
            if matches!(input, Input::Disconnected) {
                let successor = self.successor(&session.framework_id);
                if let Some(other) = session.events.pause_during(successor).await {
                    return Ok(End::Displaced(other));
                }
            }

            session.decide(input);
            self.live_replicas = Some(session.scheduler.live().count());
            while let Some(report) = session.execute().await? {
                let healthy = session.scheduler.healthy_count();
                service_log::show(&self.context.log, report, &self.core.template, healthy);
            }
            session.publish_wait().await?;
        }
        Ok(End::TornDown)
    }

    fn warn_of_foreign_task(&self, task_id: &str) {
        self.context.log.line(&escaped(&format!(
            "Warning: task {task_id} is not a replica of this service, and is left alone. \
             Check who can write to ZooKeeper"
        )));
    }

    async fn lists(&self) -> Result<Rc<Lists>, Failure> {
        self.context.cluster.lists([&self.definition().name]).await
    }

    /// The framework, if the master lists another process as its scheduler.
    async fn successor(&self, own_id: &str) -> Option<Box<Framework>> {
        let lists = self.lists().await.ok()?;
        self.core.successor(&lists, own_id).cloned().map(Box::new)
    }

    /// Reads the master's lists until the service may subscribe, or its attempt has ended.
    async fn await_decision(&self) -> Result<Result<Subscription, End>, Failure> {
        let cluster = &self.context.cluster;
        let agent_timeout = cluster.agent_timeout().await;
        let started = Instant::now();
        let mut has_reported = false;
        loop {
            let lists = self.lists().await?;
            let record = self.member.and_then(Member::record);
            match self.core.decide(&lists, record.as_ref()) {
                Ok(Decision::Subscribe(mut subscription)) => {
                    torn_down::wait_for_replicas(&cluster.cluster(), self.definition(), &lists)
                        .await;
                    subscription.start = Start {
                        agent_timeout,
                        history: self.member.map(Member::history).unwrap_or_default(),
                        ..subscription.start
                    };
                    return Ok(Ok(subscription));
                }
                Ok(Decision::Leave(found)) => return Ok(Err(End::Displaced(found.clone().into()))),
                Ok(Decision::Await(agents)) => {
                    if !std::mem::replace(&mut has_reported, true) {
                        self.report_wait(&agents);
                    }
                }
                Err(refusal) if refusal.may_pass() && started.elapsed() < DISCONNECTION_TIMEOUT => {
                }
                Err(refusal) => return Err(self.refused(&refusal)),
            }
            drop(lists);

            // The lists of a large cluster are expensive for a master that is recovering.
            sleep((started.elapsed() / 10).clamp(POLL_INTERVAL, POLL_INTERVAL * 10)).await;
        }
    }

    fn report_wait(&self, absent: &[&Agent]) {
        self.context.log.line(&format!(
            "Waiting for {} to reregister, such as {}, where replicas may run. \
             If it will never return: mesos agent gone {}",
            counted(absent.len(), "agent"),
            absent[0].hostname,
            absent[0].id
        ));
    }

    fn refused(&self, refusal: &Refusal) -> Failure {
        let name = &self.definition().name;
        Failure::new(match refusal {
            Refusal::NotPermitted(hold) => hold.to_string(),
            _ => escaped(&format!("Cannot start service {name}: {refusal}")),
        })
    }

    async fn claim_name(&self, own_id: &str) -> Result<bool, Failure> {
        let lists = self.lists().await?;
        match self.core.claim(&lists, own_id) {
            Claim::Granted => Ok(true),
            Claim::Lost => Ok(false),
            Claim::Hidden => Err(Failure::new(
                "The master does not list the new framework, so a second start could not find it. \
                 Check the ACL view_frameworks",
            )),
        }
    }
}

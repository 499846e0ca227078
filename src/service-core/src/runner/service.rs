//! Finds or creates a service's framework, and follows its events.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use proto::mesos::v1::{FrameworkId, Labels};

use super::host::Subscription as _;
use super::job::Recurring;
use super::member::Member;
use super::{Error, Host, Runner, ServiceEvent, Session};
use crate::Definition;
use crate::lists::{Framework, Lists};
use crate::scheduler::{Goal, Input, Start};
use crate::startup::{self, Claim, Decision, Origin, Subscription};
use crate::template::Template;

/// How long the master gets to notice that the previous process has just ended.
const DISCONNECTION_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub struct Service<'a, H: Host> {
    runner: Rc<Runner<H>>,
    core: startup::Service,
    /// Set for a service of a file.
    pub(super) member: Option<&'a Member<H>>,
    /// Unknown until the session has started.
    pub live_replicas: Option<usize>,
}

pub enum End {
    TornDown,
    /// Another framework with the name or a volume appeared before the first launch.
    NameLost,
    /// Another process has taken over this framework.
    Displaced(Box<Framework>),
}

impl<H: Host> Service<'_, H> {
    pub fn new(runner: Rc<Runner<H>>, template: Arc<Template>, origin: Origin) -> Self {
        Self {
            core: startup::Service {
                template,
                origin,
                principal: runner.host.principal(),
                process: runner.host.unique_id(),
            },
            runner,
            member: None,
            live_replicas: None,
        }
    }

    fn note(&self, event: ServiceEvent<'_, H::Failure>) {
        self.runner.host.note(&self.definition().name, event);
    }

    fn definition(&self) -> &Definition {
        &self.core.template.definition
    }

    /// One attempt to be the service's scheduler.
    pub async fn supervise(&mut self) -> Result<End, H::Failure> {
        let mut framework = self.runner.host.framework(self.definition())?;

        let mut subscription = match self.await_decision().await? {
            Ok(subscription) => subscription,
            Err(end) => return Ok(end),
        };
        let template = self.core.template.clone();
        let mut job =
            (self.member).and_then(|one| Recurring::take_over(one, &template, &mut subscription));
        framework.id = subscription.framework_id.map(|value| FrameworkId { value });
        framework.user = subscription.user.unwrap_or(framework.user);
        framework.labels = Some(Labels {
            labels: subscription.labels,
        });

        let start = subscription.start;
        let (update, owns_name) = (start.update, framework.id.is_some());
        self.note(ServiceEvent::Starts {
            template: &template,
            history: &start.history,
            inherited: owns_name.then_some(start.tasks.len()),
        });
        let leadership = self
            .member
            .and_then(|one| one.term.records.leadership.clone());
        let (goal, launched) = match job {
            Some(_) => (Goal::Stop, crate::job::run_template(&template).into()),
            None => (Goal::of_service(self.definition()), template.clone()),
        };
        let runner = self.runner.clone();
        let mut session = Session::start(runner, leadership, framework, goal, launched, start)?;
        self.note(ServiceEvent::HasUpdate(
            update,
            session.scheduler.old_count(),
        ));

        // The master's error alone proves no successor: a late SUBSCRIBE of this process causes the
        // same one. And a displaced process may first notice that a call is refused.
        match self.follow(&mut session, job.as_mut(), owns_name).await {
            Err(failure) => {
                let successor = self.successor(&session.framework_id).await;
                successor.map(End::Displaced).ok_or(failure)
            }
            end => end,
        }
    }

    async fn follow(
        &mut self,
        session: &mut Session<H>,
        mut job: Option<&mut Recurring<'_, H>>,
        mut owns_name: bool,
    ) -> Result<End, H::Failure> {
        let mut has_warned = false;
        while let Some(input) = session.receive().await? {
            if let Input::Update(status) = &input
                && self.core.is_foreign(&status.task_id.value)
            {
                if !std::mem::replace(&mut has_warned, true) {
                    self.note(ServiceEvent::ForeignTask(&status.task_id.value));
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
                && job.is_none()
                && matches!(input, Input::Subscribed | Input::Offers(_))
            {
                member.store_id(&session.framework_id).await?;
            }
            // Subscribing again would take the framework from a process that was started meanwhile.
            if matches!(input, Input::Disconnected) {
                let successor = self.successor(&session.framework_id);
                if let Some(other) = session.subscription.pause_during(successor).await {
                    return Ok(End::Displaced(other));
                }
            }

            if let Some(job) = &mut job {
                job.step(session, input).await?;
                continue;
            }
            session.decide(input);
            self.live_replicas = Some(session.scheduler.live().count());
            while let Some(report) = session.execute().await? {
                self.note(ServiceEvent::Report {
                    report,
                    template: &self.core.template,
                    healthy: session.scheduler.healthy_count(),
                    wanted: session.scheduler.wanted_count(),
                });
            }
            session.publish_labels(None).await?;
        }
        Ok(End::TornDown)
    }

    async fn lists(&self) -> Result<Rc<Lists>, H::Failure> {
        self.runner.lists([&self.definition().name]).await
    }

    /// The framework, if the master lists another process as its scheduler.
    async fn successor(&self, own_id: &str) -> Option<Box<Framework>> {
        let lists = self.lists().await.ok()?;
        let found = self.core.successor(&lists, own_id)?;
        self.note(ServiceEvent::Displaced);
        Some(Box::new(found.clone()))
    }

    /// Reads the master's lists until the service may subscribe, or its attempt has ended.
    async fn await_decision(&self) -> Result<Result<Subscription, End>, H::Failure> {
        let host = &self.runner.host;
        let agent_timeout = self.runner.agent_timeout().await;
        let started = host.now();
        let elapsed = || host.now() - started;
        let mut has_reported = false;
        loop {
            let lists = self.lists().await?;
            let record = self.member.and_then(Member::record);
            let decision = self.core.decide(&lists, record.as_ref());
            if let Ok(decision) = &decision {
                self.note(ServiceEvent::Decided(decision, &lists));
            }
            match decision {
                Ok(Decision::Subscribe(mut subscription)) => {
                    self.runner
                        .await_torn_down_replicas(self.definition(), &lists)
                        .await;
                    subscription.start = Start {
                        agent_timeout,
                        history: self.member.map(Member::history).unwrap_or_default(),
                        ..subscription.start
                    };
                    return Ok(Ok(*subscription));
                }
                Ok(Decision::Leave(found)) => return Ok(Err(End::Displaced(found.clone().into()))),
                Ok(Decision::Await(agents)) => {
                    if !std::mem::replace(&mut has_reported, true) {
                        self.note(ServiceEvent::AwaitsAgents(&agents));
                    }
                }
                Err(refusal) if refusal.may_pass() && elapsed() < DISCONNECTION_TIMEOUT => {}
                Err(refusal) => {
                    let service = self.definition().name.clone();
                    return Err(Error::StartRefused { service, refusal }.into());
                }
            }
            drop(lists);

            // The lists of a large cluster are expensive for a master that is recovering.
            host.sleep((elapsed() / 10).clamp(POLL_INTERVAL, POLL_INTERVAL * 10))
                .await;
        }
    }

    async fn claim_name(&self, own_id: &str) -> Result<bool, H::Failure> {
        let lists = self.lists().await?;
        let claim = self.core.claim(&lists, own_id);
        self.note(ServiceEvent::Claimed(own_id, &claim));
        match claim {
            Claim::Granted => Ok(true),
            Claim::Lost => Ok(false),
            Claim::Hidden => Err(Error::FrameworkIsHidden.into()),
        }
    }
}

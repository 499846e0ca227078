//! Mirrors `service.rs`: finds or creates the framework, and follows its events.

use std::sync::Arc;
use std::time::Duration;

use service_core::lists::Framework;
use service_core::scheduler::Input;
use service_core::startup::{self, Claim, Decision, Origin, Subscription};
use service_core::template::Template;

use super::Failure;
use super::host::Host;
use super::member::Member;
use super::session::Session;
use crate::world::{Path, seconds};

const DISCONNECTION_TIMEOUT: Duration = seconds(3);
const POLL_INTERVAL: Duration = seconds(1);

pub struct Service<'a> {
    host: &'a Host,
    core: startup::Service,
    member: Option<&'a Member>,
}

pub enum End {
    TornDown,
    NameLost,
    Displaced(Box<Framework>),
}

impl<'a> Service<'a> {
    pub fn new(
        host: &'a Host,
        template: Arc<Template>,
        origin: Origin,
        member: Option<&'a Member>,
    ) -> Self {
        let core = startup::Service {
            template,
            origin,
            principal: String::new(),
            process: host.world().serial().to_string(),
        };
        Self { host, core, member }
    }

    fn name(&self) -> &str {
        &self.core.template.definition.name
    }

    pub async fn supervise(&self) -> Result<End, Failure> {
        let mut subscription = match self.await_decision().await? {
            Ok(subscription) => subscription,
            Err(end) => return Ok(end),
        };
        let owns_name = subscription.framework_id.is_some();
        match self.member {
            Some(member) => subscription.start.history = member.history.clone(),
            // The operator only takes over a service that runs, and starts none beside the group.
            None if subscription.start.tasks.is_empty() => return Err("No replica runs".to_owned()),
            None => {}
        }

        let mut session = Session::start(self.host, &self.core.template, subscription);
        match self.follow(&mut session, owns_name).await {
            Err(failure) => {
                let successor = self.successor(session.framework_id()).await;
                successor.map(End::Displaced).ok_or(failure)
            }
            end => end,
        }
    }

    async fn await_decision(&self) -> Result<Result<Subscription, End>, Failure> {
        let (host, name) = (self.host, self.name());
        let started = host.now();
        loop {
            let (lists, evidence) = host.lists_about(name).await;
            let record = self.member.and_then(Member::record);
            match self.core.decide(&lists, record.as_ref()) {
                Ok(Decision::Subscribe(subscription)) => {
                    self.log_decision(&subscription);
                    if self.member.is_some() {
                        let id = subscription.framework_id.as_deref();
                        host.world().check_decision(name, id, &lists, evidence);
                    }
                    return Ok(Ok(subscription));
                }
                Ok(Decision::Leave(found)) => {
                    host.world().check_release(found, evidence);
                    return Ok(Err(End::Displaced(found.clone().into())));
                }
                Ok(Decision::Await(_)) => host.took(Path::AwaitedAgents),
                Err(refusal)
                    if refusal.may_pass() && host.now() < started + DISCONNECTION_TIMEOUT => {}
                Err(refusal) => return Err(refusal.to_string()),
            }
            let pause = (host.now() - started) / 10;
            host.sleep(pause.clamp(POLL_INTERVAL, POLL_INTERVAL * 10))
                .await;
        }
    }

    fn log_decision(&self, subscription: &Subscription) {
        let id = subscription.framework_id.as_deref();
        let (count, update) = (subscription.start.tasks.len(), subscription.start.update);
        self.host.log(format_args!(
            "{}: Runs version {} as {}, with {count} replicas. The update is {update:?}",
            self.name(),
            self.core.template.version,
            id.unwrap_or("a new framework")
        ));
        if count > 0 {
            self.host.took(Path::TookOverReplicas);
        }
    }

    async fn follow(&self, session: &mut Session<'_>, mut owns_name: bool) -> Result<End, Failure> {
        while let Some(input) = session.receive().await? {
            if let Input::Update(status) = &input
                && self.core.is_foreign(&status.task_id.value)
            {
                continue;
            }
            if !owns_name && self.core.must_claim_at(&input) {
                let claim = self.claim_name(session.framework_id()).await;
                owns_name = matches!(claim, Ok(true));
                if !owns_name {
                    session.teardown().await;
                    return claim.map(|_| End::NameLost);
                }
            }
            if let Some(member) = self.member
                && owns_name
                && matches!(input, Input::Subscribed | Input::Offers(_))
            {
                member.store_id(session.framework_id()).await?;
            }
            if matches!(input, Input::Disconnected)
                && let Some(other) = self.successor(session.framework_id()).await
            {
                return Ok(End::Displaced(other));
            }

            session.decide(input);
            session.execute().await?;
        }
        Ok(End::TornDown)
    }

    async fn successor(&self, own_id: &str) -> Option<Box<Framework>> {
        let lists = self.host.lists().await;
        let found = self.core.successor(&lists, own_id)?;
        self.host.took(Path::Displaced);
        Some(Box::new(found.clone()))
    }

    async fn claim_name(&self, own_id: &str) -> Result<bool, Failure> {
        let (host, name) = (self.host, self.name());
        let (lists, evidence) = host.lists_about(name).await;
        let claim = self.core.claim(&lists, own_id);
        host.log(format_args!("{name}: The claim of {own_id} is {claim:?}"));
        match claim {
            Claim::Granted => host.world().note_adoption(name, own_id, evidence),
            Claim::Lost => host.took(Path::ClaimLost),
            Claim::Hidden => return Err("The master does not list the new framework".to_owned()),
        }
        Ok(claim == Claim::Granted)
    }
}

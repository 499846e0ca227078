//! One step of a recurring job: decides, stores the ledger, and only then acts.

use outcomes::job::Job;

use super::host::Subscription as _;
use super::member::Member;
use super::{Host, ServiceEvent, Session};
use crate::job::ledger::{self, Ledger};
use crate::job::{Now, Runs};
use crate::scheduler::{Input, Start};
use crate::startup::Subscription;
use crate::template::Template;

pub struct Recurring<'a, H: Host> {
    member: &'a Member<H>,
    template: &'a Template,
    runs: Runs,
    /// What the host has been told.
    noted: Job,
}

impl<'a, H: Host> Recurring<'a, H> {
    /// `None` for a service. For a job, it completes the labels of `subscription`, and takes its
    /// tasks.
    pub fn take_over(
        member: &'a Member<H>,
        template: &'a Template,
        subscription: &mut Subscription,
    ) -> Option<Self> {
        let ledger = Ledger::take_over(
            member.record().and_then(|record| record.job),
            subscription.job.take(),
            &subscription.start.tasks,
            &template.definition,
            member.term.runner.host.wall_time(),
        )?;
        subscription.labels.push(ledger::as_label(&ledger.job));
        subscription.start = Start {
            agent_timeout: subscription.start.agent_timeout,
            ..Start::default()
        };
        Some(Self {
            member,
            template,
            runs: Runs::new(ledger),
            noted: Job::default(),
        })
    }

    fn host(&self) -> &'a H {
        &self.member.term.runner.host
    }

    fn note(&self, event: ServiceEvent<'_, H::Failure>) {
        self.host().note(&self.template.definition.name, event);
    }

    fn now(&self) -> Now {
        Now {
            steady: self.host().now(),
            wall: self.host().wall_time(),
        }
    }

    /// A new framework must have passed its claim before this gets [`Input::Subscribed`].
    pub async fn step(&mut self, session: &mut Session<H>, input: Input) -> Result<(), H::Failure> {
        // Until then, the ledger must not name a framework, nor change.
        if session.framework_id.is_empty() {
            return Ok(());
        }
        self.runs.attach(&session.framework_id);
        if let Some(waiting) = session.subscription.cause_of_wait() {
            self.runs.cause_of_wait = Some(waiting.cause);
        }
        for input in self.runs.translate(self.now(), input, &session.scheduler) {
            session.decide(input);
        }

        self.store(&session.framework_id).await?;
        while let Some(report) = session.execute().await? {
            self.runs.apply(self.now(), &report);
            self.note(ServiceEvent::Report {
                report,
                template: self.template,
                healthy: 0,
                wanted: 0,
            });
            self.store(&session.framework_id).await?;
        }
        session.publish_labels(Some(self.runs.job())).await
    }

    async fn store(&mut self, framework_id: &str) -> Result<(), H::Failure> {
        let job = self.runs.job();
        if *job != self.noted {
            self.member.store_job(framework_id, job).await?;
            self.note(ServiceEvent::JobChanged(&self.noted, job));
            self.noted = job.clone();
        }
        Ok(())
    }
}

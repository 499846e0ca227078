//! One service of a group: runs its scheduler when the [`rules`] allow that, and again after a failure.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use outcomes::job::Job;

use super::records::Records;
use super::{End, Error, Host, Runner, Service, ServiceEvent};
use crate::Definition;
use crate::group::rules::{self, Record, State};
use crate::startup::Origin;
use crate::template::Template;

const FIRST_RETRY: Duration = Duration::from_secs(1);
const LONGEST_RETRY: Duration = Duration::from_secs(30);

/// What the services of one leader share.
pub struct Term<H: Host> {
    /// The value of [`outcomes::version::GROUP_LABEL`].
    pub group: String,
    pub runner: Rc<Runner<H>>,
    pub records: Rc<Records<H::Candidacy>>,
}

pub struct Member<H: Host> {
    pub term: Rc<Term<H>>,
    template: Arc<Template>,
    history: Vec<Arc<Template>>,
    hash: String,
}

impl<H: Host> Member<H> {
    pub fn new(term: Rc<Term<H>>, definition: &Definition, history: Vec<Arc<Template>>) -> Self {
        Self {
            term,
            hash: definition.hash(),
            template: Template::new(definition).into(),
            history,
        }
    }

    fn name(&self) -> &str {
        &self.template.definition.name
    }

    pub fn history(&self) -> Vec<Arc<Template>> {
        self.history.clone()
    }

    pub fn record(&self) -> Option<Record> {
        self.term.records.get(self.name())
    }

    /// Returns when only a reload can make the service run.
    pub async fn run(self) {
        let host = &self.term.runner.host;
        let mut pause = FIRST_RETRY;
        let mut reported = String::new();
        loop {
            if let Some(hold) = rules::hold(self.record().as_ref(), &self.hash) {
                return host.note(self.name(), ServiceEvent::Held(hold));
            }

            let started = host.now();
            let Err(failure) = self.attempt().await else {
                continue;
            };
            if host.now() - started > LONGEST_RETRY {
                pause = FIRST_RETRY;
                reported.clear();
            }
            if failure.to_string() != reported {
                reported = failure.to_string();
                host.note(self.name(), ServiceEvent::AttemptFailed(&failure));
            }

            host.sleep(pause).await;
            pause = (pause * 2).min(LONGEST_RETRY);
        }
    }

    async fn attempt(&self) -> Result<(), H::Failure> {
        let (term, template) = (&self.term, self.template.clone());
        let origin = Origin::Group(term.group.clone());
        let mut service = Service::new(term.runner.clone(), template, origin);
        service.member = Some(self);

        match service.supervise().await? {
            End::NameLost => Ok(()),
            End::TornDown => self.set_state(State::Ended).await,
            // Whichever of the two processes does not lead will stop.
            End::Displaced(other) if other.group() == Some(&term.group) => {
                Err(Error::HeldByPeer(other.hostname).into())
            }
            End::Displaced(_) => self.set_state(State::Released).await,
        }
    }

    /// Must succeed before the framework launches a task.
    pub async fn store_id(&self, id: &str) -> Result<(), H::Failure> {
        self.store(Some(id.to_owned()), State::Running, None).await
    }

    /// Must succeed before a run is launched, and before its end is acknowledged.
    pub async fn store_job(&self, id: &str, job: &Job) -> Result<(), H::Failure> {
        let (id, job) = (Some(id.to_owned()), Some(job.clone()));
        self.store(id, State::Running, job).await
    }

    async fn set_state(&self, state: State) -> Result<(), H::Failure> {
        let record = self.record().unwrap_or_default();
        self.store(record.framework_id, state, record.job).await
    }

    async fn store(
        &self,
        framework_id: Option<String>,
        state: State,
        job: Option<Job>,
    ) -> Result<(), H::Failure> {
        let record = Record {
            framework_id,
            definition: self.hash.clone(),
            state,
            job,
        };
        if self.record().as_ref() == Some(&record) {
            return Ok(());
        }
        let event = ServiceEvent::Storing {
            record: &record,
            applied: None,
        };
        self.term.runner.host.note(self.name(), event);
        Ok(self.term.records.set(self.name(), record).await?)
    }
}

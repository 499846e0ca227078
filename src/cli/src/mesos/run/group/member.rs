//! One service of a group: runs its scheduler when the [`rules`] allow that, and again after a failure.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use service_core::group::rules::{self, Record, State};
use service_core::startup::Origin;
use service_core::template::Template;
use tokio::time::sleep;

use super::records::Records;
use crate::mesos::Failure;
use crate::mesos::run::reporting::service_log::Log;
use crate::mesos::run::service::{End, Service};
use crate::mesos::run::session::Context;
use crate::mesos::run::shared_cluster::SharedCluster;
use service_core::Definition;

const FIRST_RETRY: Duration = Duration::from_secs(1);
const LONGEST_RETRY: Duration = Duration::from_secs(30);

/// What the services of one leader share.
pub struct Group {
    /// The value of [`outcomes::version::GROUP_LABEL`].
    pub id: String,
    pub cluster: Rc<SharedCluster>,
    pub records: Rc<Records>,
}

pub struct Member {
    group: Rc<Group>,
    template: Arc<Template>,
    history: Vec<Arc<Template>>,
    hash: String,
    log: Log,
}

impl Member {
    pub(super) fn new(
        group: Rc<Group>,
        definition: &Definition,
        history: Vec<Arc<Template>>,
    ) -> Self {
        Self {
            group,
            hash: definition.hash(),
            log: Log::of_file_service(&definition.name),
            template: Template::new(definition).into(),
            history,
        }
    }

    pub fn history(&self) -> Vec<Arc<Template>> {
        self.history.clone()
    }

    pub fn record(&self) -> Option<Record> {
        self.group.records.get(&self.template.definition.name)
    }

    /// Returns when only a reload can make the service run.
    pub(super) async fn run(self) {
        let mut pause = FIRST_RETRY;
        let mut reported = String::new();
        loop {
            if let Some(hold) = rules::hold(self.record().as_ref(), &self.hash) {
                return self.log.line(&hold.to_string());
            }

            let started = Instant::now();
            let Err(failure) = self.attempt().await else {
                continue;
            };
            if started.elapsed() > LONGEST_RETRY {
                pause = FIRST_RETRY;
                reported.clear();
            }
            if failure.to_string() != reported {
                reported = failure.to_string();
                self.log.line(&reported);
            }

            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_RETRY);
        }
    }

    async fn attempt(&self) -> Result<(), Failure> {
        let context = Context {
            cluster: self.group.cluster.clone(),
            log: self.log.clone(),
            leadership: self.group.records.leadership.clone(),
        };
        let origin = Origin::Group(self.group.id.clone());
        let mut service = Service::new(context, self.template.clone(), origin, Some(self));

        match service.supervise().await? {
            End::NameLost => Ok(()),
            End::TornDown => self.set_state(State::Ended).await,
            // Whichever of the two processes does not lead will stop.
            End::Displaced(other) if other.group() == Some(&self.group.id) => Err(Failure::new(
                format!("This group's process on {} has it", other.hostname),
            )),
            End::Displaced(_) => self.set_state(State::Released).await,
        }
    }

    /// Must succeed before the framework launches a task.
    pub async fn store_id(&self, id: &str) -> Result<(), Failure> {
        self.store(Some(id.to_owned()), State::Running).await
    }

    async fn set_state(&self, state: State) -> Result<(), Failure> {
        let id = self.record().and_then(|record| record.framework_id);
        self.store(id, state).await
    }

    async fn store(&self, framework_id: Option<String>, state: State) -> Result<(), Failure> {
        let record = Record {
            framework_id,
            definition: self.hash.clone(),
            state,
        };
        if self.record().as_ref() == Some(&record) {
            return Ok(());
        }
        self.group
            .records
            .set(&self.template.definition.name, record)
            .await
    }
}

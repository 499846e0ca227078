//! Runs a [`Member`] for each service, and applies reloads. Dropping it closes all subscriptions.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use tokio::task::JoinSet;
use tokio::time::timeout;

use super::RELOAD_TIMEOUT;
use super::member::{Group, Member};
use super::records::Records;
use crate::mesos::output::counted;
use crate::mesos::run::reporting::service_log::Log;
use crate::mesos::run::shared_cluster::SharedCluster;
use crate::mesos::{Failure, Kind};
use service_core::Definition;
use service_core::definition::Definitions;
use service_core::group::history::History;
use service_core::group::plan::Reload;
use service_core::group::rules;
use service_core::lists::Lists;

const UNDEFINED: &str = "It is not in the files. Any replicas keep running, but are not replaced";

/// What a process has read from its files. It outlasts a term as the leader.
#[derive(Default)]
pub struct Files {
    /// For each service, the latest definition that no reload has refused.
    pub current: Definitions,
    pub history: History,
    /// Those of `current`. The election reads them, also during a reload.
    pub hashes: Rc<RefCell<BTreeSet<String>>>,
}

impl Files {
    pub fn update_hashes(&self) {
        self.hashes
            .replace(self.current.values().map(Definition::hash).collect());
    }

    pub fn replace(&mut self, definitions: Definitions) {
        self.history.add(&definitions);
        self.current = definitions;
        self.update_hashes();
    }
}

pub struct Supervisor {
    group: Rc<Group>,
    /// Each set has one task, which ends when the set is dropped.
    members: BTreeMap<String, JoinSet<()>>,
}

impl Supervisor {
    pub fn new(cluster: Rc<SharedCluster>, id: String, records: Rc<Records>) -> Self {
        Self {
            group: Rc::new(Group {
                id,
                cluster,
                records,
            }),
            members: BTreeMap::new(),
        }
    }

    /// Applies nothing: each service runs only if its record allows that.
    pub fn start(&mut self, files: &Files) {
        for name in self.group.records.names() {
            if !files.current.contains_key(&name) {
                Log::of_file_service(&name).line(UNDEFINED);
            }
        }
        for name in files.current.keys() {
            self.spawn(name, files);
        }
    }

    fn spawn(&mut self, name: &str, files: &Files) {
        let Some(definition) = files.current.get(name) else {
            return;
        };
        let mut task = JoinSet::new();
        task.spawn_local(Member::new(self.group.clone(), definition, files.history.of(name)).run());
        self.members.insert(name.to_owned(), task);
    }

    /// Makes each definition of `read` the current one, except those that are refused.
    pub async fn reload(
        &mut self,
        read: Definitions,
        files: &mut Files,
    ) -> Result<String, Failure> {
        let lists = timeout(RELOAD_TIMEOUT, self.group.cluster.lists(read.keys())).await;
        let lists = lists.unwrap_or_else(|_| Err(Kind::Unreachable.because("No master responds")));
        let lists = lists.map_err(|failure| failure.and("Nothing was applied"))?;
        files.history.add(&read);

        // A refused service keeps its scheduler, so that a bad change leaves no replica unattended.
        let mut refusals = Vec::new();
        for (name, definition) in &read {
            let result = self.apply(definition, &lists, files).await;
            refusals.extend(result.err().map(|cause| format!("{name}: {cause}")));
        }

        let mut known: BTreeSet<_> = files.current.keys().cloned().collect();
        known.extend(self.group.records.names());
        for name in known.iter().filter(|name| !read.contains_key(*name)) {
            self.forget(name, &mut files.current).await?;
        }

        let applied = counted(read.len() - refusals.len(), "definition");
        if refusals.is_empty() {
            return Ok(format!("Applied {applied}"));
        }
        Err(Failure::new(format!(
            "Applied {applied}, and refused {}:\n{}",
            refusals.len(),
            refusals.join("\n")
        )))
    }

    async fn apply(
        &mut self,
        definition: &Definition,
        lists: &Lists,
        files: &mut Files,
    ) -> Result<(), Failure> {
        let name = &definition.name;
        let earlier = self.group.records.get(name);
        let reload = Reload {
            group: &self.group.id,
            principal: &self.group.cluster.principal(),
            record: earlier.as_ref(),
            current: files.current.get(name),
        };
        let applied = reload.apply(definition, lists);
        let Some(record) = applied.map_err(|refusal| Failure::new(refusal.to_string()))? else {
            return Ok(());
        };

        // The old scheduler stops first, or it could overwrite the new record.
        self.members.remove(name);
        let result = self.group.records.set(name, record).await;
        if result.is_ok() {
            files.current.insert(name.clone(), definition.clone());
        }
        self.spawn(name, files);
        result
    }

    async fn forget(&mut self, name: &str, current: &mut Definitions) -> Result<(), Failure> {
        self.members.remove(name);
        current.remove(name);

        let record = self.group.records.get(name);
        if record.is_some_and(|record| record.state == rules::State::Running) {
            Log::of_file_service(name).line(UNDEFINED);
        }
        self.group.records.remove(name).await
    }
}

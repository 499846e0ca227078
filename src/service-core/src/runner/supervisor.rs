//! Runs a [`Member`] for each service, and applies reloads. Dropping it closes all subscriptions.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::group::RELOAD_TIMEOUT;
use super::member::{Member, Term};
use super::races::within;
use super::records::Records;
use super::{Error, Host, Reloaded, Runner, ServiceEvent};
use crate::Definition;
use crate::definition::Definitions;
use crate::group::history::History;
use crate::group::plan::Reload;
use crate::group::rules;
use crate::lists::Lists;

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

pub struct Supervisor<H: Host> {
    term: Rc<Term<H>>,
    members: BTreeMap<String, H::Task>,
}

impl<H: Host> Supervisor<H> {
    pub fn new(runner: Rc<Runner<H>>, group: String, records: Rc<Records<H::Candidacy>>) -> Self {
        Self {
            term: Rc::new(Term {
                group,
                runner,
                records,
            }),
            members: BTreeMap::new(),
        }
    }

    fn host(&self) -> &H {
        &self.term.runner.host
    }

    /// Applies nothing: each service runs only if its record allows that.
    pub fn start(&mut self, files: &Files) {
        for name in self.term.records.names() {
            if !files.current.contains_key(&name) {
                self.host().note(&name, ServiceEvent::Undefined);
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
        let member = Member::new(self.term.clone(), definition, files.history.of(name));
        let task = self.host().spawn(member.run());
        self.members.insert(name.to_owned(), task);
    }

    /// Makes each definition of `read` the current one, except those that are refused.
    pub async fn reload(&mut self, read: Definitions, files: &mut Files) -> Reloaded<H::Failure> {
        let listing = self.term.runner.lists(read.keys());
        let lists = match within(self.host(), RELOAD_TIMEOUT, listing).await {
            Some(Ok(lists)) => lists,
            Some(Err(failure)) => return Reloaded::NothingApplied(failure),
            None => return Reloaded::NothingApplied(Error::MasterIsSilent.into()),
        };
        files.history.add(&read);

        // A refused service keeps its scheduler, so that a bad change leaves no replica unattended.
        let mut refused = Vec::new();
        for (name, definition) in &read {
            let result = self.apply(definition, &lists, files).await;
            refused.extend(result.err().map(|error| (name.clone(), error.into())));
        }

        let mut known: BTreeSet<_> = files.current.keys().cloned().collect();
        known.extend(self.term.records.names());
        for name in known.iter().filter(|name| !read.contains_key(*name)) {
            if let Err(error) = self.forget(name, &mut files.current).await {
                return Reloaded::Incomplete(error.into());
            }
        }

        let count = read.len() - refused.len();
        Reloaded::Applied { count, refused }
    }

    async fn apply(
        &mut self,
        definition: &Definition,
        lists: &Lists,
        files: &mut Files,
    ) -> Result<(), Error> {
        let name = &definition.name;
        let earlier = self.term.records.get(name);
        let reload = Reload {
            group: &self.term.group,
            principal: &self.host().principal(),
            record: earlier.as_ref(),
            current: files.current.get(name),
            now: self.host().wall_time(),
        };
        let applied = reload.apply(definition, lists);
        let Some(record) = applied.map_err(Error::ReloadRefused)? else {
            return Ok(());
        };

        // The old scheduler stops first, or it could overwrite the new record.
        self.members.remove(name);
        let event = ServiceEvent::Storing {
            record: &record,
            applied: Some(definition),
        };
        self.host().note(name, event);
        let result = self.term.records.set(name, record).await;
        if result.is_ok() {
            files.current.insert(name.clone(), definition.clone());
        }
        self.spawn(name, files);
        result
    }

    async fn forget(&mut self, name: &str, current: &mut Definitions) -> Result<(), Error> {
        self.members.remove(name);
        current.remove(name);

        let record = self.term.records.get(name);
        if record.is_some_and(|record| record.state == rules::State::Running) {
            self.host().note(name, ServiceEvent::Undefined);
        }
        self.term.records.remove(name).await
    }
}

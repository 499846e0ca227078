//! Mirrors `group/member.rs` and `group/records.rs`: the attempts of one service, and its record.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use service_core::Definition;
use service_core::definition::Definitions;
use service_core::group::rules::{self, Hold, Record, State};
use service_core::startup::Origin;
use service_core::template::Template;

use super::Failure;
use super::host::Host;
use super::service::{End, Service};
use crate::world::{Path, TICK, World, seconds};

const FIRST_RETRY: Duration = seconds(1);
const LONGEST_RETRY: Duration = seconds(30);

pub struct Records {
    pub host: Host,
    known: RefCell<BTreeMap<String, Record>>,
}

impl Records {
    /// All definitions count as applied.
    pub fn in_memory(host: &Host, definitions: &Definitions) -> Self {
        let mut known = BTreeMap::new();
        for (name, definition) in definitions {
            let record = rules::applied(None, &definition.hash(), None, false);
            host.world().note_applied(definition, &record);
            host.world().facts_of(name).has_recorded_id = false;
            known.insert(name.clone(), record);
        }
        Self {
            host: host.clone(),
            known: RefCell::new(known),
        }
    }

    pub async fn in_zookeeper(host: &Host) -> Result<Self, Failure> {
        let stored = with_retries(host, |world| world.zookeeper.records.clone()).await?;
        let parse = |(name, json): (String, String)| (name, serde_json::from_str(&json).unwrap());
        Ok(Self {
            host: host.clone(),
            known: RefCell::new(stored.into_iter().map(parse).collect()),
        })
    }

    pub fn get(&self, name: &str) -> Option<Record> {
        self.known.borrow().get(name).cloned()
    }

    /// `note` tells the checks when the write happens, because its response can be lost.
    pub async fn set(
        &self,
        name: &str,
        record: &Record,
        note: impl Fn(&mut World),
    ) -> Result<(), Failure> {
        let json = serde_json::to_string(record).unwrap();
        let write = |world: &mut World| {
            world.log(format_args!("The record of {name} is {json}"));
            world
                .zookeeper
                .records
                .insert(name.to_owned(), json.clone());
            note(world);
        };
        if self.host.world().has_election {
            with_retries(&self.host, write).await?;
        } else {
            write(&mut self.host.world());
        }
        self.known
            .borrow_mut()
            .insert(name.to_owned(), record.clone());
        Ok(())
    }
}

/// ZooKeeper refuses the requests of an expired session.
async fn with_retries<T>(host: &Host, handle: impl Fn(&mut World) -> T) -> Result<T, Failure> {
    loop {
        host.check_leadership()?;
        let request = |world: &mut World| {
            let has_session = world.node_of(host.machine).is_some();
            has_session.then(|| handle(world))
        };
        match host.ask_zookeeper(request).await.flatten() {
            Some(response) => return Ok(response),
            None => host.sleep(TICK).await,
        }
    }
}

pub struct Group {
    pub id: String,
    pub records: Records,
}

pub struct Member {
    group: Rc<Group>,
    template: Arc<Template>,
    pub history: Vec<Arc<Template>>,
    hash: String,
}

impl Member {
    pub fn new(group: Rc<Group>, definition: &Definition, history: Vec<Arc<Template>>) -> Self {
        Self {
            group,
            template: Template::new(definition).into(),
            history,
            hash: definition.hash(),
        }
    }

    fn name(&self) -> &str {
        &self.template.definition.name
    }

    pub fn record(&self) -> Option<Record> {
        self.group.records.get(self.name())
    }

    pub async fn run(self) {
        let host = &self.group.records.host;
        let mut pause = FIRST_RETRY;
        loop {
            if let Some(hold) = rules::hold(self.record().as_ref(), &self.hash) {
                host.log(format_args!("{}: {hold}", self.name()));
                return host.took(match hold {
                    Hold::Ended => Path::HeldTornDown,
                    Hold::Released => Path::HeldReleased,
                    Hold::Differs | Hold::NotApplied => Path::HeldOldFiles,
                });
            }

            let started = host.now();
            let Err(failure) = self.attempt(host).await else {
                continue;
            };
            if host.now() > started + LONGEST_RETRY {
                pause = FIRST_RETRY;
            }
            host.log(format_args!("{}: {failure}", self.name()));
            host.sleep(pause).await;
            pause = (pause * 2).min(LONGEST_RETRY);
        }
    }

    async fn attempt(&self, host: &Host) -> Result<(), Failure> {
        let origin = Origin::Group(self.group.id.clone());
        let service = Service::new(host, self.template.clone(), origin, Some(self));
        match service.supervise().await? {
            End::NameLost => Ok(()),
            End::TornDown => self.set_state(State::Ended).await,
            End::Displaced(other) if other.group() == Some(&self.group.id) => {
                Err(format!("This group's process on {} has it", other.hostname))
            }
            End::Displaced(_) => self.set_state(State::Released).await,
        }
    }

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
        let note = |world: &mut World| world.note_record(self.name(), &record);
        self.group.records.set(self.name(), &record, note).await
    }
}

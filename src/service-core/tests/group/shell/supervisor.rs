//! Mirrors `group/supervisor.rs`: a member for each service, and the reloads.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use service_core::Definition;
use service_core::definition::Definitions;
use service_core::group::history::History;
use service_core::group::plan::Reload;
use service_core::lists::Lists;
use service_core::takeover::Refusal;

use super::Failure;
use super::host::{Host, Job, race};
use super::member::{Group, Member, Records};
use crate::world::{Path, TICK, World, seconds};
use crate::zookeeper::Hashes;

const RELOAD_TIMEOUT: Duration = seconds(30);

#[derive(Default)]
pub struct Files {
    pub current: Definitions,
    history: History,
    pub hashes: Rc<RefCell<Hashes>>,
}

impl Files {
    fn update_hashes(&self) {
        self.hashes
            .replace(self.current.values().map(|one| one.hash()).collect());
    }

    pub fn replace(&mut self, definitions: &Definitions) {
        self.history.add(definitions);
        self.current = definitions.clone();
        self.update_hashes();
    }
}

pub struct Supervisor {
    group: Rc<Group>,
    members: RefCell<BTreeMap<String, Job>>,
}

impl Supervisor {
    pub fn new(id: String, records: Records) -> Self {
        Self {
            group: Rc::new(Group { id, records }),
            members: RefCell::default(),
        }
    }

    fn host(&self) -> &Host {
        &self.group.records.host
    }

    pub async fn lead(self, files: &mut Files) {
        for name in files.current.keys() {
            self.spawn(name, files);
        }
        let members = poll_fn(|context| {
            let mut members = self.members.borrow_mut();
            members.retain(|_, member| member.as_mut().poll(context).is_pending());
            Poll::Pending
        });
        let reloads = async {
            loop {
                self.host().sleep(TICK).await;
                if self.host().take_reload_request() {
                    self.reload(files).await;
                }
            }
        };
        race(members, reloads).await
    }

    fn spawn(&self, name: &str, files: &Files) {
        let (definition, history) = (&files.current[name], files.history.of(name));
        let member = Member::new(self.group.clone(), definition, history);
        let mut members = self.members.borrow_mut();
        members.insert(name.to_owned(), Box::pin(member.run()));
    }

    async fn reload(&self, files: &mut Files) {
        let host = self.host();
        let read = host.read_files();
        let timeout = async {
            host.sleep(RELOAD_TIMEOUT).await;
            None
        };
        let Some(lists) = race(async { Some(host.lists().await) }, timeout).await else {
            return host.log(format_args!("The reload reaches no master"));
        };
        files.history.add(&read);

        let mut refused = Vec::new();
        for (name, definition) in read.iter() {
            if let Err(cause) = self.apply(definition, &lists, files).await {
                host.log(format_args!("{name}: The reload fails: {cause}"));
                refused.push(name.clone());
            }
        }
        host.world().refused = Some(refused);
    }

    async fn apply(
        &self,
        definition: &Definition,
        lists: &Lists,
        files: &mut Files,
    ) -> Result<(), Failure> {
        let name = &definition.name;
        let earlier = self.group.records.get(name);
        let reload = Reload {
            group: &self.group.id,
            principal: "",
            record: earlier.as_ref(),
            current: files.current.get(name),
        };
        let applied = reload.apply(definition, lists);
        if let Err(Refusal::Move(_)) = applied {
            self.host().took(Path::RefusedMove);
        }
        let Some(record) = applied.map_err(|refusal| refusal.to_string())? else {
            return Ok(());
        };

        self.members.borrow_mut().remove(name);
        let note = |world: &mut World| world.note_applied(definition, &record);
        let result = self.group.records.set(name, &record, note).await;
        if result.is_ok() {
            files.current.insert(name.clone(), definition.clone());
            files.update_hashes();
        }
        self.spawn(name, files);
        result
    }
}

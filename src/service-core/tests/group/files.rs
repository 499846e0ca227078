//! The operator's service files: `web` and `api` have no volume, and `db` has one on each of its hosts.

use std::fmt;
use std::rc::Rc;

use service_core::Definition;
use service_core::definition::{Definitions, file};

pub const WEB: &str = "web";
pub const API: &str = "api";
pub const DB: &str = "db";
pub const VOLUME: &str = "data";
pub const BROKEN: &str = "broken";

/// One table of a file.
#[derive(Clone, Copy)]
pub struct Table {
    pub name: &'static str,
    pub release: u64,
    /// Its replicas fail within seconds, possibly after a first passed check.
    pub is_broken: bool,
    pub replicas: usize,
    /// `db` runs on this agent and, with two replicas, on the next. It is 0 or 2, so a change of
    /// the scale keeps a volume, and a change of this keeps none.
    pub first_host: usize,
    /// It has a count of 0, and keeps the hosts of `replicas`.
    pub is_stopped: bool,
    /// These two are not for `db`.
    pub is_unique: bool,
    pub surge: usize,
}

/// Each service has its own role, and resources that are reserved for it.
pub fn role_of(name: &str) -> &'static str {
    [API, DB, WEB].into_iter().find(|one| *one == name).unwrap()
}

pub fn hostname(agent: usize) -> String {
    format!("node{agent}")
}

impl Table {
    pub fn of(definition: &Definition) -> Self {
        Self {
            name: role_of(&definition.name),
            release: definition.command[1].parse().unwrap(),
            is_broken: definition.command[0] == BROKEN,
            replicas: definition.replicas().max(definition.hosts().len()),
            is_stopped: definition.replicas() == 0,
            is_unique: !definition.unique.is_empty(),
            surge: definition.surge(),
            first_host: 2 * usize::from(definition.hosts().contains(&*hostname(2))),
        }
    }

    pub fn wanted(&self) -> usize {
        if self.is_stopped { 0 } else { self.replicas }
    }

    pub fn hosts(&self) -> std::ops::Range<usize> {
        self.first_host..self.first_host + self.replicas
    }

    pub fn move_to_other_hosts(&mut self) {
        self.first_host = 2 - self.first_host;
    }

    fn program(&self) -> &str {
        if self.is_broken { BROKEN } else { "serve" }
    }

    fn toml(&self) -> String {
        let (name, replicas, release) = (self.name, self.wanted(), self.release);
        let mut text = format!(
            "[{name}]\nuser = 'nobody'\nrole = '{name}'\nreplicas = {replicas}\n\
             health-cmd = 'true'\ncommand = ['{}', '{release}']\n",
            self.program()
        );
        if name == DB {
            let hosts: Vec<_> = self.hosts().map(hostname).collect();
            text += &format!("volume = ['{VOLUME}:/db']\non = {hosts:?}\n");
        } else {
            text += &format!("surge = {}\n", self.surge);
            text += ["", "unique = 'hostname'\n"][usize::from(self.is_unique)];
        }
        text
    }
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, program, release) = (self.name, self.program(), self.release);
        write!(f, "{} x {name} '{program} {release}'", self.wanted())?;
        if name == DB {
            write!(f, " from {}", hostname(self.first_host))
        } else {
            write!(f, " with surge {}, unique {}", self.surge, self.is_unique)
        }
    }
}

pub fn parse(tables: &[Table]) -> Rc<Definitions> {
    let text: String = tables.iter().map(Table::toml).collect();
    let parsed = file::parse(&text).unwrap().into_iter();
    Rc::new(parsed.map(|(_, one)| (one.name.clone(), one)).collect())
}

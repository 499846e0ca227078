//! The operator's service files: `web` and `api` have no volume, and `db` has one on each of its hosts.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use service_core::Definition;
use service_core::definition::{Definitions, file};

/// The size of a group's cluster.
pub const AGENTS: usize = 4;
pub const WEB: &str = "web";
pub const API: &str = "api";
pub const DB: &str = "db";
pub const VOLUME: &str = "data";
/// Two programs that fail within seconds. Only the first may pass a check before that.
pub const BROKEN: &str = "broken";
pub const HOPELESS: &str = "hopeless";

/// One table of a file. Each service has its own role.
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

pub fn hostname(agent: usize) -> String {
    format!("node{agent}")
}

impl Table {
    pub fn of(definition: &Definition) -> Self {
        Self {
            name: [API, DB, WEB]
                .into_iter()
                .find(|name| *name == definition.name)
                .unwrap(),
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

/// A service with a health check, from long options and a program, without quotes.
pub fn command_line(name: &str, replicas: Option<u16>, line: &str) -> Definition {
    let (options, program) = line.split_once("-- ").unwrap();
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for option in options.split("--").skip(1) {
        let mut words = option.split_whitespace();
        keys.entry(words.next().unwrap()).or_default().extend(words);
    }

    let count = replicas.unwrap_or(1);
    let mut text = format!(
        "[{name}]\nuser = 'nobody'\nreplicas = {count}\nhealth-cmd = 'true'\ncommand = ['{program}']\n"
    );
    for (key, values) in keys {
        text += &match values[..] {
            [] => format!("{key} = true\n"),
            [number] if number.parse::<u32>().is_ok() => format!("{key} = {number}\n"),
            [word] => format!("{key} = '{word}'\n"),
            _ => format!("{key} = {values:?}\n"),
        };
    }
    let (_, definition) = file::parse(&text).unwrap().remove(0);
    Definition {
        replicas,
        ..definition
    }
}

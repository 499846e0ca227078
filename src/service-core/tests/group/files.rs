//! The operator's service files: `web` and `api` have no volume, and `db` has one on each of its hosts.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use service_core::Definition;
use service_core::definition::{Definitions, Replicas, file};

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
    /// These three are not for `db`. With `is_per_host`, `replicas` and `surge` have no effect.
    pub is_per_host: bool,
    pub is_unique: bool,
    pub surge: usize,
}

pub fn hostname(agent: usize) -> String {
    format!("node{agent}")
}

impl Table {
    pub fn of(definition: &Definition) -> Self {
        let count = definition.replicas().count().unwrap_or(AGENTS);
        Self {
            name: [API, DB, WEB]
                .into_iter()
                .find(|name| *name == definition.name)
                .unwrap(),
            release: definition.command[1].parse().unwrap(),
            is_broken: definition.command[0] == BROKEN,
            replicas: count.max(definition.hosts().len()),
            is_stopped: definition.is_stopped(),
            is_per_host: definition.is_per_host(),
            is_unique: !definition.unique.is_empty(),
            surge: definition.surge(),
            first_host: 2 * usize::from(definition.hosts().contains(&*hostname(2))),
        }
    }

    pub fn wanted(&self) -> usize {
        match (self.is_stopped, self.is_per_host) {
            (true, _) => 0,
            (false, true) => AGENTS,
            (false, false) => self.replicas,
        }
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

    fn replicas(&self) -> Replicas {
        match self.is_per_host && !self.is_stopped {
            true => Replicas::Each,
            false => Replicas::Count(self.wanted() as u16),
        }
    }

    fn toml(&self) -> String {
        let (name, replicas, release) = (self.name, self.replicas(), self.release);
        let mut text = format!(
            "[{name}]\nuser = 'nobody'\nrole = '{name}'\nreplicas = '{replicas}'\n\
             health-cmd = 'true'\ncommand = ['{}', '{release}']\n",
            self.program()
        );
        if name == DB {
            let hosts: Vec<_> = self.hosts().map(hostname).collect();
            text += &format!("volume = ['{VOLUME}:/db']\non = {hosts:?}\n");
        } else {
            if !self.is_per_host {
                text += &format!("surge = {}\n", self.surge);
            }
            text += ["", "unique = 'hostname'\n"][usize::from(self.is_unique)];
        }
        text
    }
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, program, release) = (self.name, self.program(), self.release);
        write!(f, "{} x {name} '{program} {release}'", self.replicas())?;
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
pub fn command_line(name: &str, replicas: Option<Replicas>, line: &str) -> Definition {
    let (options, program) = line.split_once("-- ").unwrap();
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for option in options.split("--").skip(1) {
        let mut words = option.split_whitespace();
        keys.entry(words.next().unwrap()).or_default().extend(words);
    }

    let count = replicas.unwrap_or(Replicas::Count(1));
    let mut text = format!(
        "[{name}]\nuser = 'nobody'\nreplicas = '{count}'\nhealth-cmd = 'true'\ncommand = ['{program}']\n"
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

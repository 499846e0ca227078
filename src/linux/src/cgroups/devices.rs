//! `devices`: which devices a cgroup may use. Version 2 does it with a program in the kernel (`device_filter`).
//!
//! Upstream: `cgroups::devices` in `src/linux/cgroups.cpp`. Kernel: `Documentation/admin-guide/cgroup-v1/devices.rst`.

use std::fmt;
use std::str::FromStr;

use super::cgroup::{Cgroup, CgroupError};

/// The controller's files.
#[derive(Debug, Clone, Copy)]
pub struct Devices<'a>(pub &'a Cgroup);

/// Kinds of devices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Both.
    All,
    /// Disks and the like.
    Block,
    /// All others.
    Character,
}

/// What may be done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Access {
    /// `r`
    pub read: bool,
    /// `w`
    pub write: bool,
    /// `m`
    pub mknod: bool,
}

/// Devices and what may be done with them, as text: `c 1:3 rwm`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    /// Which kind.
    pub kind: Kind,
    /// `None` for any.
    pub major: Option<u64>,
    /// `None` for any.
    pub minor: Option<u64>,
    /// What may be done.
    pub access: Access,
}

impl Rule {
    /// Everything.
    pub const ALL: Rule =
        Rule { kind: Kind::All, major: None, minor: None, access: Access { read: true, write: true, mknod: true } };
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::All => 'a',
            Kind::Block => 'b',
            Kind::Character => 'c',
        };
        let number = |number: Option<u64>| number.map_or_else(|| "*".to_owned(), |number| number.to_string());
        write!(f, "{kind} {}:{} ", number(self.major), number(self.minor))?;
        let access = [(self.access.read, "r"), (self.access.write, "w"), (self.access.mknod, "m")];
        access.iter().filter(|(allowed, _)| *allowed).try_for_each(|(_, letter)| f.write_str(letter))
    }
}

/// The text is not a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Invalid device rule '{0}'")]
pub struct RuleError(String);

impl FromStr for Rule {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Rule, RuleError> {
        let wrong = || RuleError(text.to_owned());
        let fields: Vec<&str> = text.split_ascii_whitespace().collect();
        let [kind, device, access] = fields.as_slice() else { return Err(wrong()) };
        let kind = match *kind {
            "a" => Kind::All,
            "b" => Kind::Block,
            "c" => Kind::Character,
            _ => return Err(wrong()),
        };
        let (major, minor) = device.split_once(':').ok_or_else(wrong)?;
        let number = |text: &str| if text == "*" { Ok(None) } else { text.parse().map(Some).map_err(|_| wrong()) };
        if access.is_empty() || !access.chars().all(|letter| "rwm".contains(letter)) {
            return Err(wrong());
        }
        let access = Access { read: access.contains('r'), write: access.contains('w'), mknod: access.contains('m') };
        Ok(Rule { kind, major: number(major)?, minor: number(minor)?, access })
    }
}

impl Devices<'_> {
    /// Version 2: denies all other devices, for good.
    pub fn allow_only(self, rules: &[Rule]) -> Result<(), CgroupError> {
        super::device_filter::attach(self.0.path(), rules).map_err(|error| self.0.failed("attach the eBPF device filter to", "", error))
    }

    /// Adds to what is allowed.
    pub fn allow(self, rule: &Rule) -> Result<(), CgroupError> {
        self.0.write("devices.allow", &rule.to_string())
    }

    /// Takes from what is allowed.
    pub fn deny(self, rule: &Rule) -> Result<(), CgroupError> {
        self.0.write("devices.deny", &rule.to_string())
    }
}

//! `devices`: which devices a cgroup may use. Version 2 does it with a program in the kernel (`device_filter`).
//!
//! Upstream: `cgroups::devices` in `src/linux/cgroups.cpp`. Kernel: `Documentation/admin-guide/cgroup-v1/devices.rst`.

use std::fmt;
use std::str::FromStr;

pub use cgroups_rs::devices::DeviceType as Kind;
use cgroups_rs::devices::{DevicePermissions, DevicesController};

use super::attached_filters;
use super::cgroup::{Cgroup, CgroupError, Version};

/// The controller's files.
#[derive(Debug, Clone, Copy)]
pub struct Devices<'a>(pub &'a Cgroup);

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

impl Access {
    fn permissions(self) -> Vec<DevicePermissions> {
        let all = [(self.read, DevicePermissions::Read), (self.write, DevicePermissions::Write), (self.mknod, DevicePermissions::MkNod)];
        all.into_iter().filter_map(|(allowed, permission)| allowed.then_some(permission)).collect()
    }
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
        let number = |number: Option<u64>| number.map_or_else(|| "*".to_owned(), |number| number.to_string());
        write!(f, "{} {}:{} ", self.kind.to_char(), number(self.major), number(self.minor))?;
        self.access.permissions().iter().try_for_each(|permission| write!(f, "{}", permission.to_char()))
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
        let kind = Kind::from_char(kind.parse().ok()).ok_or_else(wrong)?;
        let (major, minor) = device.split_once(':').ok_or_else(wrong)?;
        let number = |text: &str| if text == "*" { Ok(None) } else { text.parse().map(Some).map_err(|_| wrong()) };
        if !DevicePermissions::is_valid(access) {
            return Err(wrong());
        }
        let access = Access { read: access.contains('r'), write: access.contains('w'), mknod: access.contains('m') };
        Ok(Rule { kind, major: number(major)?, minor: number(minor)?, access })
    }
}

impl Devices<'_> {
    /// Version 2: fails if this process cannot load device filters. Changes nothing.
    pub fn probe_filters() -> std::io::Result<()> {
        super::device_filter::load(&[], true).map(drop)
    }

    /// Version 2: denies all other devices in a new cgroup.
    pub fn allow_only(self, rules: &[Rule]) -> Result<(), CgroupError> {
        self.attach(rules, true)
    }

    fn attach(self, rules: &[Rule], allowed: bool) -> Result<(), CgroupError> {
        let attached = super::device_filter::attach(self.0.path(), rules, allowed);
        attached.map_err(|error| self.0.failed("attach the eBPF device filter to", "", error))
    }

    /// Version 2: changes what is allowed. Devices in both the old and the new rules stay usable throughout.
    pub fn replace(self, rules: &[Rule]) -> Result<(), CgroupError> {
        let failed = |error| self.0.failed("replace the eBPF device filter of", "", error);
        let old = attached_filters::list(self.0.path()).map_err(failed)?;
        self.allow_only(rules)?;
        old.into_iter().try_for_each(|filter| attached_filters::detach(self.0.path(), filter)).map_err(failed)
    }

    /// Version 2: whether the cgroup has a filter of its own.
    pub fn is_filtered(self) -> Result<bool, CgroupError> {
        let filters = attached_filters::list(self.0.path());
        Ok(!filters.map_err(|error| self.0.failed("list the eBPF device filters of", "", error))?.is_empty())
    }

    /// Version 1: what is allowed.
    pub fn list(self) -> Result<Vec<Rule>, CgroupError> {
        let text = self.0.read("devices.list")?;
        text.lines().map(|line| line.parse().map_err(|_| self.0.unexpected("devices.list", line))).collect()
    }

    /// Adds to what is allowed.
    pub fn allow(self, rule: &Rule) -> Result<(), CgroupError> {
        self.change("devices.allow", DevicesController::allow_device, rule)
    }

    /// Takes from what is allowed.
    pub fn deny(self, rule: &Rule) -> Result<(), CgroupError> {
        match self.0.version() {
            Version::V1 => self.change("devices.deny", DevicesController::deny_device, rule),
            Version::V2 => self.attach(&[*rule], false),
        }
    }

    fn change(
        self,
        file: &str,
        apply: fn(&DevicesController, Kind, i64, i64, &[DevicePermissions]) -> cgroups_rs::error::Result<()>,
        rule: &Rule,
    ) -> Result<(), CgroupError> {
        let number = |number: Option<u64>| number.map_or(-1, |number| i64::try_from(number).unwrap_or(i64::MAX));
        let devices = DevicesController::new(self.0.path().to_owned());
        self.0.written(file, apply(&devices, rule.kind, number(rule.major), number(rule.minor), &rule.access.permissions()))
    }
}

//! Which agents a task may run on, and which of an agent's resources it may use.
//!
//! `mesos run` places its replicas by these rules. Drains and the canary call the same functions
//! to predict whether a task can start.

use std::fmt;
use std::net::Ipv6Addr;

use proto::mesos::v1::{Attribute, Resource};
use serde_json::Value;

use crate::amounts::Amounts;

/// The key of the task labels that each hold a [`Constraint`].
pub const ON_LABEL: &str = "mesos.service.on";
/// The key of the task labels that name a port that every replica needs.
pub const PORT_LABEL: &str = "mesos.service.port";
/// The key of the task labels that allow one replica for each host, or value of an attribute.
pub const UNIQUE_LABEL: &str = "mesos.service.unique";
/// The framework label of a service that has the option `--unreserved`.
pub const UNRESERVED_LABEL: &str = "mesos.run.unreserved";
/// The framework label of a service that has the option `--reserved`.
pub const RESERVED_LABEL: &str = "mesos.run.reserved";

/// To which part of its role's resources a task is limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Only {
    Unreserved,
    Reserved,
}

impl Only {
    /// What a framework's label with this key says.
    pub fn of_label(key: &str) -> Option<Self> {
        match key {
            UNRESERVED_LABEL => Some(Self::Unreserved),
            RESERVED_LABEL => Some(Self::Reserved),
            _ => None,
        }
    }
}

/// The resources that a task may use.
#[derive(Clone, Copy, Debug)]
pub struct Usable<'a> {
    /// The role to which they are allocated.
    pub role: &'a str,
    pub only: Option<Only>,
}

impl<'a> Usable<'a> {
    /// All that the master offers to this role.
    pub fn by(role: &'a str) -> Self {
        Self { role, only: None }
    }

    /// A role may use its own reservations, and those of its ancestors.
    pub fn includes_reservation(self, owner: &str) -> bool {
        let below = self.role.strip_prefix(owner);
        self.only != Some(Only::Unreserved)
            && below.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// `owner` is the role for which a resource is reserved, if any.
    pub fn includes(self, owner: Option<&str>) -> bool {
        match owner {
            Some(owner) => self.includes_reservation(owner),
            None => self.only != Some(Only::Reserved),
        }
    }
}

/// The role for which a resource is reserved.
pub fn owner_of(resource: &Resource) -> Option<&str> {
    resource.reservations.last()?.role.as_deref()
}

/// A value of `--on`: `HOST` or `NAME:VALUE`.
#[derive(Clone, Debug)]
pub struct Constraint {
    /// `None` stands for the host name.
    pub attribute: Option<String>,
    /// The host name, or the attribute's value.
    pub value: String,
}

/// Ranges and sets satisfy no constraint.
enum AttributeValue<'a> {
    Text(&'a str),
    Number(f64),
}

impl Constraint {
    /// Accepts any text, because anybody can write a label.
    pub fn new(text: &str) -> Self {
        let (attribute, value) = match text.split_once(':') {
            Some((name, value)) if text.parse::<Ipv6Addr>().is_err() => (Some(name), value),
            _ => (None, text),
        };
        Self {
            attribute: attribute.map(str::to_owned),
            value: value.to_owned(),
        }
    }

    /// `None` if it names an attribute.
    pub fn hostname(&self) -> Option<&str> {
        self.attribute.is_none().then_some(&self.value)
    }

    fn matches<'a>(
        &self,
        hostname: &str,
        attributes: impl Iterator<Item = (&'a str, AttributeValue<'a>)>,
    ) -> bool {
        let Some(name) = &self.attribute else {
            return hostname == self.value;
        };

        // An agent may repeat an attribute.
        let mut named = attributes.filter(|(other, _)| other == name);
        named.any(|(_, value)| match value {
            AttributeValue::Text(text) => text == self.value,
            AttributeValue::Number(number) => self.value.parse() == Ok(number),
        })
    }
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(name) = &self.attribute {
            write!(f, "{name}:")?;
        }
        f.write_str(&self.value)
    }
}

/// Each attribute that is named must have one of its values, and so must the host name.
fn all_match<'a>(
    constraints: &[Constraint],
    hostname: &str,
    attributes: &(impl Iterator<Item = (&'a str, AttributeValue<'a>)> + Clone),
) -> bool {
    constraints.iter().all(|constraint| {
        constraints
            .iter()
            .filter(|other| other.attribute == constraint.attribute)
            .any(|other| other.matches(hostname, attributes.clone()))
    })
}

/// Whether the agent of an offer or of an `AgentInfo` satisfies the constraints.
pub fn allow(constraints: &[Constraint], hostname: &str, attributes: &[Attribute]) -> bool {
    let attributes = attributes.iter().filter_map(|attribute| {
        let value = match &attribute.text {
            Some(text) => AttributeValue::Text(&text.value),
            None => AttributeValue::Number(attribute.scalar?.value),
        };
        Some((attribute.name.as_str(), value))
    });
    all_match(constraints, hostname, &attributes)
}

/// [`allow`] for an agent of `/slaves`. That shows only the last value of a repeated attribute,
/// so an offer can overrule a refusal.
pub fn allow_listed(constraints: &[Constraint], hostname: &str, attributes: &Amounts) -> bool {
    let attributes = attributes.0.iter().filter_map(|(name, value)| {
        let value = match value {
            Value::String(text) => AttributeValue::Text(text),
            other => AttributeValue::Number(other.as_f64()?),
        };
        Some((name.as_str(), value))
    });
    all_match(constraints, hostname, &attributes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_must_match_one_of_its_values() {
        let attributes = [
            r#"{"name": "rack", "type": "TEXT", "text": {"value": "a"}}"#,
            r#"{"name": "rack", "type": "TEXT", "text": {"value": "c"}}"#,
            r#"{"name": "level", "type": "SCALAR", "scalar": {"value": 2}}"#,
        ];
        let attributes = attributes.map(|text| proto::json::from_str(text.as_bytes()).unwrap());
        let listed = serde_json::from_str(r#"{"rack": "c", "level": 2.0}"#).unwrap();

        for (words, expected) in [
            ("node1", true),
            ("node", false),
            ("node2 node1", true),
            ("rack:b rack:a level:2", true),
            ("rack:a level:3", false),
            ("node2 rack:a", false),
            ("rack:c level:02", true),
            ("zone:0", false),
        ] {
            let on: Vec<_> = words.split(' ').map(Constraint::new).collect();
            assert_eq!(allow(&on, "node1", &attributes), expected, "{words}");

            let is_shown = expected && !words.contains("rack:a");
            assert_eq!(allow_listed(&on, "node1", &listed), is_shown, "{words}");
        }
        assert!(allow(&[Constraint::new("fd00::1")], "fd00::1", &[]));
    }
}

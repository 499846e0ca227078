//! `--on`: the agents that a task may use. Pure.

use std::fmt;
use std::net::Ipv6Addr;

use mesos_sdk::v1::types::Offer;
use serde_json::{Value, json};

use crate::mesos::model::Amounts;

#[derive(Clone)]
pub struct Constraint {
    /// `None` stands for the host name.
    attribute: Option<String>,
    value: String,
}

impl Constraint {
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let (attribute, value) = match text.split_once(':') {
            Some((name, value)) if text.parse::<Ipv6Addr>().is_err() => (Some(name), value),
            _ => (None, text),
        };
        if attribute == Some("") || value.is_empty() || text.contains([',', ';', '=']) {
            return Err("expected a host name, or an attribute such as rack:r1. \
                Repeat --on to give several");
        }

        Ok(Self {
            attribute: attribute.map(str::to_owned),
            value: value.to_owned(),
        })
    }

    fn matches(&self, hostname: &str, attributes: &Amounts) -> bool {
        let Some(name) = &self.attribute else {
            return hostname == self.value;
        };
        match attributes.0.get(name) {
            Some(Value::String(text)) => *text == self.value,
            Some(Value::Number(number)) => number.as_f64() == self.value.parse().ok(),
            _ => false,
        }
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
pub fn allow(constraints: &[Constraint], hostname: &str, attributes: &Amounts) -> bool {
    constraints.iter().all(|constraint| {
        constraints
            .iter()
            .filter(|other| other.attribute == constraint.attribute)
            .any(|other| other.matches(hostname, attributes))
    })
}

pub fn allow_offer(constraints: &[Constraint], offer: &Offer) -> bool {
    let attributes = offer.attributes.iter().filter_map(|attribute| {
        let value = match &attribute.text {
            Some(text) => json!(text.value),
            None => json!(attribute.scalar?.value),
        };
        Some((attribute.name.clone(), value))
    });
    allow(constraints, &offer.hostname, &Amounts(attributes.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_must_match_one_of_its_values() {
        let attributes = serde_json::from_value(json!({"rack": "a", "level": 2.0})).unwrap();
        for (words, expected) in [
            ("node1", true),
            ("node", false),
            ("node2 node1", true),
            ("rack:b rack:a level:2", true),
            ("rack:a level:3", false),
            ("node2 rack:a", false),
            ("zone:0", false),
        ] {
            let parsed: Result<Vec<_>, _> = words.split(' ').map(Constraint::parse).collect();
            assert_eq!(
                allow(&parsed.unwrap(), "node1", &attributes),
                expected,
                "{words}"
            );
        }
    }
}

//! `--on`: the agents that a task may use.

use std::fmt;
use std::net::Ipv6Addr;

use outcomes::amounts::Amounts;
use proto::mesos::v1::Offer;
use serde_json::{Value, json};

use super::values::is_blank;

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
        // Such a value matches no agent. Only the name of an attribute can have blanks inside.
        if value.contains(is_blank)
            || attribute.is_some_and(|name| name.trim_matches(is_blank) != name)
        {
            return Err("a host name or an attribute cannot have blanks or invisible characters");
        }

        Ok(Self {
            attribute: attribute.map(str::to_owned),
            value: value.to_owned(),
        })
    }

    /// `None` if it names an attribute.
    pub fn hostname(&self) -> Option<&str> {
        self.attribute.is_none().then_some(&self.value)
    }

    fn matches(&self, hostname: &str, attributes: &[(&str, Value)]) -> bool {
        let Some(name) = &self.attribute else {
            return hostname == self.value;
        };

        // An agent may repeat an attribute.
        let mut named = attributes.iter().filter(|(other, _)| other == name);
        named.any(|(_, value)| match value {
            Value::String(text) => *text == self.value,
            Value::Number(number) => number.as_f64() == self.value.parse().ok(),
            _ => false,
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

/// A value of `unique`: the word `hostname`, or the name of an attribute.
pub fn parse_name(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.contains([':', ',', ';', '=']) || text.trim_matches(is_blank) != text
    {
        return Err("expected hostname, or the name of an attribute such as rack");
    }
    Ok(text.to_owned())
}

/// Each attribute that is named must have one of its values, and so must the host name.
fn allow(constraints: &[Constraint], hostname: &str, attributes: &[(&str, Value)]) -> bool {
    constraints.iter().all(|constraint| {
        constraints
            .iter()
            .filter(|other| other.attribute == constraint.attribute)
            .any(|other| other.matches(hostname, attributes))
    })
}

/// `/slaves` shows only the last value of a repeated attribute, so an offer can overrule a refusal.
pub fn allow_listed(constraints: &[Constraint], hostname: &str, attributes: &Amounts) -> bool {
    let attributes = attributes.0.iter();
    let attributes: Vec<_> = attributes
        .map(|(name, value)| (name.as_str(), value.clone()))
        .collect();
    allow(constraints, hostname, &attributes)
}

pub fn allow_offer(constraints: &[Constraint], offer: &Offer) -> bool {
    let attributes = offer.attributes.iter().filter_map(|attribute| {
        let value = match &attribute.text {
            Some(text) => json!(text.value),
            None => json!(attribute.scalar?.value),
        };
        Some((attribute.name.as_str(), value))
    });
    allow(
        constraints,
        &offer.hostname,
        &attributes.collect::<Vec<_>>(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_must_match_one_of_its_values() {
        let attributes = [
            ("rack", json!("a")),
            ("rack", json!("c")),
            ("level", json!(2.0)),
        ];
        for (words, expected) in [
            ("node1", true),
            ("node", false),
            ("node2 node1", true),
            ("rack:b rack:a level:2", true),
            ("rack:a level:3", false),
            ("node2 rack:a", false),
            ("rack:c", true),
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

//! Where an agent is, as far as `--unique` cares: its host name, and the values of its attributes.

use std::collections::{BTreeMap, BTreeSet};

use outcomes::amounts::Amounts;
use proto::mesos::v1::Offer;
use serde_json::Value;

const HOSTNAME: &str = "hostname";

/// By the agent's ID.
pub type Sites = BTreeMap<String, Site>;

/// Pairs of a name and a value. As for `--on`, only text and number attributes count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Site(BTreeSet<(String, String)>);

impl Site {
    pub fn new<'a>(hostname: &str, attributes: impl Iterator<Item = (&'a str, String)>) -> Self {
        let attributes = attributes.filter(|(name, _)| *name != HOSTNAME);
        let all = attributes.chain([(HOSTNAME, hostname.to_owned())]);
        Self(all.map(|(name, value)| (name.to_owned(), value)).collect())
    }

    pub fn offered(offer: &Offer) -> Self {
        let attributes = offer.attributes.iter().filter_map(|attribute| {
            let value = match &attribute.text {
                Some(text) => text.value.clone(),
                None => attribute.scalar?.value.to_string(),
            };
            Some((attribute.name.as_str(), value))
        });
        Self::new(&offer.hostname, attributes)
    }

    /// `/slaves` prints ranges and sets as text in brackets.
    pub fn listed(hostname: &str, attributes: &Amounts) -> Self {
        let attributes = attributes.0.iter().filter_map(|(name, value)| {
            let value = match value {
                Value::String(text) if !text.starts_with(['[', '{']) => text.clone(),
                _ => value.as_f64()?.to_string(),
            };
            Some((name.as_str(), value))
        });
        Self::new(hostname, attributes)
    }

    /// The part with these names.
    pub fn only(&self, names: &BTreeSet<String>) -> Self {
        let named = self.0.iter().filter(|(name, _)| names.contains(name));
        Self(named.cloned().collect())
    }

    /// As in Marathon, an agent that lacks the attribute gets no replica.
    pub fn has_all(&self, names: &BTreeSet<String>) -> bool {
        let has = |wanted| self.0.iter().any(|(name, _)| name == wanted);
        names.iter().all(has)
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        !self.0.is_disjoint(&other.0)
    }

    pub fn is_within(&self, other: &Self) -> bool {
        self.0.is_subset(&other.0)
    }

    pub fn add(&mut self, other: &Self) {
        self.0.extend(other.0.iter().cloned());
    }

    /// Adds `other` unless it overlaps, and returns whether it did.
    pub fn take(&mut self, other: &Self) -> bool {
        let is_free = !self.overlaps(other);
        if is_free {
            self.add(other);
        }
        is_free
    }

    pub fn common(&self, other: &Self) -> Self {
        Self(&self.0 & &other.0)
    }
}

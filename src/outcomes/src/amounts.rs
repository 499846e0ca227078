//! Resources and attributes as the master's endpoints list them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Resources or attributes by name: numbers, and texts for ranges and sets.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, Serialize)]
pub struct Amounts(pub BTreeMap<String, Value>);

impl Amounts {
    /// A number has at most three decimals, which is the precision of resources.
    pub fn of(&self, name: &str) -> String {
        match self.0.get(name) {
            Some(Value::String(text)) => text.clone(),
            number => rounded(number.and_then(Value::as_f64).unwrap_or(0.0)).to_string(),
        }
    }

    /// The first and the last port of each range.
    pub fn port_ranges(&self) -> Vec<(u64, u64)> {
        let text = self.of("ports");
        let ranges = text.split(['[', ',', ']']).filter_map(|range| {
            let (first, last) = range.trim().split_once('-')?;
            Some((first.parse().ok()?, last.parse().ok()?))
        });
        ranges.collect()
    }

    /// The endpoints list the usual resources also where there are none.
    pub fn nonzero(&self) -> Self {
        let mut amounts = self.clone();
        amounts.0.retain(|_, value| value.as_f64() != Some(0.0));
        amounts
    }
}

/// To three decimals. The endpoints have sums such as 0.30000000000000004.
pub fn rounded(amount: f64) -> f64 {
    format!("{amount:.3}").parse().unwrap_or(amount)
}

impl fmt::Display for Amounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> = self
            .0
            .keys()
            .map(|name| format!("{name}:{}", self.of(name)))
            .collect();
        f.write_str(&parts.join(";"))
    }
}

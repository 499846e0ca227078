//! Amounts by resource name (upstream: src/common/resource_quantities.cpp).

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};

use proto::mesos::value;

use crate::value::tokenize;
use crate::{Name, ParsedValue, Resource, Scalar};

/// Positive amounts, sorted by name; an absent name means zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceQuantities(Vec<(Name, Scalar)>);

impl ResourceQuantities {
    pub fn new() -> Self {
        Self::default()
    }

    /// Parses `cpus:10;mem:1024`; the same name may occur again. The errors are upstream's texts.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut result = Self::new();
        for (name, _, amount) in parse_amounts(text, "quantity")? {
            result.add_amount(&Name::from(name.as_str()), amount);
        }
        Ok(result)
    }

    pub fn from_proto(quantities: &BTreeMap<String, value::Scalar>) -> Self {
        let mut result = Self::new();
        for (name, scalar) in quantities {
            result.add_amount(&name.as_str().into(), Scalar::from_f64(scalar.value));
        }
        result
    }

    pub fn to_proto(&self) -> BTreeMap<String, value::Scalar> {
        self.iter().map(|(name, amount)| (name.to_string(), value::Scalar { value: amount.value() })).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Name, Scalar)> + '_ {
        self.0.iter().map(|(name, amount)| (name, *amount))
    }

    pub fn get(&self, name: &str) -> Scalar {
        self.0.iter().find(|(mine, _)| *mine == name).map_or(Scalar::ZERO, |(_, amount)| *amount)
    }

    pub fn contains(&self, other: &Self) -> bool {
        other.0.iter().all(|(name, amount)| self.0.iter().any(|(mine, have)| mine == name && have >= amount))
    }

    /// Adds a positive amount; others are ignored.
    pub fn add_amount(&mut self, name: &Name, amount: Scalar) {
        if amount <= Scalar::ZERO {
            return;
        }
        match self.0.iter_mut().find(|(mine, _)| mine == name) {
            Some((_, mine)) => *mine += amount,
            None => self.0.insert(self.0.partition_point(|(mine, _)| mine < name), (name.clone(), amount)),
        }
    }

    /// Subtracts; a name whose amount would not stay positive is dropped.
    pub fn subtract_amount(&mut self, name: &Name, amount: Scalar) {
        if let Some(at) = self.0.iter().position(|(mine, _)| mine == name)
            && let Some((_, mine)) = self.0.get_mut(at)
        {
            if *mine <= amount {
                self.0.remove(at);
            } else {
                *mine -= amount;
            }
        }
    }
}

/// The names, texts and amounts of `name:number;...` with upstream's error texts; `what` is `quantity` or `limit`.
pub(crate) fn parse_amounts(text: &str, what: &str) -> Result<Vec<(String, String, Scalar)>, String> {
    let mut amounts = Vec::new();
    for token in tokenize(text, ";") {
        let pair: Vec<&str> = tokenize(token, ":").collect();
        let [name, number] = pair.as_slice() else {
            return Err(format!("Failed to parse '{token}': missing or extra ':'"));
        };
        match ParsedValue::parse(number) {
            Err(error) => return Err(format!("Failed to parse '{number}' to {what}: {error}")),
            Ok(ParsedValue::Scalar(value)) => {
                amounts.push((crate::parse::trim(name).to_owned(), (*number).to_owned(), Scalar::from_f64(value)));
            }
            Ok(_) => return Err(format!("Failed to parse '{number}' to {what}: only scalar values are allowed")),
        }
    }
    Ok(amounts)
}

impl<'a> FromIterator<&'a Resource> for ResourceQuantities {
    fn from_iter<I: IntoIterator<Item = &'a Resource>>(resources: I) -> Self {
        let mut result = Self::new();
        for resource in resources {
            result.add_amount(resource.name(), resource.value().quantity());
        }
        result
    }
}

impl AddAssign<&Self> for ResourceQuantities {
    fn add_assign(&mut self, right: &Self) {
        for (name, amount) in &right.0 {
            self.add_amount(name, *amount);
        }
    }
}

impl SubAssign<&Self> for ResourceQuantities {
    fn sub_assign(&mut self, right: &Self) {
        for (name, amount) in &right.0 {
            self.subtract_amount(name, *amount);
        }
    }
}

impl Add<&Self> for ResourceQuantities {
    type Output = Self;
    fn add(mut self, right: &Self) -> Self {
        self += right;
        self
    }
}

impl Sub<&Self> for ResourceQuantities {
    type Output = Self;
    fn sub(mut self, right: &Self) -> Self {
        self -= right;
        self
    }
}

impl fmt::Display for ResourceQuantities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        crate::display::write_amounts(f, self.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::ResourceQuantities;

    #[test]
    fn zero_amounts_are_dropped_and_repeated_names_add_up() {
        // upstream: QuantitiesTest.FromStringValid
        let quantities = ResourceQuantities::parse("mem:1024; cpus:1;cpus:0.5;gpus:0").expect("valid");
        assert_eq!(quantities.to_string(), "cpus:1.5; mem:1024");
        assert_eq!(ResourceQuantities::parse("").expect("valid").to_string(), "{}");
    }

    #[test]
    fn malformed_quantities_are_refused_with_upstreams_texts() {
        // upstream: QuantitiesTest.FromStringInvalid
        let error = |text: &str| ResourceQuantities::parse(text).expect_err(text);
        assert_eq!(error("cpus=1"), "Failed to parse 'cpus=1': missing or extra ':'");
        assert_eq!(error("p:[1-2]"), "Failed to parse '[1-2]' to quantity: only scalar values are allowed");
        assert_eq!(
            error("cpus:-1"),
            "Failed to parse '-1' to quantity: Invalid scalar value '-1':Negative values not supported"
        );
    }

    #[test]
    fn subtraction_never_goes_below_zero() {
        // upstream: QuantitiesTest.Subtraction
        let mut left = ResourceQuantities::parse("cpus:1;mem:512").expect("valid");
        left -= &ResourceQuantities::parse("cpus:2;disk:5;mem:500").expect("valid");
        assert_eq!(left.to_string(), "mem:12");
    }
}

//! What an agent says about itself (upstream: src/common/attributes.cpp).

use proto::json::{Json, Object};
use proto::mesos::{Attribute, value};

use crate::value::tokenize;
use crate::{ParsedValue, Ranges, Scalar, Set};

/// Attributes in the order given; names may repeat.
#[derive(Clone, Debug, Default)]
pub struct Attributes(Vec<Attribute>);

impl Attributes {
    pub fn from_proto(attributes: &[Attribute]) -> Self {
        Self(attributes.to_vec())
    }

    pub fn to_proto(&self) -> Vec<Attribute> {
        self.0.clone()
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Attribute> + '_ {
        self.0.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Parses `rack:abc;level:10;ports:[1-2]`. Sets are refused. The errors are upstream's texts.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut attributes = Vec::new();
        for token in tokenize(text, ";\n") {
            match token.split_once(':') {
                Some((name, value)) if !name.is_empty() && !value.is_empty() => {
                    attributes.push(parse_attribute(name, value)?);
                }
                _ => return Err(format!("Invalid attribute key:value pair '{token}'")),
            }
        }
        Ok(Self(attributes))
    }

    /// What Apache Mesos 1.11.0 does with each attribute in `text` that only this parser accepts.
    pub fn extensions(text: &str) -> Vec<String> {
        let pairs = tokenize(text, ";\n").filter_map(|token| token.split_once(':'));
        let tolerated = pairs.filter(|(name, value)| ParsedValue::parse(value).is_err() && parse_attribute(name, value).is_ok());
        tolerated.map(|(name, value)| format!("aborts at '{name}:{value}', a number that is not a valid scalar; change the value")).collect()
    }

    /// Whether one of these has the same name, type and value.
    pub fn contains(&self, attribute: &Attribute) -> bool {
        self.0.iter().any(|mine| attribute_eq(mine, attribute))
    }
}

impl PartialEq for Attributes {
    fn eq(&self, other: &Self) -> bool {
        self.0.len() == other.0.len()
            && self.0.iter().all(|attribute| other.contains(attribute))
            && other.0.iter().all(|attribute| self.contains(attribute))
    }
}

fn attribute_eq(left: &Attribute, right: &Attribute) -> bool {
    let scalar = |a: &Attribute| a.scalar.as_ref().map(|scalar| Scalar::from_f64(scalar.value));
    let ranges = |a: &Attribute| a.ranges.as_ref().map(Ranges::from_proto);
    let set = |a: &Attribute| a.set.as_ref().map(Set::from_proto);
    left.name == right.name
        && left.r#type == right.r#type
        && match left.r#type() {
            value::Type::Scalar => scalar(left) == scalar(right),
            value::Type::Ranges => ranges(left) == ranges(right),
            value::Type::Set => set(left) == set(right),
            value::Type::Text => left.text == right.text,
        }
}

fn parse_attribute(name: &str, text: &str) -> Result<Attribute, String> {
    // `inf`, `nan` and `-1` are numbers, but no valid scalars.
    let as_text = |error| text.trim().parse::<f64>().map(|_| ParsedValue::Text(text.trim().to_owned())).or(Err(error));
    let parsed = ParsedValue::parse(text)
        .or_else(as_text)
        .map_err(|error| format!("Failed to parse attribute {name} text {text} error {error}"))?;
    let mut attribute = Attribute { name: name.to_owned(), ..Default::default() };
    match parsed {
        ParsedValue::Scalar(value) => {
            attribute.set_type(value::Type::Scalar);
            attribute.scalar = Some(value::Scalar { value });
        }
        ParsedValue::Ranges(ranges) => {
            attribute.set_type(value::Type::Ranges);
            let range = ranges.iter().map(|r| value::Range { begin: r.begin, end: r.end }).collect();
            attribute.ranges = Some(value::Ranges { range });
        }
        ParsedValue::Text(value) => {
            attribute.set_type(value::Type::Text);
            attribute.text = Some(value::Text { value });
        }
        ParsedValue::Set(_) => return Err(format!("Bad type for attribute {name} text {text} type SET")),
    }
    Ok(attribute)
}

/// One field per attribute, in order; repeated names give repeated keys, as upstream's endpoints do.
pub fn write_fields(object: &mut Object<'_>, attributes: &[Attribute]) {
    for attribute in attributes {
        let name = attribute.name.as_str();
        match attribute.r#type() {
            value::Type::Scalar => {
                object.field(name, &attribute.scalar.as_ref().map_or(0.0, |scalar| scalar.value));
            }
            value::Type::Ranges => object.field(name, &text_of_ranges(attribute)),
            value::Type::Set => object.field(name, &attribute.set.as_ref().map(Set::from_proto).unwrap_or_default().to_string()),
            value::Type::Text => object.field(name, attribute.text.as_ref().map_or("", |text| &text.value)),
        }
    }
}

fn text_of_ranges(attribute: &Attribute) -> String {
    let pairs = attribute.ranges.as_ref().map_or(&[][..], |ranges| &ranges.range);
    let pairs: Vec<String> = pairs.iter().map(|range| format!("{}-{}", range.begin, range.end)).collect();
    format!("[{}]", pairs.join(", "))
}

/// Prints attributes as the `attributes` object of the HTTP endpoints.
pub struct AttributesJson<'a>(pub &'a [Attribute]);

impl Json for AttributesJson<'_> {
    fn write(&self, out: &mut String) {
        out.push_str(&proto::json::object(|object| write_fields(object, self.0)));
    }
}

impl Json for Attributes {
    fn write(&self, out: &mut String) {
        AttributesJson(&self.0).write(out);
    }
}

#[cfg(test)]
mod tests {
    use super::Attributes;

    fn json(text: &str) -> String {
        let mut out = String::new();
        proto::json::Json::write(&Attributes::parse(text).expect(text), &mut out);
        out
    }

    #[test]
    fn the_value_decides_the_type() {
        // upstream: AttributesTest.Parsing
        assert_eq!(
            json("rack:abc;level:10;ports:[1-2,3-4];zone:a:b\nrack:def"),
            r#"{"rack":"abc","level":10.0,"ports":"[1-4]","zone":"a:b","rack":"def"}"#
        );
    }

    #[test]
    fn the_order_of_attributes_does_not_matter_but_each_value_does() {
        // upstream: AttributesTest.Equality
        let parse = |text: &str| Attributes::parse(text).expect(text);
        assert_eq!(parse("a:1;b:x"), parse("b:x;a:1"));
        assert_ne!(parse("a:1;b:x"), parse("a:1;b:y"));
    }

    #[test]
    fn incomplete_pairs_and_sets_are_refused() {
        for text in ["rack", "rack:", ":abc", "rack:{a}"] {
            assert!(Attributes::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_number_that_is_no_valid_scalar_is_text() {
        assert_eq!(json("rack:inf;site:NaN;floor:-1"), r#"{"rack":"inf","site":"NaN","floor":"-1"}"#);
    }
}

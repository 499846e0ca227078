//! Typed resources and attributes that do not mean what they seem to say.
//!
//! The parsers keep the results of Apache Mesos 1.11.0, because an agent's identity depends on them. These functions only explain.

use std::collections::BTreeSet;

use proto::mesos::Resource;
use proto::mesos::value::Type;

use crate::value::tokenize;
use crate::{ParsedValue, Resources, Scalar};

/// The standard resources, with their types and the names that people use for them.
const STANDARD: [(&str, Type, &[&str]); 5] = [
    (
        "cpus",
        Type::Scalar,
        &["cpu", "cores", "core", "vcpu", "vcpus", "cups"],
    ),
    ("mem", Type::Scalar, &["memory", "ram", "mems", "mem_mb"]),
    (
        "disk",
        Type::Scalar,
        &["disks", "disc", "storage", "disk_mb"],
    ),
    ("gpus", Type::Scalar, &["gpu"]),
    ("ports", Type::Ranges, &["port"]),
];
/// No task with the command executor fits into less.
const SMALLEST_USEFUL_MEGABYTES: f64 = 32.0;

/// Warnings about valid resources, such as `ports:[22,443]` or `memory:2048`.
pub fn of_resources(text: &str) -> Vec<String> {
    let Ok(resources) = Resources::from_string(text, "*") else {
        return Vec::new();
    };
    let names: BTreeSet<&str> = resources
        .iter()
        .map(|resource| resource.name.as_str())
        .collect();
    let mut warnings: Vec<String> = names
        .iter()
        .filter_map(|name| of_name(name, &names))
        .collect();
    warnings.extend(resources.iter().filter_map(of_amount));
    let is_json = text.trim_start().starts_with('[');
    if is_json {
        return warnings;
    }
    let mut seen = BTreeSet::new();
    for ((key, value), resource) in pairs(text, ";").zip(&resources) {
        let key = key.trim();
        warnings.extend(of_ranges(value));
        if let Some((_, rest)) = key.split_once(')').filter(|(_, rest)| !rest.is_empty()) {
            warnings.push(format!("{rest:?} after the role in {key:?} is ignored"));
        }
        let Some(amount) = resource.scalar else {
            continue;
        };
        if value.trim().contains(' ') {
            warnings.push(format!(
                "{value:?} is read without its spaces, as {}",
                amount.value
            ));
        }
        let role = resource
            .reservations
            .last()
            .map(|reservation| reservation.role());
        if !seen.insert((&resource.name, role)) {
            warnings.push(format!(
                "{key:?} is given more than once, and the amounts are added"
            ));
        }
    }
    warnings
}

/// A warning if all of an agent's memory seems to be given in gigabytes.
pub fn of_total_memory(text: &str) -> Option<String> {
    let megabytes = Resources::parse_combined(text, "*").ok()?.mem()?.value();
    (megabytes <= SMALLEST_USEFUL_MEGABYTES).then(|| {
        format!(
            "'mem' is {megabytes} MB; for {megabytes} GB, write mem:{}",
            megabytes * 1024.0
        )
    })
}

fn pairs<'a>(text: &'a str, separators: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    tokenize(text, separators).filter_map(|token| token.split_once(':'))
}

/// A custom resource beside the standard one is probably intended.
fn of_name(name: &str, all: &BTreeSet<&str>) -> Option<String> {
    let plain = name
        .trim_matches(|letter: char| !letter.is_alphanumeric())
        .to_lowercase();
    let (standard, ..) = STANDARD
        .iter()
        .find(|(standard, _, others)| *standard == plain || others.contains(&plain.as_str()))?;
    let name = name.escape_debug();
    (!all.contains(standard))
        .then(|| format!("'{name}' is a custom resource, and does not set '{standard}'"))
}

fn of_amount(resource: &Resource) -> Option<String> {
    let name = resource.name.escape_debug();
    let standard = STANDARD
        .iter()
        .find(|(standard, ..)| *standard == resource.name);
    if let Some((_, expected, _)) =
        standard.filter(|(_, expected, _)| *expected != resource.r#type())
    {
        let form = if *expected == Type::Ranges {
            "ranges, such as [8080-8080]"
        } else {
            "a number"
        };
        return Some(format!(
            "'{name}' has the type {}, but frameworks expect {form}",
            resource.r#type().as_str_name()
        ));
    }
    let mut ranges = resource.ranges.iter().flat_map(|ranges| &ranges.range);
    if resource.name == "ports" && ranges.any(|range| range.end > u16::MAX.into()) {
        return Some(
            "'ports' includes numbers above 65535, which no task can listen on".to_owned(),
        );
    }
    let typed = resource.scalar?.value;
    (typed > 0.0 && Scalar::from_f64(typed).is_zero())
        .then(|| format!("'{name}' is rounded from {typed} to 0; amounts have three decimals"))
}

/// The parser pairs up the numbers, whatever separates them.
pub fn of_ranges(text: &str) -> Option<String> {
    let Ok(ParsedValue::Ranges(ranges)) = ParsedValue::parse(text) else {
        return None;
    };
    let is_number = |part: &str| part.split_whitespace().count() == 1;
    let is_plain =
        |item: &str| item.trim().is_empty() || item.split('-').map(is_number).eq([true, true]);
    if tokenize(text, "[],\n").all(is_plain) {
        return None;
    }
    let read: Vec<String> = ranges
        .iter()
        .map(|range| format!("{}-{}", range.begin, range.end))
        .collect();
    Some(format!(
        "{:?} is read as [{}]; write a single number as a range, such as [80-80,8080-8080]",
        text.trim(),
        read.join(",")
    ))
}

/// Warnings about valid attributes, such as `version:1.10` or `rack:a,zone:b`.
pub fn of_attributes(text: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    for (name, value) in pairs(text, ";\n") {
        if name != name.trim() {
            warnings.push(format!("the name {name:?} includes white space"));
        }
        warnings.extend(of_attribute_value(name, value.trim()));
    }
    warnings
}

fn of_attribute_value(name: &str, value: &str) -> Option<String> {
    match ParsedValue::parse(value).ok()? {
        ParsedValue::Scalar(number) => {
            let read = number.to_string();
            let is_same = value == read || value.strip_suffix(".0") == Some(&read);
            (!is_same).then(|| format!("{value:?} of {name:?} is read as the number {read}; start it with a letter to keep the text"))
        }
        ParsedValue::Text(read) => {
            let has_second_pair = value
                .split_once([',', ' '])
                .is_some_and(|(first, rest)| !first.contains(':') && rest.contains(':'));
            if has_second_pair {
                return Some(format!(
                    "{name:?} has the single value {read:?}; separate attributes with ';'"
                ));
            }
            (read != value)
                .then(|| format!("{value:?} of {name:?} is read without its spaces, as {read:?}"))
        }
        ParsedValue::Ranges(_) => of_ranges(value),
        ParsedValue::Set(_) => None,
    }
}

/// Adds the remedy to the parser's error about `text`, if the mistake is a common one.
pub fn with_remedy(error: String, text: &str) -> String {
    if text.trim_start().starts_with(['[', '{']) {
        return error;
    }
    match tokenize(text, ";").find_map(remedy) {
        Some(remedy) => format!("{error}; {remedy}"),
        None => error,
    }
}

fn remedy(token: &str) -> Option<String> {
    let Some((key, value)) = token
        .split_once(':')
        .filter(|(_, value)| !value.contains(':'))
    else {
        return Some(
            "write NAME:VALUE with ';' between resources, such as cpus:2;mem:1024".to_owned(),
        );
    };
    let key = key.trim();
    let name = key.split('(').next().unwrap_or_default();
    match (name, ParsedValue::parse(value)) {
        ("ports", Err(_) | Ok(ParsedValue::Text(_))) => {
            Some("write ports as ranges, such as ports:[80-80,31000-32000]".to_owned())
        }
        ("mem" | "disk", Ok(ParsedValue::Text(size))) => {
            let example = megabytes(&size).unwrap_or(1024.0);
            Some(format!(
                "write megabytes without a unit, such as {key}:{example}"
            ))
        }
        (_, Ok(ParsedValue::Text(_))) => {
            Some("write a number without a unit (0.5), ranges ([1-10]) or a set ({a,b})".to_owned())
        }
        _ => None,
    }
}

fn megabytes(size: &str) -> Option<f64> {
    let (number, unit) = size.split_at(size.find(char::is_alphabetic)?);
    let exponent = ["m", "g", "t"]
        .iter()
        .position(|prefix| unit.to_lowercase().starts_with(prefix))?;
    Some(number.parse::<f64>().ok()? * 1024f64.powi(exponent as i32))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_text_has_no_warning() {
        for text in [
            "",
            "cpus:4; mem: 1024;ports:[22-22, 31000 - 32000];cpus(db):1;ports:[1-2]",
            "mem:64;memory:1;licenses:{a,b};network_bandwidth:1000;gpus:0;ports:[]",
            r#"[{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}]"#,
        ] {
            assert_eq!(of_resources(text), [""; 0], "{text}");
        }
        assert_eq!(
            of_attributes(
                "rack:r1;level:10;v:2.0;tags:a,b;url:http://a,http://b;ids:[1-5]\nzone:a"
            ),
            [""; 0]
        );
    }

    #[test]
    fn each_surprise_has_one_warning() {
        for (warnings, expected) in [
            (
                of_resources("ports:[22,443,31000-31100]"),
                "read as [22-443,31000-31100]",
            ),
            (of_resources("memory:2048"), "does not set 'mem'"),
            (of_resources("CPUs:2"), "does not set 'cpus'"),
            (
                of_resources(r#"[{"name": "cpu", "type": "SCALAR", "scalar": {"value": 1}}]"#),
                "does not set 'cpus'",
            ),
            (of_resources("cpus:2;cpus(*):2"), "are added"),
            (of_resources("cpus(a)(b):2"), "is ignored"),
            (of_resources("cpus:1 5"), "as 15"),
            (of_resources("cpus:0.0001"), "to 0"),
            (of_resources("ports:8080"), "expect ranges"),
            (of_resources("ports:[1-70000]"), "above 65535"),
            (Vec::from_iter(of_total_memory("mem:16")), "write mem:16384"),
            (of_attributes("version:1.10"), "number 1.1;"),
            (of_attributes("rack:a,zone:b"), "with ';'"),
            (of_attributes("rack:a; zone:b"), "white space"),
            (of_attributes("os:Red Hat"), "RedHat"),
            (of_attributes("vlans:[10,20]"), "[10-20]"),
        ] {
            assert!(
                matches!(&warnings[..], [warning] if warning.contains(expected)),
                "{expected}: {warnings:?}"
            );
        }
    }

    #[test]
    fn a_common_mistake_gets_its_remedy() {
        for (text, expected) in [
            ("cpus:1;mem:1.5GB", "mem:1536"),
            ("cpus:500m", "without a unit"),
            ("ports:[80]", "80-80"),
            ("cpus:1,mem:2", "';'"),
        ] {
            let error = with_remedy(Resources::parse(text, "*").unwrap_err(), text);
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn damaged_text_gives_warnings_of_one_line() {
        let text = "cpu(a):1 5;ports:[22,443];mem:1";
        for start in 0..text.len() {
            for end in start..=text.len() {
                for insert in ["", "é", "\n", ":", ";", ")", "[", "-", "G"] {
                    let damaged = [&text[..start], insert, &text[end..]].concat();
                    let warnings = [of_resources(&damaged), of_attributes(&damaged)].concat();
                    assert!(
                        warnings.iter().all(|warning| !warning.contains('\n')),
                        "{damaged:?}"
                    );
                    assert!(with_remedy("error".to_owned(), &damaged).starts_with("error"));
                }
            }
        }
    }
}

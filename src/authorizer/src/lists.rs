//! Lists in `--acls` that do not exist. Upstream ignores them without a word, and what they were to forbid is allowed.

use std::collections::BTreeSet;

use proto::descriptor::MessageDescriptor;
use proto::json::Value;
use proto::mesos::AcLs;

/// Lists that earlier releases had, and what replaces them.
const REMOVED: [(&str, &str); 3] = [
    ("shutdown_frameworks", "did you mean 'teardown_frameworks'?"),
    ("set_quotas", MERGED_QUOTAS),
    ("remove_quotas", MERGED_QUOTAS),
];
const MERGED_QUOTAS: &str = "its successor 'update_quotas' allows both setting and removing";

/// Lists that exist only in the manual of Apache Mesos, and the lists that decide instead.
const ONLY_IN_MANUAL: [(&str, &str); 2] = [
    ("get_weights", "view_roles"),
    ("resize_volume", "resize_volumes"),
];

/// A name that means nothing in access control lists.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("there is no '{name}' in access control lists; {advice}")]
pub struct UnknownName {
    name: String,
    advice: String,
}

/// Removes the mistakes that operators copy from the manual of Apache Mesos, which ignores them. Returns a warning for each.
pub fn remove_published_mistakes(acls: &mut Value) -> Vec<String> {
    let mut warnings = Vec::new();
    let Value::Object(lists) = acls else {
        return warnings;
    };
    let is_permissive = !matches!(lists.get("permissive"), Some(Value::Boolean(false)));
    for (name, actual) in ONLY_IN_MANUAL {
        let fails_open = is_permissive && lists.get(name).is_some_and(denies);
        if !fails_open && lists.remove(name).is_some() {
            warnings.push(format!("the list '{name}' neither allows nor denies anything, as in Apache Mesos; '{actual}' decides instead"));
        }
    }
    for (list, rules) in lists {
        let Value::Array(rules) = rules else { continue };
        for name in rules.iter_mut().filter_map(take_principal_from_type) {
            warnings.push(format!("the principal type {name:?} in '{list}' is ignored, as in Apache Mesos; names belong in 'values'"));
        }
    }
    warnings
}

fn type_of(entity: &Value) -> Option<String> {
    match entity {
        Value::Object(fields) => match fields.get("type")? {
            Value::String(name) => Some(name.clone()),
            _ => None,
        },
        _ => None,
    }
}

/// Whether a rule, or one in a list, has the type NONE.
fn denies(rules: &Value) -> bool {
    match rules {
        Value::Array(rules) => rules.iter().any(denies),
        Value::Object(entities) => entities
            .values()
            .filter_map(type_of)
            .any(|name| name.eq_ignore_ascii_case("NONE")),
        _ => false,
    }
}

/// Only from a rule that allows something: one that denies would fail open. A word in capitals may be a mistyped NONE.
fn take_principal_from_type(rule: &mut Value) -> Option<String> {
    if denies(rule) {
        return None;
    }
    let Value::Object(entities) = rule else {
        return None;
    };
    let name = type_of(entities.get("principals")?)?;
    let is_type = name == name.to_uppercase()
        || ["ANY", "NONE", "SOME", "NOBODY"]
            .iter()
            .any(|known| is_typo(&name, known));
    match entities.get_mut("principals")? {
        Value::Object(fields) if !is_type => fields.remove("type").map(|_| name),
        _ => None,
    }
}

/// Whether each name in these lists means something.
pub fn check_names(acls: &Value) -> Result<(), UnknownName> {
    MessageDescriptor::of::<AcLs>().map_or(Ok(()), |descriptor| check(acls, descriptor))
}

fn check(value: &Value, descriptor: MessageDescriptor) -> Result<(), UnknownName> {
    match value {
        Value::Array(values) => values.iter().try_for_each(|value| check(value, descriptor)),
        Value::Object(fields) => fields.iter().try_for_each(|(name, value)| {
            let field = descriptor.field_by_name(name);
            let field = field
                .ok_or_else(|| unknown(name, descriptor.fields().map(|field| field.name())))?;
            // It would count as SOME, of nobody.
            if let (Some(types), Value::String(name)) = (field.enumeration(), value)
                && types.number_of(name).is_none()
            {
                return Err(unknown(name, types.values().map(|(name, _)| name)));
            }
            field.message().map_or(Ok(()), |inner| check(value, inner))
        }),
        Value::Null | Value::Boolean(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}

/// Suggests only the correction of a typo. A name that is merely similar may be a wider permission.
fn unknown<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> UnknownName {
    let removed = REMOVED.iter().find(|(old, _)| *old == name);
    let meant = stout::names::nearest(name, known.filter(|known| is_typo(name, known)));
    let advice = match (removed, meant) {
        (Some((_, advice)), _) => (*advice).to_owned(),
        (None, Some(meant)) => format!("did you mean '{meant}'?"),
        (None, None) => "see docs/operate/acls.md".to_owned(),
    };
    UnknownName {
        name: name.to_owned(),
        advice,
    }
}

/// The same initial, which tells `get` from `set`, and at most two letters more or less. Case and order do not count.
fn is_typo(name: &str, known: &str) -> bool {
    let (name, known) = (name.to_lowercase(), known.to_lowercase());
    let letters: BTreeSet<char> = name.chars().chain(known.chars()).collect();
    let difference = |letter: char| {
        name.matches(letter)
            .count()
            .abs_diff(known.matches(letter).count())
    };
    name.chars().next() == known.chars().next()
        && letters.into_iter().map(difference).sum::<usize>() <= 2
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meant(acls: &str) -> Option<String> {
        check_names(&proto::json::parse_value(acls.as_bytes()).unwrap())
            .err()
            .and_then(|unknown| unknown.advice.split('\'').nth(1).map(str::to_owned))
    }

    #[test]
    fn a_mistyped_name_is_told_with_the_nearest_one() {
        let rule = r#"{"principals": {"type": "ANY"}, "roles": {"type": "NONE"}}"#;
        assert_eq!(
            meant(&format!(
                r#"{{"permissive": false, "register_frameworks": [{rule}]}}"#
            )),
            None
        );
        for (name, nearest) in [
            ("register_framewroks", "register_frameworks"),
            ("register_framework", "register_frameworks"),
            ("Permissive", "permissive"),
            ("shutdown_frameworks", "teardown_frameworks"),
            ("set_quotas", "update_quotas"),
        ] {
            assert_eq!(
                meant(&format!(r#"{{"{name}": [{rule}]}}"#)).as_deref(),
                Some(nearest)
            );
        }
        assert_eq!(
            meant(r#"{"run_tasks": [{"principals": {"vaules": ["a"]}}]}"#).as_deref(),
            Some("values")
        );
        assert_eq!(
            meant(r#"{"run_tasks": [{"users": {"type": "none"}}]}"#).as_deref(),
            Some("NONE")
        );
    }
}

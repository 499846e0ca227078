//! Names in `--acls` that do not exist. Upstream silently ignores them, and what they were to forbid is allowed.
//!
//! Here a name is ignored, with a warning, only if that cannot allow more than the file intends. All others are errors.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use proto::descriptor::MessageDescriptor;
use proto::json::Value;
use proto::mesos::AcLs;

type Object = BTreeMap<String, Value>;

/// Lists that earlier releases had, their successors, and the advice.
const REMOVED: [(&str, &str, &str); 3] = [
    (
        "shutdown_frameworks",
        "teardown_frameworks",
        "did you mean 'teardown_frameworks'?",
    ),
    ("set_quotas", "update_quotas", MERGED_QUOTAS),
    ("remove_quotas", "update_quotas", MERGED_QUOTAS),
];
const MERGED_QUOTAS: &str = "its successor 'update_quotas' allows both setting and removing";

/// Lists that exist only in the manual of Apache Mesos, and the lists that decide instead.
const ONLY_IN_MANUAL: [(&str, &str); 2] = [
    ("get_weights", "view_roles"),
    ("resize_volume", "resize_volumes"),
];

/// The objects of `reserve_resources` and `create_volumes` until Mesos 0.27.
const RETIRED_FIELDS: [&str; 2] = ["resources", "volume_types"];

/// The unknown names that cannot be ignored, each with its place.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.join(", and "))]
pub struct UnknownNames(Vec<String>);

/// Removes the unknown names that are safe to ignore, and returns a warning for each. Fails if others remain.
pub fn check_names(acls: &mut Value) -> Result<Vec<String>, UnknownNames> {
    let (Value::Object(lists), Some(descriptor)) = (&mut *acls, MessageDescriptor::of::<AcLs>())
    else {
        return Ok(Vec::new());
    };
    let mut warnings = remove_harmless_lists(lists, descriptor);
    for (list, rules) in lists {
        let rule_type = descriptor
            .field_by_name(list)
            .and_then(|field| field.message());
        let (Value::Array(rules), Some(rule_type)) = (rules, rule_type) else {
            continue;
        };
        for (index, rule) in rules.iter_mut().enumerate() {
            if let Some(name) = take_principal_from_type(rule) {
                warnings.push(format!("the principal type {name:?} in '{list}' is ignored, as in Apache Mesos; names belong in 'values'"));
            }
            for name in take_harmless_fields(rule, rule_type) {
                warnings.push(format!("'{list}[{index}].{name}' is ignored, as in Apache Mesos; the rule's other fields decide"));
            }
        }
    }
    let mut errors = Vec::new();
    find_unknown(acls, descriptor, "", &mut errors);
    if errors.is_empty() {
        Ok(warnings)
    } else {
        Err(UnknownNames(errors))
    }
}

/// Returns a warning for each.
fn remove_harmless_lists(lists: &mut Object, descriptor: MessageDescriptor) -> Vec<String> {
    let unknown = lists
        .keys()
        .filter(|name| descriptor.field_by_name(name).is_none());
    let harmless: Vec<String> = unknown
        .filter(|name| is_harmless_list(name, lists))
        .cloned()
        .collect();
    let mut warnings = Vec::new();
    for name in harmless {
        lists.remove(&name);
        let advice = match ONLY_IN_MANUAL.iter().find(|(wrong, _)| *wrong == name) {
            Some((_, actual)) => format!("'{actual}' decides instead"),
            None => advice(&name, descriptor.fields().map(|field| field.name())),
        };
        warnings.push(format!(
            "the list '{name}' neither allows nor denies anything, as in Apache Mesos; {advice}"
        ));
    }
    warnings
}

fn is_harmless_list(name: &str, lists: &Object) -> bool {
    let rules = &lists[name];
    let is_permissive = !matches!(lists.get("permissive"), Some(Value::Boolean(false)));
    if ONLY_IN_MANUAL.iter().any(|(wrong, _)| *wrong == name) {
        return !is_permissive || !denies(rules);
    }
    let Value::Array(listed) = rules else {
        return is_comment(name);
    };
    let grants_only = listed.iter().all(is_grant);
    match REMOVED.iter().find(|(old, ..)| *old == name) {
        Some((_, successor, _)) => {
            let keeps_denials = lists
                .get(*successor)
                .map_or(!is_permissive, |successor| successor == rules);
            grants_only || keeps_denials
        }
        // What the rules of any other list mean is unknown, as for `deny_run_tasks`.
        None => is_comment(name),
    }
}

/// JSON has no comments, so people use such keys.
fn is_comment(name: &str) -> bool {
    matches!(
        name.trim_matches('_'),
        "comment" | "description" | "//" | "#"
    )
}

/// Whether this is a rule that certainly denies nothing.
fn is_grant(rule: &Value) -> bool {
    let is_plain = |entity: &Value| {
        let Value::Object(fields) = entity else {
            return false;
        };
        fields
            .iter()
            .all(|(name, value)| match (name.as_str(), value) {
                ("type", Value::String(name)) => name == "ANY" || name == "SOME",
                (name, _) => name == "values",
            })
    };
    matches!(rule, Value::Object(entities) if entities.values().all(is_plain))
}

/// A retired field is a further condition. Without it the rule matches more requests, which is safe only for a denial,
/// or if the condition was `ANY`. Any other unknown field of a denial may list more that it is to deny.
fn take_harmless_fields(rule: &mut Value, descriptor: MessageDescriptor) -> Vec<String> {
    let Value::Object(entities) = rule else {
        return Vec::new();
    };
    let known: Vec<&str> = descriptor.fields().map(|field| field.name()).collect();
    if !known.iter().all(|name| entities.contains_key(*name)) {
        return Vec::new();
    }
    let is_denial = known
        .iter()
        .any(|name| type_of(&entities[*name]).as_deref() == Some("NONE"));
    let matches_everything = known
        .iter()
        .all(|name| matches!(type_of(&entities[*name]).as_deref(), Some("ANY" | "NONE")));
    let any = Value::Object(Object::from([(
        "type".to_owned(),
        Value::String("ANY".to_owned()),
    )]));
    let is_harmless = |name: &str| match known.iter().find(|known| is_typo(name, known)) {
        // A second spelling may list further names that the rule is to deny.
        Some(known) => entities[*known] == entities[name],
        None if is_comment(name) => true,
        None if is_denial => RETIRED_FIELDS.contains(&name) || matches_everything,
        None => entities[name] == any,
    };
    let unknown = entities
        .keys()
        .filter(|name| !known.contains(&name.as_str()));
    let harmless: Vec<String> = unknown.filter(|name| is_harmless(name)).cloned().collect();
    entities.retain(|name, _| !harmless.contains(name));
    harmless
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

/// Adds an error for each unknown name in `value`, which is at `path`.
fn find_unknown(
    value: &Value,
    descriptor: MessageDescriptor,
    path: &str,
    errors: &mut Vec<String>,
) {
    if let Value::Array(values) = value {
        for (index, value) in values.iter().enumerate() {
            find_unknown(value, descriptor, &format!("{path}[{index}]"), errors);
        }
    }
    let Value::Object(fields) = value else { return };
    for (name, value) in fields {
        let separator = if path.is_empty() { "" } else { "." };
        let path = format!("{path}{separator}{name}");
        let error = |name: &str, advice: String| {
            format!("at {path}, there is no '{name}' in access control lists; {advice}")
        };
        let Some(field) = descriptor.field_by_name(name) else {
            let known = descriptor.fields().map(|field| field.name());
            errors.push(error(name, advice(name, known)));
            continue;
        };
        // It would count as SOME, of nobody.
        if let (Some(types), Value::String(name)) = (field.enumeration(), value)
            && types.number_of(name).is_none()
        {
            let known = types.values().map(|(name, _)| name);
            errors.push(error(name, advice(name, known)));
        }
        if let Some(inner) = field.message() {
            find_unknown(value, inner, &path, errors);
        }
    }
}

/// Suggests only the correction of a typo. A name that is merely similar may be a wider permission.
fn advice<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> String {
    let removed = REMOVED.iter().find(|(old, ..)| *old == name);
    let meant = stout::names::nearest(name, known.filter(|known| is_typo(name, known)));
    match (removed, meant) {
        (Some((.., advice)), _) => (*advice).to_owned(),
        (None, Some(meant)) => format!("did you mean '{meant}'?"),
        (None, None) => "see docs/operate/acls.md".to_owned(),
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

//! Entities in `--acls` that do not mean what they seem to say. Their effect is that of Apache Mesos 1.11.0.

use std::collections::BTreeMap;

use proto::json::Value;

/// A warning for each such entity, with its place.
pub fn surprising_entities(acls: &Value) -> Vec<String> {
    let mut warnings = Vec::new();
    let Value::Object(lists) = acls else {
        return warnings;
    };
    for (list, rules) in lists {
        for (index, rule) in elements(rules).iter().enumerate() {
            let Value::Object(entities) = rule else {
                continue;
            };
            for (name, entity) in entities {
                if let Value::Object(fields) = entity
                    && let Some(surprise) = surprise(name, fields)
                {
                    warnings.push(format!("'{list}[{index}].{name}' {surprise}"));
                }
            }
        }
        warnings.extend(unreachable_rule(list, elements(rules)));
    }
    warnings
}

/// A single value counts as a list of one.
fn elements(value: &Value) -> &[Value] {
    match value {
        Value::Array(values) => values,
        single => std::slice::from_ref(single),
    }
}

/// The type of an entity that matches every name.
fn universal_type(fields: &BTreeMap<String, Value>) -> Option<&str> {
    match fields.get("type")? {
        Value::String(name) if name == "ANY" || name == "NONE" => Some(name),
        _ => None,
    }
}

fn surprise(entity: &str, fields: &BTreeMap<String, Value>) -> Option<String> {
    let values = elements(fields.get("values")?);
    if let Some(name) = universal_type(fields) {
        return (!values.is_empty()).then(|| {
            format!("has the type {name}, so its 'values' are ignored and the rule applies to every name; remove 'type' to match only those")
        });
    }
    values.iter().find_map(|value| match value {
        Value::String(name) if name == "ANY" || name == "NONE" => Some(format!(
            "matches only the name '{name}'; for the type, write {{\"type\": \"{name}\"}}"
        )),
        Value::String(name) => literal_name(entity, name),
        _ => None,
    })
}

/// Names are compared as they are, so a rule with a pattern or a list applies to nobody.
fn literal_name(entity: &str, name: &str) -> Option<String> {
    let is_default_role = name == "*" && entity.ends_with("roles");
    // As in `CN=bob,O=site`.
    let is_distinguished_name = name.contains('=');

    let remedy = if name.trim() != name {
        "remove the whitespace around it"
    } else if name.contains('*') && !is_default_role {
        "'*' is not a wildcard, so list the names or write {\"type\": \"ANY\"}"
    } else if name.contains([',', ';']) && !is_distinguished_name {
        "write each name as a string of its own"
    } else {
        return None;
    };
    let name = name.escape_debug();
    Some(format!("matches only the exact name '{name}'; {remedy}"))
}

/// The first rule that matches decides, so none is read after one that matches everything.
fn unreachable_rule(list: &str, rules: &[Value]) -> Option<String> {
    let is_universal = |entity: &Value| matches!(entity, Value::Object(fields) if universal_type(fields).is_some());
    let index = rules.iter().position(
        |rule| matches!(rule, Value::Object(entities) if entities.values().all(is_universal)),
    )?;
    (index + 1 < rules.len()).then(|| format!("'{list}[{index}]' matches every request, so the rules after it have no effect; put it last"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(principals: &[&str]) -> String {
        let rule =
            |principals| format!(r#"{{"principals": {principals}, "users": {{"type": "ANY"}}}}"#);
        let rules: Vec<String> = principals.iter().map(rule).collect();
        let acls = format!(
            r#"{{"permissive": false, "run_tasks": [{}]}}"#,
            rules.join(",")
        );
        surprising_entities(&proto::json::parse_value(acls.as_bytes()).unwrap()).join("\n")
    }

    #[test]
    fn a_pattern_a_list_or_a_padded_name_has_a_warning() {
        for name in ["*", "dev-*", "ops,bob", "bob ", " bob"] {
            let warning = warnings(&[&format!(r#"{{"values": ["ops", "{name}"]}}"#)]);
            assert!(warning.contains(&format!("exact name '{name}'")), "{name}");
        }

        assert_eq!(literal_name("roles", "*"), None);
        assert_eq!(literal_name("principals", "CN=Bob Lee,O=site"), None);
    }

    #[test]
    fn only_ignored_or_misread_parts_have_a_warning() {
        let ops = r#"{"type": "SOME", "values": ["ops"]}"#;
        assert_eq!(warnings(&[ops, r#"{"type": "NONE", "values": []}"#]), "");
        assert!(
            warnings(&[ops, r#"{"type": "ANY", "values": ["dev"]}"#])
                .starts_with("'run_tasks[1].principals' has the type ANY")
        );
        assert!(warnings(&[r#"{"values": ["NONE"]}"#]).contains("only the name 'NONE'"));
        assert!(
            warnings(&[r#"{"type": "NONE"}"#, ops])
                .starts_with("'run_tasks[0]' matches every request")
        );
    }
}

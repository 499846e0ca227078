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
                    && let Some(surprise) = surprise(fields)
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

fn surprise(fields: &BTreeMap<String, Value>) -> Option<String> {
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
        _ => None,
    })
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

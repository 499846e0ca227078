//! Names that people mistype: what means nothing in the JSON of a message, and what was probably meant.

use proto::descriptor::{FieldDescriptor, Kind, Label, MessageDescriptor};
use proto::json::Value;
use strsim::levenshtein;

const LONGEST_TYPO: usize = 1000;

/// The one of `known` that is most like `name`, capital letters aside.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name = name.to_lowercase();
    known
        .into_iter()
        .min_by_key(|known| levenshtein(&name, &known.to_lowercase()))
}

/// The nearest of those that `name` could be a typo, an abbreviation or a longer form of.
pub fn similar<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // The comparison takes seconds for a name of megabytes, and such a name is no typo.
    if name.len() > LONGEST_TYPO {
        return None;
    }
    let typed = name.to_lowercase();
    let candidates = known
        .into_iter()
        .filter(|known| is_similar(&typed, &known.to_lowercase()));
    nearest(name, candidates)
}

fn is_similar(typed: &str, known: &str) -> bool {
    let sorted = |name: &str| {
        let mut letters: Vec<char> = name.chars().collect();
        letters.sort_unstable();
        letters
    };
    let is_part =
        typed.len().min(known.len()) >= 3 && (known.contains(typed) || typed.starts_with(known));
    let allowed_edits = (typed.len().max(known.len()) + 1) / 3;
    is_part || levenshtein(typed, known) <= allowed_edits || sorted(typed) == sorted(known)
}

/// A sentence for each key and each value of an enum that is ignored when `value` is read as `M`, or as a list of them.
pub fn ignored<M: prost::Name>(value: &Value) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(descriptor) = MessageDescriptor::of::<M>() {
        each(value, "", &mut |value, path| {
            message(value, descriptor, path, &mut found)
        });
    }
    found
}

/// Visits a value, or its elements.
fn each(value: &Value, path: &str, visit: &mut dyn FnMut(&Value, &str)) {
    match value {
        Value::Array(values) => {
            for (index, value) in values.iter().enumerate() {
                each(value, &format!("{path}[{index}]"), visit);
            }
        }
        _ => visit(value, path),
    }
}

fn message(value: &Value, descriptor: MessageDescriptor, path: &str, found: &mut Vec<String>) {
    let Value::Object(members) = value else {
        return;
    };
    for (name, value) in members {
        let path = if path.is_empty() {
            name.clone()
        } else {
            format!("{path}.{name}")
        };
        let known = if descriptor.is_map_entry() {
            "value"
        } else {
            name
        };
        match descriptor.field_by_name(known) {
            Some(known) => each(value, &path, &mut |value, path| {
                field(value, known, path, found)
            }),
            None => found.push(format!(
                "unknown key '{path}' is ignored{}",
                hint(name, descriptor.fields().map(FieldDescriptor::name))
            )),
        }
    }
}

fn field(value: &Value, descriptor: FieldDescriptor, path: &str, found: &mut Vec<String>) {
    if let Some(inner) = descriptor.message() {
        message(value, inner, path, found);
    } else if let (Some(values), Value::String(name)) = (descriptor.enumeration(), value)
        && values.number_of(name).is_none()
    {
        found.push(format!(
            "the unknown value of '{path}' is ignored{}",
            hint(name, values.values().map(|(name, _)| name))
        ));
    }
}

/// The path of the first value that does not fit `M` or a list of them, and what is expected there. Quotes no value.
pub fn mismatch<M: prost::Name>(value: &Value) -> Option<String> {
    let (descriptor, mut found) = (MessageDescriptor::of::<M>()?, Vec::new());
    each(value, "", &mut |value, path| {
        mismatches(value, descriptor, path, &mut found)
    });
    found.into_iter().next()
}

fn mismatches(value: &Value, descriptor: MessageDescriptor, path: &str, found: &mut Vec<String>) {
    let Value::Object(members) = value else {
        return;
    };
    for (name, value) in members {
        let known = if descriptor.is_map_entry() {
            "value"
        } else {
            name
        };
        let Some(field) = descriptor.field_by_name(known) else {
            continue;
        };
        let mut check = |value: &Value, path: &str| match (field.message(), value) {
            (Some(inner), Value::Object(_)) => mismatches(value, inner, path, found),
            _ => {
                let alone = Value::Object([(known.to_owned(), value.clone())].into());
                if proto::json::message_to_wire(descriptor, &alone).is_err() {
                    found.push(format!(
                        "'{}' must be {}",
                        path.trim_start_matches('.'),
                        expected(field)
                    ));
                }
            }
        };
        let path = format!("{path}.{name}");
        if field.label() == Label::Repeated && !field.is_map() {
            each(value, &path, &mut check);
        } else {
            check(value, &path);
        }
    }
}

fn expected(field: FieldDescriptor) -> String {
    if let Some(enumeration) = field.enumeration() {
        let mut names: Vec<&str> = enumeration.values().map(|(name, _)| name).collect();
        names.sort_unstable();
        return format!("one of {}", names.join(", "));
    }
    String::from(match field.kind() {
        Kind::Message => "an object",
        Kind::String => "a string",
        Kind::Bytes => "a Base64 string",
        Kind::Bool => "true or false",
        _ => "a number",
    })
}

/// The end of a sentence about an unknown name: `; did you mean 'x'?`. Empty if no name is similar.
pub fn hint<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    similar(name, known)
        .map(|nearest| format!("; did you mean '{nearest}'?"))
        .unwrap_or_default()
}

/// As in "1 replica" and "2 replicas".
pub fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_similar_name_is_suggested() {
        let known = ["role", "plugin", "qps", "agent", "framework"];
        let typed = ["logs", "version", "qsp", "Agents", "frame", "plguin"];
        let expected = ["", "", "qps", "agent", "framework", "plugin"];
        assert_eq!(
            typed.map(|name| similar(name, known).unwrap_or_default()),
            expected
        );
    }

    #[test]
    fn what_is_ignored_is_named_with_its_place_and_the_nearest_name() {
        let task =
            br#"{"taskId": {}, "limits": {"cpus": {"valeu": 1}}, "health_check": {"type": "http"},
                        "resources": [{"name": "cpus"}, {"scaler": {}}]}"#;
        assert_eq!(
            ignored::<proto::mesos::TaskInfo>(&proto::json::parse_value(task).unwrap()),
            [
                "the unknown value of 'health_check.type' is ignored; did you mean 'HTTP'?",
                "unknown key 'limits.cpus.valeu' is ignored; did you mean 'value'?",
                "unknown key 'resources[1].scaler' is ignored; did you mean 'scalar'?",
                "unknown key 'taskId' is ignored; did you mean 'task_id'?",
            ]
        );
    }
}

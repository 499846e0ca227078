//! Reads protobuf's text format as `/flags` prints it, with one field on each line, into the JSON that the flag takes.
//!
//! The schema is not needed: the daemons accept a single value for a repeated field.

use serde_json::{Map, Value};

/// The messages in flags are far less deep.
const DEEPEST: usize = 32;

/// `None` if the text is anything else.
pub fn to_json(text: &str) -> Option<Value> {
    let (mut current, mut outer) = (Map::new(), Vec::new());
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        if line == "}" {
            let (name, parent) = outer.pop()?;
            let message = std::mem::replace(&mut current, parent);
            insert(&mut current, name, message.into());
        } else if let Some((name, value)) = line.split_once(": ") {
            insert(&mut current, name, scalar(value)?);
        } else if outer.len() < DEEPEST {
            outer.push((line.strip_suffix(" {")?, std::mem::take(&mut current)));
        } else {
            return None;
        }
    }
    outer.is_empty().then(|| current.into())
}

fn insert(message: &mut Map<String, Value>, name: &str, value: Value) {
    match message.get_mut(name) {
        None => drop(message.insert(name.to_owned(), value)),
        Some(Value::Array(values)) => values.push(value),
        Some(first) => *first = Value::Array(vec![first.take(), value]),
    }
}

fn scalar(text: &str) -> Option<Value> {
    match text.strip_prefix('"') {
        Some(quoted) => unescape(quoted.strip_suffix('"')?).map(Value::String),
        None if text.starts_with(|first: char| first.is_ascii_uppercase()) => Some(text.into()),
        None => serde_json::from_str(text)
            .ok()
            .filter(|value: &Value| value.is_number() || value.is_boolean()),
    }
}

/// C escapes, with three octal digits for each byte outside of ASCII.
fn unescape(text: &str) -> Option<String> {
    let (mut bytes, mut plain) = (text.bytes(), Vec::new());
    while let Some(byte) = bytes.next() {
        plain.push(match (byte == b'\\').then(|| bytes.next()) {
            None => byte,
            Some(Some(b'n')) => b'\n',
            Some(Some(b'r')) => b'\r',
            Some(Some(b't')) => b'\t',
            Some(Some(first @ b'0'..=b'3')) => {
                let digits = [first, bytes.next()?, bytes.next()?];
                u8::from_str_radix(std::str::from_utf8(&digits).ok()?, 8).ok()?
            }
            Some(escaped) => escaped?,
        });
    }
    String::from_utf8(plain).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const LIMITS: &str = "limits {\n  qps: 1.5\n  principal: \"\\303\\251: \\\"{\\n\"\n}\nlimits {\n  type: ANY\n}\npermissive: false\n";

    #[test]
    fn messages_lists_enums_and_escapes_are_read() {
        let expected = json!({ "limits": [{ "qps": 1.5, "principal": "é: \"{\n" }, { "type": "ANY" }], "permissive": false });
        assert_eq!(to_json(LIMITS), Some(expected));
        assert_eq!(to_json(""), Some(json!({})));
    }

    #[test]
    fn other_texts_are_refused() {
        for text in [
            "a {",
            "}",
            "/etc/acls",
            "a: \"\\377\"",
            "a: \"b",
            "a: [1]",
            "a: inf",
        ] {
            assert_eq!(to_json(text), None, "{text}");
        }
        assert_eq!(
            to_json(&("a {\n".repeat(100_000) + &"}\n".repeat(100_000))),
            None
        );
    }

    #[test]
    fn every_change_of_one_character_gives_an_object_or_nothing() {
        for at in 0..LIMITS.len() {
            for replacement in ["", "\\", "\"", "\n", "{", "}", "é", "9", ": "] {
                let changed = format!("{}{replacement}{}", &LIMITS[..at], &LIMITS[at + 1..]);
                assert!(
                    to_json(&changed).is_none_or(|value| value.is_object()),
                    "{changed}"
                );
            }
        }
    }
}

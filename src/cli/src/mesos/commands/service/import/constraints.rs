//! An app's constraints, as far as the keys `on` and `unique` can state them.

use std::collections::BTreeSet;

use super::draft::Draft;
use super::fields::{self, Fields, Invalid};

const HOSTNAME: &str = "hostname";

pub fn convert(app: &mut Fields, draft: &mut Draft) -> Result<(), Invalid> {
    let words = |value| fields::array(value, fields::string);
    let constraints = app.list("constraints", "arrays of strings", words)?;
    let mut unique = Vec::new();
    let mut restricted = BTreeSet::new();
    let mut on = Vec::new();

    for (index, words) in constraints.unwrap_or_default().iter().enumerate() {
        let setting = format!("constraints[{index}]");
        let (field, operator, value) = match &words[..] {
            [field, operator] => (field.as_str(), operator, ""),
            [field, operator, value] => (field.as_str(), operator, value.as_str()),
            _ => return Err(Invalid(format!("'{setting}' must have 2 or 3 strings"))),
        };
        let field = if field == "@hostname" {
            HOSTNAME
        } else {
            field
        };
        let operator = operator.to_ascii_uppercase();

        // A field such as `@zone` is a fault domain, and no attribute.
        let is_unique = operator == "UNIQUE" || operator == "MAX_PER" && value == "1";
        if is_unique && is_plain(field) {
            unique.push(field.to_owned());
            continue;
        }

        // Two values of one field are alternatives in `on`, while Marathon requires both.
        match allowed_values(field, &operator, value) {
            Some(values) if restricted.insert(field.to_owned()) => {
                on.extend(values);
                if operator == "LIKE" && value.replace("\\.", "").contains('.') {
                    draft.warn(format!("each dot in LIKE {value} now matches only a dot"));
                }
            }
            _ => draft.lose(&setting, format!("'on' cannot express {}", words.join(" "))),
        }
    }

    draft.set("on", on);
    draft.set("unique", unique);
    Ok(())
}

/// The values for `on`, if the constraint is a list of plain words.
fn allowed_values(field: &str, operator: &str, value: &str) -> Option<Vec<String>> {
    let values = match operator {
        "CLUSTER" | "IS" => vec![value.to_owned()],
        "LIKE" => alternatives(value)?,
        _ => return None,
    };

    if !is_plain(field) || !values.iter().all(|value| is_plain(value)) {
        return None;
    }

    let with_field = |value: String| match field {
        HOSTNAME => value,
        _ => format!("{field}:{value}"),
    };
    Some(values.into_iter().map(with_field).collect())
}

/// A dot between two words is rarely meant as a wildcard, and reading it as a dot adds no agent.
fn alternatives(pattern: &str) -> Option<Vec<String>> {
    let inner = (pattern.strip_prefix('(')).and_then(|rest| rest.strip_suffix(')'));
    let words = inner.unwrap_or(pattern).split('|');
    let words = words.map(|word| word.replace("\\.", "."));
    let has_wildcard = |word: &String| {
        let mut parts = word.split('.');
        parts.any(|part| part.is_empty() || part.starts_with('-') || part.ends_with('-'))
    };
    let words: Vec<_> = words.collect();
    (!words.iter().any(has_wildcard)).then_some(words)
}

fn is_plain(text: &str) -> bool {
    let is_letter = |letter: char| letter.is_alphanumeric() || "._-/".contains(letter);
    !text.is_empty() && text.chars().all(is_letter)
}

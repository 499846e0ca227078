//! Validates the values of `--on` and `--unique`. [`outcomes::fit`] matches them with agents.

use outcomes::fit::Constraint;

use super::values::is_blank;

pub fn parse(text: &str) -> Result<Constraint, &'static str> {
    let constraint = Constraint::new(text);
    let (attribute, value) = (constraint.attribute.as_deref(), &constraint.value);
    if attribute == Some("") || value.is_empty() || text.contains([',', ';', '=']) {
        return Err("expected a host name, or an attribute such as rack:r1. \
            Repeat --on to give several");
    }
    // Such a value matches no agent. Only the name of an attribute can have blanks inside.
    if value.contains(is_blank) || attribute.is_some_and(|name| name.trim_matches(is_blank) != name)
    {
        return Err("a host name or an attribute cannot have blanks or invisible characters");
    }
    Ok(constraint)
}

/// A value of `unique`: the word `hostname`, or the name of an attribute.
pub fn parse_name(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.contains([':', ',', ';', '=']) || text.trim_matches(is_blank) != text
    {
        return Err("expected hostname, or the name of an attribute such as rack");
    }
    Ok(text.to_owned())
}

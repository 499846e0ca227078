//! JSON that people write by hand: where a mistake is, and what was expected there.

use std::collections::BTreeSet;

use prost::{Message, Name};
use proto::json::{ParseError, ParseErrorKind, Value};

use crate::{names, text};

/// Parses JSON. To upstream's error it adds the place of the mistake, and what is wrong there.
pub fn parse(text: &str) -> Result<Value, String> {
    proto::json::parse_value(text.as_bytes()).map_err(|error| match mistake(text) {
        Some(mistake) => format!("{error} ({mistake})"),
        None if text.trim().is_empty() => format!("{error}(it is empty)"),
        None => error,
    })
}

/// Parses JSON that may hold secrets: the error quotes nothing of it.
pub fn parse_secret(text: &str) -> Result<Value, String> {
    proto::json::parse_value(text.as_bytes()).map_err(|_| match mistake(text) {
        Some(mistake) => format!("syntax error at {mistake}"),
        None if text.trim().is_empty() => "syntax error at line 1: it is empty".to_owned(),
        None => "syntax error at line 1: it does not begin with { as JSON does".to_owned(),
    })
}

/// The message in a file, however that was saved. `warn` hears of all in it that has no effect. Errors quote no value.
pub fn message<M: Message + Name + Default>(
    file: &[u8],
    warn: impl FnMut(String),
) -> Result<M, String> {
    let text = text::decode(file).map_err(|error| error.to_string())?;
    let value = parse_secret(&text)?;
    let message = proto::json::from_value(&value).map_err(|error| {
        let detail = detail::<M>(&error, &value);
        match error.kind() {
            ParseErrorKind::MissingFields | ParseErrorKind::WrongType => format!("{error}{detail}"),
            _ => format!("Invalid value{detail}"),
        }
    })?;
    text::remark(&text)
        .into_iter()
        .chain(repeated_keys(&text))
        .chain(names::ignored::<M>(&value))
        .for_each(warn);
    Ok(message)
}

/// A value as a message, and what of it is ignored. To upstream's error it adds the place and what is expected there.
pub fn convert<M: Message + Name + Default>(value: &Value) -> Result<(M, Vec<String>), String> {
    match proto::json::from_value(value) {
        Ok(message) => Ok((message, names::ignored::<M>(value))),
        Err(error) => Err(format!("{error}{}", detail::<M>(&error, value))),
    }
}

fn detail<M: Name>(error: &ParseError, value: &Value) -> String {
    let detail = match error.kind() {
        // A missing field is often a mistyped one.
        ParseErrorKind::MissingFields => names::ignored::<M>(value).join(" "),
        _ => names::mismatch::<M>(value).unwrap_or_default(),
    };
    if detail.is_empty() {
        detail
    } else {
        format!(" ({detail})")
    }
}

/// `error`, with the place of the first invalid value if `text` is JSON for `M` or a list of them.
pub fn with_place<M: Name>(error: String, text: &str) -> String {
    match parse(text)
        .ok()
        .and_then(|value| names::mismatch::<M>(&value))
    {
        Some(place) => format!("{error} ({place})"),
        None => error,
    }
}

/// What has no effect in a text that is JSON for `M` or a list of them. Nothing for other texts.
pub fn remarks<M: Name>(text: &str) -> Vec<String> {
    parse(text)
        .map(|value| [repeated_keys(text), names::ignored::<M>(&value)].concat())
        .unwrap_or_default()
}

/// A sentence for each key that stands in its object a second time. The text is well-formed.
pub fn repeated_keys(text: &str) -> Vec<String> {
    let mut objects: Vec<BTreeSet<&str>> = Vec::new();
    let (mut found, mut line, mut string, mut begun) = (Vec::new(), 1, "", None);
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match (byte, begun) {
            (b'\\', Some(_)) => _ = bytes.next(),
            (b'"', Some(start)) => (string, begun) = (&text[start..at], None),
            (b'"', None) => begun = Some(at + 1),
            (b'\n', None) => line += 1,
            (b'{', None) => objects.push(BTreeSet::new()),
            (b'}', None) => _ = objects.pop(),
            (b':', None) if objects.last_mut().is_some_and(|keys| !keys.insert(string)) => {
                found.push(format!(
                    "line {line}: key '{string}' is repeated; only the last one counts"
                ));
            }
            _ => {}
        }
    }
    found
}

/// What is wrong with a text that is meant to be an object or an array: `line 3, column 5: trailing comma`.
pub fn mistake(text: &str) -> Option<String> {
    if !text.trim_start().starts_with(['{', '[', '#', '/', '`']) {
        return None;
    }
    let text = text.trim_end();
    let error = serde_json::from_str::<serde_json::Value>(text).err()?;
    // A line end that is wrong itself counts as the beginning of the next line.
    let (line, column) = match (error.line(), error.column()) {
        (line, 0) => (
            line - 1,
            text.lines()
                .nth(line.saturating_sub(2))
                .map_or(1, |line| line.chars().count() + 1),
        ),
        place => place,
    };
    let rest = text
        .lines()
        .nth(line.saturating_sub(1))
        .and_then(|line| line.get(column.saturating_sub(1)..));
    let what = error.to_string();
    let what = match what.split(" at line ").next().unwrap_or(&what) {
        _ if rest.is_some_and(|rest| rest.starts_with(['#', '/'])) => "JSON has no comments",
        _ if rest.is_some_and(|rest| rest.starts_with(['\'', '‘', '’', '“', '”', '„'])) => {
            "JSON takes only straight double quotes"
        }
        _ if rest.is_some_and(|rest| rest.starts_with(text::INVISIBLE)) => {
            "an invisible character that is not a blank"
        }
        _ if rest.is_some_and(|rest| rest.starts_with("```")) => {
            "the fence of a Markdown block is not JSON"
        }
        "EOF while parsing an object" => "the closing } is missing",
        "EOF while parsing a list" => "the closing ] is missing",
        "EOF while parsing a string" => "the closing quote is missing",
        what if what.starts_with("control character") => "the closing quote is missing",
        what => what,
    };
    Some(format!("line {line}, column {column}: {what}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_is_shown_with_its_place() {
        let found = |text: &str| mistake(text).unwrap_or_default();
        assert_eq!(
            found("{\"a\": 1,\n \"b\": 2,\n}"),
            "line 3, column 1: trailing comma"
        );
        assert_eq!(
            found("{\"a\": 1 # one\n}"),
            "line 1, column 9: JSON has no comments"
        );
        assert_eq!(
            found("[\n  // all\n]"),
            "line 2, column 3: JSON has no comments"
        );
        assert_eq!(
            found("{\"a\": [1, 2}"),
            "line 1, column 12: expected `,` or `]`"
        );
        assert_eq!(
            found("{\"a\": \"x}"),
            "line 1, column 9: the closing quote is missing"
        );
        assert_eq!(
            found("{\"a\": \"x,\n \"b\": 1}\n"),
            "line 1, column 10: the closing quote is missing"
        );
        assert_eq!(
            found("{\"a\": {}\n\n"),
            "line 1, column 8: the closing } is missing"
        );
        assert_eq!(
            found("[{\"a\": 1}"),
            "line 1, column 9: the closing ] is missing"
        );
        assert_eq!((mistake("cpus:4"), mistake("{}")), (None, None));
    }

    #[test]
    fn a_key_is_repeated_only_within_its_own_object() {
        let text = "{\"a\": {\"a\": \"\\\":{\", \"b\": 1}, \"b\": [{\"b\": 1}],\n\"a\": 2}";
        assert_eq!(
            repeated_keys(text),
            ["line 2: key 'a' is repeated; only the last one counts"]
        );
    }

    #[test]
    fn a_wrong_value_is_shown_with_its_path_and_what_is_expected() {
        use proto::mesos::ContainerInfo;
        let text = r#"{"type": "MESOS", "volumes": [{"mode": "RO"}, {"mode": "hunter2"}]}"#;
        let place = "('volumes[1].mode' must be one of RO, RW)";
        assert_eq!(
            convert::<ContainerInfo>(&parse(text).unwrap()).unwrap_err(),
            format!("Failed to find enum for 'hunter2' {place}")
        );
        assert_eq!(
            message::<ContainerInfo>(text.as_bytes(), drop).unwrap_err(),
            format!("Invalid value {place}")
        );
    }

    #[test]
    fn upstreams_text_comes_first() {
        assert_eq!(
            parse("{\"a\": 1,}").unwrap_err(),
            "syntax error at line 1 near: } (line 1, column 9: trailing comma)"
        );
        assert_eq!(parse("foo").unwrap_err(), "syntax error at line 1 near: oo");
    }
}

//! Finds passwords by their names, in JSON and in protobuf's text format. The text is not parsed,
//! because errors also quote a malformed one, or a part of it.

use super::{HIDDEN, hide};

/// The last words of names whose value is secret. `token_file` names only its place.
const LAST_WORDS: [&str; 6] = [
    "_access_key",
    "passphrase",
    "passwd",
    "password",
    "secret",
    "token",
];

fn is_secret(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    // `data` is the content of a `Secret`.
    name == "data" || LAST_WORDS.iter().any(|word| lower.ends_with(word))
}

/// Splits off the next quoted string or word, or else one character.
fn split_token(text: &str) -> (&str, &str) {
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let mut letters = text.char_indices();
    let mut is_escaped = false;
    let end = match letters.next() {
        Some((_, '"')) => letters.find_map(|(place, letter)| {
            let is_end = letter == '"' && !is_escaped;
            is_escaped = letter == '\\' && !is_escaped;
            is_end.then_some(place + 1)
        }),
        Some((_, first)) if is_in_word(first) => text.find(|letter| !is_in_word(letter)),
        _ => letters.next().map(|(place, _)| place),
    };
    text.split_at(end.unwrap_or(text.len()))
}

/// A text without the values of settings such as `DB_PASSWORD`, and without the logins of URLs.
pub fn settings(text: &str) -> String {
    let (mut shown, mut rest) = (String::new(), text);
    // A module's parameter has its name in `key`, and its content in the next `value`.
    let (mut name, mut parameter) = ("", "");
    while !rest.is_empty() {
        let token;
        (token, rest) = split_token(rest);
        let content = token.trim_matches('"');

        if token.trim().is_empty() || token == ":" {
            shown += token;
        } else if rest.trim_start().starts_with(':') {
            name = if content == "value" {
                parameter
            } else {
                content
            };
            shown += token;
        } else {
            if token.starts_with('"') && is_secret(name) {
                shown += &format!("\"{HIDDEN}\"");
            } else {
                shown += token;
            }
            if name == "key" {
                parameter = content;
            }
            name = "";
        }
    }
    hide(&shown)
}

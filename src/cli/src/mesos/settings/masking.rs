//! The settings file without its secrets, for `mesos config show`.

use std::ops::Range;

use stout::secrets::{self, HIDDEN};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::settings_file;

/// Keeps the layout and comments. A file with a syntax error is refused, because its secrets cannot be located.
pub fn masked(text: &str) -> Result<String, String> {
    settings_file::parse::<toml::Table>(text, drop)?;
    let mut replacements = Vec::new();
    for (key, value) in DeTable::parse_recoverable(text).0.get_ref() {
        find_secrets(key.get_ref(), value, &mut replacements);
    }
    replacements.sort_by_key(|(span, _)| span.start);
    let (mut shown, mut position) = (String::new(), 0);
    for (span, replacement) in replacements {
        shown += &format!("{}{replacement:?}", &text[position..span.start]);
        position = span.end;
    }
    shown += &text[position..];
    Ok(shown.split_inclusive('\n').map(mask_comment).collect())
}

fn find_secrets(key: &str, value: &Spanned<DeValue<'_>>, found: &mut Vec<(Range<usize>, String)>) {
    match value.get_ref() {
        DeValue::Table(table) => {
            for (key, value) in table {
                find_secrets(key.get_ref(), value, found);
            }
        }
        DeValue::Array(items) => items.iter().for_each(|item| find_secrets(key, item, found)),
        // An unknown key may be a mistyped `secret`.
        _ if key == "secret" || !settings_file::is_key(key) => {
            found.push((value.span(), HIDDEN.to_owned()))
        }
        DeValue::String(address) if key.starts_with("address") => {
            let shown = secrets::address(address);
            if shown != *address {
                found.push((value.span(), shown));
            }
        }
        _ => {}
    }
}

/// Masks a setting that was commented out.
fn mask_comment(line: &str) -> String {
    let Some((setting, comment)) = line.split_once('#') else {
        return line.to_owned();
    };
    match comment.split_once('=') {
        Some((key, value)) if key.trim_end().ends_with("secret") => {
            let line_end = &value[value.trim_end().len()..];
            format!("{setting}#{key}= {HIDDEN:?}{line_end}")
        }
        Some((key, value)) if key.trim().contains("address") && value.contains('@') => {
            format!("{setting}#{key}={}", secrets::address(value))
        }
        _ => format!("{setting}#{}", secrets::hide(comment)),
    }
}

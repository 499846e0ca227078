//! The value of `--framework_principals`.

use std::collections::BTreeMap;

const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

#[derive(Debug, thiserror::Error)]
pub enum Invalid {
    #[error(
        "Invalid --framework_principals: '{0}' is not FRAMEWORK_ID=PRINCIPAL. Comments start with '#', and a name with special characters \
         needs quotes"
    )]
    Syntax(String),
    #[error("Invalid --framework_principals: framework '{0}' has two principals")]
    TwoPrincipals(String),
}

/// Parses `ID=PRINCIPAL` entries that commas or line ends separate. Names may be quoted, and `#` at the start of a word begins a comment.
pub fn parse(text: &str) -> Result<BTreeMap<String, String>, Invalid> {
    let mut assigned = BTreeMap::new();
    for line in text.split(['\n', '\r']) {
        let mut rest = line;
        loop {
            rest = rest.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            if rest.is_empty() || rest.starts_with('#') {
                break;
            }
            let (id, principal, after) =
                entry(rest).ok_or_else(|| Invalid::Syntax(rest.chars().take(200).collect()))?;
            if assigned
                .insert(id.to_owned(), principal.to_owned())
                .is_some_and(|other| other != principal)
            {
                return Err(Invalid::TwoPrincipals(id.to_owned()));
            }
            rest = after;
        }
    }
    Ok(assigned)
}

/// The ID and principal at the start of `text`, and the rest of the line.
fn entry(text: &str) -> Option<(&str, &str, &str)> {
    let (id, rest) = name(text, &['=', ','])?;
    let (principal, rest) = name(rest.strip_prefix('=')?, &[','])?;
    (rest.is_empty() || rest.starts_with([',', '#'])).then_some((id, principal, rest))
}

/// The name at the start of `text`, and what follows it. Without quotes, it ends at one of `ends` or at a comment.
fn name<'a>(text: &'a str, ends: &[char]) -> Option<(&'a str, &'a str)> {
    let quoted = QUOTES
        .iter()
        .find_map(|(open, close)| Some((text.trim_start().strip_prefix(*open)?, *close)));
    let (name, rest) = match quoted {
        Some((inside, close)) => inside.split_once(close)?,
        None => {
            let is_end = |(at, c): &(usize, char)| {
                ends.contains(c) || *c == '#' && text[..*at].ends_with(char::is_whitespace)
            };
            let (name, rest) = text.split_at(
                text.char_indices()
                    .find(is_end)
                    .map_or(text.len(), |(at, _)| at),
            );
            (
                Some(name.trim()).filter(|name| !has_foreign_syntax(name))?,
                rest,
            )
        }
    };
    (!name.trim().is_empty()).then_some((name, rest.trim_start()))
}

/// Whether an unquoted name ends in half a pair of quotes, or holds a terminator or comment of another file format.
fn has_foreign_syntax(name: &str) -> bool {
    let is_comment = |word: &str| word.starts_with(';') || word.starts_with("//");
    name.ends_with(QUOTES.map(|(_, close)| close))
        || name.ends_with(';')
        || name.split_whitespace().any(is_comment)
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_saved_file_reads_like_the_plain_list() {
        assert_eq!(
            parse("a = x\r\n\r\nb=y\r\n").unwrap(),
            parse("a=x,b=y").unwrap()
        );
    }

    #[test]
    fn comments_and_quotes_are_not_part_of_a_name() {
        for text in [
            "# one, two=three\nf=batch",
            "f=batch  # jobs, g=x",
            "f=\"batch\"",
            "'f' = 'batch'# jobs",
            "f=“batch”,",
        ] {
            assert_eq!(parse(text).unwrap(), parse("f=batch").unwrap(), "{text:?}");
        }
    }

    #[test]
    fn a_principal_can_contain_the_special_characters() {
        for (written, meant) in [
            ("a#b", "a#b"),
            ("o'neil", "o'neil"),
            ("my team", "my team"),
            ("CN=a", "CN=a"),
            ("\"CN=a, O=b #1\"", "CN=a, O=b #1"),
        ] {
            assert_eq!(parse(&format!("f={written}")).unwrap()["f"], meant);
        }
    }

    #[test]
    fn what_could_mean_another_principal_is_refused() {
        for text in [
            "f=\"batch",
            "f=batch\"",
            "\"f=batch\"",
            "f=\"a\"b",
            "f=batch // jobs",
            "f=batch ; jobs",
            "f=batch;",
            "f= # batch",
            "f=\"\"",
        ] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn whatever_is_accepted_has_ids_and_principals() {
        let pieces = ["a", "ß", "=", ",", "\n", " ", "#", "\""];
        for number in 0..8_usize.pow(6) {
            let text: String = (0..6)
                .map(|place| pieces[(number >> (3 * place)) & 7])
                .collect();
            for (id, principal) in parse(&text).unwrap_or_default() {
                assert!(
                    !id.trim().is_empty() && !principal.trim().is_empty(),
                    "{text:?}"
                );
            }
        }
    }
}

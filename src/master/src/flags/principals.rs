//! The value of `--framework_principals`.

use std::collections::BTreeMap;

/// Parses `ID=PRINCIPAL` entries that commas or line ends separate.
pub fn parse(text: &str) -> Result<BTreeMap<String, String>, String> {
    let mut assigned = BTreeMap::new();
    let entries = text
        .trim_start_matches('\u{feff}')
        .split([',', '\n', '\r'])
        .map(str::trim);
    for entry in entries.filter(|entry| !entry.is_empty()) {
        let (id, principal) = entry
            .split_once('=')
            .map(|(id, principal)| (id.trim(), principal.trim()))
            .unwrap_or_default();
        if id.is_empty() || principal.is_empty() {
            return Err(format!(
                "Invalid --framework_principals: '{entry}' is not FRAMEWORK_ID=PRINCIPAL"
            ));
        }
        if assigned
            .insert(id.to_owned(), principal.to_owned())
            .is_some_and(|other| other != principal)
        {
            return Err(format!(
                "Invalid --framework_principals: framework '{id}' has two principals"
            ));
        }
    }
    Ok(assigned)
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_saved_file_reads_like_the_plain_list() {
        assert_eq!(
            parse("\u{feff}a = x\r\n\r\nb=y\r\n").unwrap(),
            parse("a=x,b=y").unwrap()
        );
    }

    #[test]
    fn whatever_is_accepted_has_ids_and_principals() {
        let pieces = ["a", "ß", "=", ",", "\n", " ", "\r", "\u{feff}"];
        for number in 0..8_usize.pow(5) {
            let text: String = (0..5)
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

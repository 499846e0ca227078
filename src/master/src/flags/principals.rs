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

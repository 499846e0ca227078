//! Reads the parameters of a built-in module like command-line flags.

use stout::flags::{FlagSet, Source};

/// Overrides `flags` with `values`. Unknown names are errors. `read_file` resolves values that start with `file://`.
pub(crate) fn load<F: FlagSet + Clone>(
    flags: F,
    values: impl Iterator<Item = (String, String)>,
    read_file: fn(&str) -> Result<String, String>,
) -> Result<F, String> {
    let arguments: Vec<String> = std::iter::once(String::new())
        .chain(values.map(|(name, value)| format!("--{name}={value}")))
        .collect();
    let environment = std::collections::BTreeMap::new();
    let source = Source {
        argv: &arguments,
        environment: &environment,
        prefix: None,
        read_file: &read_file,
    };
    let (flags, loaded) = stout::flags::load(flags, &source);
    loaded.map_err(|error| error.to_string())?;
    Ok((*flags).clone())
}

/// The value of a parameter that has no default.
pub(crate) fn required<T>(name: &str, value: Option<T>) -> Result<T, String> {
    value.ok_or_else(|| format!("The parameter '{name}' is missing"))
}

//! `--disabled_guards` of both daemons.

/// Refuses names that no guard has.
pub fn known_guards(names: &Option<String>) -> Result<(), String> {
    guards::parse(names.as_deref().unwrap_or_default()).map(drop)
}

/// Switches off the guards that the flag names, and says so. The names have passed [`known_guards`].
pub fn disable_guards(names: Option<&str>) {
    for guard in guards::parse(names.unwrap_or_default()).unwrap_or_default() {
        tracing::warn!(
            "The guard '{}' is switched off by --disabled_guards",
            guard.name()
        );
        guard.disable();
    }
}

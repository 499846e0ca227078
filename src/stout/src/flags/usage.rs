//! The layout of `--help`: a usage line, then two columns.
//!
//! Upstream: `FlagsBase::usage` in `stout/flags/flags.hpp`.

use super::set::{Spec, Support};
use std::collections::BTreeMap;

/// Blanks between the columns.
const PAD: usize = 5;

/// `specs` in the order to print, `defaults` by flag name.
pub(super) fn usage(
    program: &str,
    message: Option<&str>,
    specs: &[Spec],
    defaults: &BTreeMap<&'static str, String>,
) -> String {
    // The list of flags would push an error off the screen.
    if let Some(message) = message {
        return format!("{message}\n\nSee `{program} --help` for a list of supported flags.");
    }
    let mut text = format!("Usage: {program} [options]\n\n");
    let names: Vec<String> = specs.iter().map(spelling).collect();
    let indent = PAD + names.iter().map(String::len).max().unwrap_or(0);
    for (spec, name) in specs.iter().zip(&names) {
        let mut first = name.as_str();
        for line in help(spec, defaults.get(spec.name)).split('\n') {
            text.push_str(&format!("{first:indent$}{line}\n"));
            first = "";
        }
    }
    text
}

fn spelling(spec: &Spec) -> String {
    let one = |name: &str| if spec.boolean { format!("--[no-]{name}") } else { format!("--{name}=VALUE") };
    match spec.alias {
        Some(alias) => format!("  {}, {}", one(spec.name), one(alias.name)),
        None => format!("  {}", one(spec.name)),
    }
}

fn help(spec: &Spec, default: Option<&String>) -> String {
    let mut text = spec.help.clone();
    match default {
        // A required flag has a value before loading, but no default.
        _ if spec.required => text.push_str(" (default: )"),
        Some(default) => text.push_str(&format!(" (default: {default})")),
        None => {}
    }
    match spec.support {
        Support::Implemented => {}
        Support::DefaultOnly => text.push_str("\nNot supported by this build: only the default can be used."),
        Support::WithoutEffect(absent) => text.push_str(&format!("\nAccepted, but without effect: {absent}.")),
    }
    if spec.since == crate::Release::OLDEST_OWN {
        text.push_str("\nNot in Apache Mesos.");
    } else if spec.since > crate::Release::OLDEST {
        text.push_str(&format!("\nSince {}.", spec.since.name()));
    }
    text
}

//! Keeps the passwords in this program's arguments out of the errors that quote them.

use std::io;

use stout::secrets::Redaction;

use super::{Failure, output};

/// The arguments, with `--option=value` as its value alone.
fn values() -> impl Iterator<Item = String> {
    std::env::args_os().skip(1).map(|argument| {
        let argument = argument.to_string_lossy();
        match argument.split_once('=') {
            Some((option, value)) if option.starts_with("--") && !option.contains(':') => {
                value.to_owned()
            }
            _ => argument.into_owned(),
        }
    })
}

/// The text of a command's failure. Other words than URLs stay, such as `TASK:/srv/a@1`.
pub fn hidden_in(failure: &Failure) -> String {
    let urls = values().filter(|value| value.contains("://"));
    Redaction::of(urls).apply(&failure.to_string())
}

/// Prints the parser's error or help. A word that it refuses may also be a mistyped URL.
pub fn print_usage(usage: &clap::Error) -> io::Result<()> {
    let text = usage.to_string();
    let shown = Redaction::of(values()).apply(&text);
    if shown == text || !usage.use_stderr() {
        // Only the parser can add its colors.
        return usage.print();
    }
    output::note(&shown);
    Ok(())
}

//! Hidden mounts, and the writes that have missed their volume or disk.

use std::io;
use std::path::Path;

use agent::hidden_data::{Finding, Inspector, Places, REMEDY};
use containerizer::Config;
use stout::Release;

use super::Report;

/// Checks the mounts of this process's namespace.
pub fn check(config: &Config, rollback_to: Option<Release>, report: &mut Report) {
    if let Err(error) = check_hidden(config, rollback_to, report) {
        report.problem(format!(
            "the mount table cannot be read: {}",
            stout::strerror(&error)
        ));
    }
}

fn check_hidden(
    config: &Config,
    rollback_to: Option<Release>,
    report: &mut Report,
) -> io::Result<()> {
    let places = Places::of(config);
    // Our agents keep a sandbox with diverted writes.
    let deleter = rollback_to.filter(|target| !target.is_own());
    for finding in Inspector::new(places.clone()).findings()? {
        match (&finding, deleter) {
            (Finding::DivertedWrites(path), Some(target)) if places.split(path).is_some() => {
                report.problem(format!(
                    "rollback: {finding}, and {} would delete them with the sandbox; {REMEDY}",
                    target.name()
                ));
            }
            // Never a problem for an upgrade, because only the upgrade protects the data.
            _ => report.warn(format!("{finding}; {REMEDY}")),
        }
    }
    Ok(())
}

/// As one word of a shell command.
pub fn quote(path: &Path) -> String {
    cli::mesos::output::shell_word(&path.to_string_lossy())
}

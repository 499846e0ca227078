//! What Apache Mesos ignores in credentials.

use std::collections::BTreeMap;
use std::path::Path;

use cli::mesos::output::escaped;
use stout::Release;

use super::Report;

/// Reports them for the flags that are `given`. The daemon's own checks report invalid files.
pub fn check(given: &BTreeMap<String, String>, target: Option<Release>, report: &mut Report) {
    for flag in ["credentials", "http_credentials"] {
        if let Some(value) = given.get(flag) {
            check_previous_secrets(flag, value, target, report);
        }
    }
}

fn check_previous_secrets(flag: &str, value: &str, target: Option<Release>, report: &mut Report) {
    let secrets = file_in(value).and_then(|path| security::read_credentials(path).ok());
    let rotating: Vec<String> = secrets
        .into_iter()
        .flatten()
        .filter(|(_, secrets)| secrets.first() != secrets.last())
        .map(|(principal, _)| format!("'{}'", escaped(&principal)))
        .collect();
    if rotating.is_empty() {
        return;
    }

    let text = format!(
        "ignores the previous_secret of {}. Clients that still use it are refused, and such \
         agents exit; give them the new secret, then remove previous_secret",
        rotating.join(", ")
    );
    match target {
        Some(target) if !target.is_own() => {
            report.problem(format!("rollback: --{flag}: {} {text}", target.name()));
        }
        _ => report.warn(format!("way back: --{flag}: Apache Mesos {text}")),
    }
}

/// The regular file that a flag's value names.
pub(super) fn file_in(value: &str) -> Option<&Path> {
    let value = value.trim();
    Some(Path::new(value.strip_prefix("file://").unwrap_or(value))).filter(|path| path.is_file())
}

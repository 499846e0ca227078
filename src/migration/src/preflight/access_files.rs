//! What earlier releases ignore or refuse in credentials and ACLs.

use std::collections::BTreeMap;
use std::path::Path;

use cli::mesos::output::escaped;
use proto::json::Value;
use stout::Release;

use super::Report;

const FIRST_WITH_PREVIOUS_SECRET: Release = Release::Own(5);

/// Reports them for the flags that are `given`. The daemon's own checks report invalid files.
pub fn check(given: &BTreeMap<String, String>, target: Option<Release>, report: &mut Report) {
    for flag in ["credentials", "http_credentials"] {
        if let Some(value) = given.get(flag) {
            check_previous_secrets(flag, value, target, report);
        }
    }

    if let Some((target, value)) = target.zip(given.get("acls")) {
        check_acl_names(value, target, report);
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
        Some(target) if target < FIRST_WITH_PREVIOUS_SECRET => {
            report.problem(format!("rollback: --{flag}: {} {text}", target.name()));
        }
        _ => report.warn(format!("way back: --{flag}: Apache Mesos {text}")),
    }
}

fn check_acl_names(value: &str, target: Release, report: &mut Report) {
    let text = match file_in(value) {
        Some(path) => stout::text::of_file(std::fs::read(path)).unwrap_or_default(),
        None => value.to_owned(),
    };
    let Ok(written) = stout::flags::json::parse(&text) else {
        return;
    };

    let mut used = written.clone();
    if authorizer::check_names(&mut used).is_err() {
        return;
    }

    let mut names = removed_names(&written, &used, "");
    names.retain(|name| refuses(target, name));
    if !names.is_empty() {
        report.problem(format!(
            "rollback: --acls: {} exits at unknown names; remove '{}'",
            target.name(),
            escaped(&names.join("', '"))
        ));
    }
}

/// The regular file that a flag's value names.
fn file_in(value: &str) -> Option<&Path> {
    let value = value.trim();
    Some(Path::new(value.strip_prefix("file://").unwrap_or(value))).filter(|path| path.is_file())
}

/// Whether `target` refuses a name that this release ignores.
fn refuses(target: Release, name: &str) -> bool {
    let is_in_apaches_manual =
        ["get_weights", "resize_volume"].contains(&name) || name.ends_with(".principals.type");

    match target {
        Release::Own(2..=4) => true,
        Release::Own(5) => !is_in_apaches_manual,
        _ => false,
    }
}

/// The paths, such as `run_tasks[0].comment`, that `written` has and `used` lacks.
fn removed_names(written: &Value, used: &Value, path: &str) -> Vec<String> {
    let mut names = Vec::new();
    match (written, used) {
        (Value::Object(written), Value::Object(used)) => {
            let separator = if path.is_empty() { "" } else { "." };
            for (name, value) in written {
                let path = format!("{path}{separator}{name}");
                match used.get(name) {
                    Some(kept) => names.extend(removed_names(value, kept, &path)),
                    None => names.push(path),
                }
            }
        }
        (Value::Array(written), Value::Array(used)) => {
            for (index, (value, kept)) in written.iter().zip(used).enumerate() {
                names.extend(removed_names(value, kept, &format!("{path}[{index}]")));
            }
        }
        _ => {}
    }
    names
}

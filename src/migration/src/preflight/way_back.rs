//! What works here and would stand in the way back to Apache Mesos 1.11.0.

use std::collections::BTreeMap;
use std::path::Path;

use super::release::{self, Release};
use super::{Report, flags};

/// Flags whose value may be a plain path to a file with text.
const PATHS: [&str; 5] = [
    "acls",
    "credential",
    "credentials",
    "http_credentials",
    "rate_limits",
];

/// The last capability that Apache Mesos knows, `CAP_AUDIT_READ`.
const LAST_CAPABILITY: u32 = 37;

/// Names each such flag and value: as a warning, or as a problem if a rollback to `target` is planned.
pub fn check(
    argv: &[String],
    given: &BTreeMap<String, String>,
    target: Option<Release>,
    report: &mut Report,
) {
    for (name, _) in
        flags::arguments(argv).filter(|(name, _)| daemon::OWN_FLAGS.contains(&name.as_str()))
    {
        report.warn(format!("way back: Apache Mesos exits at --{name}; set MESOS_{} in /etc/default instead, which it ignores", name.to_uppercase()));
    }
    for (name, value) in given {
        let Some(why) = of_file(name, value).or_else(|| of_value(name, value)) else {
            continue;
        };
        // Networks matter only while tasks use them.
        match target.filter(|_| name != "network_cni_config_dir") {
            // It ignores a variable for a flag that it lacks.
            Some(target) if target.lacks(release::AGENT_FLAGS, name).is_some() => {}
            Some(_) => report.problem(format!("rollback: --{name}: Apache Mesos {why}")),
            None => report.warn(format!("way back: --{name}: Apache Mesos {why}")),
        }
    }
}

fn has_newer_capabilities() -> bool {
    let last = std::fs::read_to_string("/proc/sys/kernel/cap_last_cap").unwrap_or_default();
    last.trim()
        .parse()
        .is_ok_and(|last: u32| last > LAST_CAPABILITY)
}

fn of_file(name: &str, value: &str) -> Option<&'static str> {
    let path = value
        .strip_prefix("file://")
        .or(PATHS.contains(&name).then_some(value));
    // A key is not text.
    let path = path.filter(|path| !name.ends_with("_key") && Path::new(path).is_file())?;
    let bytes = std::fs::read(path).ok()?;
    let text = stout::text::decode(&bytes);
    if text != String::from_utf8_lossy(&bytes) {
        return Some("cannot read this file; save it as UTF-8 without a byte-order mark");
    }
    let is_plain = matches!(name, "resources" | "attributes" | "hostname")
        && !text.trim_start().starts_with('[');
    (is_plain && text != text.trim())
        .then_some("takes the line end or blanks of this file for a part of the value")
}

fn of_value(name: &str, value: &str) -> Option<&'static str> {
    let unified = Path::new("/sys/fs/cgroup/cgroup.controllers").exists();
    let is_list = |entry: std::fs::DirEntry| {
        entry
            .path()
            .extension()
            .is_some_and(|extension| extension == "conflist")
    };
    Some(match name {
        "isolation" | "launcher" if unified && (value == "linux" || value.contains("cgroups/")) => {
            "needs cgroups v1"
        }
        "isolation" if value.contains("linux/capabilities") && has_newer_capabilities() => {
            "does not start with linux/capabilities on Linux 5.8 and later"
        }
        "network_cni_config_dir" if std::fs::read_dir(value).ok()?.flatten().any(is_list) => {
            "does not know the networks of *.conflist"
        }
        "agent_subsystems" if value.contains("container_exec") => {
            "exits at the word 'container_exec'; remove it for a rollback"
        }
        "reconfiguration_policy" if value == "safe" => {
            "exits at the value 'safe'; use 'equal' or 'additive' for a rollback"
        }
        "hostname" if value.trim().is_empty() => "takes an empty value for the name",
        "launcher_dir" if Path::new(value).is_relative() => "needs an absolute path",
        _ => return None,
    })
}

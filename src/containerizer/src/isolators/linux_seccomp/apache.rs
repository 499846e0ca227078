//! Finds profiles that need more than the format of Apache Mesos 1.11.0, for the check before a rollback.

use proto::json::Value;
use proto::mesos::seccomp::container_seccomp_profile::Architecture;

use super::profile::{self, FOREIGN};
use crate::Config;

/// An object with the first field must have the others.
const REQUIRED: [(&str, &[&str]); 3] = [
    ("defaultAction", &["archMap", "syscalls"]),
    ("action", &["names", "args", "includes", "excludes"]),
    ("op", &["valueTwo"]),
];
const NEW_ACTIONS: [&str; 3] = [
    "SCMP_ACT_LOG",
    "SCMP_ACT_KILL_PROCESS",
    "SCMP_ACT_KILL_THREAD",
];

fn is_newer(value: &Value) -> bool {
    match value {
        Value::Object(fields) => {
            let has = |name: &&str| fields.contains_key(*name);
            REQUIRED
                .iter()
                .any(|(first, others)| has(first) && !others.iter().all(has))
                || fields.values().any(is_newer)
        }
        Value::Array(items) => items.iter().any(is_newer),
        Value::String(name) => match name
            .strip_prefix("SCMP_")
            .filter(|name| name.starts_with("ARCH_"))
        {
            Some(architecture) => Architecture::from_str_name(architecture).is_none(),
            None => NEW_ACTIONS.iter().chain(&FOREIGN).any(|new| new == name),
        },
        _ => false,
    }
}

/// Names the default profile if Apache Mesos cannot parse it.
pub fn extension(config: &Config) -> Option<String> {
    let privileges = &config.privileges;
    let path = privileges
        .seccomp_directory
        .as_ref()?
        .join(privileges.seccomp_profile.as_ref()?);
    let text = std::fs::read(&path)
        .ok()
        .filter(|text| profile::parse(text).is_ok())?;
    let json = stout::flags::json::parse(&stout::text::decode_lossy(&text)).ok()?;
    is_newer(&json).then(|| {
        format!(
            "cannot read the format of the seccomp profile '{}'; restore the earlier profile",
            path.display()
        )
    })
}

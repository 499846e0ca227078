//! What releases of Apache Mesos do not support in `--isolation`, from the columns of the table of isolators.

use std::path::Path;

use stout::Release;
use stout::flags::Extension;

use crate::Config;
use crate::isolators::OWN_NAMES;
use crate::isolators::isolation::rows_named;

/// The last capability that Apache Mesos knows, `CAP_AUDIT_READ`.
const LAST_CAPABILITY: u32 = 37;

/// Why `target` would not start with this `--isolation`. Without a `config`, only the names are checked.
pub fn of_isolation(flag: &str, config: Option<&Config>, target: Release) -> Vec<Extension> {
    if config.is_some_and(|config| !config.has_mesos()) {
        return Vec::new();
    }
    let mut found = Vec::new();
    for name in flag.split(',') {
        if OWN_NAMES.contains(&name) {
            let names: Vec<&str> = rows_named(name).map(|row| row.name).collect();
            found.push(format!(
                "aborts at the name '{name}'; use '{}'",
                names.join(",")
            ));
        }
        for row in rows_named(name) {
            if row.since > target {
                found.push(format!(
                    "{target} lacks {name}, which needs {}; remove it",
                    row.since.name()
                ));
            } else {
                found.extend(config.and_then(row.extension));
            }
        }
    }
    found.sort();
    found.dedup();
    found.into_iter().map(Extension::from).collect()
}

/// For a setting that uses cgroups, on a machine that has only cgroups v2.
pub fn cgroups_v2() -> Option<String> {
    Path::new("/sys/fs/cgroup/cgroup.controllers")
        .exists()
        .then(|| "needs cgroups v1".to_owned())
}

pub(crate) fn newer_capabilities() -> Option<String> {
    let last = std::fs::read_to_string("/proc/sys/kernel/cap_last_cap").ok()?;
    (last.trim().parse::<u32>().ok()? > LAST_CAPABILITY)
        .then(|| "does not start with linux/capabilities on Linux 5.8 and later".to_owned())
}

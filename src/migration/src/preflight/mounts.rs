//! Mounts that an earlier release has hidden, and those that it would hide after a rollback.

use std::collections::HashSet;
use std::io;
use std::path::Path;

use agent::hidden_data::{Finding, Places, REMEDY, Survey};
use containerizer::{Config, shared_mounts};
use linux::mounts::{self, Mount};
use stout::Release;

use super::Report;

/// The last release that binds the agent's directories over themselves without recursion.
const LAST_THAT_HIDES: Release = Release::Own(5);

/// Checks the mounts of this process's namespace.
pub fn check(config: &Config, rollback_to: Option<Release>, report: &mut Report) {
    let mut checked = check_hidden(config, rollback_to, report);
    if let Some(target) = rollback_to.filter(|target| target.is_own() && *target <= LAST_THAT_HIDES)
    {
        checked = checked.and_then(|()| check_rollback(config, target, report));
    }
    if let Err(error) = checked {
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
    for finding in Survey::new(places.clone())?.findings()? {
        match (&finding, rollback_to) {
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

/// Reports one problem for each command, in the order in which they must run.
fn check_rollback(config: &Config, target: Release, report: &mut Report) -> io::Result<()> {
    let table = mounts::table()?;
    let release = target.name();
    for configured in shared_mounts::directories(config) {
        let Ok(directory) = configured.canonicalize() else {
            continue;
        };
        if mounts::is_mount_point(&table, &directory) {
            continue;
        }
        let quoted = quote(&directory);
        if configured == config.work_dir {
            for (container, pid) in with_own_mounts(config, &table, &directory) {
                report.problem(format!(
                    "rollback: any new mount on {quoted} would hide volumes that only container {container} has mounted: \
                     first run `mount --namespace {pid} --rbind {quoted} {quoted}`"
                ));
            }
        }
        report.problem(format!("rollback: {release} would hide the mounts below {quoted}: run `mount --rbind {quoted} {quoted}`"));
    }
    Ok(())
}

/// The containers with mounts in their sandboxes that a recursive bind on the host would not copy. If a container has a mount
/// on `work_dir` already, the kernel puts the propagated one beneath it.
fn with_own_mounts(config: &Config, host: &[Mount], work_dir: &Path) -> Vec<(String, i32)> {
    let sandboxes = [work_dir.join("slaves"), work_dir.join("containers")];
    let on_host: HashSet<&Path> = host.iter().map(|mount| mount.target.as_path()).collect();
    let is_own = |mount: &Mount| {
        sandboxes.iter().any(|path| mount.target.starts_with(path))
            && !on_host.contains(mount.target.as_path())
    };
    let mut namespaces = HashSet::new();
    let mut found = Vec::new();
    for container in shared_mounts::of_containers(&config.runtime_dir) {
        let Some(own) = container.table.iter().find(|mount| is_own(mount)) else {
            continue;
        };
        // A check or a session shares its parent's namespace, and so the IDs of its mounts.
        if !mounts::is_mount_point(&container.table, work_dir) && namespaces.insert(own.id) {
            found.push((container.id, container.pid));
        }
    }
    found
}

/// As one word of a shell command.
fn quote(path: &Path) -> String {
    let text = path.to_string_lossy();
    if text
        .chars()
        .all(|character| character.is_ascii_alphanumeric() || "/._-".contains(character))
    {
        return text.into_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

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
            check_containers(config, &table, &directory, report);
        }
        report.problem(format!("rollback: {release} would hide the mounts below {quoted}: run `mount --rbind {quoted} {quoted}`"));
    }
    Ok(())
}

/// A recursive bind on the host propagates into containers, but does not copy the mounts that only they have. So each such
/// container first needs a private copy of its own view, and the kernel puts the propagated mount beneath that copy.
fn check_containers(config: &Config, host: &[Mount], work_dir: &Path, report: &mut Report) {
    let roots = [work_dir.join("slaves"), work_dir.join("containers")];
    let on_host: HashSet<&Path> = host.iter().map(|mount| mount.target.as_path()).collect();
    let mut seen = HashSet::new();
    for container in shared_mounts::of_containers(&config.runtime_dir) {
        let mut own = container
            .table
            .iter()
            .filter(|mount| !on_host.contains(mount.target.as_path()));
        let in_sandbox = own.find_map(|mount| {
            let root = roots.iter().find(|root| mount.target.starts_with(root))?;
            Some((mount.id, root))
        });
        let Some((mount_id, root)) = in_sandbox else {
            continue;
        };
        // A check or a session shares its parent's namespace, and so the IDs of its mounts.
        if mounts::is_mount_point(&container.table, work_dir) || !seen.insert(mount_id) {
            continue;
        }
        let bind = format!("mount --namespace {} --rbind", container.pid);
        let sandboxes = quote(root);
        let work_dir = quote(work_dir);
        // The first mount does not become private, so later volumes still reach the sandbox through it.
        let command = format!(
            "{bind} {sandboxes} {sandboxes} && {bind} --make-private {work_dir} {work_dir}"
        );
        let id = container.id;
        report.problem(format!(
            "rollback: a new mount on {work_dir} would hide volumes that only container {id} has mounted: first run `{command}`"
        ));
    }
}

/// As one word of a shell command.
pub fn quote(path: &Path) -> String {
    cli::mesos::output::shell_word(&path.to_string_lossy())
}

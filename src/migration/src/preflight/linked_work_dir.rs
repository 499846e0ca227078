//! A symbolic link in `--work_dir` or at its sandboxes, before a rollback to Apache Mesos.
//!
//! Apache Mesos compares the mount table with the unresolved path. It therefore leaves a volume
//! mounted in an ended task's sandbox, and empties the volume when it collects that sandbox.

use std::path::{Path, PathBuf};

use linux::mounts::{self, Mount};
use stout::Release;

use super::Report;
use super::mounts::quote;

/// The directories in the work directory that have sandboxes.
const SANDBOXES: [&str; 2] = ["slaves", "containers"];

/// Needs no other flag than `--work_dir`, because a mistake in the flags is a likely reason for a
/// rollback. `mounts_volumes` says whether later tasks would get mounts.
pub fn check(work_dir: &Path, mounts_volumes: bool, target: Release, report: &mut Report) {
    if target.is_own() {
        return;
    }
    let remedies = remedies(work_dir);
    if remedies.is_empty() {
        return;
    }

    // The playbook recognizes this cause by its words.
    let cause = format!(
        "--work_dir has a symbolic link: {}",
        remedies.join(", and ")
    );
    let release = target.name();
    match mounts::table().map(|table| count_volumes(&table, work_dir)) {
        Ok(0) if mounts_volumes => report.warn(format!(
            "rollback: {release} can delete the data of persistent volumes if {cause}"
        )),
        Ok(0) => {}
        Ok(count) => report.problem(format!(
            "rollback: {release} would delete the data of {count} mounted volume(s), \
             because {cause}"
        )),
        Err(error) => report.problem(format!(
            "rollback: the mount table cannot be read ({}), and {cause}",
            stout::strerror(&error)
        )),
    }
}

/// What removes each link on the way to the sandboxes.
fn remedies(work_dir: &Path) -> Vec<String> {
    let Ok(real) = work_dir.canonicalize() else {
        return Vec::new();
    };
    let of_flag = (real != work_dir).then(|| format!("use --work_dir={}", quote(&real)));

    let inner = SANDBOXES.iter().filter_map(|name| {
        let link = real.join(name);
        let target = link.canonicalize().ok().filter(|target| *target != link)?;
        Some(format!(
            "replace the link {} with a directory, and mount {} on it with `mount --rbind`",
            quote(&link),
            quote(&target)
        ))
    });
    of_flag.into_iter().chain(inner).collect()
}

/// The mounts in sandboxes, of both containerizers. A disk can be mounted at `slaves` itself.
fn count_volumes(table: &[Mount], work_dir: &Path) -> usize {
    let roots = SANDBOXES.iter().map(|name| work_dir.join(name));
    let roots: Vec<PathBuf> = roots.filter_map(|root| root.canonicalize().ok()).collect();

    let parents = table.iter().filter_map(|mount| mount.target.parent());
    parents
        .filter(|parent| roots.iter().any(|root| parent.starts_with(root)))
        .count()
}

//! A symbolic link in `--work_dir`, before a rollback to Apache Mesos.
//!
//! Apache Mesos compares the mount table with the unresolved path. It therefore leaves a volume
//! mounted in an ended task's sandbox, and empties the volume when it collects that sandbox.

use std::path::Path;

use linux::mounts::{self, Mount};
use stout::Release;

use super::Report;
use super::mounts::quote;

/// Needs no other flag than `--work_dir`, because a mistake in the flags is a likely reason for a
/// rollback. `mounts_volumes` says whether later tasks would get mounts.
pub fn check(work_dir: &Path, mounts_volumes: bool, target: Release, report: &mut Report) {
    if target.is_own() {
        return;
    }
    let Some(real) = work_dir.canonicalize().ok().filter(|real| real != work_dir) else {
        return;
    };

    // The playbook recognizes this cause by its words.
    let cause = format!(
        "--work_dir has a symbolic link: use --work_dir={}",
        quote(&real)
    );
    let release = target.name();
    match mounts::table().map(|table| count_volumes(&table, &real)) {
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

/// The mounts in sandboxes, of both containerizers. A disk can be mounted at `slaves` itself.
fn count_volumes(table: &[Mount], work_dir: &Path) -> usize {
    let roots = [work_dir.join("slaves"), work_dir.join("containers")];
    let parents = table.iter().filter_map(|mount| mount.target.parent());
    parents
        .filter(|parent| roots.iter().any(|root| parent.starts_with(root)))
        .count()
}

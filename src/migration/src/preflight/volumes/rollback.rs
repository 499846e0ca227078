//! The volumes that new tasks would not get, or could not use, under an earlier release.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;

use stout::Release;

use super::{Owner, Report, Site, anonymous, tell_of_hidden, warn_of_owners};
use crate::lasting_volumes::{Cause, LAST_THAT_RUNS_WITHOUT, Skipped};

/// The bits of a directory's mode by which an agent knows that it has closed a volume.
const CLOSED_MASK: u32 = 0o4057;
const CLOSED: u32 = 0o4050;

pub fn check(site: &Site<'_>, target: Release, report: &Report) {
    if target > LAST_THAT_RUNS_WITHOUT {
        return;
    }

    if !site.idle_volumes().is_empty() {
        tell_of_hidden(site, report);
    }
    if !target.is_own() {
        warn_of_skipped(site, target, report);
    }
    warn_of_docker(site, target, report);
    warn_of_closed(site, target, report);
}

fn warn_of_skipped(site: &Site<'_>, target: Release, report: &Report) {
    let used = site.launches().flat_map(|launch| launch.skipped());
    // An operator may stop the database before the check.
    let created = site.created.iter();
    let skipped = used.chain(created.filter_map(|(volume, _)| Skipped::by_path(volume)));

    let skipped: BTreeSet<_> = skipped.map(|one| (one.id, one.path, one.cause)).collect();
    for (id, path, cause) in skipped {
        let remedy = match cause {
            Cause::ExecutorInDocker => "first move its custom executor out of Docker",
            Cause::Path => "first change its container_path to a name without '/'",
            Cause::NoParentVolumes => "add volume/sandbox_path to --isolation",
            Cause::SamePath => "first give each volume of its executor its own path",
        };
        report.warn(format!(
            "rollback: {} does not mount the persistent volume '{}' at '{}', so new tasks \
             would run without its data: {remedy}",
            target.name(),
            id.escape_debug(),
            path.escape_debug()
        ));
    }
}

fn warn_of_docker(site: &Site<'_>, target: Release, report: &Report) {
    let mut warnings = anonymous::before_rollback(site, target, report);
    for launch in site.launches() {
        warnings.extend(launch.docker_host_paths().iter().map(|volume| {
            let text = format!(
                "{} ignores the source HOST_PATH of the volume at '{}', so new tasks would run \
                 without its data: first give that path as the volume's host_path",
                target.name(),
                volume.path.escape_debug()
            );
            (Owner::of(&launch), text)
        }));
    }
    warn_of_owners("rollback: ", warnings, report);
}

/// Only this release opens such a directory again, for a container whose user is not its owner.
fn warn_of_closed(site: &Site<'_>, target: Release, report: &Report) {
    for (volume, resource) in &site.created {
        let Some(directory) = containerizer::volume_path(&site.config.work_dir, resource) else {
            continue;
        };
        let found = directory.metadata();

        if found.is_ok_and(|found| found.mode() & CLOSED_MASK == CLOSED) {
            // The path of a role such as `eng/db` has a space.
            let quoted = cli::mesos::output::shell_word(&directory.to_string_lossy());
            report.warn(cli::mesos::output::escaped(&format!(
                "rollback: the persistent volume '{}' is closed to other users, and {} does not \
                 open it: if other users or Docker tasks need it, run `chmod 00755 {quoted}`",
                volume.id,
                target.name()
            )));
        }
    }
}

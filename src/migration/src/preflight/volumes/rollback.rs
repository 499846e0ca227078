//! The volumes that tasks would not get, or could not use, under an earlier release.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use stout::Release;

use super::lines::{self, Finding};
use super::{
    CLOSED, CLOSED_MASK, LAST_THAT_CLOSES_FOR_ROOT, Report, Site, anonymous, chmod, tell_of_hidden,
};
use crate::lasting_volumes::{
    Cause, LAST_THAT_RUNS_WITHOUT, Launch, SHARE_BY_GROUP, Skipped, Wanted,
};
use crate::workload::Volume;

/// The mode of a role's directory that is closed for its Docker tasks.
const CLOSED_ROLE: u32 = 0o4700;

pub fn check(site: &Site<'_>, path_disks: &[&str], target: Release, report: &mut Report) {
    if target <= LAST_THAT_CLOSES_FOR_ROOT {
        warn_of_closed_roles(site, path_disks, target, report);
    }
    if target > LAST_THAT_RUNS_WITHOUT {
        return;
    }

    if !site.idle_volumes().is_empty() {
        tell_of_hidden(site, report);
    }
    let in_docker = anonymous::before_rollback(site, target, report).into_iter();
    let mut problems = Vec::from_iter(in_docker.map(Finding::from));
    let mut warnings = Vec::new();
    for launch in site.launches() {
        let lost = lost(site, &launch, target).into_iter();
        problems.extend(lost.map(|(volume, text)| Finding::of(&launch, volume, text)));

        // The remedy for a pod's persistent volume can take another pod's ephemeral one.
        let scratch = launch.unwritable_scratch().into_iter();
        warnings.extend(scratch.map(|one| Finding::of(&launch, one.volume, one.text)));
    }
    for line in lines::of(problems, report) {
        report.problem(format!("rollback: {line}"));
    }
    for line in lines::of(warnings, report) {
        report.warn(format!("rollback: {line}"));
    }

    if !target.is_own() {
        tell_of_idle(site, target, report);
    }
    warn_of_closed(site, target, report);
}

/// The volumes that a task would lose, each with the cause and the remedy.
fn lost(site: &Site<'_>, launch: &Launch<'_>, target: Release) -> Vec<(Wanted, String)> {
    let mut lost = Vec::new();
    for (volume, path) in launch.handed_over() {
        // On Apache Mesos, a link leads through the executor's sandbox, which keeps the user out.
        let is_unreachable = !target.is_own() && !site.agent.next.mounts;
        if is_unreachable || is_taken_back(site, launch, volume) {
            let volume = Wanted::persistent(&volume.id, path);
            let text = format!(
                "{} under {}, because its task's user is not its executor's: first \
                 {SHARE_BY_GROUP}, or give the pod and the volume's files one user",
                volume.is("would not be writable"),
                target.name()
            );
            lost.push((volume, text));
        }
    }

    for skipped in launch.skipped().iter().filter(|_| !target.is_own()) {
        let (volume, text) = not_mounted(skipped, target);
        // The remedy above also adds that isolator.
        let is_named = lost.iter().any(|(other, _)| *other == volume);
        if !is_named || skipped.cause != Cause::NoParentVolumes {
            lost.push((volume, text));
        }
    }

    for volume in launch.docker_host_paths() {
        let remedy = "first give that path as the volume's host_path, not as a source HOST_PATH";
        let text = runs_without(&volume, target, remedy);
        lost.push((volume, text));
    }
    lost
}

/// Whether the earlier agent gives the volume's directory back to the executor's user. Apache Mesos
/// does that at its start, while the task runs. An executor that runs as root takes nothing.
fn is_taken_back(site: &Site<'_>, launch: &Launch<'_>, volume: &Volume) -> bool {
    let group = launch.group;
    let sandbox = site.config.work_dir.join(format!(
        "slaves/{}/frameworks/{}/executors/{}/runs/latest",
        site.agent_id, group.framework_id, group.executor_id
    ));
    let owner = |path: &Path| path.metadata().map(|found| found.uid()).ok();
    let Some(executor @ 1..) = owner(&sandbox) else {
        return false;
    };

    let mut directories = site.directories().filter(|(one, _)| is_same(one, volume));
    directories.any(|(_, directory)| owner(&directory) != Some(executor))
}

fn is_same(one: &Volume, other: &Volume) -> bool {
    one.id == other.id && one.disk_root == other.disk_root
}

fn runs_without(volume: &Wanted, target: Release, remedy: &str) -> String {
    format!(
        "{} by {}, so new tasks would run without its data: {remedy}",
        volume.is("is not mounted"),
        target.name()
    )
}

fn not_mounted(skipped: &Skipped, target: Release) -> (Wanted, String) {
    let remedy = match skipped.cause {
        Cause::ExecutorInDocker => "first move its custom executor out of Docker",
        Cause::Path => "first change its container_path to a name without '/'",
        Cause::NoParentVolumes => "add volume/sandbox_path to --isolation",
        Cause::SamePath => "first give each volume of its executor its own path",
    };
    let volume = Wanted::persistent(&skipped.id, &skipped.path);
    let text = runs_without(&volume, target, remedy);
    (volume, text)
}

/// An operator may stop the database before the check. Its next task may have another path than
/// the one that the volume was created with, so this is no problem.
fn tell_of_idle(site: &Site<'_>, target: Release, report: &Report) {
    for skipped in site.idle_volumes().into_iter().filter_map(Skipped::by_path) {
        let (_, text) = not_mounted(&skipped, target);
        report.warn(format!("rollback: no task has this volume now. {text}"));
    }
}

/// Only a later release opens such a directory again, for a container whose user is not its owner.
fn warn_of_closed(site: &Site<'_>, target: Release, report: &Report) {
    let is_closed = |path: &PathBuf| {
        path.metadata()
            .is_ok_and(|it| it.mode() & CLOSED_MASK == CLOSED)
    };
    let closed = Vec::from_iter(site.directories().map(|(_, path)| path).filter(is_closed));
    if !closed.is_empty() {
        report.warn(format!(
            "rollback: {} persistent volume(s) are closed to other users, and {} does not open \
             them: if other users or Docker tasks need them, run {}",
            closed.len(),
            target.name(),
            chmod("00755", &closed)
        ));
    }
}

/// No link leads into such a directory yet, because the first one opens it. It outlasts its volumes.
fn warn_of_closed_roles(site: &Site<'_>, path_disks: &[&str], target: Release, report: &Report) {
    let roots = path_disks.iter().chain(&[""]);
    let roots = roots.map(|root| site.config.work_dir.join(root).join("volumes/roles"));
    let listed = roots.flat_map(|root| root.read_dir()).flatten().flatten();
    let mut roles = BTreeSet::from_iter(listed.map(|role| role.path()));

    // The disks of resource providers are not in the flags.
    let volumes = site.directories();
    roles.extend(volumes.filter_map(|(_, path)| Some(path.parent()?.to_owned())));
    let is_closed = |path: &PathBuf| {
        path.metadata()
            .is_ok_and(|it| it.mode() & 0o7777 == CLOSED_ROLE)
    };
    let closed = Vec::from_iter(roles.into_iter().filter(is_closed));
    if !closed.is_empty() {
        report.warn(format!(
            "rollback: the volumes of {} role(s) are closed to all but root and Docker, and {} \
             does not open them: if other tasks of these roles will have volumes, run {}",
            closed.len(),
            target.name(),
            chmod("04755", &closed)
        ));
    }
}

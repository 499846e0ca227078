//! Persistent volumes whose tasks would start without their data after a switch or a rollback.
//!
//! Such a task starts without an error, so nothing else tells the operator. The rules are in
//! [`crate::skipped_volumes`].

use std::collections::BTreeSet;

use agent::flags::AgentFlags;
use agent_core::recovered::{RecoveredSlave, RecoveredState};
use containerizer::Isolation;
use daemon::forks::Daemon;
use serde_json::Value;
use stout::Release;

use super::executors::Executors;
use super::{Report, checkpoints, peers};
use crate::migrate::build::Build;
use crate::skipped_volumes::{self, Agent, Cause, Group, Skipped};
use crate::workload::{Volume, Workload};

/// The last release that mounts only what Apache Mesos mounts.
const LAST_THAT_SKIPS: Release = Release::Own(7);

/// This release leaves a volume out if the image has files at its path.
const PROBES_IMAGES: Release = Release::Own(8);

/// The agent that runs, and what it has stored.
pub struct Predecessor<'a> {
    /// Where it has answered, if it has.
    pub answered: Option<&'a str>,
    pub build: &'a Build,
    pub found: &'a RecoveredState,
    pub executors: &'a Executors,
}

pub async fn check(
    flags: &AgentFlags,
    isolation: &Isolation,
    predecessor: Predecessor<'_>,
    rollback_to: Option<Release>,
    report: &Report,
) {
    let resources = predecessor.found.resources.iter();
    let created = resources.filter_map(|one| Volume::of(&json(proto::json::to_string(one))));
    let created: Vec<Volume> = created.collect();

    let is_ours = matches!(predecessor.build, Build::Ours { .. });
    let may_skip = rollback_to.map_or(!is_ours, |target| target <= PROBES_IMAGES);
    let Some(stored) = predecessor.found.slave.as_ref().filter(|_| may_skip) else {
        return;
    };

    // Only the running agent knows the tasks of frameworks without `checkpoint`.
    let listed = match predecessor.answered {
        Some(address) => {
            let server = peers::server(Daemon::Agent, address);
            peers::ask(Workload::read(&server, stored.id.as_str())).await
        }
        None => None,
    };
    let listed = listed.unwrap_or_default();
    let hides_tasks = lacks_executors(&listed, stored, predecessor.executors);
    let workloads = [listed, checkpointed(stored)];
    let groups = Vec::from_iter(workloads.iter().flat_map(skipped_volumes::groups));
    if hides_tasks {
        tell_of_unseen(&created, &groups, report);
    }

    // Before a switch, the operator may already have added isolators that the running tasks lack.
    let running = predecessor.answered.filter(|_| rollback_to.is_none());
    let has_parent_volumes = match isolation_at(running).await {
        Some(names) => skipped_volumes::has_parent_volumes(&names),
        None => isolation.has("volume/sandbox_path"),
    };

    let default_container = flags.containerizer.default_container_info.as_ref();
    let agent = Agent {
        has_parent_volumes,
        default_container: default_container
            .map_or(Value::Null, |info| json(proto::json::to_string(&**info))),
    };
    let skipped = groups.iter().flat_map(|group| group.skipped(&agent));

    match rollback_to {
        None => warn_before_switch(skipped.collect(), predecessor.build, report),
        Some(target) if target <= LAST_THAT_SKIPS => {
            // An operator may stop the database before the check.
            let idle = created.iter().filter_map(Skipped::by_path);
            warn_before_rollback(skipped.chain(idle), target, report);
        }
        Some(_) => {
            let used = groups.iter().flat_map(Group::volumes);
            warn_of_absolute_paths(used.chain(&created), report);
        }
    }
}

/// The `--isolation` of the agent at this address, if it shows its flags.
async fn isolation_at(address: Option<&str>) -> Option<String> {
    let server = peers::server(Daemon::Agent, address?);
    peers::ask(server.daemon_flags()).await?.remove("isolation")
}

fn json(text: String) -> Value {
    text.parse().unwrap_or_default()
}

/// The running executors and tasks of frameworks with `checkpoint`.
fn checkpointed(agent: &RecoveredSlave) -> Workload {
    let mut workload = Workload::default();
    for run in checkpoints::runs(agent) {
        let infos = run.tasks().filter_map(|task| task.info.as_ref());
        let tasks = infos.flat_map(|info| serde_json::from_str(&proto::json::to_string(info)));
        workload.tasks.extend(tasks);

        let info = run.own_executor().map(proto::json::to_string);
        if let Some(executor) = info.and_then(|info| serde_json::from_str(&info).ok()) {
            let key = (agent.id.to_string(), run.key.0, run.key.1);
            workload.executors.insert(key, executor);
        }
    }
    workload
}

/// Whether a password or an ACL hides a running executor that has no checkpoint either.
fn lacks_executors(listed: &Workload, agent: &RecoveredSlave, running: &Executors) -> bool {
    let mut unstored = running.iter().filter(|(_, process)| !process.checkpoint);
    unstored.any(|((framework_id, executor_id), _)| {
        let key = (
            agent.id.to_string(),
            framework_id.clone(),
            executor_id.clone(),
        );
        !listed.executors.contains_key(&key)
    })
}

fn tell_of_unseen(created: &[Volume], groups: &[Group<'_>], report: &Report) {
    let used = groups.iter().flat_map(Group::volumes);
    let used: BTreeSet<&str> = used.map(|volume| volume.id.as_str()).collect();
    let unseen = created.iter().filter(|one| !used.contains(one.id.as_str()));

    if let count @ 1.. = unseen.count() {
        report.not_checked(format!(
            "whether tasks without `checkpoint` use {count} persistent volume(s), because the \
             agent hides those tasks from this check: run `mesos migrate plan`"
        ));
    }
}

fn warn_before_switch(skipped: BTreeSet<Skipped>, build: &Build, report: &Report) {
    // The checkpoints do not say which program wrote them.
    let condition = match build {
        Build::Unknown => "if Apache Mesos started its task: ",
        _ => "",
    };
    for volume in skipped {
        report.warn(format!("{condition}{}", volume.warning()));
    }
}

fn warn_before_rollback(skipped: impl Iterator<Item = Skipped>, target: Release, report: &Report) {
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

fn warn_of_absolute_paths<'a>(volumes: impl Iterator<Item = &'a Volume>, report: &Report) {
    let absolute = volumes.filter(|volume| volume.path.starts_with('/'));
    let absolute: BTreeSet<_> = absolute.map(|one| (&one.id, &one.path)).collect();

    for (id, path) in absolute {
        report.warn(format!(
            "rollback: {} does not mount the persistent volume '{}' at the absolute path '{}' if \
             the image has files there, so new tasks would run without its data: check the image, \
             or first change its container_path to a relative path",
            PROBES_IMAGES.name(),
            id.escape_debug(),
            path.escape_debug()
        ));
    }
}

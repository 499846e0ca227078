//! The tasks whose next launch fails for a volume, or starts without their data, after a switch, an
//! upgrade or a rollback. The rule is in [`crate::lasting_volumes`].
//!
//! Before a switch these are warnings, because no running task ends, and no launch loses data
//! without an error. After a rollback one does, so there they are problems.

mod anonymous;
mod lines;
mod rollback;

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use agent::flags::AgentFlags;
use agent_core::recovered::{RecoveredSlave, RecoveredState};
use containerizer::Config;
use daemon::forks::Daemon;
use guards::Guard;
use proto::mesos::Resource;
use serde_json::Value;
use stout::{Release, Version};

use self::lines::{Finding, Owner};
use super::executors::{Executors, Key};
use super::settings::Settings;
use super::tasks::agent_id;
use super::{Report, checkpoints, peers};
use crate::lasting_volumes::{
    self, Agent, Concern, Group, Isolators, Launch, Local, Origin, Wanted,
};
use crate::migrate::build::{self, Build};
use crate::workload::{Volume, Workload};

/// The agent that runs, and what it has stored.
pub struct Predecessor<'a> {
    /// Where it has answered, if it has.
    pub answered: Option<&'a str>,
    /// Where it listens on this machine.
    pub local: &'a str,
    pub build: &'a Build,
    pub found: &'a RecoveredState,
    pub executors: &'a Executors,
    /// The roots of the PATH disks in `--resources`.
    pub path_disks: Vec<&'a str>,
}

/// What this machine runs and stores.
struct Site<'a> {
    config: &'a Config,
    agent_id: &'a str,
    agent: Agent,
    /// A task of a framework with `checkpoint` can be in two of them.
    groups: Vec<Group<'a>>,
    /// The running executors that a password or an ACL hides, and that have no checkpoint either.
    hidden: Vec<&'a Key>,
    /// All persistent volumes, with the paths that they were created with.
    created: Vec<(Volume, &'a Resource)>,
}

impl Site<'_> {
    fn launches(&self) -> impl Iterator<Item = Launch<'_>> {
        let groups = self.groups.iter();
        groups.flat_map(|group| group.launches(&self.agent))
    }

    /// The directory of each persistent volume.
    fn directories(&self) -> impl Iterator<Item = (&Volume, PathBuf)> {
        self.created.iter().filter_map(|(volume, resource)| {
            Some((
                volume,
                containerizer::volume_path(&self.config.work_dir, resource)?,
            ))
        })
    }

    /// The persistent volumes that no known task or executor has.
    fn idle_volumes(&self) -> Vec<&Volume> {
        let used = self.groups.iter().flat_map(Group::volumes);
        let used: BTreeSet<&str> = used.map(|volume| volume.id.as_str()).collect();
        let created = self.created.iter().map(|(volume, _)| volume);
        created.filter(|one| !used.contains(&*one.id)).collect()
    }
}

/// The bits of a directory's mode by which an agent knows that it has closed a volume.
const CLOSED_MASK: u32 = 0o4057;
const CLOSED: u32 = 0o4050;

/// The last release that closes the volumes of root's tasks, and no directory of a role.
const LAST_THAT_CLOSES_FOR_ROOT: Release = Release::Own(11);

pub async fn check(
    flags: &AgentFlags,
    config: &Config,
    predecessor: Predecessor<'_>,
    rollback_to: Option<Release>,
    report: &mut Report,
) {
    let Some(stored) = &predecessor.found.slave else {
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
    let hidden = hidden_executors(&listed, stored, predecessor.executors);
    let workloads = [listed, checkpointed(stored)];

    let resources = predecessor.found.resources.iter();
    let created = resources.filter_map(|one| {
        let volume = Volume::of(&json(proto::json::to_string(one)))?;
        Some((volume, one))
    });
    let created = Vec::from_iter(created);

    let mut site = Site {
        config,
        agent_id: stored.id.as_str(),
        agent: settings(flags, config, &created),
        groups: Vec::from_iter(workloads.iter().flat_map(lasting_volumes::groups)),
        hidden,
        created,
    };
    if let Some(target) = rollback_to {
        return rollback::check(&site, &predecessor.path_disks, target, report);
    }

    let mut build = Build::Unknown;
    if let Some(address) = predecessor.answered {
        build = with_release(address, predecessor.build).await;
        site.agent.origin = Origin::of(&build);

        // The operator may already have added isolators that the running tasks lack.
        if let Some(isolation) = running_isolation(address, predecessor.local).await {
            site.agent.running = Isolators::parse(&isolation);
        }
    }
    warn_before_switch(&site, report);
    if !is_later_than(&build, LAST_THAT_CLOSES_FOR_ROOT) {
        tell_of_closing(&site, flags, report);
    }
}

fn warn_before_switch(site: &Site<'_>, report: &mut Report) {
    let in_docker = anonymous::before_switch(site, report).into_iter();
    let mut findings = Vec::from_iter(in_docker.map(Finding::from));
    for launch in site.launches() {
        let concerns = launch.concerns().into_iter();
        findings.extend(concerns.map(|one| Finding::of(&launch, one.volume, one.text)));
    }
    report.tasks_with_volume_warnings = lines::count_owners(&findings);
    for line in lines::of(findings, report) {
        report.warn(line);
    }

    // An operator may stop the database before the check.
    for volume in site.idle_volumes() {
        if let Some(obstacle) = site.agent.obstacle_of_disk(volume) {
            let volume = Wanted::of(volume);
            report.warn(Concern::refused(&site.agent, &volume, &obstacle, None).text);
        }
    }

    if site.agent.origin != Origin::Current {
        tell_of_hidden(site, report);
    }
}

/// An agent that has exclusive volumes will probably get more. The existing ones are not changed.
fn tell_of_closing(site: &Site<'_>, flags: &AgentFlags, report: &Report) {
    let names = flags.security.disabled_guards.as_deref();
    let disabled = guards::parse(names.unwrap_or_default());
    let is_off = disabled.is_ok_and(|all| all.contains(&Guard::PrivateDirectories));
    if is_off {
        return;
    }

    let links = site.config.has_mesos() && !site.agent.next.mounts;
    let has_exclusive = site.created.iter().any(|(volume, _)| !volume.is_shared);
    if links && has_exclusive && site.agent.origin != Origin::Current {
        report.warn(
            "the new persistent volumes of tasks that do not run as root will be closed to other \
             users. If a backup needs one, open it with `chmod 00755`",
        );
    }
    if links && site.config.docker.is_some() && !site.created.is_empty() {
        report.warn(
            "the persistent volumes of a new role will be closed to all but root while only Docker \
             tasks use them. If a backup needs them, run `chmod 04755` on volumes/roles/ROLE",
        );
    }

    let is_reopened = |path: &Path| {
        let found = path.metadata();
        found.is_ok_and(|it| it.uid() == 0 && it.mode() & (CLOSED_MASK | 0o020) == CLOSED)
    };
    let reopened = site.directories().map(|(_, path)| path);
    let reopened = Vec::from_iter(reopened.filter(|path| is_reopened(path)));
    if !reopened.is_empty() {
        report.warn(format!(
            "a root task's next launch opens {} closed persistent volume(s) to other users, so \
             that the task can switch its user. To keep them closed, run {}",
            reopened.len(),
            chmod("00750", &reopened)
        ));
    }
}

/// The command, as a warning shows it. The path of a role such as `eng/db` has a space.
fn chmod(mode: &str, paths: &[PathBuf]) -> String {
    let quote = |path: &PathBuf| cli::mesos::output::shell_word(&path.to_string_lossy());
    let paths = Vec::from_iter(paths.iter().map(quote)).join(" ");
    cli::mesos::output::escaped(&format!("`chmod {mode} {paths}`"))
}

fn tell_of_hidden(site: &Site<'_>, report: &Report) {
    let names = site.hidden.iter();
    let names = names.map(|(_, id)| format!("executor '{}'", id.escape_debug()));

    if !site.hidden.is_empty() {
        report.not_checked(format!(
            "the volumes of {}, because the agent hides tasks without `checkpoint` from this \
             check: run `mesos migrate plan`",
            Vec::from_iter(names).join(", ")
        ));
    }
}

/// Those of the agent that is to start, as if it had also started the running tasks.
fn settings(flags: &AgentFlags, config: &Config, created: &[(Volume, &Resource)]) -> Agent {
    let isolators = Isolators::of(&config.isolation);
    let default_container = flags.containerizer.default_container_info.as_ref();
    let docker = config.docker.as_ref();

    Agent {
        origin: Origin::Unknown,
        running: isolators,
        next: isolators,
        default_container: default_container
            .map_or(Value::Null, |info| json(proto::json::to_string(&**info))),
        sandbox_directory: config.sandbox_directory.to_string_lossy().into_owned(),
        is_guarded: Agent::is_guarded_with(flags.security.disabled_guards.as_deref()),
        switches_user: flags.executors.switch_user,
        has_volume_groups: config.volume_groups.is_some(),
        has_mesos_image: docker.is_some_and(|docker| docker.mesos_image.is_some()),
        is_docker_unprivileged: docker.is_some_and(|docker| docker.unprivileged),
        local: Some(Local {
            keeps_data: containerizer::docker::survey::keeps_data,
            in_agents_container: in_own_container(config, created),
        }),
    }
}

/// Finds nothing unless this program runs in the agent's container.
fn in_own_container(config: &Config, all: &[(Volume, &Resource)]) -> BTreeSet<(String, String)> {
    let table = linux::mounts::table().unwrap_or_default();
    let on_disks = all.iter().filter(|(volume, resource)| {
        let directory = containerizer::volume_path(&config.work_dir, resource);
        let directory = directory.filter(|_| !volume.disk_root.is_empty());
        directory.is_some_and(|path| containerizer::ends_before(&table, &path, &config.work_dir))
    });
    let keys = on_disks.map(|(volume, _)| (volume.disk_root.clone(), volume.id.clone()));
    keys.collect()
}

async fn with_release(address: &str, build: &Build) -> Build {
    let mut build = build.clone();
    if let Build::Ours { release, .. } = &mut build {
        let server = peers::server(Daemon::Agent, address);
        *release = peers::ask(build::release(server)).await.flatten();
    }
    build
}

fn is_later_than(build: &Build, last: Release) -> bool {
    let Build::Ours {
        release: Some(release),
        ..
    } = build
    else {
        return false;
    };
    Version::parse(release).is_ok_and(|it| it.major > 0 || Release::Own(it.minor) > last)
}

/// The `--isolation` of the running agent. If that wants a password, its process shows the flag.
async fn running_isolation(address: &str, local: &str) -> Option<String> {
    let server = peers::server(Daemon::Agent, address);
    if let Some(mut flags) = peers::ask(server.daemon_flags()).await {
        return flags.remove("isolation");
    }

    let settings = Settings::of_process(agent_id::listener(local)?).ok()?;
    let value = settings.flag("isolation").unwrap_or_default();
    match value.strip_prefix("file://") {
        Some(path) => Some(std::fs::read_to_string(path).ok()?.trim().to_owned()),
        None => Some(value),
    }
}

fn json(text: String) -> Value {
    text.parse().unwrap_or_default()
}

/// The running executors and tasks of frameworks with `checkpoint`.
fn checkpointed(agent: &RecoveredSlave) -> Workload {
    let mut workload = Workload::default();
    for framework in &agent.frameworks {
        let user = framework.info.as_ref().map(|info| info.user.clone());
        let id = framework.id.to_string();
        workload.users.insert(id, user.unwrap_or_default());
    }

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

fn hidden_executors<'a>(
    listed: &Workload,
    agent: &RecoveredSlave,
    running: &'a Executors,
) -> Vec<&'a Key> {
    let unstored = running.iter().filter(|(_, process)| !process.checkpoint);
    let hidden = unstored.map(|(key, _)| key).filter(|(framework_id, id)| {
        let key = (agent.id.to_string(), framework_id.clone(), id.clone());
        !listed.executors.contains_key(&key)
    });
    hidden.collect()
}

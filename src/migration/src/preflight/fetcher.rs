//! What the fetcher does differently from that of Apache Mesos and of our earlier releases.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agent_core::recovered::RecoveredSlave;
use cli::mesos::output::escaped;
use containerizer::{Config, checkpoint, paths};
use daemon::forks::Daemon;
use proto::mesos::CommandInfo;
use proto::mesos::command_info::Uri;
use proto::mesos::slave::ContainerConfig;
use stout::{Version, downloads, secrets};

use super::mounts::quote;
use super::{Report, checkpoints, guard_notes, peers};
use crate::migrate::build::{self, Build};

/// The first release that hides a URI's secrets.
const HIDES_SECRETS: (u32, u32) = (0, 11);
/// The first release that fails a task whose archive would change a volume's file.
const REFUSES_CHANGES: (u32, u32) = (0, 12);

/// `running` is the address of the agent that runs, and its build.
pub async fn check(
    agent: &Config,
    running: Option<(&str, &Build)>,
    checkpoints: Option<&RecoveredSlave>,
    report: &Report,
) {
    check_old_cache(&agent.fetcher_cache_dir, report);
    let release = release(running).await;
    if release >= Some(REFUSES_CHANGES) {
        return;
    }

    let names = containers_with_secret_uris(&agent.runtime_dir, checkpoints);
    if release < Some(HIDES_SECRETS) && !names.is_empty() {
        report.warn(escaped(&format!(
            "a URI of {} has a login or a query, which Apache Mesos and Mesos in Rust 0.10 write \
             to the task's stderr: if it is a secret, change it after the restart",
            guard_notes::list(&names)
        )));
    }

    let names = containers_with_archives(&agent.runtime_dir);
    if !names.is_empty() {
        report.warn(escaped(&format!(
            "at the next launch of {}: a fetched archive that would change a file in a persistent \
             volume fails the task, as an initial database does once it has rows. Remove such \
             files from the archive, or give them another path and let the command copy them",
            guard_notes::list(&names)
        )));
    }
}

/// `None` for Apache Mesos, and if it is not known.
async fn release(running: Option<(&str, &Build)>) -> Option<(u32, u32)> {
    let Some((address, Build::Ours { .. })) = running else {
        return None;
    };
    let text = peers::ask(build::release(peers::server(Daemon::Agent, address))).await??;
    let release = Version::parse(&text).ok()?;
    Some((release.major, release.minor))
}

fn read_config(runtime_dir: &Path, id: &str) -> Option<ContainerConfig> {
    let path = paths::container(runtime_dir, id).join(paths::CONFIG);
    checkpoint::read_message(&path).ok()?
}

/// A pod's task is named by its executor. Only its executor's checkpoint shows a Docker container.
fn containers_with_secret_uris(
    runtime_dir: &Path,
    agent: Option<&RecoveredSlave>,
) -> BTreeSet<String> {
    let of_mesos = paths::list(runtime_dir).into_iter().filter_map(|id| {
        read_config(runtime_dir, &id).filter(|config| has_secret_uri(&config.command_info))?;
        let root = id.split('.').next()?;
        Some(guard_notes::name(root, &read_config(runtime_dir, root)?))
    });

    let runs = agent.into_iter().flat_map(checkpoints::runs);
    let of_docker = runs.filter_map(|run| {
        let command = run.executor()?.command.as_ref()?;
        let is_named = run.containerizer() == Some("docker") && has_secret_uri(command);
        is_named.then(|| format!("executor '{}'", run.key.1))
    });
    of_mesos.chain(of_docker).collect()
}

/// Earlier agents cannot fetch inline content, so they have shown none.
fn has_secret_uri(command: &CommandInfo) -> bool {
    let uris = command.uris.iter().map(|uri| uri.value.as_str());
    let mut remote = uris.filter(|uri| downloads::inline_content(uri).is_none());
    remote.any(|uri| secrets::uri(uri) != uri)
}

/// The Mesos containers that have a persistent volume, and have unpacked an archive. A pod's task
/// can also reach its executor's volume, and is then named by that executor.
fn containers_with_archives(runtime_dir: &Path) -> BTreeSet<String> {
    let read = |id: &str| read_config(runtime_dir, id);
    let name = |id: String| -> Option<String> {
        let config = read(&id).filter(|one| one.command_info.uris.iter().any(is_unpacked))?;
        if has_persistent_volume(&config) {
            return Some(guard_notes::name(&id, &config));
        }

        let (parent_id, _) = id.rsplit_once('.').filter(|_| has_sandbox_path(&config))?;
        let parent = read(parent_id).filter(has_persistent_volume)?;
        Some(guard_notes::name(parent_id, &parent))
    };
    let ids = paths::list(runtime_dir).into_iter();
    ids.filter_map(name).collect()
}

fn has_persistent_volume(config: &ContainerConfig) -> bool {
    let mut disks = config.resources.iter().filter_map(|one| one.disk.as_ref());
    disks.any(|disk| disk.persistence.is_some())
}

fn has_sandbox_path(config: &ContainerConfig) -> bool {
    let volumes = config.container_info.iter().flat_map(|info| &info.volumes);
    let mut sources = volumes.filter_map(|volume| volume.source.as_ref());
    sources.any(|source| source.sandbox_path.is_some())
}

fn is_unpacked(uri: &Uri) -> bool {
    let mut names = uri.output_file.iter().chain([&uri.value]);
    uri.extract() && !uri.executable() && names.any(|name| launch::fetcher::is_archive(name))
}

/// Earlier agents have their files in the directory itself, or in a directory for each user.
fn check_old_cache(cache_dir: &Path, report: &Report) {
    let entries = |directory: &Path| -> Vec<PathBuf> {
        let entries = directory.read_dir().into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect()
    };
    let top = entries(cache_dir);
    let is_of_user = |path: &&PathBuf| !name_of(path).starts_with("agent-");
    let below = top.iter().filter(is_of_user).flat_map(|one| entries(one));

    let mut all = below.chain(top.iter().cloned());
    if let Some(file) = all.find(|path| is_cached_file(name_of(path))) {
        report.warn(format!(
            "this agent neither uses nor deletes the files that earlier agents have cached, such \
             as {}: delete them when no such agent runs on this machine",
            quote(&file)
        ));
    }
}

fn name_of(path: &Path) -> &str {
    let name = path.file_name().and_then(|name| name.to_str());
    name.unwrap_or_default()
}

/// Such as `c12-app.tar`.
fn is_cached_file(name: &str) -> bool {
    let parts = name.strip_prefix('c').and_then(|rest| rest.split_once('-'));
    parts.is_some_and(|(serial, _)| serial.parse::<u64>().is_ok())
}

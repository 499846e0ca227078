//! What is different when the daemon to be replaced is a fork, or a fork is to take over again. See docs/forks.md.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use agent::flags::AgentFlags;
use daemon::forks::{self, Daemon};

use super::{Report, peers};
use crate::migrate::build::{self, Build};

/// Warns of the features that the daemon at `address` has as a fork. If its `/flags` need authentication, only `given` tells.
/// `docker_cni` is the flag of the new agent.
pub async fn check_predecessor(
    address: &str,
    daemon: Daemon,
    given: BTreeMap<String, String>,
    docker_cni: Option<bool>,
    report: &mut Report,
) {
    let server = peers::server(daemon, address);
    let version = peers::ask(server.version()).await.unwrap_or_default();
    let shown = peers::ask(server.daemon_flags()).await;
    if shown.is_none() && !matches!(build::identify(&server, None).await, Build::Ours { .. }) {
        report.not_checked(format!(
            "the flags of {address}, which it does not show. Only the new flags were searched for \
             the features of a fork"
        ));
    }

    let mut flags = shown.unwrap_or(given);
    // This build has the flag too. Its tag is that of Apache Mesos, and clusterd's is not.
    if version.git_tag.as_deref() == Some(stout::MESOS_VERSION) {
        flags.remove("cleanup_log_files");
    }
    let Some(fork) = forks::identify(&version.version, &flags) else {
        return;
    };
    report.fine(format!("{address} runs {fork}: see docs/forks.md"));
    for note in forks::notes(fork, daemon, &flags) {
        report.warn(note);
    }
    if docker_cni.is_none() && forks::attaches_docker_tasks(fork, &flags) {
        report.problem(forks::CHOOSE_DOCKER_CNI);
    }
}

/// The containers below a v2 cgroup that lack the child `leaf`, from which forks tell a container's controllers.
fn without_leaf(parent: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(parent).into_iter().flatten().flatten();
    let cgroups = entries
        .map(|entry| entry.path())
        .filter(|path| path.is_dir());
    let of_container = |cgroup: PathBuf| {
        let nested = without_leaf(&cgroup.join("mesos"));
        let own = Some(cgroup).filter(|cgroup| !cgroup.join("leaf").is_dir());
        own.into_iter().chain(nested)
    };
    cgroups.flat_map(of_container).collect()
}

/// Warns of what Mesos 1.12 and clusterd would lose or refuse after a rollback. Only they can take over on cgroups v2.
pub fn check_rollback(flags: &AgentFlags, report: &Report) {
    let settings = &flags.cgroups;
    let root = settings.cgroups_root.trim_start_matches('/');
    let root = Path::new(&settings.cgroups_hierarchy).join(root);
    if !root.join("cgroup.subtree_control").exists() {
        return;
    }
    let warn = |text: String| report.warn(format!("rollback to clusterd or Mesos 1.12: {text}"));
    let own = root.join("slave");
    let mut containers = without_leaf(&root);
    containers.retain(|cgroup| *cgroup != own);
    if let Some(example) = containers.iter().min() {
        warn(format!(
            "{} containers that this build launched, such as {}, would keep running, but without OOM reports, updates and \
             statistics, and their GPUs would count as free. Drain the agent first",
            containers.len(),
            example.display()
        ));
    }
    let processes = std::fs::read_to_string(own.join("cgroup.procs")).unwrap_or_default();
    // One is the agent.
    if processes.lines().count() > 1 {
        warn(format!(
            "it kills the Docker executors and loggers in {} as orphans. Drain the agent first",
            own.display()
        ));
    }
    if settings.cgroups_limit_swap {
        warn("it does not start with --cgroups_limit_swap on cgroups v2: remove it".to_owned());
    }
}

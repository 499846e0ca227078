//! A master: its registry and its place among the others.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use daemon::forks::Daemon;
use libprocess::{Config, Node};
use master::flags::Registry;
use proto::mesos::internal::Registry as Contents;
use state_store::{Log, LogConfig, LogStorage, State};
use stout::Release;

use super::{
    Report, added_routes, extensions, flags, forks, peers, required_mounts, rollback, tls, upgrade,
};

/// How often a directory is copied in which somebody writes.
const COPIES: usize = 5;

/// Checks the flags `argv`, and what they point at.
pub async fn check(argv: Vec<String>, rollback_to: Option<Release>, report: &mut Report) {
    let Some(flags) = flags::tell(master::plan::examine(&argv, &flags::environment()), report)
    else {
        return;
    };
    extensions::check(&argv, &flags, rollback_to, report);
    let disabled_guards = flags.security.disabled_guards.as_deref();
    extensions::check_guards(disabled_guards, rollback_to, report);
    let work_dir = flags.registry.work_dir.as_deref();
    required_mounts::check(Daemon::Master, work_dir, rollback_to, report);
    added_routes::check(&flags, rollback_to, report);

    let place = upgrade::Place::of(flags.address.listen())
        .await
        .map_err(|text| report.problem(text))
        .ok();
    if place.is_none() {
        report.not_checked("the running master and TLS, which need that address");
    }
    let mut address = place.as_ref().map_or_else(
        || format!("127.0.0.1:{}", flags.address.port),
        |place| place.local.clone(),
    );
    if let Some(place) = &place
        && let Some((answered, version)) =
            upgrade::check_predecessor(place, upgrade::OF_MASTER, report).await
    {
        let daemon = Daemon::Master;
        upgrade::check_own_release(daemon, &answered, report).await;
        super::passwords::check_predecessor(daemon, &answered, &argv, report).await;
        let build = peers::build_name(daemon, &answered, &version).await;
        report.warn(format!(
            "{build} serves {answered}: stop that master before you start this one"
        ));
        forks::check_predecessor(&answered, daemon, flags::given(&argv), None, report).await;
        if rollback_to.is_none() {
            added_routes::check_predecessor(&answered, &flags, report).await;
        }
        address = answered;
    }
    match flags.registry.storage(flags.election.zk.is_some()) {
        Ok(Registry::ReplicatedLog { work_dir, quorum }) => {
            let path = Path::new(&work_dir).join("replicated_log");
            // The file of an earlier package stays, also on a machine that never ran a master.
            if quorum == 1 && flags.election.zk.is_some() && !path.exists() {
                report.warn(
                    "with --quorum=1, this master can lead alone with an empty registry. If the \
                     cluster has other masters, give it their quorum before its first start",
                );
            }
            check_registry(&path, rollback_to, report).await
        }
        Ok(_) => report.warn(
            "the registry is kept in memory: the list of agents is lost when this master stops",
        ),
        Err(error) => report.problem(error),
    }
    let mut leader = address;
    if let Some(zk) = &flags.election.zk {
        match peers::leader(&zk.value).await {
            Ok(found) => {
                report.fine(peers::describe_leader(&found).await);
                leader = found.address;
            }
            Err(text) => report.not_checked(format!("the leader's version: {text}")),
        }
    }
    if let Some(target) = rollback_to {
        rollback::check_agents(&leader, target, report).await;
    }

    if let Some(tls) = place.and_then(|place| tls::Check::new(&place, rollback_to, report)) {
        let zk = flags.election.zk.as_ref().map(|zk| zk.value.as_str());
        let peers = find_peers(&leader, zk, report).await;
        tls.run(peers, report).await;
    }
}

/// The programs to which this master would connect.
async fn find_peers(
    leader: &str,
    zk: Option<&str>,
    report: &Report,
) -> Vec<(&'static str, String)> {
    let members = peers::members(leader).await;
    if members.is_none() && peers::listens(leader).await {
        report.not_checked(format!(
            "TLS with agents and schedulers, which {leader} does not list. \
             Run mesos-preflight on every agent before you restart this master"
        ));
    }

    let mut found = members.unwrap_or_default();
    if let Some(zk) = zk {
        found.extend(peers::masters(zk).await);
    }
    found
}

async fn check_registry(path: &Path, rollback_to: Option<Release>, report: &mut Report) {
    if !path.exists() {
        return report.warn(format!(
            "there is no registry at {} yet: this master will copy it from the other masters, or create it in a new cluster",
            path.display()
        ));
    }
    match read_copy(path).await {
        Ok(registry) => {
            rollback::check_registry(&registry, rollback_to, report);
            let admitted = registry.slaves.map_or(0, |slaves| slaves.slaves.len());
            let unreachable = registry.unreachable.map_or(0, |slaves| slaves.slaves.len());
            report.fine(format!("the registry at {} can be read: {admitted} admitted agents, {unreachable} unreachable", path.display()));
        }
        Err(text) => report.problem(format!(
            "the registry at {} cannot be read: {text}",
            path.display()
        )),
    }
}

/// Fails if there is anything of that name: it may be somebody's trap.
fn private_directory() -> std::io::Result<tempfile::TempDir> {
    tempfile::Builder::new()
        .prefix(&format!("mesos-preflight-{}", std::process::id()))
        .rand_bytes(0)
        .permissions(std::fs::Permissions::from_mode(0o700))
        .tempdir()
}

/// The registry as this replica alone knows it, read from a copy: the log is its master's.
async fn read_copy(path: &Path) -> Result<Contents, String> {
    let mut last = String::new();
    for _ in 0..COPIES {
        let copy =
            private_directory().and_then(|copy| copy_files(path, copy.path()).map(|()| copy));
        let copy = copy.map_err(|error| {
            format!(
                "it cannot be copied to {}: {}",
                std::env::temp_dir().display(),
                stout::strerror(&error)
            )
        })?;
        // A copy of a log that is just written may not fit together.
        match read(copy.path().to_owned()).await {
            Ok(registry) => return Ok(registry),
            Err(text) => last = text,
        }
    }
    Err(last)
}

fn copy_files(from: &Path, to: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        match std::fs::copy(entry.path(), to.join(entry.file_name())) {
            // Compacted away meanwhile.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            copied => drop(copied?),
        }
    }
    Ok(())
}

async fn read(path: PathBuf) -> Result<Contents, String> {
    let node = Node::bind(Config::loopback())
        .await
        .map_err(|error| error.to_string())?;
    let log = Log::start(
        node,
        LogConfig {
            path,
            quorum: 1,
            auto_initialize: false,
        },
    )
    .await
    .map_err(|error| error.to_string())?;
    let mut state = State::new(LogStorage::new(log));
    let fetched =
        tokio::time::timeout(std::time::Duration::from_secs(60), state.fetch("registry")).await;
    let variable = fetched
        .map_err(|_| "this replica has not recovered")?
        .map_err(|error| error.to_string())?;
    proto::decode(variable.value().clone()).map_err(|error| error.to_string())
}

//! Brings a command's URIs into the sandbox by a helper process, past the cache or through it.
//!
//! Upstream: `src/slave/containerizer/fetcher.cpp`.

mod cache;
mod cause;
mod own_directory;
mod size;
mod steps;
pub(crate) mod survivors;
mod uri;

use std::collections::{BTreeMap, HashMap};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use proto::json::{Json, Sorted};
use proto::mesos::DurationInfo;
use proto::mesos::fetcher::FetcherInfo;
use proto::mesos::fetcher::fetcher_info::{Item, item::Action};
use proto::mesos::slave::ContainerConfig;

use crate::concurrency::blocking::{self, Dependency};
use crate::host::process::Handle;
use crate::host::spawn::{Command, spawn};
use crate::files::sandbox;
use crate::host::process;
use crate::{Config, placement};
use cache::{Cache, Claim};
use own_directory::OwnDirectory;
pub use steps::Fetcher;

/// The fetcher gets all URIs in one variable, which Linux limits.
const TOO_LONG: &str = "Could not fetch: the URIs of a task may have about 128 KiB in all, including the Base64 of data: URIs. \
    Put large files on a server, or into the image";

/// As whom files are fetched.
fn user(container: &ContainerConfig) -> Option<String> {
    container.command_info.user.clone().or_else(|| container.user.clone())
}

/// How large the files are that the cache does not have, by their URIs; or why that is not known.
pub type Sizes = HashMap<String, Result<u64, String>>;

/// Claims what the container wants through the cache. Blocks.
pub fn claim(directory: &OwnDirectory, cache: &Arc<Cache>, container: &ContainerConfig, sizes: &Sizes) -> Vec<Claim> {
    let uris: Vec<Option<&str>> =
        container.command_info.uris.iter().map(|uri| uri.cache().then_some(uri.value.as_str())).collect();
    if let Err(error) = directory.make() {
        tracing::warn!("Fetching past the cache '{}': {error}", directory.path().display());
        return uris.iter().map(|_| Claim::Bypass).collect();
    }
    // A file without a size has been evicted since it was looked for.
    let size = |uri: &str| sizes.get(uri).cloned().unwrap_or_else(|| Err("The cache has just lost it".to_owned()));
    cache.claim(user(container).as_deref(), &uris, size)
}

/// Waits until what others download is there. What failed is fetched past the cache.
pub async fn await_downloads(claims: &mut [Claim]) {
    let mut mine: Vec<String> = Vec::new();
    for claim in claims {
        match claim {
            Claim::Bypass => {}
            Claim::Download(lease) => mine.push(lease.filename()),
            // The same URI twice in one command.
            Claim::Retrieve(lease) if mine.contains(&lease.filename()) => {}
            Claim::Retrieve(lease) => {
                if !lease.ready().await {
                    *claim = Claim::Bypass;
                }
            }
        }
    }
}

/// Tells the cache how the downloads went. Blocks.
pub fn finish(claims: &[Claim], succeeded: bool) {
    for claim in claims {
        match claim {
            Claim::Download(lease) => lease.finish(succeeded),
            Claim::Bypass | Claim::Retrieve(_) => {}
        }
    }
}

fn order(config: &Config, cache: &Cache, container: &ContainerConfig, claims: &[Claim]) -> FetcherInfo {
    let user = user(container);
    let directory = cache.directory(user.as_deref());
    let items = container.command_info.uris.iter().zip(claims).map(|(uri, claim)| {
        let (action, lease) = match claim {
            Claim::Bypass => (Action::BypassCache, None),
            Claim::Download(lease) => (Action::DownloadAndCache, Some(lease)),
            Claim::Retrieve(lease) => (Action::RetrieveFromCache, Some(lease)),
        };
        Item { uri: uri.clone(), action: action as i32, cache_filename: lease.map(cache::Lease::filename) }
    });
    FetcherInfo {
        sandbox_directory: container.directory.clone(),
        cache_directory: Some(directory.to_string_lossy().into_owned()),
        items: items.collect(),
        user,
        frameworks_home: Some(config.frameworks_home.clone()).filter(|home| !home.is_empty()),
        stall_timeout: Some(DurationInfo { nanoseconds: config.fetcher_stall_timeout.as_nanos() }),
    }
}

fn sorted_json(info: &FetcherInfo) -> String {
    let mut text = String::new();
    Sorted(info).write(&mut text);
    text
}

/// The agent's environment without Mesos's own variables, but with those for logging.
fn surroundings(config: &Config) -> BTreeMap<String, String> {
    const KEPT: [&str; 6] = [
        "MESOS_EXTERNAL_LOG_FILE",
        "MESOS_INITIALIZE_DRIVER_LOGGING",
        "MESOS_LOG_DIR",
        "MESOS_LOGBUFSECS",
        "MESOS_LOGGING_LEVEL",
        "MESOS_QUIET",
    ];
    let mut environment: BTreeMap<String, String> = launch::environment::current();
    environment.retain(|name, _| {
        let ours = name.starts_with("LIBPROCESS_") || name.starts_with("MESOS_");
        !ours || KEPT.contains(&name.to_ascii_uppercase().as_str())
    });
    if let Some(home) = &config.hadoop_home {
        environment.insert("HADOOP_HOME".to_owned(), home.clone());
    }
    environment.entry("LIBPROCESS_IP".to_owned()).or_insert_with(|| "127.0.0.1".to_owned());
    environment
}

/// The value of [`launch::fetcher::VOLUMES_VARIABLE`].
fn deep_volumes(container: &ContainerConfig) -> String {
    let others = container.container_info.iter().flat_map(|info| &info.volumes).map(|volume| volume.container_path.as_str());
    let paths = placement::persistent(&container.resources).map(placement::asked_path).chain(others);
    let is_usable = |path: &&str| path.len() < libc::PATH_MAX as usize && !path.contains(['\0', '\n']);
    Vec::from_iter(paths.filter(|path| !path.starts_with('/') && path.contains('/')).filter(is_usable)).join("\n")
}

fn environment(config: &Config, info: &FetcherInfo, volumes: &str) -> BTreeMap<String, String> {
    let mut environment = surroundings(config);
    if !volumes.is_empty() {
        environment.insert(launch::fetcher::VOLUMES_VARIABLE.to_owned(), volumes.to_owned());
    }
    environment.extend(crate::host::users::variable(info.user.as_deref()));
    environment.insert("MESOS_FETCHER_INFO".to_owned(), sorted_json(info));
    environment.insert(guards::VARIABLE.to_owned(), guards::disabled());
    environment
}

/// The error of a fetch whose container is destroyed. It names the first URIs, without credentials and queries.
pub fn interrupted(container: &ContainerConfig) -> String {
    const NAMED: usize = 5;
    let uris = &container.command_info.uris;
    let mut names: Vec<String> = uris.iter().take(NAMED).map(|uri| format!("'{}'", stout::secrets::uri(&uri.value))).collect();
    names.extend((uris.len() > NAMED).then(|| "...".to_owned()));
    format!("Container is being destroyed during fetching of {}", names.join(", "))
}

/// A running fetch.
pub struct Fetch {
    handle: Handle,
    log: std::fs::File,
    uris: Vec<String>,
}

/// Whether the command's user is not the container's.
pub fn has_other_user(container: &ContainerConfig) -> bool {
    user(container) != container.user
}

/// What remains of a fetch without URIs: the container's output belongs to the command's user, even if the agent switches to none. Blocks.
pub fn fetch_nothing(container: &ContainerConfig) -> Result<(), String> {
    sandbox::open(Path::new(&container.directory), user(container).as_deref()).map(drop)
}

/// Starts a fetch. Blocks.
pub fn start(config: &Config, info: FetcherInfo, volumes: &str) -> Result<Fetch, String> {
    let output = sandbox::open(Path::new(&info.sandbox_directory), info.user.as_deref())?;
    let path = config.launcher_dir.join("mesos-fetcher");
    let path: PathBuf = path.canonicalize().map_err(|_| "Could not fetch URIs: failed to find mesos-fetcher".to_owned())?;
    let null = std::fs::File::open("/dev/null").map_err(|error| stout::strerror(&error))?;
    let pid = spawn(&Command {
        path: &path,
        arguments: &[path.to_string_lossy().into_owned()],
        environment: &environment(config, &info, volumes),
        standard: [null.as_raw_fd(), output.stdout.as_raw_fd(), output.stderr.as_raw_fd()],
        inherit: &[],
        session: true,
    })
    .map_err(|error| match error.kind() {
        std::io::ErrorKind::ArgumentListTooLong => TOO_LONG.to_owned(),
        _ => format!("Failed to execute mesos-fetcher: {}", stout::strerror(&error)),
    })?;
    let handle = Handle::open(pid).map_err(|error| format!("Failed to watch mesos-fetcher: {}", stout::strerror(&error)))?;
    Ok(Fetch { handle, log: output.stderr, uris: info.items.into_iter().map(|item| item.uri.value).collect() })
}

impl Fetch {
    /// Waits for the end. The error is what the task's status says.
    pub async fn wait(self, container: &str) -> Result<(), String> {
        self.handle.ended().await;
        match self.handle.reap() {
            Some(0) => Ok(()),
            Some(status) => {
                let cause = blocking::run(Dependency::Local, move || cause::read(&self.log, &self.uris)).await;
                let cause = cause.ok().flatten().map(|cause| format!(": {cause}")).unwrap_or_default();
                Err(format!("Failed to fetch all URIs for container '{container}': {}{cause}", launch::wait_status::describe(status)))
            }
            None => Err("No status available from mesos-fetcher".to_owned()),
        }
    }
}

/// Kills a fetch with everything that it started. Blocks.
pub fn kill(pid: i32) {
    if let Err(error) = process::kill_helper(pid, std::time::Duration::from_secs(10)) {
        tracing::warn!("Failed to kill the fetcher {pid}: {error}");
    }
}

//! Start-up, signals and exit of `mesos-agent` (upstream: src/slave/main.cpp).

use std::os::unix::fs::PermissionsExt as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use agent_core::event::Signal;
use agent_core::{Agent, Event};
use containerizer::{Containerizer, PluginVolumes};
use daemon::obstacles::{quietly, together};
use daemon::reload::Reload;
use daemon::{Ended, Listen, ListenError, LogControl, Signals, authorization};
use libprocess::metrics::Metrics;
use libprocess::Node;
use libprocess::processes::{self, SnapshotRateLimit, Standard};
use stout::flags::Loaded;
use tokio::signal::unix::{SignalKind, signal};

use crate::flags::{AddressFlags, AgentFlags, SecurityFlags};
use crate::http::{self, Context};
use crate::local_providers::{LocalProviders, Profiles, Surroundings};
use crate::shell::{Handle, Input, PROCESS_ID, Parts, Shell};
use crate::{executor_socket, image_gc, intake, launcher_dir, metrics, modules, obstacles, process_one, recovery, reload, series, settings, work_dir_lock};

/// Why an agent could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Flags(#[from] stout::flags::FlagsError),
    #[error(transparent)]
    Settings(#[from] settings::SettingsError),
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error(transparent)]
    Environment(#[from] libprocess::ConfigError),
    #[error(transparent)]
    Bind(#[from] libprocess::BindError),
    #[error(transparent)]
    Process(#[from] libprocess::SpawnError),
    /// A file of credentials, and the flag that names it.
    #[error("{0} (see --{1} flag)")]
    Credentials(security::CredentialsError, &'static str),
    /// Authentication is asked for and cannot be done.
    #[error("{0}")]
    Authentication(String),
    /// `--acls` is wrong.
    #[error("{0}")]
    Authorization(String),
    /// `--agent_subsystems` cannot be had.
    #[error("{0}")]
    Cgroups(String),
    /// `--http_executor_domain_sockets` cannot be had.
    #[error("{0}")]
    ExecutorSocket(String),
    /// The machine lacks what launcher or isolators need.
    #[error("Failed to create a containerizer: {0}")]
    Containerizer(String),
    /// `--csi_plugin_config_dir` is no directory.
    #[error("Failed to initialize the CSI server: {0}")]
    PluginVolumes(String),
    /// `--resource_provider_config_dir` is no directory.
    #[error("Failed to create local resource provider daemon: {0}")]
    LocalProviders(String),
    #[error("Failed to initialize: {0}")]
    Runtime(#[from] std::io::Error),
}

/// The whole program. Containers outlive it.
pub fn main() -> ExitCode {
    if let Some(code) = process_one::split_off() {
        return code;
    }
    containerizer::umask::tighten();
    daemon::main("mesos-agent", AgentFlags::from_process(), |flags| &flags.logging, |flags, log| async move {
        let obstacles = quietly(|| obstacles::find(&flags));
        if !obstacles.is_empty() {
            return Ended { code: 1, text: together(&obstacles) };
        }
        run(&flags, log).await.unwrap_or_else(|error| Ended { code: 1, text: error.to_string() })
    })
}

async fn run(flags: &Loaded<AgentFlags>, log: LogControl) -> Result<Ended, StartError> {
    if let Some(subsystems) = &flags.cgroups.agent_subsystems {
        containerizer::cgroups::enter(&settings::cgroups(&flags.cgroups), subsystems).map_err(StartError::Cgroups)?;
    }
    // Before the node listens: who finds the agent may signal it.
    let mut signals = Signals::new()?;
    let mut unregister = daemon::signals::Receiver::new(nix::sys::signal::Signal::SIGUSR1)?;
    let hangups = signal(SignalKind::hangup())?;
    let running = start(flags, log).await?;
    tokio::spawn(running.reload.on(hangups));
    let mut ended = running.ended;
    loop {
        tokio::select! {
            ended = &mut ended => return Ok(ended.unwrap_or(Ended { code: 1, text: "the agent's loop failed".to_owned() })),
            ended = signals.die() => return Ok(ended),
            text = unregister.receive() => {
                tracing::warn!("{text}");
                let _ = running.handle.inputs().send(Input::Event(Event::Signal(Signal::Usr1))).await;
            }
        }
    }
}

/// An agent at work in this process.
pub struct Running {
    /// Its node, with the endpoints and processes.
    pub node: Node,
    /// The way into its loop.
    pub handle: Handle,
    /// What SIGHUP reads again.
    pub reload: Reload,
    /// Completes when the loop ends.
    pub ended: tokio::task::JoinHandle<Ended>,
}

/// Starts an agent on the current runtime: binds, recovers, looks for its master, serves. Flags must have been
/// checked. A program may start several, each with a port, a work directory and a runtime directory of its own.
pub async fn start(flags: &Loaded<AgentFlags>, log: LogControl) -> Result<Running, StartError> {
    let began = (SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64(), Instant::now());
    flags.warnings().iter().for_each(|warning| tracing::warn!("{}", warning.0));
    crate::unknown_parameters::warnings(&modules::named(flags)).iter().for_each(|warning| tracing::warn!("{warning}"));
    if let Some(error) = modules::errors(flags).into_iter().next() {
        return Err(settings::refuse(error).into());
    }
    let plugin_host = modules::named(flags).host(plugins::Daemon::Agent, Some(&flags.directories.work_dir));
    let isolators: Vec<String> = flags.containerizer.isolation()?.isolators.into_iter().collect();
    daemon::hardening::disable_guards(flags.security.disabled_guards.as_deref());
    let node = Node::bind(listen(&flags.address).config()?).await?;
    node.verify_senders(daemon::senders::of_agent(flags.security.require_verified_master));
    tracing::info!("Mesos agent started on ({})@{}", 1, node.address());
    daemon::hardening::warn_of_open_access(&node, &flags.security.accesses());
    tracing::info!("Flags at startup: {flags}");
    let audit_log = flags.security.audit_log.as_ref().map(|path| path.0.as_str());
    // Tasks may be running: the agent starts all the same.
    daemon::requests::observe(&node, audit_log, flags.security.audit_reads).unwrap_or_else(logging::audit::failed);
    daemon::warn_of_loopback(node.address(), "Agent", "master(s)");
    if flags.security.legacy_json_endpoints {
        daemon::legacy_endpoints::serve(&node, "slave(1)", daemon::legacy_endpoints::OF_AGENT);
    }
    if let Some(rules) = &flags.security.firewall_rules {
        let disabled = rules.disabled_endpoints.as_ref();
        node.disable_endpoints(disabled.map(|endpoints| endpoints.paths.clone()).unwrap_or_default());
    }
    let mut reload = Reload::new(&node, flags);
    let credential = match &flags.registration.credential {
        Some(path) => Some(reload::credential(&mut reload, &path.0).map_err(|error| StartError::Credentials(error, "credential"))?),
        None => None,
    };
    let executor_key = protect(&node, &flags.security, &mut reload, &plugin_host)?;
    let authorizer = authorization::create(&flags.security.authorizer, flags.security.acls.as_deref()).map_err(StartError::Authorization)?;
    let authorizer_plugin = authorization::plugin(&flags.security.authorizer, &plugin_host).map_err(StartError::Authorization)?;
    reload.firewall(flags.security.firewall_rules.as_ref());
    let mut config = settings::config(flags, node.address())?;
    config.authorizer = authorizer.clone();
    let authorizer = authorization::SharedAuthorizer::new(authorizer, authorizer_plugin);
    authorizer.fetch_before(&node, &[http::READONLY, http::READWRITE, http::RESOURCE_PROVIDER]);
    let lock = work_dir_lock::take(&config.work_dir).await.map_err(settings::refuse)?;
    plugin_host.start();
    let executor_socket = executor_socket::open(flags).map_err(StartError::ExecutorSocket)?;
    config.domain_socket = executor_socket.as_ref().map(|socket| socket.path.clone());
    let load_limits = modules::load_limits(flags)?;
    let disk_profiles = modules::disk_profiles(flags)?;
    let hooks = crate::hooks::create(flags, &plugin_host)?;
    config.hooks = !hooks.is_empty();
    crate::hooks::decorate_agent(&hooks, &mut config.info, &config.work_dir).await?;
    tracing::info!("Agent resources: {}", record::words::resources(&config.info.resources));
    tracing::info!("Agent hostname: {}", config.info.hostname);
    crate::kernel::log(flags);
    let detector = settings::detector(flags).await?;
    let work_dir = config.work_dir.clone();
    authorization::guard(&node, &authorizer);
    let plugins = plugin_volumes(flags, &isolators).map_err(StartError::PluginVolumes)?;
    let mut containers = settings::containerizer(flags, isolators, &work_dir)?;
    containers.logger = crate::container_modules::logger(flags, &plugin_host)?;
    containers.secret_resolver = crate::container_modules::secret_resolver(flags, &plugin_host)?;
    containers.plugin_volumes = plugins.clone().map(|plugins| plugins as Arc<dyn PluginVolumes>);
    containers.modules = containerizer::Modules { hooks: hooks.clone(), isolators: crate::isolator_modules::create(flags, &plugin_host)? };
    let pulls = [
        ("containerizer/docker/image_pull", containers.docker.as_ref().map(|docker| docker.pulls.subscribe())),
        ("containerizer/mesos/provisioner/docker_store/image_pull", containers.images.docker.as_ref().map(|docker| docker.pulls.subscribe())),
    ];
    containerizer::close_disks(&containers, &config.info.resources);
    let (containerizer, notices) = Containerizer::new(containers)
        .map_err(StartError::Containerizer)?;
    let files = daemon::files(&node, http::READONLY, log.file.as_deref().map(|path| (path, "/slave/log")), &authorizer);
    let first = recover(config.clone(), flags.directories.runtime_dir.clone()).await;
    if let Event::Recovered(state) = &first {
        launcher_dir::check(config.launcher_dir.as_ref(), recovery::tasks_run(state)).map_err(settings::refuse)?;
    }
    let mailbox = node.spawn_process(PROCESS_ID)?;
    let (shell, handle) = Shell::new(Parts {
        agent: Agent::new(config),
        node: node.clone(),
        containerizer: (containerizer.clone(), notices),
        files: files.clone(),
        authorizer: authorizer.clone(),
        work_dir: work_dir.clone(),
        detector,
        credential,
        executor_key,
        hooks,
        first,
    })?;
    reload::acls(&mut reload, &flags.security, &authorizer, handle.inputs().clone());
    intake::forward(mailbox, handle.inputs().clone());
    crate::oversubscription::start(flags, &plugin_host, &handle, &containerizer);
    if let Some(limits) = load_limits {
        tokio::spawn(limits.watch(handle.inputs().clone()));
    }

    let version = daemon::build_version();
    let all_metrics = Metrics::new();
    daemon::requests::measure(&all_metrics);
    daemon::modules::measure(&all_metrics, &plugin_host);
    let follower = handle.clone();
    daemon::vitals::serve(&node, Some(work_dir.clone().into()), move |asker| {
        let leader = follower.state().master.as_ref()?.pid.to_string();
        leader.ends_with(&format!("@{asker}")).then(Default::default)
    })?;
    metrics::install(&all_metrics, &handle, &containerizer, flags.directories.fetcher_cache_size, began.1);
    series::install(&all_metrics, &handle, &containerizer, &authorizer);
    for (name, pulls) in pulls {
        pulls.into_iter().for_each(|pulls| metrics::measure_pulls(&all_metrics, name, pulls));
    }
    processes::install(&node, Standard {
        readonly_realm: Some(http::READONLY.to_owned()),
        readwrite_realm: Some(http::READWRITE.to_owned()),
        metrics: all_metrics.clone(),
        snapshot_rate_limit: SnapshotRateLimit::from_env()?,
        version: version.clone(),
        logging: log.verbosity.clone(),
    });
    let image_gc = flags.images.image_gc_config.as_ref().map(|config| (**config).clone());
    if let Some(config) = image_gc.clone().filter(|_| flags.images.docker()) {
        tokio::spawn(image_gc::run(config, flags.images.docker_store_dir.clone().into(), containerizer.clone()));
    }
    let surroundings = Surroundings {
        handle: handle.clone(),
        containerizer: containerizer.clone(),
        work_dir: work_dir.clone().into(),
        switch_user: flags.executors.switch_user,
        profiles: Profiles::follow(disk_profiles),
    };
    let providers = start_plugins(flags, surroundings, plugins, &all_metrics)?;
    let context = Context {
        providers,
        handle: handle.clone(),
        pid: format!("{PROCESS_ID}@{}", node.address()),
        flags: flags.effective(),
        log_dir: flags.logging.log_dir.clone(),
        external_log_file: flags.logging.external_log_file.clone(),
        version,
        start_time: began.0,
        metrics: all_metrics,
        logging: log.verbosity,
        files,
        containerizer,
        work_dir,
        image_gc,
        switch_user: flags.executors.switch_user,
        statistics: http::RateLimit::per_second(2),
        authorizer,
    };
    http::install(&node, Arc::new(context));
    if let Some(socket) = executor_socket {
        let paths = ["api/v1", "api/v1/executor"].map(|path| format!("/{PROCESS_ID}/{path}"));
        node.serve_local(socket.listener, paths.to_vec())?;
    }
    let ended = tokio::spawn(async move {
        let _lock = lock;
        shell.run().await
    });
    Ok(Running { node, handle, reload, ended })
}

/// Authenticates HTTP requests, as far as the flags want that; gives the key of the executors' tokens.
fn protect(node: &Node, flags: &SecurityFlags, reload: &mut Reload, plugins: &plugins::Host) -> Result<Option<Vec<u8>>, StartError> {
    let secrets = match &flags.http_credentials {
        Some(path) => Some(security::read_credentials(path.0.as_ref()).map_err(|error| StartError::Credentials(error, "http_credentials"))?),
        None => None,
    };
    let key = match &flags.jwt_secret_key {
        Some(path) => Some(read_key(&path.0)?),
        None => None,
    };
    let realms = crate::realms::Realms::new(flags, key.clone(), plugins);
    realms.protect(node, secrets.as_ref()).map_err(StartError::Authentication)?;
    reload::http_credentials(reload, flags, secrets, realms);
    Ok(key)
}

/// The plugins of `volume/csi`, and the resource providers of this agent with theirs. They run when the agent has an id.
fn start_plugins(
    flags: &AgentFlags,
    surroundings: Surroundings,
    plugins: Option<Arc<csi::Server>>,
    metrics: &Metrics,
) -> Result<Arc<LocalProviders>, StartError> {
    if let Some(plugins) = plugins.clone() {
        let surroundings = surroundings.clone();
        tokio::spawn(async move {
            if let Some(id) = surroundings.agent_id().await {
                plugins.start(surroundings.site(&id)).await;
            }
        });
    }
    let providers = LocalProviders::start(flags.resources.resource_provider_config_dir.as_deref(), surroundings);
    let providers = providers.map_err(StartError::LocalProviders)?;
    let counted = providers.clone();
    metrics::install_plugins(metrics, move || {
        counted.metrics().into_iter().chain(plugins.iter().flat_map(|plugins| plugins.metrics())).collect()
    });
    Ok(providers)
}

/// `--csi_plugin_config_dir`, for the isolator `volume/csi`; the errors are upstream's texts.
fn plugin_volumes(flags: &AgentFlags, isolators: &[String]) -> Result<Option<Arc<csi::Server>>, String> {
    let Some(directory) = plugin_directory(flags, isolators)? else { return Ok(None) };
    csi::Server::new(directory).map(|server| Some(Arc::new(server)))
}

/// Where the plugins of `volume/csi` are configured.
pub(crate) fn plugin_directory<'a>(flags: &'a AgentFlags, isolators: &[String]) -> Result<Option<&'a str>, String> {
    let Some(directory) = &flags.resources.csi_plugin_config_dir else { return Ok(None) };
    if !isolators.iter().any(|name| name == "volume/csi") {
        return Err("Missing required isolator 'volume/csi'".to_owned());
    }
    if directory.is_empty() {
        return Err("Missing required '--csi_plugin_config_dir' flag".to_owned());
    }
    Ok(Some(directory))
}

/// The key of the executors' tokens.
pub(crate) fn read_key(path: &str) -> Result<Vec<u8>, StartError> {
    let failed = |_| StartError::Authentication("Failed to read the file specified by --jwt_secret_key".to_owned());
    let key = std::fs::read(path).map_err(failed)?;
    if std::fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o007 != 0) {
        tracing::warn!("Permissions on executor secret key file '{path}' are too open; it should NOT be accessible by others");
    }
    Ok(key)
}

async fn recover(config: agent_core::Config, runtime_dir: String) -> Event {
    let read = tokio::task::spawn_blocking(move || recovery::recover(&config, runtime_dir.as_ref())).await;
    match read {
        Ok(Ok(state)) => Event::Recovered(Box::new(state)),
        Ok(Err(message)) => Event::RecoveryFailed { message },
        Err(error) => Event::RecoveryFailed { message: error.to_string() },
    }
}

/// Where these flags say to listen.
pub fn listen(address: &AddressFlags) -> Listen<'_> {
    Listen {
        ip: address.ip.as_deref(),
        ip_discovery_command: address.ip_discovery_command.as_deref(),
        port: address.port,
        advertise_ip: address.advertise_ip.as_deref(),
        advertise_port: address.advertise_port.as_deref(),
        delegate: PROCESS_ID,
    }
}

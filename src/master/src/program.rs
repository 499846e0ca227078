//! Start-up, signals and exit of `mesos-master` (upstream: src/master/main.cpp).

use std::process::ExitCode;
use std::sync::Arc;

use daemon::modules::Named;
use daemon::obstacles::{quietly, together};
use daemon::reload::Reload;
use daemon::{Listen, ListenError, LogControl, Signals, authorization};
use libprocess::http::Turns;
use libprocess::metrics::Metrics;
use nix::sys::stat::{Mode, umask};
use libprocess::Node;
use libprocess::processes::{self, SnapshotRateLimit, Standard};
use master_core::{Event};
use security::Authenticator;
use state_store::{Log, LogConfig};
use stout::flags::Loaded;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Notify, mpsc, oneshot, watch};

use crate::doctor::Doctor;
use crate::election::Election;
use crate::flags::{AddressFlags, MasterFlags, Registry};
use crate::http::{self, Context};
use crate::membership::{self, Membership};
use crate::realms::Realms;
use crate::registrar::{Registrar, Storage, Timers};
use crate::shell::{AllocationTimers, Ended, Handle, Input, Inputs, Shell};
use crate::subscribers::Subscribers;
use crate::views::endpoints::Identity;
use crate::{intake, metrics, obstacles, reload, series, settings, whitelist};

/// How long a terminated master waits for ZooKeeper to remove its candidacy.
const RESIGN_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1);

/// Why a master could not start.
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
    /// `--modules` or `--modules_dir` name a module that cannot be used.
    #[error("{0}")]
    Modules(String),
    /// The URL of `--zk` is wrong.
    #[error("Failed to create a master contender: {0}")]
    ZooKeeper(#[from] zookeeper::UrlError),
    #[error(transparent)]
    Process(#[from] libprocess::SpawnError),
    #[error("{0} (see --credentials flag)")]
    Credentials(#[from] security::CredentialsError),
    /// Authentication is asked for and cannot be done.
    #[error("{0}")]
    Authentication(String),
    #[error("{0}")]
    AuditLog(String),
    #[error("Failed to create work directory '{0}': {1}")]
    WorkDirectory(String, String),
    /// The replicated log cannot be opened: the text names the file and the remedy.
    #[error("Failed to recover the log: {0}")]
    Log(#[from] state_store::LogError),
    #[error("Failed to initialize: {0}")]
    Runtime(#[from] std::io::Error),
}

/// The whole program.
pub fn main() -> ExitCode {
    // Others never write to what a master makes, whatever umask it was started with.
    umask(umask(Mode::S_IWGRP | Mode::S_IWOTH) | Mode::S_IWGRP | Mode::S_IWOTH);
    daemon::main("mesos-master", MasterFlags::from_process(), |flags| &flags.logging, |flags, log| async move {
        let obstacles = quietly(|| obstacles::find(&flags));
        let text = match obstacles.as_slice() {
            [] => run(&flags, log).await.unwrap_or_else(|error| error.to_string()),
            found => together(found),
        };
        daemon::Ended { code: 1, text }
    })
}

async fn run(flags: &Loaded<MasterFlags>, log: LogControl) -> Result<String, StartError> {
    let mut signals = Signals::new()?;
    let hangups = signal(SignalKind::hangup())?;
    let mut running = start(flags, log).await?;
    tokio::spawn(crate::memory::release());
    tokio::spawn(running.reload.on(hangups));
    tokio::select! {
        ended = &mut running.ended => Ok(ended.unwrap_or(Ended::Stopped).to_string()),
        signal = signals.receive() => {
            if let Some(resign) = running.resign {
                resign.notify_one();
                let _ = tokio::time::timeout(RESIGN_TIMEOUT, running.ended).await;
            }
            Ok(daemon::signals::die_of(signal).text)
        }
    }
}

/// A master at work in this process.
pub struct Running {
    /// Its node, with the endpoints and processes.
    pub node: Node,
    /// The way into its loop.
    pub handle: Handle,
    /// What SIGHUP reads again.
    pub reload: Reload,
    /// See [`Election::resign`]; `None` without `--zk`.
    pub resign: Option<Arc<Notify>>,
    /// Completes when the loop ends.
    pub ended: tokio::task::JoinHandle<Ended>,
}

/// Starts a master on the current runtime: binds, serves, and contends for leadership; without `--zk` there is no
/// other contender. Flags must have been checked.
pub async fn start(flags: &Loaded<MasterFlags>, log: LogControl) -> Result<Running, StartError> {
    flags.registry.storage(flags.election.zk.is_some())?;
    let operation = &flags.operation;
    let modules = Named::read(operation.modules.as_deref(), operation.modules_dir.as_deref());
    if let Some(error) = obstacles::module_errors(flags, &modules).into_iter().next() {
        return Err(StartError::Modules(error));
    }
    let plugin_host = modules.host(plugins::Daemon::Master, flags.registry.work_dir.as_deref());
    flags.security.warnings().iter().for_each(|warning| tracing::warn!("{warning}"));
    daemon::hardening::disable_guards(flags.security.disabled_guards.as_deref());
    let node = bind(flags).await?;
    plugin_host.start();
    let info = settings::master_info(flags, uuid::Uuid::new_v4().to_string(), node.address());
    let hooks = crate::hooks::Hooks::start(operation.hooks.as_deref(), &plugin_host);
    let mut config = settings::config(flags, info.clone())?;
    config.hook_modules = hooks.module_count();
    tracing::info!("Master {} ({}) started on {}", info.id, info.hostname(), node.address());
    daemon::hardening::warn_of_open_access(&node, &flags.security.accesses());
    tracing::info!("Flags at startup: {flags}");
    let audit_log = flags.security.audit_log.as_ref().map(|path| path.0.as_str());
    daemon::requests::observe(&node, audit_log, flags.security.audit_reads).map_err(StartError::AuditLog)?;
    daemon::warn_of_loopback(node.address(), "Master", "schedulers or agents");
    flags.security.admission().iter().for_each(|line| tracing::info!("{line}"));
    if !config.authorizer.is_open() {
        tracing::info!("Authorization enabled");
    }
    if flags.allocation.roles.is_some() {
        tracing::warn!(
            "The '--roles' flag is deprecated. This flag will be removed in the future. See the Mesos 0.27 upgrade notes for more \
             information"
        );
    }

    tokio::spawn(crate::views::cache::expire());
    let subscribers = Subscribers::start(flags.operation.max_operator_event_stream_subscribers);
    let (mut shell, handle) = Shell::new(config.clone(), node.clone(), subscribers.clone());
    let policy = flags.allocation.policy_module().and_then(|name| plugin_host.plugin(name, plugins::Kind::AllocationPolicy));
    shell.set_plugins(hooks, policy.map(|policy| crate::allocation_policy::follow(policy, handle.clone())));
    let mailbox = node.spawn_process("master")?;
    let authorizer_plugin = authorization::plugin(&flags.security.authorizers, &plugin_host).map_err(StartError::Modules)?;
    shell.set_authorizer_plugin(authorizer_plugin.clone());
    let (mut reload, authorizer) = (Reload::new(&node, flags), authorization::SharedAuthorizer::new(config.authorizer.clone(), authorizer_plugin));
    authorizer.fetch_before(&node, &[http::READONLY, http::READWRITE]);
    reload::acls(&mut reload, &flags.security, &authorizer, handle.inputs().clone(), subscribers.clone());
    reload.firewall(flags.security.firewall_rules.as_ref());
    reload::rate_limits(&mut reload, &flags.security, handle.inputs().clone());
    let authenticator = authenticator(flags, &node, &mut reload, &plugin_host, handle.inputs())?;
    if let Some(authenticator) = &authenticator {
        shell.set_authenticator(authenticator.clone());
    }
    intake::forward(&node, mailbox, handle.clone(), authenticator.clone());
    let version = daemon::build_version();
    let all_metrics = Metrics::new();
    daemon::requests::measure(&all_metrics);
    daemon::modules::measure(&all_metrics, &plugin_host);
    let membership = Membership::default();
    let storage = storage(flags, &node, &membership).await?;
    let registrar = Registrar::new(storage.clone(), registrar_timers(&all_metrics));
    shell.set_registrar(registrar.clone());
    metrics::install(&all_metrics, &handle, &subscribers, &registrar, flags.operation.publish_per_framework_metrics);
    series::install(&all_metrics, handle.clone(), membership.borrow().quorum);
    allocation_timers(&all_metrics).into_iter().for_each(|timers| shell.set_allocation_timers(timers));
    processes::install(&node, Standard {
        readonly_realm: Some(http::READONLY.to_owned()),
        readwrite_realm: Some(http::READWRITE.to_owned()),
        metrics: all_metrics.clone(),
        snapshot_rate_limit: SnapshotRateLimit::from_env()?,
        version: version.clone(),
        logging: log.verbosity.clone(),
    });
    let files = daemon::files(&node, http::READONLY, log.file.as_deref().map(|path| (path, "/master/log")), &authorizer);
    authorization::guard(&node, &authorizer);
    let identity = Identity {
        flags: flags.effective(),
        cluster: flags.operation.cluster.clone(),
        log_dir: flags.logging.log_dir.clone(),
        external_log_file: flags.logging.external_log_file.clone(),
        version: version.clone(),
    };
    let (publish, leader) = watch::channel(None);
    let work_dir = match flags.registry.storage(flags.election.zk.is_some())? {
        Registry::ReplicatedLog { work_dir, .. } => Some(work_dir.into()),
        _ => None,
    };
    let doctor = Doctor::start(&node, handle.clone(), leader.clone(), membership.clone(), config.agent_ping_timeout, work_dir)?;
    let context = Context {
        authenticator,
        proxy_credentials: flags.security.agent_proxy_credentials,
        handle: handle.clone(),
        leader,
        identity,
        doctor,
        version,
        metrics: all_metrics,
        logging: log.verbosity,
        files,
        registrar: registrar.clone(),
        authorizer,
        turns: Turns::default(),
        allowances: Default::default(),
        decoding: Default::default(),
        spelling: Default::default(),
    };
    http::install(&node, Arc::new(context), flags.operation.webui_dir.as_ref());
    let mut shell = Box::pin(shell.start(flags.election.max_stall_time)?);
    if let Some(path) = &flags.allocation.whitelist {
        whitelist::follow(path.0.clone(), handle.inputs().clone()).await;
    }
    let election = match &flags.election.zk {
        None => {
            // A master without a contender leads at once.
            tracing::info!("Elected as the leading master!");
            let _ = handle.inputs().send(Input::Event(Event::Elected)).await;
            publish.send_replace(Some(Arc::new(info.clone())));
            registrar.recover(info, handle.inputs().clone());
            None
        }
        Some(zk) => {
            let (url, inputs) = (zookeeper::Url::for_election(&zk.value)?, handle.inputs().clone());
            let session_timeout = flags.election.zk_session_timeout.to_std();
            if let Storage::Log { log, .. } = storage {
                tokio::spawn(replicate(log, url.clone(), session_timeout, inputs.clone(), membership.clone()));
            }
            let on_lost = flags.election.on_lost_leadership;
            Some(Election { url, session_timeout, config, inputs, registrar, leader: publish, on_lost, membership, resign: Arc::default() })
        }
    };
    let resign = election.as_ref().map(|election| election.resign.clone());
    let ended = tokio::spawn(async move {
        let Some(election) = election else { return shell.await };
        let (resign, mut election) = (election.resign.clone(), Box::pin(election.run()));
        let ended = tokio::select! {
            ended = &mut shell => ended,
            reason = &mut election => return Ended::Aborted(reason),
        };
        if matches!(ended, Ended::Stalled(_) | Ended::Panicked(_)) {
            resign.notify_one();
            let _ = tokio::time::timeout(RESIGN_TIMEOUT, election).await;
        }
        ended
    });
    Ok(Running { node, handle, reload, resign, ended })
}

async fn bind(flags: &MasterFlags) -> Result<Node, StartError> {
    let node = Node::bind(listen(&flags.address).config()?).await?;
    node.verify_senders(daemon::senders::of_master);
    if flags.security.legacy_json_endpoints {
        daemon::legacy_endpoints::serve(&node, "master", daemon::legacy_endpoints::OF_MASTER);
    }
    if let Some(rules) = &flags.security.firewall_rules {
        let disabled = rules.disabled_endpoints.as_ref();
        node.disable_endpoints(disabled.map(|endpoints| endpoints.paths.clone()).unwrap_or_default());
    }
    Ok(node)
}

/// Why agents and drivers cannot authenticate without `--credentials`.
pub(crate) const NO_CREDENTIALS: &str = "Failed to start master with authentication enabled: Failed to initialize authenticator \
                                         'crammd5': Authentication requires credentials";

/// What agents, drivers and HTTP requests authenticate with. Without `--credentials` it refuses every agent and driver that tries.
fn authenticator(flags: &MasterFlags, node: &Node, reload: &mut Reload, plugins: &plugins::Host, inputs: &Inputs) -> Result<Option<Authenticator>, StartError> {
    let security = &flags.security;
    let credentials = match &security.credentials {
        Some(path) => Some(security::read_credentials(path.0.as_ref())?),
        None => None,
    };
    if credentials.is_none() && (security.authenticate_frameworks || security.authenticate_agents) {
        return Err(StartError::Authentication(NO_CREDENTIALS.to_owned()));
    }
    if credentials.is_none() {
        tracing::warn!("No credentials provided, authentication requests will be refused");
    }
    let realms = Realms::new(security, plugins);
    realms.protect(node, credentials.as_ref(), inputs).map_err(StartError::Authentication)?;
    let credentials = credentials.unwrap_or_default();
    let authenticator = Authenticator::new(credentials.clone(), security.authentication_v0_timeout.to_std());
    reload::credentials(reload, security, credentials, authenticator.clone(), (realms, inputs.clone()));
    Ok(Some(authenticator))
}

/// Opens what keeps the registry, which then answers the replicas of other masters.
async fn storage(flags: &MasterFlags, node: &Node, membership: &Membership) -> Result<Storage, StartError> {
    let Registry::ReplicatedLog { work_dir, quorum } = flags.registry.storage(flags.election.zk.is_some())? else {
        return Ok(Storage::Memory);
    };
    let failed = |error| StartError::WorkDirectory(work_dir.clone(), stout::strerror(&error));
    tokio::fs::create_dir_all(&work_dir).await.map_err(failed)?;
    let path = std::path::Path::new(&work_dir).join("replicated_log");
    let config = LogConfig { path, quorum, auto_initialize: flags.registry.log_auto_initialize };
    let (release, released) = oneshot::channel();
    let log = Log::start_held(node.clone(), config, flags.election.zk.is_some().then_some(released)).await?;
    let (held, alone) = (!release.is_closed(), flags.election.zk.is_none().then(|| log.replica().clone()));
    membership.send_modify(|members| (members.quorum, members.held, members.replicas) = (Some(quorum), held, alone.into_iter().collect()));
    if held {
        tokio::spawn(membership::admit(node.clone(), log.replica().clone(), membership.clone(), release));
    }
    let (fetch_timeout, store_timeout) = (flags.registry.registry_fetch_timeout, flags.registry.registry_store_timeout);
    Ok(Storage::Log { log, fetch_timeout, store_timeout })
}

fn registrar_timers(metrics: &Metrics) -> Option<Timers> {
    let fetch = metrics.timer("registrar/state_fetch", None).ok()?;
    let store = metrics.timer("registrar/state_store", Some(stout::Duration::from_days(1))).ok()?;
    Some(Timers { fetch, store })
}

fn allocation_timers(metrics: &Metrics) -> Option<AllocationTimers> {
    let timer = |name: &str| metrics.timer(&format!("allocator/mesos/{name}"), Some(stout::Duration::from_hours(1))).ok();
    Some(AllocationTimers { run: timer("allocation_run")?, latency: timer("allocation_run_latency")? })
}

/// Lets the replicas of all masters find each other. When that is over, this master is, too.
async fn replicate(log: Log, url: zookeeper::Url, session_timeout: std::time::Duration, inputs: mpsc::Sender<Input>, membership: Membership) {
    let group = zookeeper::ReplicaGroup::start(&url, session_timeout);
    let reason = format!("Failed to participate in ZooKeeper group: {}", membership::replicate(&log, &group, &membership).await);
    let _ = inputs.send(Input::Failed(reason)).await;
}

/// Where the master listens, and what it advertises.
pub fn listen(address: &AddressFlags) -> Listen<'_> {
    Listen {
        ip: address.ip.as_deref(),
        ip_discovery_command: address.ip_discovery_command.as_deref(),
        port: address.port,
        advertise_ip: address.advertise_ip.as_deref(),
        advertise_port: address.advertise_port.as_deref(),
        delegate: "master",
    }
}

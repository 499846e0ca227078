//! Carries out a [`Plan`] in phases: listen, protect, claim the directories, create the containerizer, recover, serve.

use std::fs::File;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::sync::Arc;

use agent_core::{Agent, Config, Event};
use containerizer::{Containerizer, Notice, PluginVolumes};
use daemon::authorization::{self, SharedAuthorizer};
use daemon::reload::Reload;
use daemon::{Ended, LogControl};
use libprocess::Node;
use proto::mesos::Credential;
use stout::flags::Loaded;
use tokio::sync::{mpsc, watch};
use zookeeper::MasterDetector;

use super::StartError;
use super::services::{Began, Pulls, Services};
use crate::faults::{self, Predecessor};
use crate::flags::AgentFlags;
use crate::hidden_data::{Places, RemovalCheck};
use crate::plan::{CorePlan, Plan, SecurityPlan, kernel};
use crate::shell::{Handle, PROCESS_ID, Parts, Shell};
use crate::storage::{Health, Owner};
use crate::{
    executor_socket, hooks, http, intake, launcher_dir, recovery, reload, strays, work_dir_lock,
};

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

/// Starts an agent on the current runtime, with the plan of these flags. A program may start several, each with its own port,
/// work directory and runtime directory.
pub fn start(
    flags: &Loaded<AgentFlags>,
    plan: Plan,
    log: LogControl,
) -> Pin<Box<dyn Future<Output = Result<Running, StartError>> + '_>> {
    // Boxed, so that `mesos-local` runs this crate's code instead of compiling a less optimized copy.
    Box::pin(run_phases(flags, plan, log))
}

async fn run_phases(
    flags: &Loaded<AgentFlags>,
    plan: Plan,
    log: LogControl,
) -> Result<Running, StartError> {
    let began = Began::now();
    let Plan {
        machine,
        warnings,
        master,
        core,
        containers,
        modules,
        security,
        executor_socket,
    } = plan;
    if !machine.is_local() {
        return Err(StartError::RemotePlan);
    }
    warnings
        .iter()
        .chain(&modules.warnings)
        .for_each(|warning| tracing::warn!("{}", warning.0));
    daemon::hardening::disable_guards(flags.security.disabled_guards.as_deref());

    let (node, discovered_ip) = listen(flags).await?;
    let mut reload = Reload::new(&node, flags);
    let http_credentials = security.http_credentials.clone().unwrap_or_default();
    let access = protect(&node, flags, security, &mut reload)?;
    let lock = claim_directories(flags, &core).await?;
    let owner = Arc::new(Owner::read(&core.work_dir));
    modules.host.start();
    let socket = executor_socket
        .as_deref()
        .map(executor_socket::open)
        .transpose()
        .map_err(StartError::ExecutorSocket)?;

    let hooks = containers.modules.hooks.clone();
    let mut config = core.config(flags, node.address())?;
    config.authorizer = access.authorizer.current();
    config.libprocess_ip = discovered_ip
        .map(|ip| ip.to_string())
        .or(config.libprocess_ip);
    config.domain_socket = socket.as_ref().map(|socket| socket.path.clone());
    config.executor_reregistration_timeout = reregistration_timeout(flags);
    decorate(&mut config, &hooks).await?;
    machine
        .kernel
        .iter()
        .for_each(|running| tracing::info!("{}", kernel::summary(running)));
    let detector =
        MasterDetector::create(&master, flags.registration.zk_session_timeout.to_std()).await?;

    let pulls = Pulls::of(&containers);
    let places = Places::of(&containers);
    let docker = containers.docker.clone();
    let (containerizer, notices, csi) = create_containerizer(containers, &config)?;
    let hidden_data = Arc::new(RemovalCheck::new(places));
    let files = daemon::files(
        &node,
        http::READONLY,
        log.file.as_deref().map(|path| (path, "/slave/log")),
        &access.authorizer,
    );
    let health = Health::default();
    let first = recover(&config, flags, health.clone()).await?;
    let predecessor = Predecessor::of(&first);
    let mailbox = node.spawn_process(PROCESS_ID)?;
    node.watch_executors(PROCESS_ID);
    let (shell, handle) = Shell::new(Parts {
        history: recovery::HistoryReader::new(&config, flags.directories.runtime_dir.as_ref()),
        hidden_data: Arc::clone(&hidden_data),
        strays: strays::Settings::new(&core.work_dir, &first, flags.garbage.gc_untracked_sandboxes),
        agent: Agent::new(config),
        node: node.clone(),
        containerizer: (containerizer.clone(), notices),
        files: files.clone(),
        authorizer: access.authorizer.clone(),
        work_dir: core.work_dir.clone(),
        owner: Arc::clone(&owner),
        health: health.clone(),
        detector,
        credential: access.credential,
        executor_key: access.executor_key,
        hooks,
        first,
    })?;
    reload::acls(
        &mut reload,
        &flags.security,
        &access.authorizer,
        handle.inputs().clone(),
    );
    let dropped_fields = daemon::DroppedFields::default();
    intake::forward(mailbox, handle.inputs().clone(), dropped_fields.clone());

    let gpus = containerizer.gpus().cloned();
    let services = Services {
        flags,
        node: &node,
        handle: &handle,
        containerizer,
        authorizer: access.authorizer,
        work_dir: core.work_dir,
        owner,
        began,
        log,
        dropped_fields,
        hidden_data,
        strays: Arc::clone(&shell.strays),
        faults: faults::Monitor::start(&handle, health, docker, predecessor, gpus),
        http_credentials,
    };
    services.start(modules, pulls, csi, files, socket)?;
    let ended = tokio::spawn(async move {
        let _lock = lock;
        shell.run().await
    });
    Ok(Running {
        node,
        handle,
        reload,
        ended,
    })
}

/// On a busy machine, a healthy executor can need longer than the flag's default. The longer wait
/// costs nothing once all are back. Executors still retry as often as that default requires, so
/// that their tasks survive a rollback.
pub(super) fn reregistration_timeout(flags: &Loaded<AgentFlags>) -> stout::Duration {
    if flags.is_given("executor_reregistration_timeout") {
        flags.executors.executor_reregistration_timeout
    } else {
        agent_core::config::MAX_EXECUTOR_REREGISTRATION_TIMEOUT
    }
}

/// Binds the port. Also returns the result of `--ip_discovery_command`.
async fn listen(flags: &Loaded<AgentFlags>) -> Result<(Node, Option<Ipv4Addr>), StartError> {
    let security = &flags.security;
    let config = flags.address.listen().config()?;
    let discovered_ip = config
        .ip
        .filter(|_| flags.address.ip_discovery_command.is_some());
    let node = crate::port::bind(config).await?;
    node.verify_senders(daemon::senders::of_agent(security.require_verified_master));
    tracing::info!("Mesos agent started on ({})@{}", 1, node.address());
    daemon::hardening::warn_of_open_access(&node, &security.accesses());
    tracing::info!("Flags at startup: {flags}");
    let audit_log = security.audit_log.as_ref().map(|path| path.0.as_str());
    // Tasks may be running: the agent starts all the same.
    daemon::requests::observe(&node, audit_log, security.audit_reads, Default::default())
        .unwrap_or_else(logging::audit::failed);
    daemon::warn_of_loopback(node.address(), "Agent", "master(s)");
    if security.legacy_json_endpoints {
        daemon::legacy_endpoints::serve(&node, "slave(1)", daemon::legacy_endpoints::OF_AGENT);
    }
    Ok((node, discovered_ip))
}

/// What the agent authenticates and authorizes with.
struct Access {
    credential: Option<watch::Receiver<Credential>>,
    executor_key: Option<Vec<u8>>,
    authorizer: SharedAuthorizer,
}

/// Installs the firewall, the authenticators and the authorizer, and has SIGHUP reload their files.
fn protect(
    node: &Node,
    flags: &AgentFlags,
    plan: SecurityPlan,
    reload: &mut Reload,
) -> Result<Access, StartError> {
    if let Some(rules) = &flags.security.firewall_rules {
        let disabled = rules.disabled_endpoints.as_ref();
        node.disable_endpoints(
            disabled
                .map(|endpoints| endpoints.paths.clone())
                .unwrap_or_default(),
        );
    }
    let credential = flags.registration.credential.as_ref().zip(plan.credential);
    let credential = credential.map(|(path, first)| reload::credential(reload, &path.0, first));
    plan.realms
        .protect(node, plan.http_credentials.as_ref())
        .map_err(StartError::Authentication)?;
    reload::http_credentials(reload, &flags.security, plan.http_credentials);
    reload.firewall(flags.security.firewall_rules.as_ref());
    let authorizer = SharedAuthorizer::new(plan.authorizer, plan.authorizer_plugin);
    authorizer.fetch_before(
        node,
        &[http::READONLY, http::READWRITE, http::RESOURCE_PROVIDER],
    );
    authorization::guard(node, &authorizer);
    Ok(Access {
        credential,
        executor_key: plan.executor_key,
        authorizer,
    })
}

/// Creates the work directory and those of PATH disks. The result locks the work directory.
async fn claim_directories(flags: &AgentFlags, core: &CorePlan) -> Result<File, StartError> {
    let disks = core.path_disks().map(|path| ("DiskInfo path", path));
    for (what, path) in [("agent work", flags.directories.work_dir.as_str())]
        .into_iter()
        .chain(disks)
    {
        std::fs::create_dir_all(path).map_err(|source| StartError::Directory {
            what,
            path: path.to_owned(),
            source,
        })?;
    }
    work_dir_lock::take(&core.work_dir)
        .await
        .map_err(StartError::WorkDirLock)
}

/// Lets the hooks change the agent's resources and attributes.
async fn decorate(
    config: &mut Config,
    hooks: &containerizer::hooks::Hooks,
) -> Result<(), StartError> {
    config.hooks = !hooks.is_empty();
    hooks::decorate_agent(hooks, &mut config.info, &config.work_dir)
        .await
        .map_err(StartError::Hook)?;
    tracing::info!(
        "Agent resources: {}",
        record::words::resources(&config.info.resources)
    );
    tracing::info!("Agent hostname: {}", config.info.hostname);
    Ok(())
}

type Created = (
    Containerizer,
    mpsc::UnboundedReceiver<Notice>,
    Option<Arc<csi::Server>>,
);

/// Also creates the server for the plugins of `volume/csi`.
fn create_containerizer(
    mut containers: containerizer::Config,
    config: &Config,
) -> Result<Created, StartError> {
    let csi = containers
        .csi_config_dir
        .as_deref()
        .map(csi::Server::new)
        .transpose();
    let csi = csi.map_err(StartError::PluginVolumes)?.map(Arc::new);
    containers.plugin_volumes = csi.clone().map(|server| server as Arc<dyn PluginVolumes>);
    containers.agent_address = config.pid.address().to_owned();
    containerizer::close_disks(&containers, &config.info.resources);
    let (containerizer, notices) =
        Containerizer::new(containers).map_err(StartError::Containerizer)?;
    Ok((containerizer, notices, csi))
}

/// Reads the checkpoints. The result is the core's first event.
async fn recover(config: &Config, flags: &AgentFlags, health: Health) -> Result<Event, StartError> {
    let (own, runtime_dir) = (config.clone(), flags.directories.runtime_dir.clone());
    let reading =
        tokio::task::spawn_blocking(move || recovery::recover(&own, runtime_dir.as_ref(), &health));
    match reading.await {
        Ok(Ok(state)) => {
            launcher_dir::check(config.launcher_dir.as_ref(), recovery::tasks_run(&state))
                .map_err(StartError::LauncherDir)?;
            Ok(Event::Recovered(Box::new(state)))
        }
        Ok(Err(message)) => Ok(Event::RecoveryFailed { message }),
        Err(error) => Ok(Event::RecoveryFailed {
            message: error.to_string(),
        }),
    }
}

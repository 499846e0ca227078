//! The phases of a master's start: listen, open the registry, build the shell, protect and serve the endpoints, contend.

use std::pin::Pin;
use std::sync::Arc;

use daemon::LogControl;
use daemon::authorization::SharedAuthorizer;
use daemon::reload::Reload;
use daemon::requests::RefusalSlot;
use libprocess::Node;
use libprocess::metrics::Metrics;
use master_core::Config;
use security::Authenticator;
use stout::flags::Loaded;
use tokio::sync::{Notify, watch};

use super::leadership::Candidate;
use super::services::{self, Services};
use super::{Running, StartError, storage};
use crate::flags::{MasterFlags, SecurityFlags};
use crate::hooks::Hooks;
use crate::membership::Membership;
use crate::plan::{self, Plan, SecurityPlan};
use crate::registrar::Registrar;
use crate::shell::{Handle, Parts, Shell};
use crate::subscribers::Subscribers;
use crate::views::cache::Cache;
use crate::{allocation_policy, http, intake, reload, whitelist};

/// Starts a master on the current runtime. `plan` is the plan of `flags`.
///
/// # Panics
///
/// If the plan was made for another machine.
pub fn start(
    flags: &Loaded<MasterFlags>,
    plan: Plan,
    log: LogControl,
) -> Pin<Box<dyn Future<Output = Result<Running, StartError>> + '_>> {
    // Boxed, so that `mesos-local` runs this crate's code instead of compiling a less optimized copy.
    Box::pin(run_phases(flags, plan, log))
}

async fn run_phases(
    flags: &Loaded<MasterFlags>,
    plan: Plan,
    log: LogControl,
) -> Result<Running, StartError> {
    assert!(
        plan.machine.is_local(),
        "a plan for another machine cannot be started"
    );
    plan.warnings
        .iter()
        .for_each(|warning| tracing::warn!("{warning}"));
    daemon::hardening::disable_guards(flags.security.disabled_guards.as_deref());

    let node = listen(flags).await?;
    let mailbox = node.spawn_process("master")?;
    plan.plugins.start();
    let hooks = Hooks::start(flags.operation.hooks.as_deref(), &plan.plugins);
    let info = plan::master_info(flags, uuid::Uuid::new_v4().to_string(), node.address());
    let config = plan.core.config(info, hooks.module_count());
    let refusals = RefusalSlot::default();
    announce(flags, &config, &node, refusals.clone())?;

    let (metrics, membership) = (Metrics::new(), Membership::default());
    let servers = plan.election.as_ref().map(|url| url.servers.clone());
    membership.send_modify(|members| members.zookeeper = servers);
    let (storage, admission) = storage::open(flags, &plan.registry, &node, &membership).await?;
    let registrar = Registrar::new(storage.clone(), services::registrar_timers(&metrics));

    let cache = Cache::start();
    let subscribers = Subscribers::start(
        flags.operation.max_operator_event_stream_subscribers,
        cache.clone(),
    );
    let authenticator = authenticator(&flags.security, &plan.security);
    let frameworks_changed = Arc::new(Notify::new());
    let parts = Parts {
        node: node.clone(),
        registrar: registrar.clone(),
        authenticator: authenticator.clone(),
        authorizer_plugin: plan.security.authorizer_plugin.clone(),
        subscribers: subscribers.clone(),
        allocation_timers: services::allocation_timers(&metrics),
        hooks,
        frameworks_changed: frameworks_changed.clone(),
    };
    let (shell, handle) = Shell::new(config.clone(), parts);
    if let Some(policy) = plan.allocation_policy {
        tokio::spawn(allocation_policy::follow(
            policy,
            handle.clone(),
            frameworks_changed,
        ));
    }

    let authorizer = SharedAuthorizer::new(
        config.authorizer.clone(),
        plan.security.authorizer_plugin.clone(),
    );
    let reload = protect(
        flags,
        plan.security,
        &node,
        &handle,
        (&authenticator, &authorizer),
        &subscribers,
    )?;
    refusals.get_or_init(|| Box::new(intake::RefusedRequests(handle.clone())));
    intake::forward(&node, mailbox, handle.clone(), authenticator.clone());

    let (publish, leader) = watch::channel(None);
    let services = Services {
        flags,
        node: &node,
        handle: &handle,
        registrar: &registrar,
        membership: &membership,
        authorizer,
        metrics,
        log,
    };
    services.measure(&plan.plugins, &subscribers);
    services.serve_standard(plan.snapshot_rate_limit);
    services.serve_master(&plan.registry, &plan.plugins, leader, authenticator, cache)?;
    node.serve_http();

    let shell = shell.start(flags.election.max_stall_time)?;
    let inputs = handle.inputs().clone();
    if let Some(path) = &flags.allocation.whitelist {
        whitelist::follow(path.0.clone(), inputs.clone()).await;
    }
    if let Some(admission) = admission {
        let timeout = flags.election.zk_session_timeout.to_std();
        let url = plan.election.as_ref();
        let record = url.map(|url| zookeeper::QuorumRecord::new(url, timeout));
        tokio::spawn(admission.run(inputs.clone(), record));
    }
    let candidate = Candidate {
        config,
        inputs,
        registrar,
        leader: publish,
    };
    let (resign, ended) = match plan.election {
        None => (None, candidate.lead_alone(shell).await),
        Some(url) => candidate.contend(url, &flags.election, storage.clone(), membership, shell),
    };
    Ok(Running {
        node,
        handle,
        storage,
        reload,
        resign,
        ended,
    })
}

async fn listen(flags: &MasterFlags) -> Result<Node, StartError> {
    // Clients take a 404 as final, and the registry needs the node before the routes can exist.
    let config = libprocess::Config {
        defers_http: true,
        ..flags.address.listen().config()?
    };
    let node = Node::bind(config).await?;
    node.verify_senders(daemon::senders::of_master);
    if flags.security.legacy_json_endpoints {
        daemon::legacy_endpoints::serve(&node, "master", daemon::legacy_endpoints::OF_MASTER);
    }
    if let Some(rules) = &flags.security.firewall_rules {
        let disabled = rules.disabled_endpoints.as_ref();
        node.disable_endpoints(
            disabled
                .map(|endpoints| endpoints.paths.clone())
                .unwrap_or_default(),
        );
    }
    Ok(node)
}

/// Logs who this master is and whom it admits, and starts to record requests.
fn announce(
    flags: &Loaded<MasterFlags>,
    config: &Config,
    node: &Node,
    refusals: RefusalSlot,
) -> Result<(), StartError> {
    let security = &flags.security;
    tracing::info!(
        "Master {} ({}) started on {}",
        config.info.id,
        config.info.hostname(),
        node.address()
    );
    daemon::hardening::warn_of_open_access(node, &security.accesses());
    tracing::info!("Flags at startup: {flags}");
    let audit_log = security.audit_log.as_ref().map(|path| path.0.as_str());
    daemon::requests::observe(node, audit_log, security.audit_reads, refusals)
        .map_err(StartError::AuditLog)?;
    daemon::warn_of_loopback(node.address(), "Master", "schedulers or agents");
    security
        .admission()
        .iter()
        .for_each(|line| tracing::info!("{line}"));
    if !config.authorizer.is_open() {
        tracing::info!("Authorization enabled");
    }
    if flags.allocation.roles.is_some() {
        tracing::warn!(
            "The '--roles' flag is deprecated. This flag will be removed in the future. See the Mesos 0.27 upgrade notes for more \
             information"
        );
    }
    Ok(())
}

/// Authenticates agents and drivers. Without `--credentials` it refuses all that try.
fn authenticator(flags: &SecurityFlags, plan: &SecurityPlan) -> Authenticator {
    if plan.credentials.is_none() {
        tracing::warn!("No credentials provided, authentication requests will be refused");
    }
    Authenticator::new(
        plan.credentials.clone().unwrap_or_default(),
        flags.authentication_v0_timeout.to_std(),
    )
}

/// Installs authentication and authorization for the realms, and returns what SIGHUP reloads.
fn protect(
    flags: &Loaded<MasterFlags>,
    plan: SecurityPlan,
    node: &Node,
    handle: &Handle,
    (authenticator, authorizer): (&Authenticator, &SharedAuthorizer),
    subscribers: &Subscribers,
) -> Result<Reload, StartError> {
    let (security, inputs) = (&flags.security, handle.inputs());
    plan.realms
        .protect(node, plan.credentials.as_ref(), inputs)
        .map_err(StartError::Authentication)?;
    authorizer.fetch_before(node, &[http::READONLY, http::READWRITE]);
    let mut reload = Reload::new(node, flags);
    reload::acls(
        &mut reload,
        security,
        authorizer,
        inputs.clone(),
        subscribers.clone(),
    );
    reload.firewall(security.firewall_rules.as_ref());
    reload::rate_limits(&mut reload, security, inputs.clone());
    let known = plan.credentials.unwrap_or_default();
    reload::credentials(
        &mut reload,
        security,
        known,
        authenticator.clone(),
        inputs.clone(),
    );
    Ok(reload)
}

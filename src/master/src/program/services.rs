//! Installs the master's metrics and HTTP endpoints.

use std::sync::Arc;

use daemon::LogControl;
use daemon::authorization::{self, SharedAuthorizer};
use libprocess::Node;
use libprocess::http::Turns;
use libprocess::metrics::Metrics;
use libprocess::processes::{self, SnapshotRateLimit, Standard};
use security::Authenticator;
use stout::flags::Loaded;

use super::StartError;
use crate::doctor::Doctor;
use crate::election::Leader;
use crate::flags::{MasterFlags, Registry};
use crate::http::{self, Context};
use crate::membership::Membership;
use crate::registrar::{Registrar, Timers};
use crate::shell::{AllocationTimers, Handle};
use crate::subscribers::Subscribers;
use crate::views::cache::Cache;
use crate::views::endpoints::Identity;
use crate::{metrics, series};

/// What the metrics and endpoints read.
pub(super) struct Services<'a> {
    pub flags: &'a Loaded<MasterFlags>,
    pub node: &'a Node,
    pub handle: &'a Handle,
    pub registrar: &'a Registrar,
    pub membership: &'a Membership,
    pub authorizer: SharedAuthorizer,
    pub metrics: Metrics,
    pub log: LogControl,
}

impl Services<'_> {
    /// Adds all metrics but the timers.
    pub fn measure(&self, plugins: &plugins::Host, subscribers: &Subscribers) {
        daemon::requests::measure(&self.metrics);
        daemon::modules::measure(&self.metrics, plugins);
        let per_framework = self.flags.operation.publish_per_framework_metrics;
        metrics::install(
            &self.metrics,
            self.handle,
            subscribers,
            self.registrar,
            per_framework,
        );
        series::install(
            &self.metrics,
            self.handle.clone(),
            self.membership.borrow().quorum,
        );
    }

    /// Serves the processes that every daemon has, such as `/metrics` and `/logging`.
    pub fn serve_standard(&self, snapshot_rate_limit: SnapshotRateLimit) {
        let standard = Standard {
            readonly_realm: Some(http::READONLY.to_owned()),
            readwrite_realm: Some(http::READWRITE.to_owned()),
            metrics: self.metrics.clone(),
            snapshot_rate_limit,
            version: daemon::build_version(),
            logging: self.log.verbosity.clone(),
        };
        processes::install(self.node, standard);
    }

    /// Serves `/files`, the master's endpoints and APIs, and the web UI.
    pub fn serve_master(
        self,
        registry: &Registry,
        plugins: &plugins::Host,
        leader: Leader,
        authenticator: Authenticator,
        cache: Arc<Cache>,
    ) -> Result<(), StartError> {
        let Self {
            flags,
            node,
            handle,
            registrar,
            membership,
            authorizer,
            metrics,
            log,
        } = self;
        let files = daemon::files(
            node,
            http::READONLY,
            log.file.as_deref().map(|path| (path, "/master/log")),
            &authorizer,
        );
        authorization::guard(node, &authorizer);
        series::install_services(&metrics, handle.clone(), authorizer.clone(), cache.clone());
        let work_dir = match registry {
            Registry::ReplicatedLog { work_dir, .. } => Some(work_dir.into()),
            Registry::InMemory => None,
        };
        let context = Context {
            doctor: Doctor::start(
                node,
                handle.clone(),
                leader.clone(),
                membership.clone(),
                flags,
                work_dir,
                (plugins, &metrics, authenticator.passwords()),
            )?,
            authenticator,
            agent_proxy: flags.security.agent_proxy,
            proxy_credentials: flags.security.agent_proxy_credentials,
            handle: handle.clone(),
            leader,
            identity: identity(flags),
            cache,
            version: daemon::build_version(),
            metrics,
            logging: log.verbosity,
            files,
            registrar: registrar.clone(),
            authorizer,
            turns: Turns::default(),
            allowances: Default::default(),
            decoding: Default::default(),
            spelling: Default::default(),
        };
        http::install(node, Arc::new(context), flags.operation.webui_dir.as_ref());
        Ok(())
    }
}

fn identity(flags: &Loaded<MasterFlags>) -> Identity {
    Identity {
        flags: flags.effective(),
        cluster: flags.operation.cluster.clone(),
        log_dir: flags.logging.log_dir.clone(),
        external_log_file: flags.logging.external_log_file.clone(),
        version: daemon::build_version(),
    }
}

pub(super) fn registrar_timers(metrics: &Metrics) -> Option<Timers> {
    let fetch = metrics.timer("registrar/state_fetch", None).ok()?;
    let store = metrics
        .timer("registrar/state_store", Some(stout::Duration::from_days(1)))
        .ok()?;
    Some(Timers { fetch, store })
}

pub(super) fn allocation_timers(metrics: &Metrics) -> Option<AllocationTimers> {
    let timer = |name: &str| {
        metrics
            .timer(
                &format!("allocator/mesos/{name}"),
                Some(stout::Duration::from_hours(1)),
            )
            .ok()
    };
    Some(AllocationTimers {
        run: timer("allocation_run")?,
        latency: timer("allocation_run_latency")?,
    })
}

//! The last phase of the start: what runs beside the agent's loop, its metrics, and its endpoints.

use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use containerizer::Containerizer;
use daemon::LogControl;
use daemon::authorization::SharedAuthorizer;
use libprocess::Node;
use libprocess::http::passwords::Passwords;
use libprocess::metrics::Metrics;
use libprocess::processes::{self, Files, SnapshotRateLimit, Standard};
use proto::mesos::internal::ImageGcConfig;
use stout::flags::Loaded;
use tokio::sync::broadcast;

use super::StartError;
use crate::executor_socket::ExecutorSocket;
use crate::flags::AgentFlags;
use crate::hidden_data::RemovalCheck;
use crate::http::{self, Context};
use crate::local_providers::{LocalProviders, Profiles, Surroundings, profiles};
use crate::plan::ModulePlan;
use crate::shell::{Handle, PROCESS_ID};
use crate::storage::Owner;
use crate::strays::Strays;
use crate::vitals::Reporter;
use crate::{faults, image_gc, metrics, oversubscription, series};

/// When the start began.
#[derive(Clone, Copy)]
pub(super) struct Began {
    epoch_seconds: f64,
    instant: Instant,
}

impl Began {
    pub fn now() -> Began {
        let epoch_seconds = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs_f64();
        Began {
            epoch_seconds,
            instant: Instant::now(),
        }
    }
}

/// The durations of image pulls, by the name of their metric.
pub(super) struct Pulls(
    [(
        &'static str,
        Option<broadcast::Receiver<std::time::Duration>>,
    ); 2],
);

impl Pulls {
    pub fn of(containers: &containerizer::Config) -> Pulls {
        Pulls([
            (
                "containerizer/docker/image_pull",
                containers
                    .docker
                    .as_ref()
                    .map(|docker| docker.pulls.subscribe()),
            ),
            (
                "containerizer/mesos/provisioner/docker_store/image_pull",
                containers
                    .images
                    .docker
                    .as_ref()
                    .map(|docker| docker.pulls.subscribe()),
            ),
        ])
    }
}

/// What the earlier phases have created.
pub(super) struct Services<'a> {
    pub flags: &'a Loaded<AgentFlags>,
    pub node: &'a Node,
    pub handle: &'a Handle,
    pub containerizer: Containerizer,
    pub authorizer: SharedAuthorizer,
    pub work_dir: String,
    pub owner: Arc<Owner>,
    pub began: Began,
    pub log: LogControl,
    pub dropped_fields: daemon::DroppedFields,
    pub hidden_data: Arc<RemovalCheck>,
    pub strays: Arc<Strays>,
    pub faults: faults::Monitor,
    pub http_credentials: Passwords,
}

impl Services<'_> {
    pub fn start(
        self,
        modules: ModulePlan,
        pulls: Pulls,
        csi: Option<Arc<csi::Server>>,
        files: Files,
        socket: Option<ExecutorSocket>,
    ) -> Result<(), StartError> {
        oversubscription::start(self.flags, &modules.host, self.handle, &self.containerizer);
        if let Some(limits) = modules.load_limits {
            tokio::spawn(limits.watch(self.handle.inputs().clone()));
        }
        let strays = Arc::clone(&self.strays);
        tokio::spawn(strays.run(self.containerizer.clone(), self.handle.inputs().clone()));
        let metrics = self.measure(&modules.host, pulls)?;
        if let Some(config) = self
            .image_gc()
            .filter(|_| self.flags.images.docker() && self.containerizer.isolates("docker/runtime"))
        {
            tokio::spawn(image_gc::run(
                config,
                self.flags.images.docker_store_dir.clone().into(),
                self.containerizer.clone(),
            ));
        }
        let providers = self.start_storage(modules.disk_profiles, csi, &metrics)?;
        self.serve(providers, metrics, files, socket)
    }

    fn image_gc(&self) -> Option<ImageGcConfig> {
        self.flags
            .images
            .image_gc_config
            .as_ref()
            .map(|config| (**config).clone())
    }

    /// Installs the metrics and the processes that every daemon has.
    fn measure(&self, plugins: &plugins::Host, pulls: Pulls) -> Result<Metrics, StartError> {
        let all = Metrics::new();
        daemon::requests::measure(&all);
        daemon::modules::measure(&all, plugins);
        let outages = daemon::vitals::Outages::watch(plugins, &all);
        let reporter = Reporter::new(
            self.flags,
            self.handle,
            &self.containerizer,
            outages,
            Arc::clone(&self.strays),
            self.http_credentials.clone(),
        );
        let (owner, faults) = (Arc::clone(&self.owner), self.faults.clone());
        let reporter = Arc::new(reporter);
        let (looking, work_dir) = (Arc::clone(&reporter), self.work_dir.clone());
        daemon::vitals::serve(
            self.node,
            Some(self.work_dir.clone().into()),
            move |asker| {
                let mut vitals = reporter.reply_to(asker)?;
                vitals.faults = faults.current();
                Some(vitals)
            },
            move || owner.check().err().map(|other| other.found),
            move || Arc::clone(&looking).storage(work_dir.clone().into()),
        )?;
        self.faults.install(&all);
        metrics::install(
            &all,
            self.handle,
            &self.containerizer,
            self.flags.directories.fetcher_cache_size,
            self.began.instant,
        );
        self.dropped_fields.install(&all);
        series::install(&all, self.handle, &self.containerizer, &self.authorizer);
        series::watch_executor_certificate(&all, self.flags);
        for (name, pulls) in pulls.0 {
            pulls
                .into_iter()
                .for_each(|pulls| metrics::measure_pulls(&all, name, pulls));
        }
        let standard = Standard {
            readonly_realm: Some(http::READONLY.to_owned()),
            readwrite_realm: Some(http::READWRITE.to_owned()),
            metrics: all.clone(),
            snapshot_rate_limit: SnapshotRateLimit::from_env()?,
            version: daemon::build_version(),
            logging: self.log.verbosity.clone(),
        };
        processes::install(self.node, standard);
        Ok(all)
    }

    /// The plugins of `volume/csi`, and the agent's own resource providers. They run once the agent has an ID.
    fn start_storage(
        &self,
        profiles: Option<profiles::Source>,
        csi: Option<Arc<csi::Server>>,
        all: &Metrics,
    ) -> Result<Arc<LocalProviders>, StartError> {
        let surroundings = Surroundings {
            handle: self.handle.clone(),
            containerizer: self.containerizer.clone(),
            work_dir: self.work_dir.clone().into(),
            switch_user: self.flags.executors.switch_user,
            profiles: Profiles::follow(profiles),
        };
        if let Some(csi) = csi.clone() {
            let surroundings = surroundings.clone();
            tokio::spawn(async move {
                if let Some(id) = surroundings.agent_id().await {
                    csi.start(surroundings.site(&id)).await;
                }
            });
        }
        let providers = LocalProviders::start(
            self.flags.resources.resource_provider_config_dir.as_deref(),
            surroundings,
        );
        let providers = providers.map_err(StartError::LocalProviders)?;
        let counted = providers.clone();
        metrics::install_plugins(all, move || {
            counted
                .metrics()
                .into_iter()
                .chain(csi.iter().flat_map(|csi| csi.metrics()))
                .collect()
        });
        Ok(providers)
    }

    /// Installs the agent's endpoints.
    fn serve(
        self,
        providers: Arc<LocalProviders>,
        metrics: Metrics,
        files: Files,
        socket: Option<ExecutorSocket>,
    ) -> Result<(), StartError> {
        let mut effective = self.flags.effective();
        // As in Apache Mesos, `/flags` shows the path that is in use.
        effective.extend(
            socket
                .as_ref()
                .map(|socket| ("domain_socket_location".to_owned(), socket.path.clone())),
        );
        let timeout = super::start::reregistration_timeout(self.flags);
        effective.insert(
            "executor_reregistration_timeout".to_owned(),
            timeout.to_string(),
        );
        let context = Context {
            providers,
            hidden_data: Arc::clone(&self.hidden_data),
            handle: self.handle.clone(),
            pid: format!("{PROCESS_ID}@{}", self.node.address()),
            flags: effective,
            log_dir: self.flags.logging.log_dir.clone(),
            external_log_file: self.flags.logging.external_log_file.clone(),
            version: daemon::build_version(),
            start_time: self.began.epoch_seconds,
            metrics,
            image_gc: self.image_gc(),
            logging: self.log.verbosity,
            files,
            containerizer: self.containerizer,
            work_dir: self.work_dir,
            switch_user: self.flags.executors.switch_user,
            statistics: http::RateLimit::per_second(2),
            authorizer: self.authorizer,
        };
        http::install(self.node, Arc::new(context));
        if let Some(socket) = socket {
            let paths = ["api/v1", "api/v1/executor"].map(|path| format!("/{PROCESS_ID}/{path}"));
            self.node.serve_local(socket.listener, paths.to_vec())?;
        }
        Ok(())
    }
}

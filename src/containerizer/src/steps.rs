//! Carries out the steps of `container-core`. This file gives each step what it needs. A step knows neither the driver, nor the
//! state of any container, nor which step comes next. Those of Docker containers are in `docker/{launch,end}.rs`.
//!
//! Each step runs within a [`Job`], makes blocking calls through [`blocking`], and returns only when they have.
//!
//! Upstream: the continuations of `launch` and `destroy` in `MesosContainerizerProcess` and `DockerContainerizerProcess`.

pub(crate) mod capability_notes;
mod cleanup;
pub(crate) mod confinement;
pub(crate) mod cut_off_volumes;
pub(crate) mod executor_tls;
mod fork;
pub(crate) mod guard_notes;
mod kill;
pub(crate) mod launch_info;
mod prepare;
mod provision;
pub(crate) mod release;
mod session_user;
mod update;
pub(crate) mod volume_admission;
mod volume_notes;
mod volume_recovery;
mod volume_writers;
pub(crate) mod volumes;
mod watch;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use container_core::{Cause, Step, Termination};

pub(crate) use self::cleanup::Leftover;
use crate::concurrency::blocking::{self, Dependency};
use crate::concurrency::queues::Job;
use crate::container::{Container, Launch};
use crate::docker::Target;
use crate::fetcher::Fetcher;
use crate::files::runtime_dir;
use crate::host::launcher::Launcher;
use crate::isolator::{Isolators, OwnedUpdate};
use crate::isolators::isolation;
use crate::isolators::network_cni::docker::DockerNetworks;
use crate::provisioner::Provisioner;
use crate::steps::release::Refusal;
use crate::{Config, ContainerId, Error, docker, hooks, isolators};

/// The parts that the steps of all containers use.
#[derive(Debug)]
pub(crate) struct Steps {
    pub config: Arc<Config>,
    pub launcher: Arc<Launcher>,
    pub isolators: Isolators,
    pub provisioner: Arc<Provisioner>,
    pub fetcher: Fetcher,
    pub docker_networks: Option<Arc<DockerNetworks>>,
    /// `containerizer/mesos/container_destroy_errors`
    pub destroy_errors: AtomicU64,
}

/// The result of [`Step::Kill`].
#[derive(Default)]
pub(crate) struct Killed {
    pub termination: Termination,
    /// Some processes have not exited, for example because they wait for a file system.
    pub has_survivors: bool,
}

impl Steps {
    /// Fails if the machine lacks what the launcher or the isolators need.
    pub fn new(mut config: Config) -> Result<Steps, String> {
        if let Some(docker) = &config.docker {
            docker
                .validate()
                .map_err(|error| format!("Could not create DockerContainerizer: {error}"))?;
        }
        let failed = |error| format!("Could not create MesosContainerizer: {error}");
        crate::files::private::close_directories(&config);
        isolators::gpu_nvidia::set_up(&config)?;
        config.fetcher_cache_dir = crate::files::store_dir::choose(
            "fetcher_cache_dir",
            &config.fetcher_cache_dir,
            &config.work_dir,
            "fetch",
        );
        let fetcher = Fetcher::new(&config);
        crate::files::umask::warn_if_closed("work_dir", &config.work_dir);
        crate::files::umask::warn_if_closed("fetcher_cache_dir", &config.fetcher_cache_dir);
        let provisioner = Provisioner::new(&config.work_dir, &config.images);
        let provisioner = Arc::new(
            provisioner
                .map_err(|error| failed(format!("Failed to create provisioner: {error}")))?,
        );
        let launcher = Launcher::new(&config)
            .map_err(|error| failed(format!("Failed to create launcher: {error}")))?;
        Ok(Steps {
            launcher: Arc::new(launcher),
            isolators: isolation::create(&config, &provisioner).map_err(failed)?,
            provisioner,
            fetcher,
            docker_networks: DockerNetworks::new(&config)?,
            config: Arc::new(config),
            destroy_errors: AtomicU64::new(0),
        })
    }

    fn in_docker(&self, container: &Container) -> Option<Target> {
        Some(Target {
            facts: container.docker.clone()?,
            settings: Arc::new(self.config.docker.clone()?),
            id: container.id.clone(),
        })
    }

    /// One step of a launch.
    pub async fn launch(
        &self,
        step: Step,
        launch: &mut Launch,
        parent: Option<Arc<Container>>,
    ) -> Result<(), String> {
        let (config, id) = (&self.config, &launch.container.id);
        // The large futures are boxed, so that no step carries the state of all others.
        match (step, self.in_docker(&launch.container)) {
            (Step::Sandbox, None) => {
                let parent_pid = parent.and_then(|parent| parent.pid());
                provision::nested_sandbox(&config.runtime_dir, launch, parent_pid).await
            }
            (Step::Provision, None) => {
                Box::pin(provision::run(config, &self.provisioner, launch)).await
            }
            (Step::Prepare, None) => {
                Box::pin(prepare::run(config, &self.isolators, launch, parent)).await
            }
            (Step::Fork, None) => Box::pin(fork::run(config, &self.launcher, launch, parent)).await,
            (Step::Isolate, None) => {
                let pid = launch
                    .container
                    .pid()
                    .ok_or("The container has no process")?;
                Ok(Box::pin(self.isolators.isolate(id, pid)).await?)
            }
            (Step::Fetch, docker) => {
                Box::pin(self.fetcher.fetch(
                    &launch.request.container,
                    Arc::clone(&launch.request.config),
                ))
                .await?;
                match docker {
                    None => {
                        hooks::launch::post_fetch(&config.modules.hooks, id, &launch.request.config)
                            .await
                    }
                    // Its hooks follow the pull.
                    Some(_) => Ok(()),
                }
            }
            (Step::Release, None) => fork::release(launch),
            (Step::Provision, Some(target)) => {
                Box::pin(docker::launch::provision(config, target, launch)).await
            }
            (Step::Pull, Some(target)) => {
                Box::pin(docker::launch::pull(config, &target, launch)).await
            }
            (Step::Prepare, Some(target)) => {
                let (networks, request) = (self.docker_networks.clone(), &launch.request.config);
                Box::pin(docker::cni::prepare(
                    config,
                    networks,
                    target.clone(),
                    request,
                ))
                .await?;
                Box::pin(docker::launch::prepare(config, target, launch)).await
            }
            (Step::Fork, Some(target)) => {
                Box::pin(docker::launch::start(config, target, launch)).await
            }
            _ => Err(format!(
                "internal failure: {step:?} is not a step of this launch"
            )),
        }
    }

    /// Returns when the first process has exited, or with the limit that the container has exceeded.
    /// Meanwhile attaches a Docker task to its CNI network, because the executor starts that container only after the launch.
    pub async fn watch(
        &self,
        container: &Container,
        job: impl FnOnce() -> Job,
    ) -> Option<Termination> {
        let process = container.process.as_ref()?;
        if container.docker.is_some() {
            let failed = async {
                let (networks, target) =
                    (self.docker_networks.as_ref()?, self.in_docker(container)?);
                Box::pin(job().run(docker::cni::attach(networks, target))).await
            };
            return tokio::select! {
                Some(termination) = failed => Some(termination),
                () = process.ended() => None,
            };
        }
        watch::run(
            &self.isolators,
            &container.id,
            process,
            container.switchboard.as_ref(),
        )
        .await
    }

    /// `recovered` are the nested containers of one that is updated for the first time.
    pub async fn update(
        &self,
        container: &Arc<Container>,
        recovered: Vec<Arc<Container>>,
        mut new: OwnedUpdate,
    ) -> Result<(), Error> {
        let is_recovered = container.volumes.get().is_none();
        volumes::update(&self.config, container, &mut new).await?;
        if is_recovered && container.docker.is_none() {
            volume_recovery::examine(&self.config, container, recovered);
        }

        match self.in_docker(container) {
            Some(target) => {
                if is_recovered {
                    docker::image_volumes::recover(&self.config, &target, &container.volumes);
                }
                update::in_docker(&self.config, target, container.pid(), new).await
            }
            None => update::isolators(&self.isolators, &container.id, new).await,
        }
    }

    pub async fn record_kill(&self, id: &ContainerId) -> Result<(), Error> {
        let directory = runtime_dir::of(&self.config.runtime_dir, id);
        let recorded = blocking::run(Dependency::Kill, move || {
            runtime_dir::record_kill(&directory)
        })
        .await?;
        recorded.inspect_err(|error| {
            tracing::warn!("Failed to record the kill of container {id}: {error}")
        })
    }

    pub async fn kill_early(
        &self,
        container: &Arc<Container>,
        cause: Cause,
    ) -> Result<Termination, Error> {
        tracing::warn!(
            "Killing the processes of container {} without waiting for its nested containers",
            container.id
        );
        let limitation = self.limitation(container, cause);
        kill::processes(&self.launcher, &self.config.runtime_dir, container).await?;
        let status = runtime_dir::exit_status(&self.config.runtime_dir, &container.id, None);
        Ok(Termination {
            status,
            ..limitation
        })
    }

    /// The limit that ended a container, if any. Its notification may still be to come, and the counters go with the cgroup.
    fn limitation(&self, container: &Container, cause: Cause) -> Termination {
        let id = &container.id;
        // An executor's exit status says nothing about its tasks.
        let may_be_sigkill = || {
            let by_shell = libc::W_EXITCODE(128 + libc::SIGKILL, 0);
            id.parent.is_none()
                || runtime_dir::exit_status(&self.config.runtime_dir, id, None)
                    .is_none_or(|status| status == libc::SIGKILL || status == by_shell)
        };
        let limitation = if container.process.is_some() {
            self.isolators.exceeded(id)
        } else if cause == Cause::FoundExited && may_be_sigkill() {
            self.isolators.cause_of_failure(id)
        } else {
            None
        };
        limitation.map(watch::limited).unwrap_or_default()
    }

    pub async fn kill(&self, container: &Arc<Container>, cause: Cause, refusal: Refusal) -> Killed {
        if let Some(target) = self.in_docker(container) {
            let termination = Box::pin(docker::end::kill(
                &target,
                container.process.as_deref(),
                cause,
            ))
            .await;
            return Killed {
                termination,
                has_survivors: false,
            };
        }
        let mut termination = self.limitation(container, cause);
        let (status, result) =
            kill::run(&self.launcher, &self.config.runtime_dir, container, cause).await;
        termination.status = status;
        termination.message = termination.message.or(refusal.message(status).await);
        let blocked = container.blocked_programs.as_ref();
        termination.message = termination.message.or_else(|| blocked?.explain(status));
        // A cleanup that is repeated after a restart keeps the first termination.
        if cause.is_from_recovery() {
            termination = runtime_dir::termination(&self.config.runtime_dir, &container.id)
                .unwrap_or(termination);
        }
        self.destroy_errors
            .fetch_add(result.is_err().into(), Ordering::Relaxed);
        Killed {
            termination,
            has_survivors: result.is_err(),
        }
    }

    /// Returns what should be [retried](Self::retry).
    pub async fn clean_up(
        &self,
        container: &Arc<Container>,
        cause: Cause,
        killed: Killed,
    ) -> Vec<Leftover> {
        if let Some(target) = self.in_docker(container) {
            if let Some(networks) = &self.docker_networks {
                networks.release(&container.id);
            }
            let result =
                docker::end::clean_up(&self.config, target, container.sandbox.clone(), cause).await;
            self.destroy_errors
                .fetch_add(result.is_err().into(), Ordering::Relaxed);
            return Vec::new();
        }
        let directory = runtime_dir::of(&self.config.runtime_dir, &container.id);
        if cause == Cause::LaunchFailed
            || (cause == Cause::Exited
                && !matches!(killed.termination.status, Some(0 | libc::SIGTERM)))
        {
            self.provisioner.report_failure(&container.id);
        }
        cleanup::switchboard(container, cause).await;
        let failed = cleanup::isolators(&self.isolators, &container.id).await;
        let result =
            cleanup::files(&self.provisioner, container, directory, killed.termination).await;
        self.destroy_errors.fetch_add(
            failed.len() as u64 + u64::from(result.is_err()),
            Ordering::Relaxed,
        );
        Leftover::list(failed, killed.has_survivors)
    }

    /// The caller holds the ID.
    pub async fn retry(&self, id: &ContainerId, leftover: Leftover) -> Result<(), Error> {
        match leftover {
            Leftover::Isolator(isolator) => self.isolators.cleanup_one(id, isolator).await,
            Leftover::Processes => kill::survivors(&self.launcher, id).await,
        }
    }
}
